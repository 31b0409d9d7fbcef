//! Command output for restricted users, invalid credentials and unreachable servers.

use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, Role, RoleBinding};
use kube::api::{Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::setup_access;
use crate::commands::{check, output_text};
use crate::harness::{Server, TIMEOUT, TestEnv, allot, client, create, embedded_only, run};

/// Creates a ServiceAccount with `rules` in one namespace, and returns the path of its kubeconfig.
pub(crate) async fn restricted_kubeconfig(env: &TestEnv, admin: &Client, namespace: &str, rules: Value) -> String {
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), namespace);
    create(&accounts, json!({"metadata": {"name": "few"}})).await;
    create(&Api::<Role>::namespaced(admin.clone(), namespace), json!({"metadata": {"name": "few"}, "rules": rules}))
        .await;
    let binding = json!({"metadata": {"name": "few"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "few"},
        "subjects": [{"kind": "ServiceAccount", "name": "few", "namespace": namespace}]});
    create(&Api::<RoleBinding>::namespaced(admin.clone(), namespace), binding).await;
    let spec = TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() };
    let request = TokenRequest { spec: Some(spec), ..TokenRequest::default() };
    let token = accounts.create_token_request("few", &PostParams::default(), &request).await.expect("a token");
    let token = token.status.and_then(|status| status.token).expect("a token");
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut config = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    for user in &mut config.auth_infos {
        user.auth_info = Some(kube::config::AuthInfo { token: Some(token.clone().into()), ..Default::default() });
    }
    let path = env.path().join("few.kubeconfig");
    std::fs::write(&path, serde_json::to_string(&config).expect("JSON")).expect("a file");
    path.to_str().expect("text").to_owned()
}

