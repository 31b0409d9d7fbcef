//! The end of access, its record in Events and the log, and the isolation that the shipped Purposes provide.

use allotment_api::names::{ACCESS_REQUEST, TENANT_REVOKED};
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, Purpose};
use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, Event, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::create_cluster::check_command;
use crate::existing::{SHARED, apply_example, grant_access, kubernetes, request_cluster};
use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, client_from, client_with_token, code, create, create_namespace,
    embedded_only, impersonate, is_external, kube_apiserver_in_soak, retry_forbidden, run, until, wait_for,
    wait_for_deletion,
};

async fn start(env: &TestEnv) -> (Server, Client) {
    let server = Server::start(env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    (server, admin)
}

fn everything(namespace: Option<&str>) -> Value {
    json!([{"namespace": namespace, "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}])
}

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// Gives `subjects` every permission in a namespace, through a Role and a RoleBinding named `all`.
async fn bind(client: &Client, namespace: &str, subjects: Value) {
    let role = json!({"metadata": {"name": "all"}, "rules": everything(None)[0]["rules"]});
    create(&Api::<Role>::namespaced(client.clone(), namespace), role).await;
    let binding = json!({"metadata": {"name": "all"}, "subjects": subjects,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "all"}});
    create(&Api::<RoleBinding>::namespaced(client.clone(), namespace), binding).await;
}

#[tokio::test]
async fn revocation_ends_watches_and_is_recorded() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (server, admin) = start(&env).await;
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    request_cluster(&admin, "odd", json!({"purposes": ["unknown"]})).await;
    request_cluster(&admin, "r", json!({"purposes": ["mcp"]})).await;
    let writer = client_from(&grant_access(&admin, "writer", "r", everything(None)).await).await;
    for (name, change) in [
        ("deleted", None),
        ("narrowed", Some(json!({"permissions": everything(Some("default"))}))),
        ("expired", Some(json!({"ttl": "1s"}))),
    ] {
        let reader = client_from(&grant_access(&admin, name, "r", everything(Some(name))).await).await;
        let secrets = Api::<Secret>::namespaced(reader, name);
        let watch = secrets.watch(&WatchParams::default().disable_bookmarks(), "0").await.expect("a watch").boxed();
        match change {
            None => _ = access.delete(name, &DeleteParams::default()).await.expect("delete succeeds"),
            Some(spec) => {
                let patch = Patch::Merge(json!({"spec": spec}));
                access.patch(name, &PatchParams::default(), &patch).await.expect("patch succeeds");
            }
        }
        until("access ends", async || code(secrets.list(&ListParams::default()).await) != 200).await;
        create(&Api::<Secret>::namespaced(writer.clone(), name), json!({"metadata": {"name": "later"}})).await;
        let events = tokio::time::timeout(TIMEOUT, watch.try_collect::<Vec<_>>()).await.expect("the watch ends");
        let events = events.expect("valid events");
        assert!(matches!(&events[..], [WatchEvent::Error(status)] if [401, 403].contains(&status.code)), "{events:?}");
    }

    let creator = access.get("writer").await.expect("it exists").spec.requested_by.expect("a creator").username;
    let events = Api::<Event>::namespaced(admin, "team");
    for (outcome, kind, name, text) in [
        ("Granted", "ClusterRequest", "r", "requested by namespace team".to_owned()),
        ("Denied", "ClusterRequest", "odd", "Purpose unknown".to_owned()),
        ("Granted", "AccessRequest", "writer", format!("requested by {creator}: Success")),
        (
            "Revoked",
            "AccessRequest",
            "deleted",
            format!("ClusterRequest team/r, requested by {creator}: Deleted: the AccessRequest was deleted"),
        ),
        ("Revoked", "AccessRequest", "expired", "Expired".to_owned()),
    ] {
        let line = format!("{outcome} {kind} team/{name} requester=");
        server.wait_for_log(&line).await;
        assert_eq!(server.log().matches(&line).count(), 1, "{}", server.log());
        let params = ListParams::default().fields(&format!("reason={outcome},involvedObject.name={name}"));
        until(&format!("an Event says {text:?}: {}", server.log()), async || {
            let found = events.list(&params).await.expect("list succeeds").items;
            found.into_iter().filter_map(|event| event.message).any(|message| message.contains(&text))
        })
        .await;
    }
}

/// Returns a client with the controllers' identity, the only one that admission lets remove their finalizers.
async fn controllers_client(env: &TestEnv) -> Client {
    if is_external() {
        return client(&env.controller_kubeconfig()).await;
    }
    let mut kubeconfig = Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig");
    let user = kubeconfig.auth_infos[0].auth_info.as_mut().expect("a user");
    user.impersonate = Some(allotment_landscape::CONTROLLERS.to_owned());
    user.impersonate_groups = Some(vec!["system:masters".to_owned()]);
    client_from(&serde_json::to_string(&kubeconfig).expect("JSON")).await
}

/// Deletes the only Cluster without its provider's cleanup, and returns its name.
async fn strip_finalizers(env: &TestEnv) -> String {
    let clusters = Api::<Cluster>::namespaced(controllers_client(env).await, "team");
    let name = clusters.list(&ListParams::default()).await.expect("list succeeds").items[0].name_any();
    let strip = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    clusters.delete(&name, &DeleteParams::default()).await.expect("delete succeeds");
    clusters.patch(&name, &PatchParams::default(), &strip).await.expect("patch succeeds");
    name
}

#[tokio::test]
async fn logical_cluster_without_a_cluster_stops_serving_and_can_be_reattached_or_deleted() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (server, admin) = start(&env).await;
    let check = |line: &str, code, expect: &str| {
        check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), line, code, expect)
    };
    request_cluster(&admin, "r", json!({"purposes": ["mcp"]})).await;
    let kubeconfig = Kubeconfig::from_yaml(&grant_access(&admin, "a", "r", everything(None)).await).expect("YAML");
    let mut config = kube::Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await.expect("a config");
    config.default_retry = false;
    let secrets = Api::<Secret>::namespaced(Client::try_from(config).expect("a client"), "default");
    create(&secrets, json!({"metadata": {"name": "kept"}})).await;
    let watch = secrets.watch(&WatchParams::default(), "0").await.expect("a watch");
    check("get orphans", 0, "No orphans found");

    let name = strip_finalizers(&env).await;
    tokio::time::timeout(TIMEOUT, watch.count()).await.expect("the watch ends");
    assert_eq!(code(secrets.list(&ListParams::default()).await), 401);

    check("get orphans", 0, &format!("team/{name}"));
    let id = check("get orphans -o name", 0, "c-").trim().to_owned();
    check(&format!("orphan reattach {id} --profile local/typo"), 1, "one of local/local");
    check(&format!("orphan reattach {id}"), 0, "Reattached Cluster");
    check(&format!("delete orphan {id}"), 1, "does not exist");
    assert_eq!(code(secrets.list(&ListParams::default()).await), 401);

    // A copy of the Cluster's manifest neither serves nor deletes the data.
    let clusters = Api::<Cluster>::namespaced(admin.clone(), "team");
    let original = clusters.get(&name).await.expect("the Cluster exists");
    let metadata = json!({"name": "copy", "annotations": original.annotations()});
    create(&clusters, json!({"metadata": metadata, "spec": original.spec})).await;
    wait_for(&clusters, "copy", |copy| copy.finalizers().len() == original.finalizers().len()).await;
    clusters.delete("copy", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&clusters, "copy").await;

    let requests = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let spec = json!({"clusterRef": {"name": name}, "permissions": everything(None)});
    create(&requests, json!({"metadata": {"name": "direct"}, "spec": spec})).await;
    wait_for(&requests, "direct", is_granted).await;
    let printed =
        check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), "access direct -n team --static", 0, "");
    let inside = client_from(&printed).await;
    assert_eq!(code(Api::<Secret>::namespaced(inside.clone(), "default").get("kept").await), 200);
    create_namespace(&inside, "writable").await;
    let (accounts, identities) = (Api::<ServiceAccount>::all(inside), ListParams::default().labels(ACCESS_REQUEST));
    let is_swept = async || accounts.list(&identities).await.expect("list succeeds").items.len() == 1;
    until("the former identity is deleted", is_swept).await;

    strip_finalizers(&env).await;
    check(&format!("delete orphan {id}"), 1, "AccessRequest team/direct");
    requests.delete("direct", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "direct").await;
    check(&format!("delete orphan {id}"), 0, "Deleted the data");
    check("get orphans", 0, "No orphans found");
    server.interrupt().await;
    let output = run(&env, &["store", "check", "--data-dir", &env.data().to_string_lossy(), "-o", "json"]);
    let report: Value = serde_json::from_slice(&output.stdout).expect("a report");
    assert_eq!(report["tenants"], if is_external() { 0 } else { 1 }, "{report}");
}

