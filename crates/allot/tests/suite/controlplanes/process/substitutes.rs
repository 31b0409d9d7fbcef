//! The built-in substitutes for kube-apiserver and kube-controller-manager.

use std::fs;
use std::os::unix::fs::symlink;

use allotment_api::controlplanes::ComponentKind::{self, ApiServer, ControllerManager, Etcd};
use allotment_api::controlplanes::{CommonStatus, RuntimeKind};
use allotment_api::requests::ClusterProvider;
use allotment_controllers::controlplanes::transfer::{Location, Migration};
use allotment_framework::ObjectKey;
use allotment_testutil::polling::eventually_within;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::certificates::wait_until_served;
use super::fixture::{PROGRAM_TIMEOUT, Plane, Writer, assets, has_reason, patched, scripted_assets, shell, start};
use crate::commands::check;
use crate::controlplanes::commands::allot;
use crate::harness::{
    TestEnv, client, client_from, client_with_token, code, create, create_namespace, embedded_only, run, wait_for,
    wait_for_deletion,
};

/// Returns an assets directory with only etcd, or `None` if the developer's own search path has Kubernetes.
fn only_etcd(env: &TestEnv) -> Option<String> {
    if allot(env, "assets list -o name", 0, &[]).contains("/kube-") {
        allotment_skip::skip("the substitutes run only if PATH has no Kubernetes programs");
        return None;
    }
    // The harness also puts this directory in PATH.
    let dir = env.path().join("bin");
    fs::create_dir_all(&dir).expect("a directory");
    for program in ["etcd", "etcdutl"] {
        symlink(format!("{}/{program}", assets()), dir.join(program)).expect("a link");
    }
    Some(dir.display().to_string())
}

/// Waits until the control plane is ready and reports both substitutes.
async fn runs_substitutes(plane: &Plane) {
    eventually_within(PROGRAM_TIMEOUT, async || {
        let status = plane.api().get("a").await?.status.unwrap_or_default();
        let programs: Vec<_> = status.components.iter().skip(1).filter_map(|it| it.program.as_deref()).collect();
        let is_reported = mentions(&status.common, "the built-in substitute `allot apiserver` runs instead");
        let are_named = programs == ["allot apiserver", "allot controller-manager"];
        anyhow::ensure!(status.common.is_ready() && is_reported && are_named, "{status:?}");
        Ok(())
    })
    .await;
}

fn mentions(status: &CommonStatus, text: &str) -> bool {
    status.conditions.iter().any(|condition| condition.message.contains(text))
}

async fn reports_missing(plane: &Plane, kind: ComponentKind, cause: &str) {
    let is_reported = |status: &CommonStatus| has_reason(status, "ProgramNotFound") && mentions(status, cause);
    let status = plane.component(kind, is_reported).await.common;
    assert!(!status.is_ready() && status.members.is_empty(), "{status:?}");
}

/// Checks default ServiceAccounts, garbage collection, role aggregation and namespace deletion.
async fn controllers_work(cluster: &Client) {
    create_namespace(cluster, "work").await;
    wait_for(&Api::<ServiceAccount>::namespaced(cluster.clone(), "work"), "default", |_| true).await;

    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), "work");
    let uid = create(&maps, json!({"metadata": {"name": "owner"}})).await.uid();
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid});
    create(&maps, json!({"metadata": {"name": "dependent", "ownerReferences": [owner]}})).await;
    maps.delete("owner", &DeleteParams::default()).await.expect("the deletion succeeds");
    wait_for_deletion(&maps, "dependent").await;

    let roles = Api::<ClusterRole>::all(cluster.clone());
    let metadata = json!({"name": "widgets", "labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"}});
    let rule = json!({"apiGroups": ["example.com"], "resources": ["widgets"], "verbs": ["get"]});
    create(&roles, json!({"metadata": metadata, "rules": [rule]})).await;
    wait_for(&roles, "admin", |role| json!(role.rules).to_string().contains("widgets")).await;

    let namespaces = Api::<Namespace>::all(cluster.clone());
    namespaces.delete("work", &DeleteParams::default()).await.expect("the deletion succeeds");
    wait_for_deletion(&namespaces, "work").await;
}

