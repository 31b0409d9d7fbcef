//! Finds the Pods that an owner's host would stop by withdrawing the freedoms `mounts` and `registry`.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::hosts::{CLUSTER_UID, Freedom, HostConfig, OwnerSettings, SOURCE};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::Cluster;
use allotment_core::nodes::mounts::{CLAIM_PREFIX, MountReport};
use allotment_core::nodes::registry::may_hold_image;
use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use super::add::stored_client;
use crate::calls::scope::Scope;
use crate::calls::{errors, listing};
use crate::connection::PlatformClient;

const LIST_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_LISTED_PODS: usize = 20;

/// Fails if giving the host the settings `after` would stop a Pod.
pub(super) async fn ensure_stops_nothing(
    platform: &PlatformClient,
    host: &HostConfig,
    after: &OwnerSettings,
) -> Result<()> {
    let mut withdrawn = vec![Freedom::Mounts, Freedom::Registry];
    withdrawn.retain(|freedom| host.spec.allows(*freedom) && !after.allows(*freedom));
    if withdrawn.is_empty() {
        return Ok(());
    }

    let name = host.name_any();
    let mut clusters = listing::all::<Cluster>(platform, None).await?;
    clusters.retain(|cluster| cluster.spec.cluster_provider_ref.profile == name);
    let pods = match list_pods(platform, host).await {
        Ok(pods) => pods,
        Err(error) if may_use(host, &clusters, &withdrawn) => bail!(
            "cannot tell whether host {name} would stop Pods that use a mount or the registry: {}\nNothing was \
             changed. To stop any such Pods, add --yes",
            errors::describe(&error)
        ),
        Err(_) => return Ok(()),
    };

    let mut lines = describe_stopped(&pods, &clusters, &withdrawn);
    let omitted = lines.len().saturating_sub(MAX_LISTED_PODS);
    if omitted > 0 {
        lines.truncate(MAX_LISTED_PODS);
        lines.push(format!("and {omitted} more"));
    }
    ensure!(
        lines.is_empty(),
        "host {name} would stop these Pods, because they use a freedom that it withdraws:\n  {}\nNothing was changed. \
         To stop them, add --yes. To give that freedom to all people instead, name it in --keep",
        lines.join("\n  ")
    );
    Ok(())
}

async fn list_pods(platform: &PlatformClient, host: &HostConfig) -> Result<Vec<Pod>> {
    let planes = Scope::new(platform.clone(), Some(PLANES_NAMESPACE), LIST_TIMEOUT);
    let client = stored_client(&planes, host).await?.and_then(|(_, client)| client);
    let pods = Api::<Pod>::all(client.context("the platform has no credentials for it")?);

    let listed = tokio::time::timeout(LIST_TIMEOUT, pods.list(&ListParams::default())).await;
    Ok(listed.context("it does not respond")??.items)
}

/// Returns whether a host whose Pods are unknown can have one that uses a withdrawn freedom.
fn may_use(host: &HostConfig, clusters: &[Cluster], withdrawn: &[Freedom]) -> bool {
    let has_registry = host.spec.owner.as_ref().is_some_and(|owner| owner.registry_port.is_some());
    if has_registry && withdrawn.contains(&Freedom::Registry) {
        return !clusters.is_empty();
    }
    withdrawn.contains(&Freedom::Mounts) && clusters.iter().any(|cluster| MountReport::of(cluster).is_some())
}

/// Returns a line for each Pod of these clusters that would stop.
fn describe_stopped(pods: &[Pod], clusters: &[Cluster], withdrawn: &[Freedom]) -> Vec<String> {
    let by_uid: BTreeMap<String, &Cluster> = clusters.iter().filter_map(|it| Some((it.uid()?, it))).collect();
    let mut lines = Vec::new();
    for pod in pods.iter().filter(|pod| is_active(pod)) {
        let Some(freedom) = withdrawn.iter().find(|freedom| uses(pod, **freedom)) else { continue };
        let Some(cluster) = pod.annotations().get(CLUSTER_UID).and_then(|uid| by_uid.get(uid)) else { continue };
        let Some(source) = pod.annotations().get(SOURCE) else { continue };

        let name = source.strip_prefix("Pod/").unwrap_or(source);
        let cluster = cluster.spec.tenants.first().map_or_else(|| cluster.name_any(), |tenant| tenant.name.clone());
        lines.push(format!("{name} in cluster {cluster} ({freedom})"));
    }
    lines
}

/// Returns whether a Pod would keep running by itself.
fn is_active(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    pod.metadata.deletion_timestamp.is_none() && !matches!(phase, Some("Succeeded" | "Failed"))
}

fn uses(pod: &Pod, freedom: Freedom) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let volumes = spec.volumes.iter().flatten();
    if freedom == Freedom::Mounts {
        let mut claims = volumes.filter_map(|volume| volume.persistent_volume_claim.as_ref());
        return claims.any(|claim| claim.claim_name.starts_with(CLAIM_PREFIX));
    }

    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let mut images: Vec<&String> = containers.filter_map(|container| container.image.as_ref()).collect();
    images.extend(spec.ephemeral_containers.iter().flatten().filter_map(|container| container.image.as_ref()));
    images.extend(volumes.filter_map(|volume| volume.image.as_ref()?.reference.as_ref()));
    images.into_iter().any(|image| may_hold_image(image))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn only_active_pods_with_a_withdrawn_freedom_would_stop() {
        let mut cluster = Cluster::new("dev", Default::default());
        cluster.metadata.uid = Some("uid".to_owned());
        let pod = |name: &str, image: &str, claim: &str, phase: &str| -> Value {
            let annotations = json!({CLUSTER_UID: "uid", SOURCE: format!("Pod/default/{name}")});
            let volumes = json!([{"name": "a", "persistentVolumeClaim": {"claimName": claim}}]);
            json!({"metadata": {"annotations": annotations}, "status": {"phase": phase},
                "spec": {"containers": [{"name": "main", "image": image}], "volumes": volumes}})
        };
        let pods: Vec<Pod> = from_value(json!([
            pod("plain", "web", "data", "Running"),
            pod("mounted", "web", "mount.src", "Running"),
            pod("finished", "web", "mount.src", "Succeeded"),
            pod("pushed", "localhost:5001/web", "data", "Pending"),
        ]))
        .unwrap();

        let clusters = [cluster];
        let stopped = |freedom: Freedom| describe_stopped(&pods, &clusters, &[freedom]);
        assert_eq!(stopped(Freedom::Mounts), ["default/mounted in cluster dev (mounts)"]);
        assert_eq!(stopped(Freedom::Registry), ["default/pushed in cluster dev (registry)"]);
    }
}