#[tokio::test]
async fn lost_cluster_is_reported_and_refuses_its_clients_after_a_restart() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (server, admin) = start(&env).await;
    request_cluster(&admin, "r", json!({"purposes": ["mcp"]})).await;
    let kubeconfig = grant_access(&admin, "a", "r", everything(None)).await;
    strip_finalizers(&env).await;
    wait_for(&Api::namespaced(admin, "team"), "r", allotment_views::tree::is_lost).await;
    check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), "delete cluster r -n team", 0, "was already lost");

    server.interrupt().await;
    let _server = Server::start(&env).await;
    let secrets = Api::<Secret>::all(client_from(&kubeconfig).await);
    until("the token is refused", async || code(secrets.list(&ListParams::default()).await) == 401).await;
}

/// Releases one of two tenants. Checks that only its ServiceAccounts stop working, and that its data stays.
async fn check_release(admin: &Client, purpose: &str, held_code: u16) {
    let mut apis = Vec::new();
    for name in ["old", "new"] {
        let namespace = format!("{name}-app");
        request_cluster(admin, name, json!({"purposes": [purpose], "prefix": format!("{name}-")})).await;
        let kubeconfig = grant_access(admin, name, name, everything(Some(&namespace))).await;
        let tenant = client_from(&kubeconfig).await;
        let accounts = Api::<ServiceAccount>::namespaced(tenant.clone(), &namespace);
        until("the default account exists", async || code(accounts.get("default").await) == 200).await;
        create(&accounts, json!({"metadata": {"name": "ci"}})).await;
        create(&accounts, json!({"metadata": {"name": "held", "finalizers": ["example.com/hold"]}})).await;
        // The second tenant also gets access to the first one's namespace.
        let subjects =
            [name, "new"].map(|name| json!({"kind": "Group", "name": format!("system:serviceaccounts:{name}-app")}));
        bind(&tenant, &namespace, json!(subjects)).await;
        create(&Api::<ConfigMap>::namespaced(tenant, &namespace), json!({"metadata": {"name": "data"}})).await;
        for (account, rejection) in [("ci", 401), ("default", 401), ("held", held_code)] {
            let issued = accounts.create_token_request(account, &PostParams::default(), &TokenRequest::default()).await;
            let token = issued.expect("a token").status.and_then(|status| status.token).expect("a token");
            let maps = Api::<ConfigMap>::namespaced(client_with_token(&kubeconfig, &token).await, "old-app");
            retry_forbidden(|| maps.get("data")).await;
            apis.push((maps, if name == "old" { rejection } else { 200 }));
        }
    }
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("old", &DeleteParams::default()).await.expect("delete succeeds");
    for (maps, expected) in apis {
        until(&format!("a token gets {expected}"), async || code(maps.get("data").await) == expected).await;
    }
}

