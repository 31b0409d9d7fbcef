//! Refuses to start with an OIDC issuer if that would stop Pods on an owner's host
//! (docs/adr/virtual-clusters.md#the-owners-host).
//!
//! An issuer is a flag of the server, so admission never sees it.

use std::sync::Arc;

use allotment_api::hosts::{HostConfig, OwnerSettings, STOP_PODS};
use allotment_controllers::cluster_id;
use allotment_controllers::runtimes::logical::read_tenant_id;
use allotment_framework::ObjectKey;
use allotment_machinery::text::join_truncated;
use allotment_store::{Store, Tenant};
use allotment_syncer::pods_stopped_by;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use crate::admission::withdrawals::{MAX_NAMED_PODS, Withdrawal, describe_stopped_pod};
use crate::error::{LandscapeError, call_failed};

/// Fails if opening the hosts that serve only their owner would stop a Pod, and the owner has not accepted that.
pub(crate) async fn check_stops_no_pod(platform: &Client, store: &Arc<dyn Store>) -> Result<(), LandscapeError> {
    for host in list_owner_only_hosts(platform).await? {
        let name = host.name_any();
        let before = host.spec.owner.clone().unwrap_or_default();
        let after = OwnerSettings { serves_tenants: true, ..before.clone() };
        let stop_pods = host.annotations().get(STOP_PODS).map(String::as_str);
        let withdrawal = Withdrawal { host: &name, before: &before, after: &after, stop_pods };

        let pods = describe_stopped_pods(platform, store, &withdrawal).await?;
        if !pods.is_empty() {
            return Err(LandscapeError::IssuerStopsPods { host: name, pods: join_truncated(&pods, MAX_NAMED_PODS) });
        }
    }
    Ok(())
}

async fn list_owner_only_hosts(platform: &Client) -> Result<Vec<HostConfig>, LandscapeError> {
    match Api::<HostConfig>::all(platform.clone()).list(&ListParams::default()).await {
        Ok(hosts) => Ok(hosts.into_iter().filter(|host| host.spec.serves_only_owner()).collect()),
        // The platform runs no virtual clusters on this API server, so it opens no host.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(Vec::new()),
        Err(error) => Err(call_failed("list the hosts".to_owned(), error)),
    }
}

async fn describe_stopped_pods(
    platform: &Client,
    store: &Arc<dyn Store>,
    withdrawal: &Withdrawal<'_>,
) -> Result<Vec<String>, LandscapeError> {
    let withdrawn = withdrawal.unaccepted_freedoms();
    if withdrawn.is_empty() {
        return Ok(Vec::new());
    }
    let unreadable = |error| call_failed(format!("read the clusters of host {}", withdrawal.host), error);

    let mut lines = Vec::new();
    for cluster in withdrawal.list_clusters(platform).await.map_err(unreadable)? {
        // No cluster is served before the controllers start.
        let id = read_tenant_id(platform.clone(), &ObjectKey::of(&cluster.metadata), &cluster_id(&cluster)).await;
        let Some(id) = id.map_err(unreadable)? else { continue };

        let pods = pods_stopped_by(store.clone(), &Tenant::logical(&id), &withdrawn).await;
        let pods = pods.map_err(LandscapeError::ReadPods)?;
        lines.extend(pods.iter().map(|pod| describe_stopped_pod(pod, &cluster)));
    }
    Ok(lines)
}
