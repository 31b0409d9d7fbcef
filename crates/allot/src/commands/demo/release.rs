//! The release step of the garden demo: the requested cluster gets only the manifests of its release profile.

use std::path::Path;

use allotment_api::requests::{Cluster, FleetRelease};
use allotment_core::fleet::{Defaults, Settings, fleet_views};
use allotment_core::releases::PayloadSource as _;
use allotment_payload::Loader;
use anyhow::{Context as _, anyhow};
use kube::api::ListParams;
use kube::{Api, Client};

use super::Steps;

macro_rules! example_files {
    ($($name:literal),+) => {
        [$(($name, include_str!(concat!("../../../embedded/release-manifests/", $name)))),+]
    };
}

const FILES: [(&str, &str); 4] = example_files!(
    "release-metadata",
    "0000_10_namespace_00.yaml",
    "0000_20_control-plane_00.yaml",
    "0000_50_ingress_00.yaml"
);

/// Writes the example payload under `dir`, and returns the `spec.release` that refers to it.
pub(super) fn prepare(dir: &Path) -> anyhow::Result<FleetRelease> {
    let payload = std::path::absolute(dir.join("payload"))?;
    let manifests = payload.join("release-manifests");
    std::fs::create_dir_all(&manifests)
        .and_then(|()| FILES.iter().try_for_each(|(name, text)| std::fs::write(manifests.join(name), text)))
        .with_context(|| format!("cannot write the example payload to {}", payload.display()))?;
    let cluster_profile = Some("ibm-cloud-managed".to_owned());
    Ok(FleetRelease { payload: payload.display().to_string(), cluster_profile, ..FleetRelease::default() })
}

/// Shows the release that the Cluster reports, and which operators its profile selects.
pub(super) async fn show(client: &Client, release: &FleetRelease, steps: &mut Steps) -> anyhow::Result<()> {
    let clusters = Api::<Cluster>::all(client.clone()).list(&ListParams::default()).await?;
    let cluster = fleet_views(&clusters).into_iter().flat_map(|fleet| fleet.clusters).next();
    let applied = cluster.and_then(|cluster| cluster.release.version.zip(cluster.release.cluster_profile));
    let (version, profile) = applied.context("the Cluster is ready without its release; please report this bug")?;
    steps.done(&format!(
        "it came with release {version}, under the cluster profile {profile} (rollouts are simulated):"
    ));

    let settings = Settings::parse(release, &Defaults::default()).map_err(|error| anyhow!("{error}"))?;
    let decisions = Loader.load(&release.payload).await?.explain(&settings.selector)?;
    for decision in decisions.iter().filter(|decision| decision.manifest.id.is("apps", "Deployment")) {
        let object = decision.manifest.object();
        let selector =
            object.at(&["spec", "template", "spec", "nodeSelector"]).and_then(|selector| selector.as_object());
        let role = selector.and_then(|selector| selector.keys().next()?.rsplit('/').next()).unwrap_or("all");
        let verdict = if decision.exclusion.is_some() { "omitted" } else { "applied" };
        steps.detail(&format!("{verdict} {} for {role} nodes", decision.manifest.id.name));
    }
    Ok(())
}
