//! Checks `/metrics` and the files in `deploy/monitoring` with promtool, which `PROMTOOL` names.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::DeleteParams;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::setup_access;
use crate::harness::{Server, TestEnv, client, client_from, code, create, embedded_only, eventually};

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/monitoring");
const DASHBOARD: &str = include_str!("../../../../deploy/monitoring/dashboard.json");
const RULES: &str = include_str!("../../../../deploy/monitoring/alerts.yaml");
const GUIDE: &str = include_str!("../../../../docs/operations/logs.md");
const STEPS: &str = include_str!("../../../../docs/operations/on-call.md");
const ONLY_EMBEDDED: &[&str] = &["apiserver_oidc_issuer_up"];
/// These need a team with a quota, and are served only with authentication. The tests of quotas read them.
const OF_TEAMS: &[&str] = &["allot_team_quota", "allot_team_usage"];
const ONLY_EXTERNAL: &[&str] =
    &["allot_controllers_serves_clusters", "allot_reviews_total", "allot_review_panics_total"];

/// The labels whose values the source code fixes. An upgraded platform serves them without authentication. `cluster` has
/// the random IDs of at most ten logical clusters. The `owner` of a share is served only with authentication.
const LABELS: &[&str] = &[
    "cluster",
    "code",
    "controller",
    "kind",
    "le",
    "outcome",
    "owner",
    "phase",
    "read",
    "ready",
    "reason",
    "resource",
    "result",
    "verb",
];

fn promtool(arguments: &[&str], input: impl Into<Stdio>) {
    let mut command = Command::new(std::env::var_os("PROMTOOL").expect("PROMTOOL is set"));
    let output = command.args(arguments).current_dir(DIR).stdin(input).output().expect("promtool runs");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "promtool {arguments:?}: {stdout}{stderr}");
}

fn file_with(text: &str) -> File {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(text.as_bytes()).and_then(|()| file.rewind()).expect("writable");
    file
}

pub(crate) async fn scrape(client: &Client) -> kube::Result<String> {
    client.request_text(http::Request::get("/metrics").body(Vec::new()).expect("a request")).await
}

/// Returns a client for a listener on loopback whose certificate it cannot verify.
pub(crate) async fn listener_client(port: u16, token: Option<&str>) -> Client {
    let cluster = json!({"server": format!("https://127.0.0.1:{port}"), "insecure-skip-tls-verify": true});
    let kubeconfig = json!({
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "c", "user": {"token": token}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        "current-context": "c"
    });
    client_from(&kubeconfig.to_string()).await
}

/// Creates a ServiceAccount with a ClusterRole, and returns a token for it.
pub(crate) async fn token_with_role(admin: &Client, name: &str, role: &str) -> String {
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), "default");
    create(&accounts, json!({"metadata": {"name": name}})).await;
    let binding = json!({"metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": "default"}]});
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), binding).await;
    let request = http::Request::post(format!("/api/v1/namespaces/default/serviceaccounts/{name}/token"));
    let request = request.header("content-type", "application/json").body(br#"{"spec":{}}"#.to_vec());
    let response: Value = admin.request(request.expect("a request")).await.expect("a token is issued");
    response["status"]["token"].as_str().expect("a token").to_owned()
}

/// Waits until the metrics contain each of `lines`, and returns them.
pub(crate) async fn wait_for_lines(client: &Client, lines: &[&str]) -> String {
    eventually(async || {
        let text = scrape(client).await.expect("metrics");
        match lines.iter().find(|line| !text.lines().any(|found| found == **line)) {
            Some(missing) => Err(format!("expected {missing} in {text}")),
            None => Ok(text),
        }
    })
    .await
}

/// Lints the metrics, and checks that they contain all that the dashboard, the rules and the guide name.
fn check(metrics: &str, absent: &[&str]) {
    promtool(&["check", "metrics"], file_with(metrics));
    let label_sets = metrics.lines().filter_map(|line| line.split_once('{')?.1.split_once('}'));
    for label in label_sets.flat_map(|(labels, _)| labels.split(',')) {
        let name = label.split('=').next().expect("a name");
        assert!(LABELS.contains(&name), "{label} is new, and must not name a namespace, an object or a user");
    }
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words = [DASHBOARD, RULES, GUIDE].into_iter().flat_map(|text| text.split(is_separator));
    let names: Vec<&str> = words.filter(|word| word.starts_with("allot_") || word.starts_with("apiserver_")).collect();
    assert!(names.len() > 50, "{names:?}");
    for name in names {
        assert_eq!(
            metrics.split(is_separator).any(|word| word == name),
            !absent.contains(&name) && !OF_TEAMS.contains(&name),
            "{name}"
        );
    }
}

