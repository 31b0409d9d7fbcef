//! The platform's identities in a target cluster: who can use them, and who removes them.

use allotment_api::controlplanes::NestedConfig;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ExistingConfig};
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, ResourceQuota, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use crate::create_cluster::check_command;
use crate::existing::apply_example;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, client_with_token, code, create, embedded_only, eventually,
    kube_apiserver_in_soak, wait_for, wait_for_deletion,
};

#[track_caller]
fn check(env: &TestEnv, line: &str, code: i32, expect: &str) -> String {
    check_command(allot(env).current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), line, code, expect)
}

/// Returns the kubeconfig that an AccessRequest's Secret has now.
async fn issued(admin: &Client, name: &str) -> String {
    let secret = Api::<Secret>::default_namespaced(admin.clone()).get(&format!("{name}-kubeconfig")).await;
    String::from_utf8_lossy(&secret.expect("a Secret").data.expect("data")["kubeconfig"].0).into_owned()
}

async fn token(client: &Client, namespace: &str, name: &str) -> kube::Result<String> {
    let accounts = Api::<ServiceAccount>::namespaced(client.clone(), namespace);
    let response = accounts.create_token_request(name, &PostParams::default(), &TokenRequest::default()).await?;
    Ok(response.status.and_then(|status| status.token).expect("a token"))
}

#[tokio::test]
async fn revoked_editor_keeps_no_token() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let kubeconfig = check(&env, "create cluster dev --static --write-kubeconfig -", 0, "");
    check(&env, "share cluster dev --with bob --role edit", 0, "role edit");
    let (owner, bob) = (client_from(&kubeconfig).await, client_from(&issued(&admin, "dev.bob").await).await);
    let uid = Api::<AccessRequest>::default_namespaced(admin).get("dev").await.expect("access").uid().expect("a UID");
    assert_eq!(code(token(&bob, "allot-access", &format!("access-{uid}")).await), 403);
    let identities = Api::<ServiceAccount>::namespaced(bob.clone(), "allot-access");
    assert_eq!(code(identities.delete(&format!("access-{uid}"), &DeleteParams::default()).await), 403);
    let mut accounts = Vec::new();
    for user in [&owner, &bob] {
        let token = eventually(async || token(user, "default", "default").await).await;
        accounts.push(client_with_token(&kubeconfig, &token).await);
    }
    assert_eq!(code(accounts[1].list_api_groups().await), 200);
    check(&env, "share cluster dev --with bob --revoke", 0, "Credentials from Secrets");
    assert_eq!([code(accounts[0].list_api_groups().await), code(accounts[1].list_api_groups().await)], [200, 401]);
}

#[tokio::test]
async fn lowered_role_ends_the_tokens_of_the_higher_one() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let kubeconfig = check(&env, "create cluster dev --static --write-kubeconfig -", 0, "");
    check(&env, "share cluster dev --with bob --role edit", 0, "role edit");
    let bob = client_from(&issued(&client(&env.kubeconfig()).await, "dev.bob").await).await;
    let account =
        client_with_token(&kubeconfig, &eventually(async || token(&bob, "default", "default").await).await).await;
    check(&env, "share cluster dev --with bob --role admin", 0, "role admin");
    if cfg!(target_os = "linux") {
        // Every user can read this file, and not even root can change its mode.
        let public = std::fs::File::open("/proc/self/status").expect("a file");
        let mut command = allot(&env);
        command.env("KUBECONFIG", env.kubeconfig()).stdout(public);
        check_command(&mut command, "share cluster dev --with bob --write-kubeconfig -", 1, "nothing was written");
    }
    assert_eq!(code(account.list_api_groups().await), 200);
    check(&env, "share cluster dev --with bob --role view", 0, "with the earlier role have ended");
    assert_eq!([code(bob.list_api_groups().await), code(account.list_api_groups().await)], [200, 401]);
}

#[tokio::test]
async fn role_changes_when_the_namespace_has_no_room_for_more_objects() {
    embedded_only!("needs the controller of ResourceQuotas");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    check(&env, "create cluster dev --static --write-kubeconfig -", 0, "");
    check(&env, "share cluster dev --with bob --role edit", 0, "role edit");
    let quotas = Api::<ResourceQuota>::default_namespaced(client(&env.kubeconfig()).await);
    create(&quotas, json!({"metadata": {"name": "full"}, "spec": {"hard": {"secrets": "1"}}})).await;
    wait_for(&quotas, "full", |quota| quota.status.as_ref().is_some_and(|status| status.used.is_some())).await;
    check(&env, "share cluster dev --with bob --role view", 0, "role view");
}

