//! Clusters that expire, `allot run`, and the Secrets for GitOps tools.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Instant;

use allotment_api::names::API_VERSION;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest};
use k8s_openapi::api::core::v1::{ConfigMap, Event, Secret};
use kube::api::{DeleteParams, ListParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::garden::Verb::{Create, Get, Merge};
use crate::garden::{Garden, User, builtin};
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, kube_apiserver_in_soak, run, signal, wait_for, wait_for_deletion,
};

const ARGO_CD_TYPE: &str = "argocd.argoproj.io/secret-type";

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"namespace": "default", "name": name}, "spec": spec})
}

fn access(name: &str, format: &str) -> Value {
    let spec = json!({"requestRef": {"name": "pr"}, "secretFormat": format, "permissions": [permission("default")]});
    object("AccessRequest", name, spec)
}

fn permission(namespace: &str) -> Value {
    json!({"namespace": namespace, "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]})
}

fn text(secret: &Secret, key: &str) -> String {
    String::from_utf8_lossy(&secret.data.as_ref().expect("data")[key].0).into_owned()
}

/// Builds a kubeconfig from the fields that Argo CD reads.
fn argo_kubeconfig(secret: &Secret) -> String {
    let config: Value = serde_json::from_str(&text(secret, "config")).expect("JSON");
    let cluster =
        json!({"server": text(secret, "server"), "certificate-authority-data": config["tlsClientConfig"]["caData"]});
    json!({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": cluster}], "users": [{"name": "a", "user": {"token": config["bearerToken"]}}]})
    .to_string()
}

async fn list_status(kubeconfig: &str) -> u16 {
    code(Api::<ConfigMap>::namespaced(client_from(kubeconfig).await, "default").list(&ListParams::default()).await)
}

/// The labels of the request reach its Secret and leave it again, and a label that a user has added there stays.
async fn check_secret_labels(admin: &User, tenant: &User, request: &Value, secret: &Secret) {
    for (key, value) in [(ARGO_CD_TYPE, "cluster"), ("preview", "true"), ("allotment.dev/cluster", "pr")] {
        assert_eq!(secret.labels()[key], value);
    }

    let label = |labels: Value| Merge(json!({"metadata": {"labels": labels}}));
    admin.can(label(json!({"own": "kept"})), &builtin("Secret", "default/argo-kubeconfig")).await;
    let change = || label(json!({"preview": null, "stage": "demo"}));
    tenant.cannot(change(), request, &["cannot update Secrets"]).await;
    admin.can(change(), request).await;

    let secrets = Api::<Secret>::namespaced(admin.0.clone(), "default");
    let changed = wait_for(&secrets, "argo-kubeconfig", |it| it.labels().contains_key("stage")).await;
    assert_eq!(changed.labels().get("preview"), None);
    assert_eq!(changed.labels()["own"], "kept");
}

#[tokio::test]
async fn preview_cluster_is_limited_registered_and_deleted_with_its_access() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let (admin, tenant) = (&garden.admin, garden.user("tenant").await);
    let check = |line: &str, code, expect: &str| {
        check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), line, code, expect)
    };
    let bind = async |role: &str| {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": role, "namespace": "default"}, "subjects": [{"kind": "User", "name": "tenant"}],
            "roleRef": {"kind": "ClusterRole", "name": role}});
        admin.can(Create, &binding).await;
    };
    bind("allotment:requests-edit").await;
    let purpose = json!({"apiVersion": API_VERSION, "kind": "Purpose", "metadata": {"name": "preview"},
        "spec": {"dedicated": true, "defaultLifetime": "2h", "maxLifetime": "4h"}});
    let older = tenant.can(Create, &object("ClusterRequest", "older", json!({"purposes": ["preview"]}))).await;
    admin.can(Create, &purpose).await;
    let older = admin.wait_for(&older, |it| it["status"]["status"] == "Granted").await;
    assert!(older["spec"]["lifetime"].as_str().is_some_and(|it| it.starts_with("2h")), "{older}");
    admin.wait_for(&older, |it| it["status"]["countedAge"].is_string()).await;

    let file = env.path().join("request.json");
    for (lifetime, code, expect) in [("4h", 0, "granted"), ("5h", 1, "allows at most 4h")] {
        let request = object("ClusterRequest", "what-if", json!({"purposes": ["preview"], "lifetime": lifetime}));
        std::fs::write(&file, request.to_string()).expect("a file");
        check(&format!("simulate -f {}", file.display()), code, expect);
    }

    // A corrected command replaces the denied request, with its lifetime.
    check("create cluster corrected --from missing --lifetime 1h", 2, "SnapshotNotFound");
    check("create cluster corrected --lifetime 3h", 0, r#"spec.snapshotRef={"name":"missing""#);
    assert_eq!(admin.can(Get, &object("ClusterRequest", "corrected", json!({}))).await["spec"]["lifetime"], "3h");
    check("request corrected --purpose mcp -o json", 0, r#""lifetime": "3h""#);

    let created = Instant::now();
    let request = tenant.can(Create, &object("ClusterRequest", "pr", json!({"purposes": ["preview"]}))).await;
    assert_eq!(request["spec"]["lifetime"], "2h");
    admin.wait_for(&request, |it| it["status"]["expiresAt"].is_string()).await;
    check("create cluster long -p preview --lifetime 1d", 1, "allows at most 4h");
    check("create cluster corrected --lifetime 1d", 0, "--lifetime applies only to a new cluster");
    check("connect cluster pr", 0, "");
    check("extend cluster pr --by 1h", 0, "now expires");
    check("extend cluster pr --lifetime 1h", 0, "still expires");
    check("extend cluster pr --by 2h", 1, "allows at most 4h");
    check("get clusters", 0, "EXPIRES");
    check("explain request pr", 0, "expires    in ");
    let edit = |spec: Value| Merge(json!({"spec": spec}));
    assert_eq!(tenant.can(edit(json!({"lifetime": null})), &request).await["spec"]["lifetime"], "3h");
    tenant.cannot(edit(json!({"purposes": ["mcp"]})), &request, &["cannot remove Purpose"]).await;

    let secrets = Api::<Secret>::namespaced(admin.0.clone(), "default");
    let mut argo = access("argo", "ArgoCD");
    argo["metadata"]["labels"] = json!({"preview": "true", ARGO_CD_TYPE: "repository"});
    tenant.cannot(Create, &argo, &["cannot create Secrets"]).await;
    admin.can(Create, &argo).await;
    let widen = || edit(json!({"permissions": [permission("default"), permission("kube-public")]}));
    tenant.cannot(widen(), &argo, &["cannot update Secrets"]).await;
    admin.cannot(edit(json!({"secretFormat": "Flux"})), &argo, &["immutable"]).await;
    let first = wait_for(&secrets, "argo-kubeconfig", |it| text(it, "namespaces") == "default").await;
    check_secret_labels(admin, &tenant, &argo, &first).await;
    bind("edit").await;
    tenant.can(widen(), &argo).await;
    wait_for(&secrets, "argo-kubeconfig", |it| text(it, "namespaces") == "default,kube-public").await;
    secrets.delete("argo-kubeconfig", &DeleteParams::default()).await.expect("the Secret exists");
    let renewed = wait_for(&secrets, "argo-kubeconfig", |it| it.metadata.uid != first.metadata.uid).await;
    assert_eq!(list_status(&argo_kubeconfig(&renewed)).await, 200);

    admin.can(Create, &builtin("Secret", "default/flux-kubeconfig")).await;
    let flux = tenant.can(Create, &access("flux", "Flux")).await;
    let flux = admin.wait_for(&flux, |it| it["status"]["status"] == "Granted").await;
    let name = flux["status"]["access"]["secretRef"]["name"].as_str().expect("a Secret");
    assert_eq!(list_status(&text(&secrets.get(name).await.expect("a Secret"), "value")).await, 200);
    assert_eq!(secrets.get("flux-kubeconfig").await.expect("the other Secret").data, None);

    let soon = format!("{}s", created.elapsed().as_secs() + 5);
    tenant.can(edit(json!({"lifetime": soon})), &request).await;
    wait_for_deletion(&Api::<ClusterRequest>::namespaced(admin.0.clone(), "default"), "pr").await;
    for name in ["pr", "argo", "flux"] {
        wait_for_deletion(&Api::<AccessRequest>::namespaced(admin.0.clone(), "default"), name).await;
    }
    wait_for_deletion(&secrets, "argo-kubeconfig").await;
    assert_ne!(list_status(&argo_kubeconfig(&renewed)).await, 200);
    check("extend cluster pr", 1, "may have expired");
    check("explain cluster pr", 1, "one with this name expired at");
    let events =
        Api::<Event>::namespaced(admin.0.clone(), "default").list(&ListParams::default()).await.expect("a list");
    for reason in ["SecretNameTaken", "ExpiringSoon", "LifetimeEnded"] {
        assert!(events.iter().any(|event| event.reason.as_deref() == Some(reason)), "{reason}");
    }
}

/// Starts a run whose command ends with its stdin. Returns the process, the cluster's name and its kubeconfig.
fn start_run(env: &TestEnv, lifetime: &str) -> (Child, String, PathBuf) {
    let mut command = allot(env);
    command.args(["run", "--lifetime", lifetime, "--", "sh", "-c", "echo $ALLOT_CLUSTER $KUBECONFIG; exec cat"]);
    command.env("KUBECONFIG", env.kubeconfig()).env("TMPDIR", env.path());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("allot");
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("a line");
    let (name, kubeconfig) = line.trim_end().split_once(' ').expect("the command has started");
    (child, name.to_owned(), kubeconfig.into())
}

#[tokio::test]
async fn run_returns_the_exit_code_and_leaves_no_cluster() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let requests = Api::<ClusterRequest>::default_namespaced(client(&env.kubeconfig()).await);

    let output = run(&env, &["run", "--", "sh", "-c", "echo only this; exit 42"]);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(42), &b"only this\n"[..]), "{output:?}");
    assert_eq!(run(&env, &["run", "--", "no-such-program"]).status.code(), Some(127));
    assert_eq!(run(&env, &["run", "-p", "typo", "--", "true"]).status.code(), Some(2));

    let (mut stopped, _, kubeconfig) = start_run(&env, "2m");
    assert_eq!(list_status(&std::fs::read_to_string(&kubeconfig).expect("a kubeconfig")).await, 200);
    // `wait` would close it, which ends the command.
    let _stdin = stopped.stdin.take();
    signal(stopped.id(), "TERM");
    assert_eq!(stopped.wait().expect("a status").code(), Some(143));
    assert!(!kubeconfig.exists());
    assert!(requests.list(&ListParams::default()).await.expect("a list").items.is_empty());

    let (mut killed, name, _) = start_run(&env, "10s");
    wait_for(&requests, &name, |request| request.metadata.generation > Some(1)).await;
    let platform = client(&env.kubeconfig()).await;
    let clusters = Api::<Cluster>::all(platform.clone()).list(&ListParams::default()).await.expect("a list");
    let own = clusters.iter().find(|it| it.spec.tenants.iter().any(|tenant| tenant.name == name)).expect("a Cluster");
    killed.kill().expect("the process runs");
    killed.wait().expect("a status");
    wait_for_deletion(&requests, &name).await;
    let clusters = Api::<Cluster>::namespaced(platform, &own.namespace().expect("a namespace"));
    wait_for_deletion(&clusters, &own.name_any()).await;
}
