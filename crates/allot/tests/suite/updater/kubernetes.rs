//! Releases on kube-apiserver. Its audit log shows which writes arrive, and in which order.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use allotment_controllers::releases::{ApplyOptions, apply};
use allotment_core::releases::Payload;
use allotment_framework::Env;
use allotment_machinery::env::{Clock, Entropy};
use allotment_testkit::kubernetes::{Kubernetes, Options};
use kube::Client;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use super::fixture::{CRDS, Cluster, VERSION, config_map, config_map_path, crd, manifest, marked, payload};
use super::{dry_run, objects, profiles, repairs};
use crate::harness::{TestEnv, embedded_only, retry_forbidden};

/// Logs each client's write before it is handled, so the log is complete when the client exits.
const AUDIT_POLICY: &str = "\
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [ResponseComplete]
rules:
- {level: None, users: ['system:apiserver']}
- {level: Metadata, verbs: [create, update, patch, delete]}
";

#[tokio::test]
#[ignore = "soak(slow): needs kube-apiserver, and takes over a minute"]
async fn applies_releases_to_kube_apiserver() {
    embedded_only!("it starts its own kube-apiserver");
    let env = TestEnv::new();
    let (kubernetes, audit) = start(&env).await;
    let cluster = &Cluster::connect(&env, kubernetes.kubeconfig()).await;
    dry_run::preview_releases(cluster).await;
    cluster.forget_release().await;
    repairs::repair_objects(cluster).await;
    cluster.forget_release().await;
    objects::manage_objects(cluster).await;
    cluster.forget_release().await;
    applies_real_operators(cluster, &audit).await;
    resumes_an_update_after_every_write(cluster, &audit).await;
    cluster.forget_release().await;
    updates_without_cluster_admin(cluster).await;
    cluster.forget_release().await;
    profiles::record_profiles(cluster).await;
}

struct AuditLog(File);

impl AuditLog {
    /// Returns the names of the objects that were written since the last call.
    fn take_writes(&self) -> Vec<String> {
        let text = std::io::read_to_string(&self.0).expect("the audit log");
        let events = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("an audit event"));
        events.map(|event| event["objectRef"]["name"].as_str().unwrap_or_default().to_owned()).collect()
    }
}

async fn start(env: &TestEnv) -> (Kubernetes, AuditLog) {
    let (policy, log) = (env.path().join("audit.yaml"), env.path().join("audit.log"));
    std::fs::write(&policy, AUDIT_POLICY).expect("a policy");
    let options = Options {
        programs: std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set").into(),
        dir: env.path().join("kubernetes"),
        controllers: false,
        quotas: false,
        durable: false,
        flags: vec![format!("--audit-policy-file={}", policy.display()), format!("--audit-log-path={}", log.display())],
    };
    let kubernetes = Kubernetes::start(&options).await.expect("Kubernetes starts");
    (kubernetes, AuditLog(File::open(log).expect("the audit log")))
}

async fn applies_real_operators(cluster: &Cluster<'_>, audit: &AuditLog) {
    let Some(path) = allotment_testkit::payload::seven_operators() else { return };
    let command = ["apply", path.to_str().expect("UTF-8"), "--no-wait"];
    audit.take_writes();
    let error = cluster.fails(&command, "CRD of ServiceMonitor (monitoring.coreos.com/v1)");
    assert_eq!(audit.take_writes(), [""; 0]);
    for line in error.lines() {
        match line.split([' ', '(', '/', ',']).filter(|word| !word.is_empty()).collect::<Vec<_>>()[..] {
            ["Namespace", name, ..] => {
                cluster.send("POST", "/api/v1/namespaces", json!({"metadata": {"name": name}})).await;
            }
            ["CRD", "of", kind, group, ..] => {
                let scope = if group == "operator.openshift.io" { "Cluster" } else { "Namespaced" };
                cluster.send("POST", CRDS, crd(group, kind, scope)).await;
                cluster.wait_for(&format!("/apis/{group}/v1"), |served| served.to_string().contains(kind)).await;
                cluster.wait_for("/apis", |served| served.to_string().contains(group)).await;
            }
            _ => {}
        }
    }
    let dry_run = [&command[..], &["--dry-run"]].concat();
    let preview = cluster.run(&dry_run);
    let report = cluster.run(&command);
    assert_eq!(report["written"], preview["items"].as_array().expect("a list").len());
    assert_eq!(cluster.run(&dry_run)["items"], json!([]));
    assert_eq!(report["written"], report["total"]);
    assert!(audit.take_writes().len() > 100);
    cluster.run(&command);
    assert_eq!(audit.take_writes(), [""; 0]);
    cluster.forget_release().await;
}