/// Checks the metrics of an `allot controllers` leader that writes an audit log and serves webhooks on `port`.
pub(crate) async fn check_leader(admin: &Client, port: u16) {
    let token = token_with_role(admin, "prometheus", "system:monitoring").await;
    let prometheus = listener_client(port, Some(&token)).await;
    eventually(async || scrape(&prometheus).await).await;
    let lines = ["allot_controllers_leads 1", r#"allot_access_requests{phase="Granted",reason="Success"} 1"#];
    check(&wait_for_lines(&prometheus, &lines).await, ONLY_EMBEDDED);
}

#[tokio::test]
#[ignore = "needs promtool"]
async fn metrics_follow_a_grant_and_its_revocation() {
    embedded_only!("a failover test checks the metrics of external mode");
    let env = TestEnv::new();
    // This issuer never responds, which must delay neither the startup nor other users.
    let issuer = TcpListener::bind("127.0.0.1:0").expect("a port");
    let issuer_url = format!("--oidc-issuer-url=https://{}", issuer.local_addr().expect("an address"));
    let ca_file = format!("--oidc-ca-file={}", crate::login::write_certificate(&env).0.display());
    let _server = Server::start_with(&env, &[&issuer_url, &ca_file, "--oidc-client-id=a", "--audit-log-path=-"]).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, kubeconfig) = setup_access(&admin, "n").await;
    let granted = [
        r#"allot_cluster_requests{phase="Granted",reason="Success"} 1"#,
        r#"allot_access_requests{phase="Granted",reason="Success"} 1"#,
        r#"allot_decisions_total{kind="ClusterRequest",outcome="Granted"} 1"#,
        r#"allot_clusters{ready="true"} 1"#,
        r#"allot_workqueue_depth{controller="accessrequests"} 0"#,
        "allot_oldest_pending_request_timestamp_seconds 0",
        "allot_controllers_leads 1",
        "apiserver_oidc_issuer_up 0",
    ];
    let metrics = wait_for_lines(&admin, &granted).await;
    check(&metrics, ONLY_EXTERNAL);
    let successes = r#"allot_reconcile_total{controller="accessrequests",result="success"} "#;
    assert!(metrics.lines().any(|line| line.strip_prefix(successes).is_some_and(|count| count != "0")), "{metrics}");
    assert_eq!(code(scrape(&client_from(&kubeconfig).await).await), 403);

    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    let revoked = [
        r#"allot_access_requests{phase="Granted",reason="Success"} 0"#,
        r#"allot_decisions_total{kind="AccessRequest",outcome="Revoked"} 1"#,
    ];
    wait_for_lines(&admin, &revoked).await;
}

#[test]
fn each_alert_links_to_its_steps() {
    embedded_only!("it needs no platform");
    let alerts: Vec<&str> = RULES.split("- alert: ").skip(1).collect();
    assert_eq!(alerts.len(), STEPS.matches("\n### ").count());
    for alert in alerts {
        let name = alert.lines().next().expect("a name");
        assert!(alert.contains(&format!("/docs/operations/on-call.md#{}\n", name.to_lowercase())), "{name}");
        assert!(STEPS.contains(&format!("\n### {name}\n")), "{name}");
    }
}

#[test]
#[ignore = "needs promtool"]
fn alert_rules_and_dashboard_queries_are_valid() {
    embedded_only!("it needs no platform");
    promtool(&["check", "rules", "alerts.yaml"], Stdio::null());
    promtool(&["test", "rules", "alerts-test.yaml"], Stdio::null());

    // promtool parses queries only as part of rules.
    let dashboard: Value = serde_json::from_str(&DASHBOARD.replace("$__rate_interval", "5m")).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten().enumerate();
    let rules: Vec<Value> =
        targets.map(|(index, target)| json!({"record": format!("query{index}"), "expr": target["expr"]})).collect();
    assert!(!rules.is_empty());
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, json!({"groups": [{"name": "dashboard", "rules": rules}]}).to_string()).expect("writable");
    promtool(&["check", "rules", &file.path().to_string_lossy()], Stdio::null());
}
