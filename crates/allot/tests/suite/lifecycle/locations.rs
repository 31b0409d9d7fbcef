//! A region binds both parts of a virtual cluster: its host, and the platform that holds its control plane.

use allotment_api::names::API_VERSION;
use serde_json::json;

use super::host::Host;
use super::{admin, request};
use crate::garden::{Verb, binding};
use crate::harness::kube_apiserver_in_soak;
use crate::teams::Fixture;

const LOCATION: &str = "example.com/location";

#[tokio::test(flavor = "multi_thread")]
async fn virtual_cluster_needs_its_host_and_the_platform_in_the_region() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (_host, admin) = (Host::add(&fixture, "lab").await, admin(&fixture).await);
    let platform = json!({"apiVersion": API_VERSION, "kind": "ClusterProvider", "metadata": {"name": "local"}});
    let locate_platform = async |region: &str| {
        admin.can(Verb::Merge(json!({"metadata": {"labels": {LOCATION: region}}})), &platform).await;
    };
    fixture.operate(&format!("create host lab --label {LOCATION}=eu"), "is ready");
    admin.can(Verb::Create, &binding("garden-shop/eu", false, json!({LOCATION: "eu"}))).await;
    let jane = fixture.member("jane", "--team shop");
    jane.sees("create cluster dev --pods", "the platform, which has no known location").await;

    locate_platform("eu").await;
    admin.wait_for(&request("dev"), |it| it["status"]["status"] == "Granted").await;
    locate_platform("us").await;
    admin.wait_for_reason(&request("dev"), "OutOfPolicy", "LocationNotAllowed").await;
    jane.can("create cluster dev --pods", "already exists and is ready");
    jane.sees("create cluster other --pods", "the platform, which is outside the locations").await;
}