#[tokio::test]
async fn commands_show_visible_objects_and_report_forbidden_ones() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "team").await;
    let rules = json!([{"apiGroups": ["cluster.openmcp.cloud"], "verbs": ["get", "list", "watch", "create"],
        "resources": ["clusterrequests", "clusterrequestgrants", "accessrequests", "accesspolicies"]}]);
    let kubeconfig = restricted_kubeconfig(&env, &admin, "team", rules).await;
    let run_restricted = |arguments: &[&str]| run(&env, &[arguments, &["--kubeconfig", &kubeconfig]].concat());

    check(&run_restricted(&["tree"]), 1, &["cannot list clusterrequests", "select one of your namespaces with -n"]);
    check(
        &run_restricted(&["tree", "-n", "team"]),
        0,
        &["(not visible)", "ClusterRequest team/r", "AccessRequest team/a"],
    );
    check(&run_restricted(&["tree", "-n", "default"]), 1, &["cannot list", "in namespace default"]);
    let top = run_restricted(&["top", "-n", "team"]);
    check(&top, 0, &["not shown: cannot list clusters", "1 granted, 0 pending", "- Clusters: no permission to list"]);
    check(&run_restricted(&["top"]), 1, &["cannot list", "select another with -n"]);
    check(&run_restricted(&["top", "purposes"]), 0, &["workload"]);
    let bindings = Api::<ClusterRoleBinding>::all(admin.clone());
    bindings.delete("allotment:purposes-view", &Default::default()).await.expect("the write succeeds");
    let report = run_restricted(&["top", "-o", "json"]);
    assert_eq!(report.status.code(), Some(1), "an empty result must not look healthy");
    let report: Value = serde_json::from_slice(&report.stdout).expect("JSON");
    assert!(report["unseen"].as_array().is_some_and(|unseen| unseen.len() == 5), "{report}");
    for section in ["clusters", "purposes", "requests", "providers"] {
        assert_eq!(report[section], json!({"seen": false, "items": null, "omitted": 0}), "{section}");
    }
    check(
        &run_restricted(&["simulate", "-n", "team", "-p", "mcp"]),
        1,
        &["cannot list namespaces", "allot help simulate"],
    );
    let explained = run_restricted(&["explain", "request", "--dry-run", "-n", "team", "-p", "mcp"]);
    check(&explained, 0, &["would create a Cluster from local/local"]);
    check(
        &run_restricted(&["explain", "request", "--dry-run", "-n", "default", "-p", "mcp"]),
        1,
        &["cannot create resource"],
    );
    check(&run_restricted(&["explain", "request", "r", "-n", "team"]), 0, &["Granted"]);
    check(&run_restricted(&["explain", "request", "r", "-n", "default"]), 1, &["cannot get resource"]);
    check(&run_restricted(&["access", "a", "-n", "team"]), 1, &["cannot get resource"]);
    check(&run_restricted(&["access", "a", "-n", "default"]), 1, &["cannot get resource"]);
    check(&run_restricted(&["request", "r", "-n", "default", "-p", "mcp"]), 1, &["cannot create resource"]);

    // As permissions are removed, the remaining objects are still shown.
    let roles = Api::<Role>::namespaced(admin.clone(), "team");
    let rules = |resources: &[&str]| json!({"rules": [{"apiGroups": ["cluster.openmcp.cloud"], "verbs": ["get", "list"], "resources": resources}]});
    let narrowed = rules(&["clusterrequests"]);
    roles.patch("few", &PatchParams::default(), &Patch::Merge(&narrowed)).await.expect("the write succeeds");
    let wait_for_output = async |arguments: &[&str], parts: &[&str]| {
        let started = tokio::time::Instant::now();
        loop {
            let output = run_restricted(arguments);
            if parts.iter().all(|part| output_text(&output).contains(part)) {
                return check(&output, 0, parts);
            }
            assert!(started.elapsed() < TIMEOUT, "{arguments:?}: {}", output_text(&output));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let not_shown = "not shown: cannot list accessrequests in namespace team";
    wait_for_output(&["tree", "-n", "team"], &["ClusterRequest team/r Granted", not_shown]).await;
    let unseen = "not shown: ClusterRequestGrant team/r: ";
    wait_for_output(
        &["explain", "request", "r", "-n", "team"],
        &[unseen, "status     Granted (Success)", "cluster    team/mcp-"],
    )
    .await;
    let report = run_restricted(&["explain", "request", "r", "-n", "team", "-o", "json"]);
    let report: Value = serde_json::from_slice(&report.stdout).expect("JSON");
    assert_eq!(
        (&report["grantSeen"], &report["prefix"], &report["status"]),
        (&json!(false), &Value::Null, &json!("Granted"))
    );
    let narrowed = rules(&["accesspolicies"]);
    roles.patch("few", &PatchParams::default(), &Patch::Merge(&narrowed)).await.expect("the write succeeds");
    wait_for_output(&["tree", "-n", "team"], &["nothing visible in namespace team", "cannot list clusterrequests"])
        .await;
}

/// The commands that connect to the platform.
const CLIENT_COMMANDS: [&[&str]; 9] = [
    &["request", "r", "-n", "n", "-p", "mcp"],
    &["access", "a", "-n", "n"],
    &["credential", "a", "-n", "n"],
    &["explain", "request", "r", "-n", "n"],
    &["explain", "request", "r", "-n", "n", "--dry-run", "-p", "mcp"],
    &["tree"],
    &["top"],
    &["simulate", "-p", "mcp"],
    &["top", "--watch"],
];

#[tokio::test]
async fn connection_errors_name_cause_and_fix() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let closed_port = json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}], "users": [{"name": "c", "user": {}}]});
    let unreachable = env.path().join("unreachable");
    std::fs::write(&unreachable, closed_port.to_string()).expect("a file");
    let broken = env.path().join("broken");
    std::fs::write(&broken, "clusters: [").expect("a file");
    let absent = env.path().join("absent");
    for arguments in CLIENT_COMMANDS {
        for (kubeconfig, parts) in [
            (&unreachable, ["cannot reach https://127.0.0.1:1", "allot up"]),
            (&broken, ["cannot read the kubeconfig", "broken"]),
            (&absent, ["cannot read the kubeconfig", "absent"]),
        ] {
            let output = allot(&env).args(arguments).arg("--kubeconfig").arg(kubeconfig).output().expect("allot runs");
            check(&output, 1, &parts);
            assert_eq!(String::from_utf8_lossy(&output.stderr).trim_end().lines().count(), 1, "{arguments:?}");
            assert!(output.stdout.is_empty(), "{arguments:?}: {}", output_text(&output));
        }
        let output = allot(&env).args(arguments).output().expect("allot runs");
        check(&output, 1, &["no platform found", "--kubeconfig"]);
        let output = allot(&env).args(arguments).env("KUBECONFIG", &absent).output().expect("allot runs");
        check(&output, 1, &["none of the files in KUBECONFIG=", "absent"]);
        let context = [arguments, &["--context", "other"]].concat();
        let output = allot(&env).args(context).env("KUBECONFIG", &unreachable).output().expect("allot runs");
        check(&output, 1, &["cannot be used", "other"]);
    }
    // The server rejects invalid credentials.
    let _server = Server::start(&env).await;
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut invalid = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    for user in &mut invalid.auth_infos {
        user.auth_info =
            Some(kube::config::AuthInfo { token: Some("nonsense".to_owned().into()), ..Default::default() });
    }
    let path = env.path().join("stranger");
    std::fs::write(&path, serde_json::to_string(&invalid).expect("JSON")).expect("a file");
    for arguments in CLIENT_COMMANDS {
        let output = allot(&env).args(arguments).arg("--kubeconfig").arg(&path).output().expect("allot runs");
        check(&output, 1, &["Unauthorized"]);
    }
}

#[tokio::test]
async fn controllers_require_cluster_wide_permissions() {
    embedded_only!("the startup check is the same on any API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let documents = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/controllers/rbac.yaml"));
    let documents = allotment_machinery::yaml::parse_stream(&documents.expect("the file exists")).expect("YAML");
    let role = documents
        .into_iter()
        .map(|document| document.value)
        .find(|value| value.get("kind").and_then(allotment_machinery::json::Value::as_str) == Some("ClusterRole"));
    let role: Value = serde_json::from_str(&role.expect("a ClusterRole").to_string()).expect("JSON");
    let kubeconfig = restricted_kubeconfig(&env, &admin, "allot-system", role["rules"].clone()).await;
    let data = env.path().join("other");
    let arguments = ["controllers", "--listen", "127.0.0.1:0", "--kubeconfig", &kubeconfig, "--data-dir"];
    let output = run(&env, &[&arguments[..], &[data.to_str().expect("a path")]].concat());
    let missing = ["* *.cluster.openmcp.cloud", "get, list, watch, create namespaces", "with a ClusterRoleBinding"];
    check(&output, 1, &missing);
    let text = output_text(&output);
    assert!(
        !text.contains("leases") && !text.contains("configmaps"),
        "namespaced permissions were reported as missing: {text}"
    );
}
