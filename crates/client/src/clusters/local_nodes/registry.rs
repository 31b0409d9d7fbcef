//! Turns on the add-on `registry` of local nodes, and waits until it serves.

use std::time::Duration;

use allotment_api::hosts::{Freedom, HostConfig};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::nodes::NodePool;
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::nodes::images::REGISTRY;
use allotment_core::nodes::registry::{self, HOSTING_NAME, HOSTING_NAMESPACE};
use allotment_core::providers::node_pool::NodesSummary;
use allotment_system::exit::Failure;
use anyhow::{Context as _, anyhow, bail};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::control_plane_of;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::calls::wait::{WaitStatus, until};
use crate::clusters::request_status;

const NEEDS_LOCAL_NODES: &str = "--registry needs nodes on the platform's machine";
const NEEDS_ADMINISTRATOR: &str = "--registry changes the nodes, so it needs an administrator of the platform";
/// Longer than the interval at which the platform checks a host.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than the interval at which the platform checks local nodes.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(7);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The provider also writes a new pool, and so do parallel commands.
const MAX_ATTEMPTS: usize = 5;

/// Turns on the registry of the nodes that run a granted request's Pods. Returns its port.
pub async fn ensure_for_request(scope: &Scope, request: &ClusterRequest) -> Result<u16, Failure> {
    let cluster = request_status::cluster(&scope.platform, request).await.context(NEEDS_ADMINISTRATOR)?;
    if request_status::is_virtual(&cluster) {
        return ensure_for_host(scope, &cluster.spec.cluster_provider_ref.profile).await;
    }
    ensure_for_nodes(scope, &cluster).await
}

/// Turns on the registry of an owner's host, and makes its clusters announce it. Returns its port.
pub async fn ensure_for_host(scope: &Scope, name: &str) -> Result<u16, Failure> {
    let hosts = Api::<HostConfig>::all(scope.platform.client.clone());
    let subject = format!("host {name}");
    let host = hosts.get(name).await.map_err(|error| explain(&subject, &error))?;
    let cluster = cluster_of(scope, &host).await?;
    let port = ensure_for_nodes(scope, &cluster).await?;

    let recorded = host.spec.owner.as_ref().and_then(|owner| owner.registry_port);
    if recorded != Some(i32::from(port)) {
        let patch = Patch::Merge(json!({"spec": {"owner": {"registryPort": port}}}));
        hosts.patch(name, &PatchParams::default(), &patch).await.map_err(|error| explain(&subject, &error))?;
    }
    Ok(port)
}

/// Waits briefly until a cluster announces the registry, because Tilt reads that only when it starts.
pub async fn wait_for_announcement(cluster: Client) {
    let config_maps = Api::<ConfigMap>::namespaced(cluster, HOSTING_NAMESPACE);
    let announced = async {
        // A role that cannot read the ConfigMap gets an error, and has nothing to wait for.
        while let Ok(None) = config_maps.get_opt(HOSTING_NAME).await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    // The registry also works without its announcement.
    let _ = tokio::time::timeout(ANNOUNCEMENT_TIMEOUT, announced).await;
}

/// Returns the Cluster behind a host, if the host may have a registry.
async fn cluster_of(scope: &Scope, host: &HostConfig) -> anyhow::Result<Cluster> {
    let name = host.name_any();
    let Some(reference) = &host.spec.host.cluster_ref else {
        bail!("{NEEDS_LOCAL_NODES}, but host {name} has others; push to a registry that those nodes reach");
    };
    if !host.spec.allows(Freedom::Registry) {
        bail!(
            "host {name} lacks the freedom `registry`, because every tenant could run the images; use --nodes 1, or \
             give the host that freedom as docs/tasks/use-your-own-machine.md describes"
        );
    }
    let home = scope.with_namespace(reference.namespace.as_deref().unwrap_or_default());
    let cluster = home.get(&reference.name).await?;
    cluster.with_context(|| format!("the Cluster of host {name} does not exist; run `allot create host {name}`"))
}

async fn ensure_for_nodes(scope: &Scope, cluster: &Cluster) -> Result<u16, Failure> {
    if !NodesSummary::of(cluster).is_some_and(|nodes| nodes.is_local) {
        return Err(anyhow!("{NEEDS_LOCAL_NODES}; use --nodes 1, or --pods with the host `local`").into());
    }
    let control_plane = control_plane_of(&scope.platform, cluster).await.context(NEEDS_ADMINISTRATOR)?;
    let pool_name = control_plane.context("the nodes' Cluster has no control plane")?.name_any();
    let port = enable(scope, &pool_name).await?;

    let has_result = |cluster: &Cluster| match NodesSummary::of(cluster) {
        Some(nodes) if nodes.registry_port == Some(port) => WaitStatus::Done,
        // While the summary has a problem, it can describe the pool's previous spec.
        Some(nodes) if nodes.registry_failure.is_some() && nodes.problem.is_none() => WaitStatus::Done,
        _ => WaitStatus::Pending("waiting for the registry".to_owned()),
    };
    let clusters = scope.with_namespace(&cluster.namespace().unwrap_or_default()).api::<Cluster>();
    let name = cluster.name_any();
    let settled = until(clusters.clone(), &name, scope.deadline(), has_result).await?;
    let Some(failure) = NodesSummary::of(&settled).and_then(|nodes| nodes.registry_failure) else { return Ok(port) };

    // The user may have stopped the other program a moment ago.
    let has_recovered = |cluster: &Cluster| match NodesSummary::of(cluster) {
        Some(nodes) if nodes.registry_port == Some(port) => WaitStatus::Done,
        _ => WaitStatus::Pending("checking the registry again".to_owned()),
    };
    if until(clusters, &name, RECHECK_TIMEOUT, has_recovered).await.is_err() {
        let edit = format!("kubectl --namespace {PLANES_NAMESPACE} edit nodepool {pool_name}");
        return Err(anyhow!("{failure}\nhint: on the platform, run `{edit}`, and then this command again").into());
    }
    Ok(port)
}

/// Adds the add-on to a pool, and returns its port.
async fn enable(scope: &Scope, name: &str) -> anyhow::Result<u16> {
    let pools = scope.with_namespace(PLANES_NAMESPACE).api::<NodePool>();
    let subject = format!("NodePool {name}");
    for _ in 0..MAX_ATTEMPTS {
        let mut pool = pools.get(name).await.map_err(|error| explain(&subject, &error))?;
        let port = registry::port_of(&pool);
        if registry::is_enabled(&pool) {
            return Ok(port);
        }
        let add_ons = pool.spec.template.add_ons.get_or_insert_default();
        add_ons.disabled.retain(|add_on| add_on != REGISTRY);
        if !add_ons.is_enabled(REGISTRY) {
            add_ons.enabled.push(REGISTRY.to_owned());
        }
        // A merge patch replaces a list as a whole, so it must not overwrite another change.
        let lists = json!({"enabled": add_ons.enabled, "disabled": add_ons.disabled});
        let patch = json!({"metadata": {"resourceVersion": pool.resource_version()}, "spec": {"addOns": lists}});
        match pools.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => return Ok(port),
            Err(kube::Error::Api(status)) if status.code == 409 => {}
            Err(error) => return Err(explain(&subject, &error)),
        }
    }
    bail!("{subject} keeps changing; run this command again")
}

fn explain(subject: &str, error: &kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) if status.code == 403 => anyhow!("{NEEDS_ADMINISTRATOR}: {}", status.message),
        error => errors::about(subject, error),
    }
}