/// Releases a tenant that has no binding and no ServiceAccount other than `default`.
async fn check_release_of_default_account(admin: &Client, purpose: &str) {
    request_cluster(admin, "lone", json!({"purposes": [purpose], "prefix": "lone-"})).await;
    let kubeconfig = grant_access(admin, "lone", "lone", everything(Some("lone-app"))).await;
    let accounts = Api::<ServiceAccount>::namespaced(client_from(&kubeconfig).await, "lone-app");
    until("the default account exists", async || code(accounts.get("default").await) == 200).await;
    let issued = accounts.create_token_request("default", &PostParams::default(), &TokenRequest::default()).await;
    let token = issued.expect("a token").status.and_then(|status| status.token).expect("a token");
    let account = client_with_token(&kubeconfig, &token).await;
    assert_eq!(code(account.list_api_groups().await), 200);
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("lone", &DeleteParams::default()).await.expect("delete succeeds");
    until("the token gets 401", async || code(account.list_api_groups().await) == 401).await;
}

/// Releases a dedicated Cluster. Checks that the tenant's tokens stop working, and that `clusterRef` access stays.
async fn check_release_of_dedicated_cluster(admin: &Client) {
    request_cluster(admin, "own", json!({"purposes": ["mcp"]})).await;
    let kubeconfig = grant_access(admin, "own", "own", everything(None)).await;
    let tenant = client_from(&kubeconfig).await;
    create(&Api::<ConfigMap>::namespaced(tenant.clone(), "default"), json!({"metadata": {"name": "data"}})).await;
    let mut clients = Vec::new();
    for (namespace, name) in [("default", "default"), ("kube-system", "ci"), ("allot-access", "held")] {
        let accounts = Api::<ServiceAccount>::namespaced(tenant.clone(), namespace);
        if name != "default" {
            create(&accounts, json!({"metadata": {"name": name, "finalizers": ["example.com/hold"]}})).await;
        }
        until("the account exists", async || code(accounts.get(name).await) == 200).await;
        let issued = accounts.create_token_request(name, &PostParams::default(), &TokenRequest::default()).await;
        let token = issued.expect("a token").status.and_then(|status| status.token).expect("a token");
        clients.push(client_with_token(&kubeconfig, &token).await);
    }
    let clusters = Api::<Cluster>::namespaced(admin.clone(), "team");
    let name = clusters.list(&ListParams::default()).await.expect("list succeeds").items[0].name_any();
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let spec = json!({"clusterRef": {"name": name}, "permissions": everything(None)});
    create(&access, object("AccessRequest", "direct", &spec)).await;
    wait_for(&access, "direct", is_granted).await;
    let secret = Api::<Secret>::namespaced(admin.clone(), "team").get("direct-kubeconfig").await.expect("a Secret");
    let direct = client_from(&String::from_utf8_lossy(&secret.data.expect("data")["kubeconfig"].0)).await;

    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("own", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for(&clusters, &name, |cluster| cluster.annotations().contains_key(TENANT_REVOKED)).await;
    for client in clients {
        assert_eq!(code(client.list_api_groups().await), 401);
    }
    assert_eq!(code(Api::<ConfigMap>::namespaced(direct, "default").get("data").await), 200);
}

#[tokio::test]
async fn service_accounts_of_a_released_tenant_stop_working() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, admin) = start(&env).await;
    check_release(&admin, "workload", 401).await;
    check_release_of_default_account(&admin, "workload").await;
    check_release_of_dedicated_cluster(&admin).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn released_prefix_is_revoked_on_an_imported_cluster() {
    embedded_only!("the platform's API server makes no difference");
    let env = TestEnv::new();
    let (_server, admin) = start(&env).await;
    let target = kubernetes(&env).await;
    apply_example(&admin, &std::fs::read_to_string(target.kubeconfig()).expect("a kubeconfig")).await;
    check_release(&admin, SHARED, 403).await;
}

