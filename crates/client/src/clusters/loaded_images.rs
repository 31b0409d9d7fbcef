//! Records the images that were loaded for a virtual cluster, and reads the objects that can need an image.

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::requests::{Cluster, ClusterProviderRef, ClusterRequest, ClusterSnapshot};
use allotment_core::controlplanes::SecretKind;
use allotment_core::loaded_images::{LOADED_IMAGES, LoadedImages, MAX_LOADED_NAMES};
use allotment_core::nodes::image_users::Observed;
use allotment_framework::is_conflict;
use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use crate::clusters::control_planes::{entry, explain, get_secret};
use crate::clusters::orphans;
use crate::clusters::request_status::is_virtual;
use crate::connection::{self, PlatformClient};

/// Each conflict means that another write has succeeded, so this allows as many concurrent loads for one cluster.
const MAX_ATTEMPTS: usize = 100;

/// Returns the Cluster of the request `name`, if that exists and is virtual.
pub async fn virtual_cluster(platform: &PlatformClient, namespace: &str, name: &str) -> Result<Option<Cluster>> {
    let requests = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
    let request = requests.get_opt(name).await.map_err(explain)?;
    let Some(reference) = request.and_then(|request| request.status?.cluster_ref) else { return Ok(None) };
    let clusters =
        Api::<Cluster>::namespaced(platform.client.clone(), reference.namespace.as_deref().unwrap_or(namespace));
    let cluster = clusters.get(&reference.name).await.map_err(explain)?;
    Ok(is_virtual(&cluster).then_some(cluster))
}

/// Changes the images of a Cluster, and returns those that it had. The cluster's next Pods get the new ones.
pub async fn edit(
    platform: &PlatformClient,
    cluster: &Cluster,
    change: impl Fn(&mut LoadedImages),
) -> Result<LoadedImages> {
    let clusters = Api::<Cluster>::namespaced(platform.client.clone(), &cluster.namespace().unwrap_or_default());
    let name = cluster.name_any();
    for _ in 0..MAX_ATTEMPTS {
        let current = clusters.get(&name).await.map_err(explain)?;
        ensure!(current.uid() == cluster.uid(), "the cluster was deleted");
        let before = LoadedImages::of(&current.metadata)?;
        let mut images = before.clone();
        change(&mut images);
        if images == before {
            return Ok(before);
        }
        ensure!(
            images.0.len() <= MAX_LOADED_NAMES,
            "a cluster can have {MAX_LOADED_NAMES} loaded tags; to remove some, run \
             `allot delete images IMAGE --cluster NAME`"
        );
        let annotations = json!({LOADED_IMAGES: images.encode()});
        let patch = json!({"metadata": {"resourceVersion": current.resource_version(), "annotations": annotations}});
        match clusters.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => return Ok(before),
            Err(error) if is_conflict(&error) => {}
            Err(error) => return Err(explain(error)),
        }
    }
    bail!("Cluster {name} keeps changing; run this command again")
}

/// Reads the Clusters, the orphans and the snapshots. The result has no Pods.
pub async fn observe(platform: &PlatformClient) -> Result<Observed> {
    let all = ListParams::default();
    let clusters = Api::<Cluster>::all(platform.client.clone());
    let snapshots = Api::<ClusterSnapshot>::all(platform.client.clone());
    // Images pass from a cluster to its snapshot, and from there to a copy. The lists have the same order, so that a
    // deletion of the giver between two of them hides no image.
    let sources = clusters.list(&all).await.map_err(explain)?.items;
    let snapshots = snapshots.list(&all).await.map_err(explain)?.items;
    // An orphan counts as the Cluster that would reattach it.
    let orphans = orphans::list(&platform.client).await?;
    let orphans = orphans.iter().map(|orphan| orphan.cluster(ClusterProviderRef::default())).collect();
    let copies = clusters.list(&all).await.map_err(explain)?.items;
    Ok(Observed { clusters: [sources, orphans, copies].concat(), snapshots, pods: Vec::new() })
}

/// Lists the Pods of the control plane `uid`, with its administrator's credential.
pub async fn list_pods(platform: &PlatformClient, uid: &str) -> Result<Vec<Pod>> {
    let all = ListParams::default();
    let planes = Api::<NestedControlPlane>::all(platform.client.clone()).list(&all).await.map_err(explain)?;
    let plane = planes.iter().find(|plane| plane.metadata.uid.as_deref() == Some(uid));
    let plane = plane.context("their control plane does not exist")?;
    let secret = get_secret(&platform.client, plane, SecretKind::Kubeconfig).await?;
    let kubeconfig = secret.as_ref().and_then(|secret| entry(secret, "value"));
    let client = connection::from_text(kubeconfig.context("their control plane has no kubeconfig yet")?)?;
    Ok(Api::<Pod>::all(client).list(&all).await.map_err(explain)?.items)
}
