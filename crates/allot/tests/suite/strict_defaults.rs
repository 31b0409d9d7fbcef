//! The record that tells a new platform from an upgraded one.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use crate::harness::{Server, TestEnv, client, external_in_soak};

pub(crate) const UPGRADE_WARNING: &str = "keeps the defaults of an earlier version";

/// Sets the record, or removes it as if an earlier version had created the platform.
pub(crate) async fn set_strict_defaults(admin: &Client, is_strict: bool) {
    let patch = Patch::Merge(json!({"data": {"strictDefaults": is_strict.then_some("true")}}));
    let markers = Api::<ConfigMap>::namespaced(admin.clone(), "allot-system");
    markers.patch("landscape-made", &PatchParams::default(), &patch).await.expect("the marker exists");
}

#[tokio::test]
async fn only_an_upgraded_platform_warns_until_an_operator_switches_it() {
    external_in_soak!();
    let env = TestEnv::new();
    assert!(Server::start(&env).await.interrupt().await.success());
    let server = Server::start(&env).await;
    assert!(!server.log().contains(UPGRADE_WARNING), "{}", server.log());
    set_strict_defaults(&client(&env.kubeconfig()).await, false).await;
    assert!(server.interrupt().await.success());

    let server = Server::start(&env).await;
    assert!(server.log().contains(UPGRADE_WARNING), "{}", server.log());
    set_strict_defaults(&client(&env.kubeconfig()).await, true).await;
    server.wait_for_log("the setting for strict defaults has changed").await;
}
