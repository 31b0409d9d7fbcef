//! Tests the load that the provider puts on a garden.

use std::ops::Range;
use std::time::{Duration, Instant};

use allotment_api::requests::ClusterRequest;
use kube::Api;
use serde_json::json;

use super::faults::start;
use super::gardenlet::Behavior;
use super::{Platform, SHOOT};
use crate::harness::{create, wait_for};
use crate::requests::is_ready;

/// Long enough for two probes of the ProviderConfig.
const IDLE_TIME: Duration = Duration::from_secs(65);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn idle_provider_writes_nothing() {
    let (platform, garden) = start(Behavior::Serve).await;
    platform.check(&format!("create cluster dev {SHOOT} --static --timeout 3m --write-kubeconfig -"), 0, "Created");
    let before = garden.member_writes();

    tokio::time::sleep(IDLE_TIME).await;
    assert_eq!(garden.member_writes(), before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn each_shoot_is_written_once() {
    let (platform, garden) = start(Behavior::Pretend).await;
    request_clusters(&platform, 0..10).await;
    request_clusters(&platform, 10..110).await;

    let mut writes = garden.member_writes();
    writes.retain(|url| !url.contains("dryRun") && !url.contains("adminkubeconfig"));
    assert_eq!(writes.len(), 110);
}

#[expect(clippy::print_stderr, reason = "the time is for people, and no test depends on it")]
async fn request_clusters(platform: &Platform, numbers: Range<u32>) {
    let started = Instant::now();
    let requests = Api::<ClusterRequest>::default_namespaced(platform.admin.clone());
    let spec = json!({"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/lab"}]});
    for number in numbers.clone() {
        create(&requests, json!({"metadata": {"name": format!("r{number}")}, "spec": spec})).await;
    }

    for number in numbers.clone() {
        wait_for(&requests, &format!("r{number}"), is_ready).await;
    }
    eprintln!("{} requests were ready after {:.1?}", numbers.len(), started.elapsed());
}
