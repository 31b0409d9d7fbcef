//! `allot load image`: loads images into the local nodes of a cluster or of its host.

use std::path::Path;
use std::process::Stdio;

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::names::CLUSTER_UID;
use allotment_api::requests::ExtendedClusterRequest;
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::control_planes::explain;
use allotment_client::local_nodes::{control_plane_at, control_plane_of};
use allotment_client::wait::with_timeout;
use allotment_client::{hosts, request_status};
use allotment_controllers::framework::ObjectKey;
use allotment_controllers::shoot_control_plane_uid;
use allotment_core::agent::workers::selects_local_nodes;
use allotment_core::nodes::NodeNetwork;
use allotment_processes::nodes::{Loaded, load_image};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Outcome;
use anyhow::{Context as _, Result, bail, ensure};
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};
use tempfile::{NamedTempFile, TempPath};
use tokio::process::Command;

use super::hosts::local_host;
use crate::cli::{Load, LoadImage};
use crate::output::note;

const ENGINES: [&str; 2] = ["docker", "podman"];

pub(super) async fn run(target: &Target, Load::Image(arguments): Load) -> Outcome {
    with_timeout(arguments.timeout, Box::pin(async { Ok(load(target, arguments).await?) })).await
}

async fn load(target: &Target, arguments: LoadImage) -> Result<()> {
    let LoadImage { images, cluster, namespace, name, data_dir, .. } = arguments;
    ensure!(name.is_none() || images.len() == 1, "--name needs exactly one image");
    let platform = connection::discover(target).await?.connect().await?;
    let uid = match select_nodes(&platform, namespace, cluster).await {
        Err(_) if matches!(hosts::if_allowed(&platform).await, Ok(None)) => {
            bail!("only the platform's operator can load images, on its machine; ask for that, or use a registry")
        }
        result => result?,
    };
    let selected = Daemon::of_kubeconfig(&platform.kubeconfig).filter(|_| data_dir.is_none());
    let daemon = selected.map_or_else(|| Daemon::new(data_dir.as_deref()), Ok)?;
    for (number, image) in images.iter().enumerate() {
        let result = load_one(&daemon, &uid, image, name.as_deref()).await;
        if let (Err(_), Some(next)) = (&result, images.get(number + 1)) {
            note(&format!("Stopping before {}.", next.display()));
        }
        report(result?);
    }
    Ok(())
}

/// Returns the UID of the control plane that gets the images.
async fn select_nodes(platform: &PlatformClient, namespace: Option<String>, cluster: Option<String>) -> Result<String> {
    let current = connection::current_cluster().filter(|_| cluster.is_none() && namespace.is_none());
    if current.is_none() && cluster.is_none() {
        let host = find_host(platform, &platform.namespace, local_host::NAME).await;
        host.context(
            "kubectl's context is none of the platform's clusters, and there is no local host; pass --cluster",
        )?;
    }
    let (namespace, cluster) = current.unwrap_or_else(|| {
        (
            namespace.unwrap_or_else(|| platform.namespace.clone()),
            cluster.unwrap_or_else(|| local_host::NAME.to_owned()),
        )
    });
    find_local_nodes(platform, &namespace, &cluster).await?.with_context(|| {
        format!(
            "cluster {namespace}/{cluster} has no local nodes, and no host that was added with --cluster has them; push \
             the image to a registry, or pass the cluster with the nodes as --cluster"
        )
    })
}

async fn load_one(daemon: &Daemon, uid: &str, image: &Path, name: Option<&str>) -> Result<Loaded> {
    if image == Path::new("-") {
        return load_image(daemon.data_dir(), uid, Path::new("/dev/stdin"), name).await;
    }
    if image.exists() {
        return load_image(daemon.data_dir(), uid, image, name).await;
    }
    // Podman would record web:1 as localhost/web:1, which a Pod with the image web:1 does not find.
    let tagged = image.to_str().filter(|it| it.contains(':') && !it.contains("sha256:"));
    load_image(daemon.data_dir(), uid, &export(image, daemon).await?, name.or(tagged)).await
}

fn report(Loaded { images, nodes }: Loaded) {
    for image in images {
        note(&match nodes {
            0 => format!("Saved {image}. The nodes import it when they start."),
            1 => format!("Loaded {image} into 1 node."),
            _ => format!("Loaded {image} into {nodes} nodes."),
        });
        if let Some(short) = image.strip_prefix("localhost/") {
            note(&format!("Pods must use this whole name. To load it as {short}, pass --name {short}."));
        }
        if image.ends_with(":latest") {
            note("warning: Pods pull the tag latest anyway; set imagePullPolicy: IfNotPresent, or use another tag");
        }
    }
}

/// Returns an archive of an image that Docker or Podman has.
async fn export(name: &Path, daemon: &Daemon) -> Result<TempPath> {
    let is_file_name = name.extension().is_some_and(|it| ["tar", "tgz", "gz"].iter().any(|known| it == *known));
    let mut failures = Vec::new();
    for engine in ENGINES.into_iter().filter(|_| !is_file_name) {
        // The temporary directory can be in memory.
        let (file, path) =
            NamedTempFile::new_in(daemon.data_dir()).context("cannot create a temporary file")?.into_parts();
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
    let cause = if failures.is_empty() && !is_file_name { ", and neither docker nor podman is in PATH" } else { "" };
    bail!("cannot load {}: there is no such file{cause}{}", name.display(), failures.concat())
}

/// Returns the UID of the control plane whose local nodes run the Pods of `name`.
async fn find_local_nodes(platform: &PlatformClient, namespace: &str, name: &str) -> Result<Option<String>> {
    let mut found = find_control_plane(platform, namespace, name).await;
    if !matches!(found, Ok(Some(_)))
        && let Some(host) = find_host(platform, namespace, name).await
    {
        let Some(cluster) = &host.spec.host.cluster_ref else { return Ok(None) };
        found = control_plane_at(platform, cluster).await;
    }
    match found {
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

/// Returns the host of the virtual cluster `name`, or else the host with that name.
async fn find_host(platform: &PlatformClient, namespace: &str, name: &str) -> Option<HostConfig> {
    let hosts = Api::<HostConfig>::all(platform.client.clone());
    match Api::<ExtendedClusterRequest>::namespaced(platform.client.clone(), namespace).get_opt(name).await.ok()? {
        Some(request) => {
            let cluster = request_status::cluster(platform, &request).await.filter(request_status::is_virtual)?;
            hosts.get(&cluster.spec.cluster_provider_ref.profile).await.ok()
        }
        None => hosts.get(name).await.ok(),
    }
}

/// Returns the control plane of the request `name`, if it has one. Without such a request, `name` is a control plane.
pub(super) async fn find_control_plane(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
) -> Result<Option<NestedControlPlane>> {
    let planes = Api::<NestedControlPlane>::namespaced(platform.client.clone(), namespace);
    let requests = Api::<ExtendedClusterRequest>::namespaced(platform.client.clone(), namespace);
    let Some(request) = requests.get_opt(name).await.map_err(explain)? else {
        return planes.get_opt(name).await.map_err(explain)?.map(Some).with_context(|| {
            format!("there is no cluster or NestedControlPlane {namespace}/{name}; `allot tree` lists those that exist")
        });
    };
    let Some(cluster) = request_status::cluster(platform, &request).await else { return Ok(None) };
    control_plane_of(platform, &cluster).await
}
