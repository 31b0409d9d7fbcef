//! Fault handling in `allot controllers`: modified webhooks and CRDs, missing permissions, a wrong data directory, API
//! server outages and hung replicas.

use std::process::Stdio;
use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use k8s_openapi::api::admissionregistration::v1::{
    MatchCondition, MutatingWebhookConfiguration, ValidatingWebhook, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Event, Namespace};
use k8s_openapi::api::rbac::v1::ClusterRole;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::access::setup_access;
use crate::harness::{
    LEADER_MESSAGE, SHORT_LEASE, STANDBY_MESSAGE, Server, TIMEOUT, TestEnv, allot, client, client_from, code, create,
    external_only, kube_apiserver_in_soak, signal, until, until_within, wait_for,
};
use crate::requests::is_ready;

/// The time allowed for drift correction, which is triggered by a watch.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(15);

async fn lease(admin: &Client) -> Lease {
    Api::<Lease>::namespaced(admin.clone(), "allot-system").get("allot-controllers").await.expect("the Lease")
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn reverts_webhook_changes_and_emits_event() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    let validating = Api::<ValidatingWebhookConfiguration>::all(admin.clone());
    let mutating = Api::<MutatingWebhookConfiguration>::all(admin.clone());
    let never = MatchCondition { name: "never".to_owned(), expression: "false".to_owned() };
    let selector: LabelSelector = serde_json::from_value(json!({"matchLabels": {"a": "b"}})).expect("a selector");
    let before = validating.get("allotment").await.expect("the object exists").webhooks;
    let mut changed = validating.get("allotment").await.expect("the object exists");
    for webhook in changed.webhooks.iter_mut().flatten() {
        webhook.match_conditions.get_or_insert_default().push(never.clone());
        webhook.namespace_selector = Some(selector.clone());
    }
    let another = changed.webhooks.iter().flatten().next().cloned().expect("a valid object");
    changed.webhooks.get_or_insert_default().push(ValidatingWebhook { name: "more.example.com".to_owned(), ..another });
    validating.replace("allotment", &PostParams::default(), &changed).await.expect("replaced");
    let mut changed = mutating.get("allotment").await.expect("the object exists");
    for webhook in changed.webhooks.iter_mut().flatten() {
        webhook.match_conditions.get_or_insert_default().push(never.clone());
    }
    mutating.replace("allotment", &PostParams::default(), &changed).await.expect("replaced");
    until_within(REPAIR_TIMEOUT, "the webhooks are restored", || async {
        let validating = validating.get("allotment").await.expect("the object exists").webhooks;
        let mutating = mutating.get("allotment").await.expect("the object exists").webhooks.expect("webhooks");
        let conditions = mutating.iter().flat_map(|webhook| webhook.match_conditions.iter().flatten());
        validating == before && conditions.count() == 1
    })
    .await;
    server.wait_for_log("repaired modified webhooks").await;
    let events = Api::<Event>::namespaced(admin.clone(), "default");
    until_within(REPAIR_TIMEOUT, "a Repaired Event exists", || async {
        let all = events.list(&ListParams::default()).await.expect("list succeeds").items;
        all.iter().any(|event| event.reason.as_deref() == Some("Repaired"))
    })
    .await;
    // An unchanged configuration is not rewritten.
    let settled = validating.get("allotment").await.expect("the object exists").resource_version();
    mutating.delete("allotment", &DeleteParams::default()).await.expect("deleted");
    until_within(REPAIR_TIMEOUT, "the configuration is recreated", || async {
        mutating.get_opt("allotment").await.expect("read").is_some()
    })
    .await;
    assert_eq!(validating.get("allotment").await.expect("the object exists").resource_version(), settled);
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn recreates_deleted_webhooks_and_emits_event() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    let validating = Api::<ValidatingWebhookConfiguration>::all(admin.clone());
    let mutating = Api::<MutatingWebhookConfiguration>::all(admin.clone());
    let events = Api::<Event>::namespaced(admin.clone(), "default");
    let repair_events = async |kind: &str| {
        let all = events.list(&ListParams::default()).await.expect("list succeeds").items;
        let has_kind = |event: &&Event| event.involved_object.kind.as_deref() == Some(kind);
        all.iter().filter(|event| event.reason.as_deref() == Some("Repaired")).filter(has_kind).count()
    };
    let kinds = ["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"];
    assert!(
        !server.log().contains("recreated the deleted configuration"),
        "the first installation is not a repair: {}",
        server.log()
    );
    let delete = async || {
        validating.delete("allotment", &DeleteParams::default()).await.expect("deleted");
        mutating.delete("allotment", &DeleteParams::default()).await.expect("deleted");
    };
    delete().await;
    for kind in kinds {
        until_within(REPAIR_TIMEOUT, kind, || async { repair_events(kind).await == 1 }).await;
    }
    assert_eq!(server.log().matches("recreated the deleted configuration").count(), 2, "{}", server.log());
    assert!(server.interrupt().await.success());
    delete().await;
    let server = Server::replica(&env, "second", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    for kind in kinds {
        until_within(REPAIR_TIMEOUT, kind, || async { repair_events(kind).await == 2 }).await;
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn webhooks_ignore_other_gardener_kinds() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    server.kill();
    let crds = Api::<CustomResourceDefinition>::all(admin.clone());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let names = json!({"plural": "quotas", "singular": "quota", "kind": "Quota", "listKind": "QuotaList"});
    let crd = json!({"metadata": {"name": "quotas.core.gardener.cloud"},
        "spec": {"group": "core.gardener.cloud", "scope": "Cluster", "names": names,
            "versions": [{"name": "v1beta1", "served": true, "storage": true, "schema": schema}]}});
    create(&crds, crd).await;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("core.gardener.cloud", "v1beta1", "Quota"));
    let quotas = Api::<DynamicObject>::all_with(admin, &resource);
    let quota = DynamicObject::new("one", &resource);
    until_within(REPAIR_TIMEOUT, "a Quota is created while the webhooks are down", || async {
        let written = quotas.create(&PostParams::default(), &quota).await;
        written.map_err(|error| assert!(!error.to_string().contains("webhook"), "{error}")).is_ok()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn startup_reports_conflicting_api_services() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    env.kubernetes().await;
    let registered = Api::<APIService>::all(client(&env.kubeconfig()).await);
    let fail_to_start = async |group: &str, flags: &[&str]| {
        let name = format!("v1beta1.{group}");
        let registration = json!({"metadata": {"name": name}, "spec": {"group": group, "version": "v1beta1",
            "groupPriorityMinimum": 1000, "versionPriority": 15, "insecureSkipTLSVerify": true,
            "service": {"namespace": "default", "name": "missing"}}});
        create(&registered, registration).await;
        let mut command = allot(&env);
        command.args(["controllers", "--listen", "127.0.0.1:0", "--kubeconfig"]).arg(env.controller_kubeconfig());
        command.arg("--data-dir").arg(env.data()).args(flags);
        let (code, stderr) = run_to_exit(command).await;
        assert_eq!(code, Some(1), "{stderr}");
        assert!(stderr.contains(&format!("APIService {name} (Service default/missing)")), "{stderr}");
        registered.delete(&name, &DeleteParams::default()).await.expect("deleted");
        stderr
    };
    let stderr = fail_to_start("core.gardener.cloud", &[]).await;
    assert!(stderr.contains("--without-catalog"), "{stderr}");
    // A conflict in a required group is an error even with --without-catalog.
    let stderr = fail_to_start("existing.cluster.openmcp.cloud", &["--without-catalog"]).await;
    assert!(!stderr.contains("start with"), "{stderr}");
}

/// Runs a command that must exit by itself. Returns its exit code and stderr.
async fn run_to_exit(command: std::process::Command) -> (Option<i32>, String) {
    let output = tokio::process::Command::from(command).kill_on_drop(true).stdin(Stdio::null()).output();
    let output = tokio::time::timeout(TIMEOUT, output).await.expect("the process exits").expect("allot runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn foreign_replacement_crd_is_reported_and_preserved() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    // Use a long Lease, so that the replica stays leader while it is paused.
    let server = Server::replica(&env, "first", &["--lease-duration", "2m"]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let crds = Api::<CustomResourceDefinition>::all(client(&env.kubeconfig()).await);
    let (foreign, managed) = ("shoots.core.gardener.cloud", "traitequivalences.cluster.openmcp.cloud");
    // Pause the replica, so that it cannot recreate the CRD first.
    server.signal("STOP");
    let is_deleted = async |name: &str| crds.get_opt(name).await.expect("read").is_none();
    crds.delete(foreign, &DeleteParams::default()).await.expect("deleted");
    until_within(REPAIR_TIMEOUT, "the CRD is deleted", || is_deleted(foreign)).await;
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let names = json!({"plural": "shoots", "singular": "shoot", "kind": "Shoot", "listKind": "ShootList"});
    let crd = json!({"metadata": {"name": foreign}, "spec": {"group": "core.gardener.cloud", "scope": "Namespaced",
        "names": names, "versions": [{"name": "v1beta1", "served": true, "storage": true, "schema": schema}]}});
    let before = create(&crds, crd).await;
    server.signal("CONT");
    server.wait_for_log(&format!("CustomResourceDefinition {foreign}")).await;
    // The other CRDs are still reconciled.
    crds.delete(managed, &DeleteParams::default()).await.expect("deleted");
    until("the other CRD is recreated", || async {
        let found = crds.get_opt(managed).await.expect("read");
        found.is_some_and(|found| found.metadata.deletion_timestamp.is_none())
    })
    .await;
    let after = crds.get(foreign).await.expect("the object exists");
    assert_eq!((after.uid(), after.metadata.generation), (before.uid(), before.metadata.generation), "{after:?}");
    assert!(after.annotations().is_empty(), "{:?}", after.annotations());
    // After the foreign CRD is deleted, the replica installs its own.
    crds.delete(foreign, &DeleteParams::default()).await.expect("deleted");
    until("the Allotment CRD is installed", || async {
        let found = crds.get_opt(foreign).await.expect("read");
        found.is_some_and(|found| !found.annotations().is_empty())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn recreates_deleted_crd() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    let (name, crds) = ("traitequivalences.cluster.openmcp.cloud", Api::<CustomResourceDefinition>::all(admin.clone()));
    let before = crds.get(name).await.expect("the object exists").uid();
    crds.delete(name, &DeleteParams::default()).await.expect("deleted");
    until_within(REPAIR_TIMEOUT, "the CRD is recreated", || async {
        let found = crds.get_opt(name).await.expect("read");
        found.is_some_and(|found| found.uid() != before && found.metadata.deletion_timestamp.is_none())
    })
    .await;
    crate::webhook_callers::wait_for_event(&admin, "Repaired", name).await;
    assert_eq!(server.log().matches(" CRD; ").count(), 1, "only repairs are reported: {}", server.log());
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn serves_clusters_during_api_server_outage() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &SHORT_LEASE).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    let (_, kubeconfig) = setup_access(&admin, "before").await;
    let target = client_from(&kubeconfig).await;
    let api_server = env.kubernetes().await.api_server_id().expect("allot runs");
    signal(api_server, "STOP");
    server.wait_for_log("lost the leader Lease").await;
    // All connections to the paused API server hang.
    let namespaces = Api::<Namespace>::all(target.clone());
    for round in 0..20 {
        assert_eq!(code(namespaces.list(&ListParams::default()).await), 200, "round {round}");
        let map = json!({"metadata": {"name": format!("m{round}")}});
        create(&Api::<ConfigMap>::namespaced(target.clone(), "default"), map).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let lines = server.log().lines().count();
    assert!(lines < 60, "{lines} lines: {}", server.log());
    let terms = server.log().matches(LEADER_MESSAGE).count();
    signal(api_server, "CONT");
    let is_leader_again = || async { server.log().matches(LEADER_MESSAGE).count() > terms };
    until("the replica is leader again", is_leader_again).await;
    let requests = Api::<ClusterRequest>::namespaced(admin, "default");
    let request = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": "r"}, "spec": {"purposes": ["mcp"]}});
    create(&requests, request).await;
    wait_for(&requests, "r", is_ready).await;
    let maps = Api::<ConfigMap>::namespaced(target, "default").list(&ListParams::default()).await;
    assert!(maps.expect("list succeeds").items.len() >= 20, "writes during the outage were lost");
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn lock_error_identifies_hung_replica() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let first = Server::replica(&env, "first", &[]).await;
    first.wait_for_log(LEADER_MESSAGE).await;
    // The wait for the data directory is proportional to the Lease duration.
    let second = Server::replica(&env, "second", &SHORT_LEASE).await;
    assert!(second.log().contains(STANDBY_MESSAGE), "{}", second.log());
    let pid = first.id();
    first.signal("STOP");
    env.shorten_lease().await;
    let (code, stderr) = second.wait_for_exit().await;
    assert_eq!(code, Some(10), "{stderr}");
    assert!(stderr.contains(&format!("process {pid} (`")), "{stderr}");
    assert!(stderr.contains("which is stopped") && stderr.contains(&format!("kill -9 {pid}")), "{stderr}");
    first.kill();
    let third = Server::replica(&env, "third", &[]).await;
    third.wait_for_log(LEADER_MESSAGE).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn replica_with_wrong_data_dir_never_takes_the_lease() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    until("the Lease identifies the data directory", || async {
        lease(&admin).await.annotations().contains_key("cluster.openmcp.cloud/data-folder")
    })
    .await;
    assert!(server.interrupt().await.success());
    let before = lease(&admin).await;
    let kubeconfig = env.controller_kubeconfig();
    let start = |data: &str| {
        let mut command = allot(&env);
        command
            .args(["controllers", "--lease-duration", "3s", "--listen", "127.0.0.1:0", "--kubeconfig"])
            .arg(&kubeconfig);
        command.arg("--data-dir").arg(env.path().join(data));
        let output = command.output().expect("allot runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (code, stderr) = start("elsewhere");
    assert_eq!(code, Some(11), "{stderr}");
    assert!(stderr.contains("contains no clusters") && stderr.contains("--data-dir"), "{stderr}");
    assert!(!env.path().join("elsewhere").exists(), "the directory was created");
    let after = lease(&admin).await;
    assert_eq!(after.resource_version(), before.resource_version(), "the Lease was modified");
    let server = Server::replica(&env, "again", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn startup_lists_all_missing_permissions() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    env.kubernetes().await;
    let admin = client(&env.kubeconfig()).await;
    let roles = Api::<ClusterRole>::all(admin);
    let mut role = roles.get("allot-controllers").await.expect("the object exists");
    for rule in role.rules.iter_mut().flatten() {
        let covers = |name: &str| rule.resources.iter().flatten().any(|resource| resource == name);
        if covers("leases") {
            rule.verbs.retain(|verb| verb != "update");
        } else if covers("customresourcedefinitions") {
            rule.verbs.retain(|verb| verb != "watch" && verb != "list");
        }
    }
    roles.replace("allot-controllers", &PostParams::default(), &role).await.expect("replaced");

    // With the earlier role, the replica would start and never exit.
    let controllers = client(&env.controller_kubeconfig()).await;
    let leases = Api::<Lease>::namespaced(controllers.clone(), "allot-system");
    let crds = Api::<CustomResourceDefinition>::all(controllers);
    until("the changed role applies", async || {
        let all = ListParams::default();
        [code(leases.list(&all).await), code(crds.list(&all).await)] == [200, 403]
    })
    .await;

    let output = allot(&env)
        .args(["controllers", "--listen", "127.0.0.1:0", "--kubeconfig"])
        .arg(env.controller_kubeconfig())
        .arg("--data-dir")
        .arg(env.data())
        .output()
        .expect("allot runs");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    for part in [
        "update leases.coordination.k8s.io",
        "list, watch customresourcedefinitions.apiextensions.k8s.io",
        "deploy/controllers/rbac.yaml",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
}
