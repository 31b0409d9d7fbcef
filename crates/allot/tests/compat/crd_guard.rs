//! Tests that a replica keeps the CRDs of a later release, as it must during a rolling upgrade.

use allotment_machinery::version::Version;
use allotment_testutil::polling::eventually;
use serde_json::json;

use crate::LAST_RELEASE;
use crate::fixture::{ALLOT, Fixture, RECORDINGS};
use crate::objects::{CRDS, INSTALLED_BY, add_later_field, get, patch};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The guard compares versions, so a release replaces the CRDs of a build whose version is not above its own.
#[test]
fn workspace_version_is_above_every_recorded_release() {
    let entries = std::fs::read_dir(RECORDINGS).expect("the recordings").map(|entry| entry.expect("an entry"));
    let newest = entries.filter_map(|entry| Version::parse_short(entry.file_name().to_str()?).ok()).max();
    assert_eq!(newest, Version::parse_short(LAST_RELEASE).ok(), "update LAST_RELEASE");
    assert!(VERSION.parse().ok() > newest, "raise the version {VERSION} in Cargo.toml above {LAST_RELEASE}");
}

#[tokio::test]
async fn newer_crds_stay_on_the_platform_and_on_its_seeds() {
    const NAME: &str = "nestedcontrolplanes.controlplane.cluster.x-k8s.io";
    let (fixture, path) = (Fixture::new(LAST_RELEASE).start("--data-dir data").await, format!("{CRDS}/{NAME}"));
    let mut expected = Vec::new();
    for (cluster, annotation) in [("admin", INSTALLED_BY), ("vault", "agent.allotment.dev/installed-by")] {
        let client = fixture.client(cluster).await;
        eventually(async || {
            let version = &get(&client, &path).await["metadata"]["annotations"][annotation];
            if version == VERSION { Ok(()) } else { Err(format!("the CRD in {cluster} has the version {version}")) }
        })
        .await;
        let newer = json!({"metadata": {"annotations": {annotation: "999.0.0"}}});
        assert_eq!(patch(&client, &path, &newer).await, Ok(()));
        expected.push((cluster, add_later_field(&client, NAME).await));
    }

    let fixture = fixture.switch_to(ALLOT).await.start("--data-dir data").await;
    // A new Shoot becomes ready only after the agent has checked the Seed's CRDs.
    fixture.assert_runs("create cluster new -n garden-ledger --trait infrastructure/vendor/sandbox");
    for (cluster, versions) in expected {
        let crd = get(&fixture.client(cluster).await, &path).await;
        assert!(crd["spec"]["versions"] == versions, "the CRD in {cluster} was replaced");
    }
}