/// Installs only etcd. A user with `edit` in one namespace then requests a nested cluster, uses it and loses access.
///
/// It is part of another test, because in external mode each test starts a kube-apiserver.
pub(in crate::controlplanes) async fn serve_a_requested_cluster(env: &TestEnv) {
    if only_etcd(env).is_none() {
        return;
    }
    let providers = Api::<ClusterProvider>::all(client(&env.kubeconfig()).await);
    wait_for(&providers, "nested", |provider| json!(provider.status).to_string().contains("1.36.3")).await;
    let script = r#"
        kubectl create namespace team
        kubectl -n team create serviceaccount dev
        kubectl -n team create rolebinding dev --clusterrole edit --serviceaccount team:dev
        cp kubeconfig dev.kubeconfig
        kubectl --kubeconfig dev.kubeconfig config set-credentials dev --token "$(kubectl -n team create token dev)"
        kubectl --kubeconfig dev.kubeconfig config set-context --current --user dev --namespace team"#;
    shell(env, script);
    let can_request = "kubectl --kubeconfig dev.kubeconfig auth can-i create clusterrequests || true";
    eventually_within(PROGRAM_TIMEOUT, async || {
        (shell(env, can_request).trim() == "yes").then_some(()).ok_or("the role is not in effect")
    })
    .await;

    let user = format!("--kubeconfig {}", env.path().join("dev.kubeconfig").display());
    let request = "create cluster dev --trait infrastructure/vendor/nested --timeout=3m --static --write-kubeconfig -";
    let cluster = client_from(&allot(env, &format!("{request} {user}"), 0, &[])).await;
    let programs = shell(env, "kubectl get ncp -A -o 'jsonpath={..status.components[*].program}'");
    assert!(programs.ends_with("allot apiserver allot controller-manager"), "{programs}");
    controllers_work(&cluster).await;

    restore_keeps_only_current_access(env, &user, &cluster).await;

    shell(env, "kubectl --kubeconfig dev.kubeconfig delete accessrequests --all");
    eventually_within(PROGRAM_TIMEOUT, async || {
        Some(code(cluster.list_core_api_versions().await)).filter(|it| *it == 401).ok_or("no 401")
    })
    .await;
    // Only an administrator can skip the idle period.
    allot(env, "delete cluster dev -n team --yes", 0, &[]);
    eventually_within(PROGRAM_TIMEOUT, async || {
        shell(env, "kubectl get ncp -A -o name").is_empty().then_some(()).ok_or("an NCP remains")
    })
    .await;
}