#[tokio::test]
async fn shared_purposes_confine_everyone_but_administrators() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, admin) = start(&env).await;
    bind(&admin, "team", json!([{"kind": "User", "name": "jane"}])).await;
    let jane = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "jane").await;
    let access = Api::<AccessRequest>::namespaced(jane.clone(), "team");
    retry_forbidden(|| access.get_opt("none")).await;
    let widen = async |name: &str, namespace| {
        let patch = Patch::Merge(json!({"spec": {"permissions": everything(namespace)}}));
        code(access.patch(name, &PatchParams::default(), &patch).await)
    };
    for purpose in ["onboarding", "platform"] {
        request_cluster(&admin, &format!("first-{purpose}"), json!({"purposes": [purpose]})).await;
        request_cluster(&jane, purpose, json!({"purposes": [purpose], "prefix": "bbb-"})).await;
        grant_access(&jane, purpose, purpose, everything(Some("bbb-app"))).await;
        assert_eq!(widen(purpose, None).await, 200);
        wait_for(&access, purpose, |access| access.status.iter().any(|status| status.reason == "ExceedsCeiling")).await;

        let name = format!("admin-{purpose}");
        grant_access(&admin, &name, purpose, everything(None)).await;
        assert_eq!(widen(&name, Some("aaa-app")).await, 403, "jane used the administrator's AccessRequest");
    }

    // An administrator's access to a dedicated Cluster is editable, but cannot be moved to a shared one.
    request_cluster(&jane, "own", json!({"purposes": ["mcp"]})).await;
    grant_access(&admin, "own", "own", everything(Some("default"))).await;
    assert_eq!(widen("own", None).await, 200);
    wait_for(&access, "own", is_granted).await;
    let requests = Api::<ClusterRequest>::namespaced(jane, "team");
    requests.delete("own", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "own").await;
    for spec in [json!({"purposes": ["onboarding"]}), json!({"purposes": ["mcp"], "dedicated": false})] {
        let shared = serde_json::from_value(object("ClusterRequest", "own", &spec)).expect("a request");
        assert_eq!(code(requests.create(&PostParams::default(), &shared).await), 403, "{spec}");
    }
}

