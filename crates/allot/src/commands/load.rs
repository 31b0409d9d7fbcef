//! `allot load image`: loads an image archive into a cluster's local nodes.

use std::path::Path;

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::names::{CLUSTER_UID, PLANES_NAMESPACE};
use allotment_api::requests::ExtendedClusterRequest;
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::control_planes::explain;
use allotment_client::request_status;
use allotment_client::wait::with_timeout;
use allotment_controllers::framework::ObjectKey;
use allotment_controllers::{MOVED_FROM, shoot_control_plane_uid};
use allotment_core::agent::workers::selects_local_nodes;
use allotment_core::nodes::NodeNetwork;
use allotment_processes::nodes::{Loaded, load_image};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, Result};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};

use crate::cli::{Load, LoadImage};
use crate::output::note;

pub(super) async fn run(target: &Target, Load::Image(arguments): Load) -> Outcome {
    with_timeout(arguments.timeout, Box::pin(async { Ok(load(target, arguments).await?) })).await
}

async fn load(target: &Target, arguments: LoadImage) -> Result<()> {
    let LoadImage { file, cluster, namespace, name, data_dir, .. } = arguments;
    let platform = PlatformClient::connect(target).await?;
    let namespace = namespace.as_ref().unwrap_or(&platform.namespace);
    let uid = find_local_nodes(&platform, namespace, &cluster).await?.with_context(|| {
        format!(
            "cluster {namespace}/{cluster} has no local nodes; push the image to a registry, or create a cluster with \
             --nodes. For a virtual cluster, name the cluster of its host, which `allot get clusters -A` lists"
        )
    })?;
    let selected = Daemon::of_kubeconfig(&platform.kubeconfig).filter(|_| data_dir.is_none());
    let daemon = selected.map_or_else(|| Daemon::new(data_dir.as_deref()), Ok)?;
    let file = if file == Path::new("-") { Path::new("/dev/stdin") } else { &file };
    let Loaded { images, nodes } = load_image(daemon.data_dir(), &uid, file, name.as_deref()).await?;
    for image in images {
        note(&match nodes {
            0 => format!("Saved {image}. The nodes import it when they start."),
            1 => format!("Loaded {image} into 1 node."),
            _ => format!("Loaded {image} into {nodes} nodes."),
        });
        if image.ends_with(":latest") {
            note("warning: Pods pull the tag latest anyway; set imagePullPolicy: IfNotPresent, or use another tag");
        }
    }
    Ok(())
}

/// Returns the UID of the control plane behind `name`, if it has local nodes.
async fn find_local_nodes(platform: &PlatformClient, namespace: &str, name: &str) -> Result<Option<String>> {
    match find_control_plane(platform, namespace, name).await {
        Ok(Some(ncp)) => Ok(ncp.uid().filter(|_| NodeNetwork::recorded(&ncp).is_some_and(|network| network.is_local))),
        missing => match find_shoot(platform, namespace, name).await.filter(|shoot| selects_local_nodes(&shoot.spec)) {
            Some(shoot) => Ok(shoot_control_plane_uid(&platform.client, &ObjectKey::of(&shoot.metadata)).await?),
            None => missing.map(|_| None),
        },
    }
}

/// Returns the Shoot of the request `name`, or else the Shoot with that name. The platform may not serve Shoots.
async fn find_shoot(platform: &PlatformClient, namespace: &str, name: &str) -> Option<Shoot> {
    let client = || platform.client.clone();
    let Some(request) = Api::<ExtendedClusterRequest>::namespaced(client(), namespace).get_opt(name).await.ok()? else {
        return Api::<Shoot>::namespaced(client(), namespace).get(name).await.ok();
    };
    let uid = request_status::cluster(platform, &request).await?.uid()?;
    let shoots = Api::<Shoot>::all(client()).list(&ListParams::default().labels(&format!("{CLUSTER_UID}={uid}"))).await;
    // Another project can copy the label, and must not get the image.
    <[Shoot; 1]>::try_from(shoots.ok()?.items).ok().map(|[shoot]| shoot)
}

/// Returns the control plane of the request `name`, if it has one. Without such a request, `name` is a control plane.
pub(super) async fn find_control_plane(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
) -> Result<Option<NestedControlPlane>> {
    let planes = |namespace| Api::<NestedControlPlane>::namespaced(platform.client.clone(), namespace);
    let requests = Api::<ExtendedClusterRequest>::namespaced(platform.client.clone(), namespace);
    let Some(request) = requests.get_opt(name).await.map_err(explain)? else {
        return planes(namespace).get_opt(name).await.map_err(explain)?.map(Some).with_context(|| {
            format!("there is no cluster or NestedControlPlane {namespace}/{name}; `allot tree` lists those that exist")
        });
    };
    let Some(cluster) = request_status::cluster(platform, &request).await else { return Ok(None) };
    let uid = cluster.annotations().get(MOVED_FROM).cloned().or_else(|| cluster.uid()).unwrap_or_default();
    let selector = ListParams::default().labels(&format!("{CLUSTER_UID}={uid}"));
    Ok(planes(PLANES_NAMESPACE).list(&selector).await.map_err(explain)?.items.pop())
}
