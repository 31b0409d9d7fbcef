//! `allot load image`: loads images into local nodes, for one virtual cluster or for all that use the nodes.

use std::path::Path;
use std::process::Stdio;

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::names::CLUSTER_UID;
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_client::calls::wait::with_timeout;
use allotment_client::clusters::control_planes::explain;
use allotment_client::clusters::local_nodes::{control_plane_at, control_plane_of};
use allotment_client::clusters::{loaded_images, request_status};
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::hosts;
use allotment_controllers::cluster_id;
use allotment_controllers::shoot_control_plane_uid;
use allotment_core::agent::workers::selects_local_nodes;
use allotment_core::nodes::NodeNetwork;
use allotment_framework::ObjectKey;
use allotment_processes::nodes::{Audience, ImageStore, Loaded};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, Result, bail, ensure};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use tempfile::{NamedTempFile, TempPath};
use tokio::process::Command;

use super::hosts::local_host;
use super::images;
use crate::cli::{Load, LoadImage, NodeSelection};
use crate::output::note;

const ENGINES: [&str; 2] = ["docker", "podman"];
const ARCHIVE_EXTENSIONS: [&str; 3] = ["tar", "tgz", "gz"];

/// Loads the images in their order, and stops at the first that fails.
pub(super) async fn run(target: &Target, Load::Image(arguments): Load) -> Outcome {
    with_timeout(arguments.timeout, Box::pin(async { Ok(load(target, arguments).await?) })).await
}

async fn load(target: &Target, arguments: LoadImage) -> Result<()> {
    let LoadImage { images: sources, nodes, name, .. } = arguments;
    ensure!(name.is_none() || sources.len() == 1, "--name needs exactly one image");
    // kind has a flag with this name, which selects the cluster.
    if let Some(name) = name.as_deref().filter(|name| !name.contains([':', '/'])) {
        note(&format!(
            "warning: --name renames the image to {name}:latest; to select a cluster, pass --cluster {name}"
        ));
    }
    let platform = connection::discover(target).await?.connect().await?;
    let nodes = Nodes::select(&platform, &nodes).await?;
    let selected = &nodes.selected;
    let cluster = loaded_images::virtual_cluster(&platform, &selected.namespace, &selected.name).await?;
    for (index, image) in sources.iter().enumerate() {
        match load_one(&platform, &nodes, cluster.as_ref(), image, name.as_deref()).await {
            Ok(loaded) => report(loaded, cluster.is_some()),
            Err(error) => {
                if let Some(next) = sources.get(index + 1) {
                    note(&format!("Stopping before {}.", next.display()));
                }
                return Err(error);
            }
        }
    }
    if cluster.is_some() {
        note(&format!("New Pods of cluster {} get this build, whatever other clusters load.", selected.name));
    }
    images::warn_of_unused(&platform, &nodes).await;
    Ok(())
}

/// The local nodes that run the Pods of a cluster.
pub(super) struct Nodes {
    selected: ClusterName,
    /// The UID of the control plane that has the nodes.
    pub(super) uid: String,
    daemon: Daemon,
}

/// The name of a cluster, a host or a control plane.
pub(super) struct ClusterName {
    pub(super) namespace: String,
    pub(super) name: String,
}

impl Nodes {
    pub(super) async fn select(platform: &PlatformClient, flags: &NodeSelection) -> Result<Self> {
        let result = Nodes::find(platform, flags).await;
        // A user who cannot list the hosts fails for that reason, whichever cluster they name.
        if result.is_err() && matches!(hosts::if_allowed(platform).await, Ok(None)) {
            bail!(
                "only the platform's administrator can manage images, on its machine; ask for that, or use a registry"
            );
        }
        result
    }

    pub(super) fn data_dir(&self) -> &Path {
        self.daemon.data_dir()
    }