/// Restores a backup of the cluster `dev` that predates a revocation and the lowering of a role.
async fn restore_keeps_only_current_access(env: &TestEnv, user: &str, owner: &Client) {
    let share = |flags: &str, code: i32| allot(env, &format!("share cluster dev {flags} {user}"), code, &[]);
    let revoked = client_from(&share("--with alice --role cluster-admin --static --write-kubeconfig -", 0)).await;
    let lowered = client_from(&share("--with bob --role cluster-admin --static --write-kubeconfig -", 0)).await;
    let [backup, data, programs] = [env.path().join("backup"), env.data(), env.path().join("bin")];
    create(&Api::<ServiceAccount>::default_namespaced(owner.clone()), json!({"metadata": {"name": "ci"}})).await;
    allot(env, &format!("cp backup dev {} -n team", backup.display()), 0, &[]);
    share("--with alice --revoke", 3);
    share("--with bob --role view --static --write-kubeconfig -", 3);

    let flags = format!("--force --data-dir {} --assets {}", data.display(), programs.display());
    let restore = format!("cp restore {} {flags}", backup.display());
    let listed = allot(env, &restore, 3, &["removed 1 of the backup's identities"]);
    assert_eq!(listed.trim(), "ServiceAccount default/ci");

    let secrets = |client: &Client| Api::<Secret>::default_namespaced(client.clone());
    let all = ListParams::default();
    eventually_within(PROGRAM_TIMEOUT, async || secrets(owner).list(&all).await).await;
    assert_eq!(code(secrets(&revoked).list(&all).await), 401);
    assert_eq!(code(secrets(&lowered).list(&all).await), 403);
    let maps = Api::<ConfigMap>::default_namespaced(lowered);
    eventually_within(PROGRAM_TIMEOUT, async || maps.list(&all).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): restarts a control plane several times"]
async fn substitutes_take_patches_sleep_and_rotate_keys() {
    embedded_only!("the substitutes do not depend on the platform's API server");
    let env = TestEnv::new();
    let Some(programs) = only_etcd(&env) else { return };
    let _server = start(&env, &programs).await;
    let spec = |kind| if kind == Etcd { json!({}) } else { json!({"version": "1.35.4"}) };
    let plane = Plane::create(&env, "a", spec).await;
    let cluster = plane.ready().await;
    runs_substitutes(&plane).await;
    assert_eq!(cluster.apiserver_version().await.unwrap().git_version, "v1.35.4");

    let pid = plane.pid(ApiServer, 0);
    plane.update(ApiServer, patched("a", ApiServer, json!({"args": ["--audit-webhook-mode=batch"]}))).await;
    plane.component(ApiServer, |it| has_reason(it, "PatchInvalid") && mentions(it, "--audit-webhook-mode")).await;
    plane.update(ApiServer, json!({"patches": null})).await;
    plane.update(ControllerManager, patched("a", ControllerManager, json!({"args": ["--kube-api-qps=1"]}))).await;
    plane.component(ControllerManager, |it| it.is_ready() && mentions(it, "ignores --kube-api-qps")).await;

    plane.update(ControllerManager, json!({"replicas": 0})).await;
    plane.component(ControllerManager, |status| has_reason(status, "Sleeping")).await;
    let state =
        async || cluster.request_text(http::Request::get("/allotment/controllers").body(Vec::new()).unwrap()).await;
    eventually_within(PROGRAM_TIMEOUT, async || {
        state().await.ok().filter(|state| state == "paused").ok_or("the controllers run")
    })
    .await;
    create_namespace(&cluster, "late").await;
    let accounts = Api::<ServiceAccount>::namespaced(cluster.clone(), "late");
    allot(&env, "certs a --rotate leaves", 0, &[]);
    wait_until_served(&env, &plane).await;
    assert_eq!(plane.pid(ApiServer, 0), pid, "neither a rejected patch nor a renewal restarts the API server");
    assert_eq!(accounts.get_opt("default").await.unwrap(), None, "the controllers sleep");
    plane.update(ControllerManager, json!({"replicas": 1})).await;
    wait_for(&accounts, "default", |_| true).await;

    let new_token = || shell(&env, "kubectl --kubeconfig a.kubeconfig -n late create token default").trim().to_owned();
    let save_kubeconfig = || {
        let kubeconfig = allot(&env, "cp kubeconfig a --wait", 0, &[]);
        fs::write(env.path().join("a.kubeconfig"), &kubeconfig).unwrap();
        kubeconfig
    };
    let (old_kubeconfig, old_token) = (save_kubeconfig(), new_token());
    allot(&env, "certs a --rotate sa", 0, &["(2 keys)"]);
    allot(&env, "certs a --rotate ca", 0, &[]);
    let (kubeconfig, token) = (save_kubeconfig(), new_token());
    assert_ne!(token.split('.').next(), old_token.split('.').next(), "the header names the new key");
    for token in [old_token, token] {
        client_with_token(&kubeconfig, &token).await.list_core_api_versions().await.unwrap();
    }
    assert!(client_from(&old_kubeconfig).await.apiserver_version().await.is_err(), "the old CA still signs");
    let ca = Api::<Secret>::default_namespaced(client(&env.kubeconfig()).await).get("a-ca").await.unwrap();
    let published = json!({"ca.crt": String::from_utf8_lossy(&ca.data.unwrap()["tls.crt"].0)});
    let maps = Api::<ConfigMap>::namespaced(plane.ready().await, "late");
    wait_for(&maps, "kube-root-ca.crt", |map| json!(map.data) == published).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn substitutes_keep_their_data_after_kubernetes_is_installed() {
    embedded_only!("`allot down` stops `allot up`");
    let env = TestEnv::new();
    let Some(programs) = only_etcd(&env) else { return };
    let _server = start(&env, &programs).await;
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let cluster = plane.ready().await;
    let writer = Writer::start(cluster.clone()).await;

    let platform = client(&env.kubeconfig()).await;
    let at = |namespace: &str| Location { client: platform.clone(), key: ObjectKey::new(namespace, "a") };
    let migration = Migration { source: at("default"), target: at("pods"), runtime: RuntimeKind::Kubernetes };
    let error = migration.prepare().await.unwrap_err().to_string();
    assert!(error.contains("cannot read the data of the built-in substitute"), "{error}");

    let wipe = Patch::Merge(json!({"status": null}));
    plane.api().patch_status("a", &PatchParams::default(), &wipe).await.unwrap();
    let data = env.data().display().to_string();
    allot(&env, &format!("down --data-dir {data}"), 0, &[]);
    let _server = start(&env, &scripted_assets(&env, "exit 1")).await;
    writer.assert_nothing_lost().await;
    runs_substitutes(&plane).await;
    drop(writer);

    // The restored control plane has a new directory, so only its data shows which programs it needs.
    let maps = Api::<ConfigMap>::default_namespaced(cluster);
    create(&maps, json!({"metadata": {"name": "saved"}})).await;
    let backup = env.path().join("backup").display().to_string();
    allot(&env, &format!("cp backup a {backup}"), 0, &[]);
    plane.api().delete("a", &DeleteParams::default()).await.unwrap();
    wait_for_deletion(&plane.api(), "a").await;
    allot(&env, &format!("cp restore {backup} --data-dir {data} --assets {programs}"), 0, &[]);
    runs_substitutes(&plane).await;
    eventually_within(PROGRAM_TIMEOUT, async || maps.get("saved").await).await;

    let secrets = Api::<Secret>::default_namespaced(client(&env.kubeconfig()).await);
    secrets.delete("a-proxy", &DeleteParams::default()).await.unwrap();
    allot(&env, &format!("cp backup a {backup}-partial"), 4, &["saved default/a", "do not exist: a-proxy"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn substitutes_never_replace_or_join_an_upstream_program() {
    embedded_only!("the choice of programs does not depend on the platform's API server");
    let env = TestEnv::new();
    if only_etcd(&env).is_none() {
        return;
    }
    let programs = scripted_assets(&env, "exec sleep 3600");
    let [apiserver, manager] = [ApiServer, ControllerManager].map(|kind| format!("{programs}/{}", kind.program()));
    let server = start(&env, &programs).await;

    fs::remove_file(&manager).unwrap();
    let no_probes = json!({"startupProbe": null, "readinessProbe": null, "livenessProbe": null});
    let spec = |kind| if kind == ApiServer { patched("real", kind, no_probes.clone()) } else { json!({}) };
    let real = Plane::create(&env, "real", spec).await;
    reports_missing(&real, ControllerManager, "`allot controller-manager` does not work with kube-apiserver").await;
    real.update(ApiServer, json!({"replicas": 0})).await;
    real.component(ApiServer, |status| has_reason(status, "Sleeping")).await;

    // Now only kube-controller-manager is installed.
    fs::rename(apiserver, manager).unwrap();
    let asleep = |kind| if kind == ApiServer { json!({"replicas": 0}) } else { json!({}) };
    let earlier = Plane::create(&env, "earlier", asleep).await;
    earlier.component(Etcd, CommonStatus::is_ready).await;
    server.kill();
    // Earlier releases wrote no record.
    fs::remove_file(earlier.dir.join("programs")).unwrap();
    let _server = start(&env, &programs).await;
    let new = Plane::create(&env, "a", |_| json!({})).await;
    for plane in [&real, &earlier] {
        plane.update(ApiServer, json!({"replicas": 1})).await;
        reports_missing(plane, ApiServer, "`allot apiserver` cannot take over").await;
    }
    runs_substitutes(&new).await;

    let kubeconfig = format!("--kubeconfig={}", env.kubeconfig().display());
    let refused = run(&env, &["controller-manager", "--secure-port=0", &kubeconfig]);
    check(&refused, 1, &["the API server is not `allot apiserver --built-in-controllers`"]);
}