#[test]
fn every_shared_example_purpose_has_a_ceiling() {
    let mut paths = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples")];
    let mut checked = 0;
    while let Some(path) = paths.pop() {
        if let Ok(entries) = path.read_dir() {
            paths.extend(entries.map(|entry| entry.expect("an entry").path()));
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            let text = std::fs::read_to_string(&path).expect("a file");
            for document in allotment_machinery::yaml::parse_stream(&text).expect("YAML") {
                let object: Value = serde_json::from_slice(&document.value.to_vec()).expect("JSON");
                if object["kind"] == "Purpose" && object["spec"]["dedicated"] != true {
                    assert!(object["spec"]["permissionCeiling"].is_array(), "{}: {object}", path.display());
                    checked += 1;
                }
            }
        }
    }
    assert!(checked >= 5, "{checked}");
}

#[tokio::test]
async fn migration_adds_limits_once_and_a_ceiling_only_to_unedited_default_purposes() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (server, admin) = start(&env).await;
    let markers = Api::<k8s_openapi::api::core::v1::ConfigMap>::namespaced(admin.clone(), "allot-system");
    let unmigrated = Patch::Merge(json!({"data": {"migration": null}}));
    markers.patch("landscape-made", &PatchParams::default(), &unmigrated).await.expect("the marker exists");
    let purposes = Api::<Purpose>::all(admin);
    purposes.delete("platform", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&purposes, "platform").await;
    create(&purposes, object("Purpose", "platform", &json!({"dedicated": false, "maxClusters": 1}))).await;
    let limit = "allotment.dev/max-requests-per-namespace";
    let edit = Patch::Merge(json!({"metadata": {"annotations": {limit: "7"}}, "spec": {"permissionCeiling": null}}));
    purposes.patch("onboarding", &PatchParams::default(), &edit).await.expect("patch succeeds");
    server.interrupt().await;

    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let markers = Api::<k8s_openapi::api::core::v1::ConfigMap>::namespaced(admin.clone(), "allot-system");
    wait_for(&markers, "landscape-made", |it| it.data.as_ref().is_some_and(|data| data.contains_key("migration")))
        .await;
    let purposes = Api::<Purpose>::all(admin);
    for (name, has_ceiling, requests) in [("platform", true, "20"), ("onboarding", false, "7")] {
        let purpose = purposes.get(name).await.expect("a Purpose");
        assert_eq!(purpose.spec.permission_ceiling.is_some(), has_ceiling);
        assert_eq!(purpose.metadata.annotations.expect("the limits")[limit], requests);
    }
    let upgraded = purposes.get("platform").await.expect("a Purpose");
    assert_eq!(upgraded.spec.tenant_api_groups, [], "an upgrade must not permit API groups");

    let removal = Patch::Merge(json!({"metadata": {"annotations": {limit: null}}}));
    purposes.patch("platform", &PatchParams::default(), &removal).await.expect("patch succeeds");
    server.interrupt().await;
    let _server = Server::start(&env).await;
    let purpose = Api::<Purpose>::all(client(&env.kubeconfig()).await).get("platform").await.expect("a Purpose");
    assert!(!purpose.metadata.annotations.expect("the other limits").contains_key(limit), "it migrated again");
}

#[tokio::test]
async fn workloads_in_a_logical_cluster_get_a_warning() {
    embedded_only!("logical clusters are the same in both modes");
    let env = TestEnv::new();
    let (_server, admin) = start(&env).await;
    request_cluster(&admin, "r", json!({"purposes": ["mcp"]})).await;
    let tenant = client_from(&grant_access(&admin, "a", "r", everything(None)).await).await;
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]});
    for (path, spec) in [
        ("/apis/batch/v1/namespaces/default/jobs", json!({"template": {"spec": pod}})),
        ("/api/v1/namespaces/default/pods", pod),
    ] {
        for (client, expected) in [(&tenant, true), (&admin, false)] {
            let body = json!({"metadata": {"name": "w"}, "spec": spec}).to_string().into_bytes();
            let request = http::Request::post(path).body(body.into()).expect("a request");
            let response = client.send(request).await.expect("a response");
            assert_eq!(response.status(), 201);
            let warning = response.headers().get("warning").and_then(|value| value.to_str().ok());
            assert_eq!(warning.is_some_and(|text| text.contains("runs no Pods")), expected, "{path}");
        }
    }
}