    async fn find(platform: &PlatformClient, flags: &NodeSelection) -> Result<Self> {
        let selected = select_cluster(platform, flags).await?;
        let ClusterName { namespace, name } = &selected;
        let uid = find_local_nodes(platform, namespace, name).await?.with_context(|| {
            format!(
                "cluster {namespace}/{name} has no local nodes, and no host that was added with --cluster has them; \
                 push the image to a registry, or pass the cluster with the nodes as --cluster"
            )
        })?;
        let daemon = match Daemon::of_kubeconfig(&platform.kubeconfig) {
            Some(daemon) if flags.data_dir.is_none() => daemon,
            _ => Daemon::new(flags.data_dir.as_deref())?,
        };
        Ok(Nodes { selected, uid, daemon })
    }
}

/// Returns the cluster that the flags name, or else that of kubectl's context, or else the local host.
pub(super) async fn select_cluster(platform: &PlatformClient, flags: &NodeSelection) -> Result<ClusterName> {
    let has_flags = flags.namespace.is_some() || flags.cluster.is_some();
    if !has_flags && let Some((namespace, name)) = connection::current_cluster() {
        return Ok(ClusterName { namespace, name });
    }
    let namespace = flags.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    if let Some(name) = flags.cluster.clone() {
        return Ok(ClusterName { namespace, name });
    }
    if find_host(platform, &platform.namespace, local_host::NAME).await.is_none() {
        bail!("kubectl's context is none of the platform's clusters, and there is no local host; pass --cluster");
    }
    Ok(ClusterName { namespace, name: local_host::NAME.to_owned() })
}

/// Loads standard input, a file, or else an image of Docker or Podman. `cluster` is the virtual cluster that keeps it.
async fn load_one(
    platform: &PlatformClient,
    nodes: &Nodes,
    cluster: Option<&Cluster>,
    image: &Path,
    mut name: Option<&str>,
) -> Result<Loaded> {
    let exported;
    let archive: &Path = if image == Path::new("-") {
        Path::new("/dev/stdin")
    } else if image.exists() {
        image
    } else {
        // Podman would record web:1 as localhost/web:1, which a Pod with the image web:1 does not find.
        name = name.or(image.to_str().filter(|text| text.contains(':') && !text.contains("sha256:")));
        exported = export(image, &nodes.daemon).await?;
        &exported
    };

    let store = ImageStore::open(nodes.data_dir(), &nodes.uid).await?;
    let Some(cluster) = cluster else { return store.load(archive, name, Audience::Nodes).await };
    let loaded = store.load(archive, name, Audience::OneCluster).await?;
    // The store is still open, so no deletion takes the images for unused.
    let recorded = loaded_images::edit(platform, cluster, |images| images.0.extend(loaded.images.clone())).await;
    recorded.with_context(|| format!("cannot record {} for cluster {}", image.display(), nodes.selected.name))?;
    Ok(loaded)
}

fn report(Loaded { images, nodes }: Loaded, is_virtual: bool) {
    for image in images.keys() {
        note(&match nodes {
            0 => format!("Saved {image}. The nodes import it when they start."),
            1 => format!("Loaded {image} into 1 node."),
            _ => format!("Loaded {image} into {nodes} nodes."),
        });
        if let Some(short) = image.strip_prefix("localhost/") {
            note(&format!("Pods must use this whole name. To load it as {short}, pass --name {short}."));
        }
        // The syncer keeps a virtual cluster's Pods from pulling its own images.
        if image.ends_with(":latest") && !is_virtual {
            note("warning: Pods pull the tag latest anyway; set imagePullPolicy: IfNotPresent, or use another tag");
        }
    }
}