#[tokio::test]
async fn second_key_rotation_replaces_the_token() {
    embedded_only!("the access controller is the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let logical = Patch::Merge(json!({"spec": {"runtime": "logical"}}));
    Api::<NestedConfig>::all(admin.clone()).patch("nested", &PatchParams::default(), &logical).await.expect("a patch");
    let providers = Api::<ClusterProvider>::all(admin.clone());
    wait_for(&providers, "nested", |provider| json!(provider.status).to_string().contains("1.30.14")).await;
    let line = "create cluster dev --trait infrastructure/vendor/nested --static --write-kubeconfig -";
    let first = client_from(&check(&env, line, 0, "")).await;
    let planes = Api::<allotment_api::controlplanes::NestedControlPlane>::all(admin.clone());
    let plane = planes.list(&ListParams::default()).await.expect("a list").items[0].name_any();
    for expected in [200, 401] {
        check(&env, &format!("certs {plane} -n allot-planes --rotate sa"), 0, "rotated sa");
        assert_eq!(code(first.list_api_groups().await), expected);
    }
    eventually(async || client_from(&issued(&admin, "dev").await).await.list_api_groups().await).await;

    check(&env, "share cluster dev --with bob --role edit", 0, "role edit");
    check(&env, "share cluster dev --with bob --role view", 3, "may still use the tokens");
    check(&env, "share cluster dev --with bob --revoke", 3, "Delete every AccessRequest for this cluster");
}

#[tokio::test]
async fn import_leaves_another_platforms_identities_and_claim() {
    embedded_only!("it starts two platforms");
    let (first, second) = (TestEnv::new(), TestEnv::new());
    let (_first_server, server) = tokio::join!(Server::start(&first), Server::start(&second));
    let kubeconfig = check(&first, "create cluster dev --static --write-kubeconfig -", 0, "");
    let (target, admin) = (client_from(&kubeconfig).await, client(&second.kubeconfig()).await);
    apply_example(&admin, &kubeconfig).await;
    let clusters = Api::<Cluster>::default_namespaced(admin.clone());
    let import = async |name: &str, profile: &str, expected: &str| {
        let spec = json!({"clusterProviderRef": {"name": "existing", "profile": profile}, "purposes": ["mcp"]});
        create(&clusters, json!({"metadata": {"name": name}, "spec": spec})).await;
        wait_for(&clusters, name, |cluster| json!(cluster.status).to_string().contains(expected)).await;
    };
    import("c", "production", "Provisioned").await;
    let access = Api::<AccessRequest>::default_namespaced(admin.clone());
    create(&access, json!({"metadata": {"name": "a"}, "spec": {"clusterRef": {"name": "c"}, "permissions": []}})).await;
    wait_for(&access, "a", crate::access::is_granted).await;
    let imported = client_from(&issued(&admin, "a").await).await;

    let claims = Api::<ConfigMap>::namespaced(target.clone(), "allot-access");
    claims.delete("allot-cluster", &DeleteParams::default()).await.expect("the claim exists");
    let spec = json!({"providerRef": "existing", "kubeconfigRef": {"name": "production"}});
    create(&Api::<ExistingConfig>::all(admin.clone()), json!({"metadata": {"name": "again"}, "spec": spec})).await;
    import("other", "again", "already has an ownership claim: Cluster default/c").await;

    // A revocation makes each platform sweep the cluster.
    check(&first, "share cluster dev --with bob", 0, "");
    check(&first, "share cluster dev --with bob --revoke", 0, "");
    for name in ["other", "c"] {
        assert_eq!(code(imported.list_api_groups().await), 200);
        if name == "c" {
            access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
        }
        clusters.delete(name, &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&clusters, name).await;
    }
    assert_eq!(code(Api::<ClusterRole>::all(target.clone()).get("allot-cluster").await), 404);
    server.kill();

    // The platform Cluster of the example is shared.
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "stringData": {"kubeconfig": kubeconfig},
        "metadata": {"name": "platform", "namespace": "allot-planes"}});
    std::fs::write(second.path().join("secret.json"), secret.to_string()).expect("a file");
    let example = include_str!("../../../../examples/landscape.yaml");
    std::fs::write(second.path().join("landscape.yaml"), example).expect("a file");
    let mut bootstrap = allot(&second);
    let line = "bootstrap -f secret.json -f landscape.yaml --data-dir moved --timeout 60s";
    check_command(bootstrap.current_dir(second.path()), line, 2, "another platform grants access to this cluster");
    assert_eq!(code(target.list_api_groups().await), 200);
}
