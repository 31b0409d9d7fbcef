//! Checks of ShootCertificates for the Shoot `garden-blog/web`.

use allotment_api::placement::ShootCertificate;
use allotment_pki::{Certificate, KeySource as _, RandomKeys};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::Patch;
use kube::config::Kubeconfig;
use kube::{Api, Client};
use serde_json::{Value, json};

use super::fixture::{Garden, condition};
use crate::create_cluster::check_command;
use crate::harness::{TestEnv, allot, client, client_from, code, create, retry_forbidden, wait_for};

fn certificates(client: &Client) -> Api<ShootCertificate> {
    Api::namespaced(client.clone(), "garden-blog")
}

/// Creates a ShootCertificate for ten minutes that claims another user's name.
pub(super) async fn request_certificate(client: &Client, name: &str, uid: &Value) -> kube::Result<ShootCertificate> {
    let key = RandomKeys.generate().expect("a key").public_key().to_pem();
    let spec =
        json!({"shootName": "web", "shootUID": uid, "publicKey": key, "expirationSeconds": 600, "username": "x"});
    let request = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).expect("a request");
    certificates(client).create(&Default::default(), &request).await
}

pub(super) async fn check_refusal(client: &Client, name: &str, cause: &str) {
    let refused = wait_for(&certificates(client), name, |it| it.status.is_some()).await;
    assert!(condition(&refused, "Ready", "message").contains(cause), "{refused:?}");
    assert_eq!(refused.status.and_then(|status| status.certificate), None);
}

/// Checks that a project's admin gets a working kubeconfig, and that a viewer gets none.
pub(super) async fn check_members(env: &TestEnv, garden: &Garden, uid: &Value) {
    garden.add_members().await;
    let [admin, viewer] = ["admin", "viewer"].map(|user| {
        let (mut kubeconfig, path) =
            (Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig"), env.path().join(user));
        kubeconfig.auth_infos[0].auth_info.as_mut().expect("a user").impersonate = Some(user.to_owned());
        std::fs::write(&path, json!(kubeconfig).to_string()).expect("the write succeeds");
        path
    });
    let (member, all) = (client(&admin).await, certificates(&garden.admin));
    retry_forbidden(|| request_certificate(&member, "own", uid)).await;
    let maps = Api::<ConfigMap>::namespaced(client(&viewer).await, "garden-blog");
    retry_forbidden(|| maps.get_opt("any")).await;

    let line = "shoot kubeconfig web -n garden-blog";
    check_command(allot(env).env("KUBECONFIG", viewer), line, 1, "create");
    let shoot = client_from(&check_command(allot(env).env("KUBECONFIG", admin), line, 0, "full access until")).await;
    create(&Api::<ConfigMap>::default_namespaced(shoot.clone()), json!({"metadata": {"name": "by-member"}})).await;
    let review = create(&Api::<SelfSubjectReview>::all(shoot), json!({"metadata": {}})).await;
    assert_eq!(json!(review.status)["userInfo"]["username"], "admin");
    assert_eq!(all.list(&Default::default()).await.expect("a list").items.len(), 1, "the command deletes its request");

    let change = Patch::Merge(json!({"spec": {"expirationSeconds": 900}, "status": {"conditions": null}}));
    let params = Default::default();
    assert_eq!(code(all.patch("own", &params, &change).await), 403);
    assert_eq!(code(certificates(&member).patch_status("own", &params, &change).await), 403);
    all.patch_status("own", &params, &change).await.expect("an administrator can clear the status");
    let issued = wait_for(&all, "own", |it| condition(it, "Ready", "status") == "True").await;
    let certificate =
        Certificate::from_pem(&issued.status.and_then(|it| it.certificate).expect("a certificate")).expect("PEM");
    let created = issued.metadata.creation_timestamp.expect("a time").0.as_second();
    assert_eq!((certificate.common_name(), certificate.not_after()), ("admin", created + 600));

    request_certificate(&member, "stale", &json!("earlier")).await.expect("the request is admitted");
    check_refusal(&member, "stale", "no Shoot has this name and UID").await;
}