/// Returns an archive of an image that Docker or Podman has.
async fn export(name: &Path, daemon: &Daemon) -> Result<TempPath> {
    let missing = format!("cannot load {}: there is no such file", name.display());
    let extension = name.extension().unwrap_or_default();
    if ARCHIVE_EXTENSIONS.iter().any(|known| extension == *known) {
        bail!(missing);
    }
    let mut failures = Vec::new();
    for engine in ENGINES {
        // The temporary directory can be in memory.
        let archive = NamedTempFile::new_in(daemon.data_dir()).context("cannot create a temporary file")?;
        let (file, path) = archive.into_parts();
        let mut command = Command::new(engine);
        command
            .args(["save", "--"])
            .arg(name)
            .stdin(Stdio::null())
            .stdout(file)
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        let Ok(child) = command.spawn() else { continue };
        let output = child.wait_with_output().await?;
        if output.status.success() {
            return Ok(path);
        }
        failures.push(format!("; {engine} says: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    if failures.is_empty() {
        bail!("{missing}, and neither docker nor podman is in PATH");
    }
    bail!("{missing}{}", failures.concat())
}

/// Returns the UID of the control plane whose local nodes run the Pods of `name`.
async fn find_local_nodes(platform: &PlatformClient, namespace: &str, name: &str) -> Result<Option<String>> {
    // An error is kept for the end, because `name` can still turn out to be a host or a Shoot.
    let mut found = find_control_plane(platform, namespace, name).await;
    if !matches!(found, Ok(Some(_)))
        && let Some(host) = find_host(platform, namespace, name).await
    {
        // Only a host that is one of the platform's Clusters can have local nodes.
        let Some(cluster) = &host.spec.host.cluster_ref else { return Ok(None) };
        found = control_plane_at(platform, cluster).await;
    }
    if let Ok(Some(control_plane)) = &found {
        let has_local_nodes = NodeNetwork::recorded(control_plane).is_some_and(|network| network.is_local);
        return Ok(if has_local_nodes { control_plane.uid() } else { None });
    }
    if let Some(shoot) = find_shoot(platform, namespace, name).await
        && selects_local_nodes(&shoot.spec)
    {
        return Ok(shoot_control_plane_uid(&platform.client, &ObjectKey::of(&shoot.metadata)).await?);
    }
    found?;
    Ok(None)
}

/// Returns the Shoot of the request `name`, or else the Shoot with that name. The platform may not serve Shoots.
async fn find_shoot(platform: &PlatformClient, namespace: &str, name: &str) -> Option<Shoot> {
    let Some(request) = requests_in(platform, namespace).get_opt(name).await.ok()? else {
        return Api::<Shoot>::namespaced(platform.client.clone(), namespace).get(name).await.ok();
    };
    let uid = cluster_id(&request_status::cluster(platform, &request).await?);
    let selector = ListParams::default().labels(&format!("{CLUSTER_UID}={uid}"));
    let mut shoots = Api::<Shoot>::all(platform.client.clone()).list(&selector).await.ok()?.items;
    // Another project can copy the label, and must not get the image.
    if shoots.len() > 1 {
        return None;
    }
    shoots.pop()
}

/// Returns the host of the virtual cluster `name`, or else the host with that name.
async fn find_host(platform: &PlatformClient, namespace: &str, name: &str) -> Option<HostConfig> {
    let hosts = Api::<HostConfig>::all(platform.client.clone());
    let Some(request) = requests_in(platform, namespace).get_opt(name).await.ok()? else {
        return hosts.get(name).await.ok();
    };
    let cluster = request_status::cluster(platform, &request).await?;
    if !request_status::is_virtual(&cluster) {
        return None;
    }
    // A host has the name of its profile.
    hosts.get(&cluster.spec.cluster_provider_ref.profile).await.ok()
}

/// Returns the control plane of the request `name`, if it has one. Without such a request, `name` is a control plane.
pub(super) async fn find_control_plane(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
) -> Result<Option<NestedControlPlane>> {
    let Some(request) = requests_in(platform, namespace).get_opt(name).await.map_err(explain)? else {
        let control_planes = Api::<NestedControlPlane>::namespaced(platform.client.clone(), namespace);
        let Some(control_plane) = control_planes.get_opt(name).await.map_err(explain)? else {
            bail!("there is no cluster or NestedControlPlane {namespace}/{name}; `allot tree` lists those that exist");
        };
        return Ok(Some(control_plane));
    };
    let Some(cluster) = request_status::cluster(platform, &request).await else { return Ok(None) };
    control_plane_of(platform, &cluster).await
}

fn requests_in(platform: &PlatformClient, namespace: &str) -> Api<ClusterRequest> {
    Api::namespaced(platform.client.clone(), namespace)
}
