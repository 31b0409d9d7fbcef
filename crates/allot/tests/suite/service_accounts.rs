//! A ServiceAccount that a user has created inside a cluster, and its tokens.

use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;

use crate::harness::{create, wait_for};

/// Creates the account `theirs`, which can read ConfigMaps, and its token Secret.
pub(crate) async fn create_token_secret(cluster: &Client) {
    create(&Api::<ServiceAccount>::default_namespaced(cluster.clone()), json!({"metadata": {"name": "theirs"}})).await;
    let binding = json!({"metadata": {"name": "theirs"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": "theirs", "namespace": "default"}]});
    create(&Api::<RoleBinding>::default_namespaced(cluster.clone()), binding).await;

    let metadata = json!({"name": "theirs", "annotations": {"kubernetes.io/service-account.name": "theirs"}});
    let secret = json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"});
    create(&Api::<Secret>::default_namespaced(cluster.clone()), secret).await;
}

/// Waits until the token Secret has a token other than `old`, and returns it.
pub(crate) async fn read_token(cluster: &Client, old: &str) -> String {
    let token_of = |secret: &Secret| String::from_utf8(secret.data.as_ref()?.get("token")?.0.clone()).ok();
    let secrets = Api::<Secret>::default_namespaced(cluster.clone());
    let secret = wait_for(&secrets, "theirs", |secret| token_of(secret).is_some_and(|token| token != old)).await;
    token_of(&secret).expect("a token")
}

/// Returns a token from a TokenRequest.
pub(crate) async fn request_token(cluster: &Client) -> String {
    let accounts = Api::<ServiceAccount>::default_namespaced(cluster.clone());
    let request = serde_json::from_value(json!({"spec": {"audiences": []}})).expect("a request");
    let created = accounts.create_token_request("theirs", &PostParams::default(), &request).await;
    created.expect("a token").status.and_then(|status| status.token).expect("a token")
}