/// Cuts an update off after each possible number of writes, and lets a new process finish it.
async fn resumes_an_update_after_every_write(cluster: &Cluster<'_>, audit: &AuditLog) {
    const TASKS: [&str; 6] = ["10-a-1", "10-a-2", "10-b-1", "20-a-1", "20-b-1", "30-a-1"];
    const DELETED: &str = "20-b-1";
    let prefixes = TASKS.map(|name| name[..4].replace('-', "_"));
    let release = |version: &str| {
        let object = |name| config_map(name, json!({"version": version}));
        let objects = TASKS.map(|name| if name == DELETED { marked("delete", object(name)) } else { object(name) });
        payload(cluster.env, version, &prefixes.iter().map(String::as_str).zip(objects).collect::<Vec<_>>())
    };
    let previous = payload(cluster.env, "1.0.0", &[("20_b", config_map(DELETED, json!({})))]);
    for limit in 0..100 {
        let version = format!("2.{limit}.0");
        let release = release(&version);
        cluster.run(&["apply", &previous]);
        audit.take_writes();
        let is_complete = apply_until(&cluster.client, &release, limit).await;
        let latest = cluster.get(VERSION).await["status"]["history"][0].take();
        assert_eq!(latest["version"] == version && latest["state"] == "Completed", is_complete);
        let is_recreated = cluster.get(&config_map_path(DELETED)).await.is_null();
        if is_recreated {
            cluster.send("POST", "/api/v1/namespaces/default/configmaps", config_map(DELETED, json!({}))).await;
        }
        cluster.run(&["apply", &release]);
        assert_order(&TASKS, &audit.take_writes());
        for name in TASKS {
            let expected = json!((name != DELETED).then_some(&version));
            assert_eq!(cluster.get(&config_map_path(name)).await["data"]["version"], expected, "{name}");
        }
        assert_eq!(cluster.get(&config_map_path(DELETED)).await.is_object(), is_recreated, "{limit} writes");
        cluster.wait_for_condition("Available", "message", &version).await;
        cluster.run(&["apply", &release]);
        assert_eq!(audit.take_writes(), [""; 0]);
        if is_complete {
            return assert!(limit > TASKS.len());
        }
    }
    panic!("the update never completed by itself");
}

/// Checks that the inventory came first, and that each task followed its component and all lower run levels.
fn assert_order(tasks: &[&str], writes: &[String]) {
    // The command takes the Lease `version` before it records another release.
    assert_eq!(writes[usize::from(writes[0] == "version")], "allotment-release-inventory", "{writes:?}");
    let mut written = BTreeSet::new();
    for name in writes.iter().map(String::as_str).filter(|name| tasks.contains(name)) {
        let mut before = tasks.iter().filter(|it| it[..2] < name[..2] || (it[..4] == name[..4] && **it < name));
        assert!(before.all(|task| written.contains(task)), "{name} came too early: {writes:?}");
        written.insert(name);
    }
    assert_eq!(written.len(), tasks.len());
}

/// Runs the engine, but lets only `limit` writes reach the server, as if its process were then killed.
async fn apply_until(client: &Client, path: &str, limit: usize) -> bool {
    let (client, writes) = (client.clone(), AtomicUsize::new(0));
    let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
        let is_cut_off = request.method() != http::Method::GET && writes.fetch_add(1, Ordering::Relaxed) >= limit;
        let client = client.clone();
        async move { if is_cut_off { Err(kube::Error::Service("killed".into())) } else { client.send(request).await } }
    });
    let files = ["manifests", "release-manifests"].into_iter().flat_map(|directory| {
        std::fs::read_dir(format!("{path}/{directory}")).expect("a payload").flatten().map(move |file| {
            (format!("{directory}/{}", file.file_name().display()), std::fs::read(file.path()).expect("a file"))
        })
    });
    let payload = Payload::load(path, "", files).expect("a valid payload");
    let env = Env { clock: Arc::new(Fixed), entropy: Arc::new(Fixed) };
    apply(&Client::new(service, "default"), &env, &payload, &ApplyOptions::default(), &|_| {}).await.is_ok()
}

#[derive(Debug)]
struct Fixed;

impl Clock for Fixed {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::UNIX_EPOCH
    }
}

impl Entropy for Fixed {
    fn fill(&self, _: &mut [u8]) {}
}

async fn updates_without_cluster_admin(admin: &Cluster<'_>) {
    let rbac = |kind, fields| ("10_rbac", manifest("rbac.authorization.k8s.io/v1", kind, "releaser", fields));
    let versions = ["clusterversions", "clusterversions/status"];
    let rules = json!([
        {"apiGroups": ["config.openshift.io"], "resources": versions, "verbs": ["get", "update"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "create", "patch"]},
    ]);
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "releaser"}, "subjects": [{"kind": "User", "name": "releaser"}]});
    let access = [rbac("ClusterRole", json!({"rules": rules})), rbac("ClusterRoleBinding", binding)];
    admin.run(&["apply", &payload(admin.env, "1.0.0", &access)]);

    let mut kubeconfig = Kubeconfig::read_from(&admin.kubeconfig).expect("a kubeconfig");
    kubeconfig.auth_infos[0].auth_info.get_or_insert_default().impersonate = Some("releaser".to_owned());
    let path = admin.env.path().join("releaser.kubeconfig");
    std::fs::write(&path, json!(kubeconfig).to_string()).expect("a kubeconfig");
    let user = Cluster::connect(admin.env, path).await;
    retry_forbidden(|| user.try_send("GET", VERSION, Value::Null)).await;
    let allowed = payload(admin.env, "2.0.0", &[("10_a", config_map("allowed", json!({})))]);
    assert_eq!(user.run(&["apply", &allowed])["written"], 1);
    let denied = payload(admin.env, "3.0.0", &[("10_a", manifest("v1", "ServiceAccount", "denied", json!({})))]);
    user.fails(&["apply", &denied], "cannot patch resource \"serviceaccounts\"");
}
