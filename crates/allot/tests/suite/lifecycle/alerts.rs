//! A real Prometheus evaluates the shipped rules while the test causes each outage. Only their delays are shorter.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use allotment_machinery::yaml;
use allotment_testkit::platform::Process;
use allotment_testkit::ports;
use allotment_testutil::polling::eventually_within;
use allotment_testutil::rng::Rng;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::{ConfigMap, Node, ServiceAccount};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::host::Host;
use super::{admin, pod_spec, run_database, run_pod};
use crate::etcd::EtcdCluster;
use crate::garden::Verb;
use crate::harness::{Server, TestEnv, allot, client_from, create, embedded_only};
use crate::monitoring::token_with_role;
use crate::teams::Fixture;

const RULES: &str = include_str!("../../../../../deploy/monitoring/alerts.yaml");
/// The seconds that stand for a minute of a rule's delay.
const SECONDS_PER_MINUTE: u32 = 2;
const ALERT_TIMEOUT: Duration = Duration::from_secs(150);
const ETCD_QUOTA_BYTES: usize = 64 << 20;
const LARGE_OBJECT_BYTES: usize = 500_000;

struct Prometheus {
    api: Client,
    _process: Process,
}

impl Prometheus {
    /// Starts the server that is installed beside promtool.
    fn start(env: &TestEnv, token: &str, replicas: [u16; 2]) -> Self {
        let dir = env.path();
        std::fs::write(dir.join("rules.json"), shortened_rules().to_string()).expect("a write");
        let job = json!({"job_name": "allotment", "scheme": "https", "tls_config": {"insecure_skip_verify": true},
            "authorization": {"credentials": token},
            "static_configs": [{"targets": replicas.map(|port| format!("127.0.0.1:{port}"))}]});
        let config = json!({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.json"], "scrape_configs": [job]});
        std::fs::write(dir.join("prometheus.json"), config.to_string()).expect("a write");

        let [port] = ports::unused().expect("a port");
        let promtool = PathBuf::from(std::env::var_os("PROMTOOL").expect("PROMTOOL is set"));
        let mut command = Command::new(promtool.with_file_name("prometheus"));
        command.args(["--config.file=prometheus.json", "--storage.tsdb.path=series", "--log.level=warn"]);
        command.arg(format!("--web.listen-address=127.0.0.1:{port}")).current_dir(dir).stdin(Stdio::null());
        let url = format!("http://127.0.0.1:{port}").parse().expect("a URL");
        let api = Client::try_from(kube::Config::new(url)).expect("a client");
        Prometheus { api, _process: Process(command.spawn().expect("Prometheus starts")) }
    }

    /// Returns the label sets of a query's result.
    async fn query(&self, expression: &str) -> kube::Result<Vec<Value>> {
        let request = http::Request::post("/api/v1/query").header("content-type", "application/x-www-form-urlencoded");
        let request = request.body(format!("query={expression}").into_bytes()).expect("a request");
        let response: Value = self.api.request(request).await?;
        Ok(response["data"]["result"].as_array().into_iter().flatten().map(|it| it["metric"].clone()).collect())
    }

    /// Returns the alerts that have ever fired.
    async fn fired(&self) -> BTreeSet<String> {
        let series = self.query(r#"max_over_time(ALERTS{alertstate="firing"}[1h])"#).await.expect("a response");
        series.iter().filter_map(|labels| labels["alertname"].as_str()).map(str::to_owned).collect()
    }

    async fn wait_for(&self, expression: &str) {
        eventually_within(ALERT_TIMEOUT, async || {
            anyhow::ensure!(!self.query(expression).await?.is_empty(), "{expression}; fired: {:?}", self.fired().await);
            Ok(())
        })
        .await;
    }

    /// Checks that these alerts fire after `cause`, and have not before.
    async fn expect(&self, alerts: &[&str], cause: impl Future<Output = ()>) {
        let earlier = self.fired().await;
        assert!(alerts.iter().all(|alert| !earlier.contains(*alert)), "{alerts:?} fired early: {earlier:?}");

        cause.await;
        for alert in alerts {
            self.wait_for(&format!(r#"ALERTS{{alertstate="firing",alertname="{alert}"}}"#)).await;
        }
    }
}

fn shortened_rules() -> Value {
    // The rule for a wake has most of its delay in its expression.
    let text = RULES.replace("> 0) > 240", &format!("> 0) > {}", 4 * SECONDS_PER_MINUTE));
    let mut rules: Value = serde_json::from_slice(&yaml::parse(&text).expect("YAML").to_vec()).expect("JSON");
    for rule in rules["groups"][0]["rules"].as_array_mut().expect("rules") {
        if let Some(delay) = rule["for"].as_str() {
            let minutes: u32 = delay.trim_end_matches('m').parse().expect("minutes");
            rule["for"] = json!(format!("{}s", minutes * SECONDS_PER_MINUTE));
        }
    }
    rules
}

async fn patch_node(host: &Host, patch: Value) {
    let nodes = Api::<Node>::all(host.client.clone());
    let params = PatchParams::default();
    nodes.patch("simulated", &params, &Patch::Merge(&patch)).await.expect("a write");
    nodes.patch_status("simulated", &params, &Patch::Merge(&patch)).await.expect("a write");
}

/// Makes the host fail the creation of every Pod.
async fn break_pods(host: &Host) {
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let webhook = json!({"name": "broken.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "rules": [rule], "clientConfig": {"service": {"namespace": "default", "name": "missing"}}});
    let configurations = Api::<ValidatingWebhookConfiguration>::all(host.client.clone());
    create(&configurations, json!({"metadata": {"name": "broken"}, "webhooks": [webhook]})).await;
}

/// Stores incompressible data in the clusters of several teams, because no single one may take half of etcd.
async fn fill_etcd(fixture: &Fixture) {
    const TEAMS: usize = 8;
    let mut rng = Rng::from_seed(1);
    for team in 0..TEAMS {
        fixture.operate(&format!("create team full{team}"), "Created");
        let line = format!("create cluster data -n garden-full{team} --static --write-kubeconfig -");
        let maps = Api::<ConfigMap>::default_namespaced(client_from(&fixture.operate(&line, "")).await);

        for number in 0..ETCD_QUOTA_BYTES * 42 / 100 / TEAMS / LARGE_OBJECT_BYTES + 1 {
            let mut bytes = vec![0; LARGE_OBJECT_BYTES];
            rng.fill(&mut bytes);
            let map =
                json!({"metadata": {"name": format!("m{number}")}, "binaryData": {"a": BASE64_STANDARD.encode(bytes)}});
            let map = serde_json::from_value(map).expect("a ConfigMap");
            // The last writes can exceed an allowance.
            let _ = maps.create(&PostParams::default(), &map).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs promtool and etcd"]
async fn each_outage_raises_its_alert_and_a_rolling_restart_none() {
    embedded_only!("both modes have the same metrics");
    let etcd =
        EtcdCluster::start_with(1, &[&format!("--quota-backend-bytes={ETCD_QUOTA_BYTES}"), "--unsafe-no-fsync"]).await;
    let flags = etcd.flags();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let mut fixture = Fixture::start(TestEnv::new(), &flags).await;
    let [second_port] = ports::unused().expect("a port");
    let start_second = async |env: &TestEnv| {
        let mut command = allot(env);
        command.arg("up").args(&flags);
        Server::launch_at(env, command, "second.log", second_port, &env.path().join("second")).await
    };
    let second = start_second(&fixture.env).await;
    let host = Host::add(&fixture, "lab").await;
    let dev =
        client_from(&fixture.operate("create cluster dev --pods -n garden-shop --static --write-kubeconfig -", ""))
            .await;
    run_database(&dev).await;
    fixture.operate("create snapshot golden --cluster dev --without-volumes -n garden-shop", "Created");
    std::fs::create_dir(fixture.env.path().join("backups")).expect("a directory");
    fixture.operate("backup backups --keep 2", "Wrote");

    let admin = admin(&fixture).await;
    let token = token_with_role(&admin.0, "prometheus", "system:monitoring").await;
    let prometheus = Prometheus::start(&fixture.env, &token, [fixture.env.port, second_port]);
    prometheus.wait_for("sum(up)==2").await;

    second.interrupt().await;
    let _second = start_second(&fixture.env).await;
    fixture.server.interrupt().await;
    fixture.server = Server::start_with(&fixture.env, &flags).await;
    // The longest delay has then passed since the restart.
    prometheus.wait_for(&format!("min(min_over_time(up[{}s]))==1", 15 * SECONDS_PER_MINUTE + 5)).await;
    assert_eq!(prometheus.fired().await, BTreeSet::new());

    let stale = async {
        let record = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "allot-backup", "namespace": "allot-system"}});
        admin.can(Verb::Merge(json!({"data": {"maxAge": "1s"}})), &record).await;
        let snapshot = json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "ClusterSnapshot",
            "metadata": {"name": "golden", "namespace": "garden-shop"}});
        admin.can(Verb::Merge(json!({"metadata": {"annotations": {"allotment.dev/max-age": "1s"}}})), &snapshot).await;
        fixture.operate("quota team shop --clusters 1", "clusters=1");
    };
    prometheus.expect(&["AllotmentBackupStale", "AllotmentSnapshotStale", "AllotmentTeamQuotaFull"], stale).await;

    fixture.operate("sleep cluster dev -n garden-shop", "sleeps");
    let paused = host.pause().await;
    let wake = async { _ = fixture.operate("wake cluster dev -n garden-shop --no-wait", "") };
    prometheus.expect(&["AllotmentWakeStuck"], wake).await;
    drop(paused);

    let fail_sync = async {
        break_pods(&host).await;
        run_pod(&dev, "web", pod_spec("web", "Always"), "Pending").await;
    };
    prometheus.expect(&["AllotmentSyncStuck"], fail_sync).await;
    prometheus.expect(&["AllotmentHostFull"], patch_node(&host, json!({"spec": {"unschedulable": true}}))).await;
    let failure = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    prometheus.expect(&["AllotmentHostFailed"], patch_node(&host, failure)).await;

    let lock_out = async {
        let accounts = Api::<ServiceAccount>::namespaced(host.client.clone(), "allot-host");
        accounts.delete("syncer", &DeleteParams::default()).await.expect("a deletion");
    };
    prometheus.expect(&["AllotmentClustersUnavailable"], lock_out).await;
    prometheus.expect(&["AllotmentEtcdFilling"], fill_etcd(&fixture)).await;
}
