//! Previews a revocation, and confirms that it has reached the cluster (docs/adr/access.md#confirming-a-revocation).

use std::time::Duration;

use allotment_api::names::{LIVE_IN, LIVE_IN_NAME};
use allotment_api::reasons::{EventReason, WarningReason};
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest};
use allotment_framework::{ObjectKey, is_not_found};
use anyhow::{anyhow, bail};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, ResourceExt as _};
use tokio::time::Instant;

use crate::calls::dry_run::DryRun;
use crate::calls::errors;
use crate::calls::scope::Scope;

/// The time that the platform has to remove what it could not at first. It covers one retry, as after a restart.
const RETRY_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The platform's forecast for a revocation or a block.
#[derive(Default)]
pub struct Preview {
    /// The webhooks and token Secrets inside clusters that would stop.
    pub stops: Vec<String>,
    pub warnings: Vec<String>,
    /// The clusters that still accept the user through a group's access.
    pub(crate) open_through_group: Vec<String>,
}

impl Preview {
    /// Sorts the warnings of a dry run.
    pub(crate) fn parse(warnings: Vec<String>) -> Self {
        let mut preview = Preview::default();
        for warning in warnings {
            match WarningReason::parse(&warning) {
                Some((WarningReason::DependentStops, dependent)) => preview.stops.push(dependent.to_owned()),
                Some((WarningReason::GroupAccessWorks, cluster)) => preview.open_through_group.push(cluster.to_owned()),
                _ => preview.warnings.push(warning),
            }
        }
        preview
    }
}

/// The state of a revocation in the target cluster.
enum Arrival {
    Arrived,
    /// The identity may still exist. Its last token expires at this time, if that is known.
    Outstanding(Option<Timestamp>),
}

/// Asks the platform what the deletion of an AccessRequest would stop. It fails if the user may not delete it.
pub async fn preview(scope: &Scope, access: &AccessRequest) -> anyhow::Result<Preview> {
    let name = access.name_any();
    let dry_run = DryRun::new(&scope.platform)?;
    let api = Api::<AccessRequest>::namespaced(dry_run.platform.client.clone(), &scope.namespace);
    match api.delete(&name, &DeleteParams::default().dry_run()).await {
        Err(error) if !is_not_found(&error) => Err(scope.error::<AccessRequest>(&name, &error)),
        _ => Ok(Preview::parse(dry_run.take_warnings())),
    }
}

/// Fails unless the identity of an AccessRequest has left its cluster. The platform must have finished with the request,
/// and `access` is its state from before.
pub async fn confirm(scope: &Scope, access: &AccessRequest) -> anyhow::Result<()> {
    let cluster = find_cluster(scope, access).await;
    let deadline = Instant::now() + RETRY_TIMEOUT.min(scope.remaining());
    loop {
        let Arrival::Outstanding(not_after) = observe(scope, access, cluster.as_ref()).await? else { return Ok(()) };
        if Instant::now() + POLL_INTERVAL > deadline {
            bail!(describe_outstanding(&scope.namespace, &access.name_any(), not_after));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fails if a deleted AccessRequest with this name may still work in the request's cluster.
pub async fn check_earlier(scope: &Scope, request: &ClusterRequest, name: &str) -> anyhow::Result<()> {
    let Some(cluster) = crate::clusters::request_status::cluster(&scope.platform, request).await else { return Ok(()) };
    match arrival_in(&cluster, &scope.namespace, name) {
        Arrival::Arrived => Ok(()),
        Arrival::Outstanding(not_after) => Err(anyhow!(describe_outstanding(&scope.namespace, name, not_after))),
    }
}

/// Says for how long the credentials of an AccessRequest work without a revocation.
pub(crate) fn describe_validity(access: &AccessRequest) -> String {
    describe_expiry(expiry_of(access))
}

/// Returns whether the platform has created an identity for the request, and has not finished revoking it.
pub(crate) fn is_live(access: &AccessRequest) -> bool {
    access.annotations().contains_key(LIVE_IN)
}

async fn observe(scope: &Scope, access: &AccessRequest, cluster: Option<&ObjectKey>) -> anyhow::Result<Arrival> {
    let name = access.name_any();
    let unconfirmed = |error: &kube::Error| {
        let subject = format!("cannot confirm that AccessRequest {}/{name} has ended in its cluster", scope.namespace);
        errors::about(&subject, error)
    };

    if let Some(key) = cluster {
        match Api::<Cluster>::namespaced(scope.platform.client.clone(), &key.namespace).get(&key.name).await {
            Ok(cluster) => return Ok(arrival_in(&cluster, &scope.namespace, &name)),
            Err(error) if is_not_found(&error) => return Ok(Arrival::Arrived),
            // Tenants cannot read a shared Cluster.
            Err(kube::Error::Api(status)) if status.code == 403 => {}
            Err(error) => return Err(unconfirmed(&error)),
        }
    }

    // The controller stores this Event before it releases the request.
    let uid = access.uid().unwrap_or_default();
    let selector = format!("involvedObject.uid={uid},reason={}", EventReason::LeftBehind.as_str());
    match scope.api::<Event>().list(&ListParams::default().fields(&selector)).await {
        Ok(events) if events.items.is_empty() => Ok(Arrival::Arrived),
        Ok(_) => Ok(Arrival::Outstanding(expiry_of(access))),
        Err(_) if !is_live(access) => Ok(Arrival::Arrived),
        Err(error) => Err(unconfirmed(&error)),
    }
}

/// Matches by name, so that the identity of a replaced request counts too.
fn arrival_in(cluster: &Cluster, namespace: &str, name: &str) -> Arrival {
    let key = ObjectKey::new(namespace, name).to_string();
    let leftovers = cluster.status.iter().flat_map(|status| &status.leftovers);
    match leftovers.rev().find(|leftover| leftover.access_request == key) {
        Some(leftover) => Arrival::Outstanding(leftover.not_after.as_ref().map(|time| time.0)),
        None => Arrival::Arrived,
    }
}

/// Returns the Cluster that has the identity, or else the one that the request refers to.
pub(super) async fn find_cluster(scope: &Scope, access: &AccessRequest) -> Option<ObjectKey> {
    if let Some(recorded) = access.annotations().get(LIVE_IN_NAME) {
        return ObjectKey::parse(recorded);
    }
    if let Some(cluster) = &access.spec.cluster_ref {
        return Some(ObjectKey::new(cluster.namespace.as_deref().unwrap_or(&scope.namespace), &cluster.name));
    }

    let target = access.spec.request_ref.as_ref()?;
    let scope = scope.with_namespace(target.namespace.as_deref().unwrap_or(&scope.namespace));
    let request = scope.get::<ClusterRequest>(&target.name).await.ok()??;
    let cluster = request.status?.cluster_ref?;
    Some(ObjectKey::new(cluster.namespace?, cluster.name))
}

fn expiry_of(access: &AccessRequest) -> Option<Timestamp> {
    Some(access.status.as_ref()?.access.as_ref()?.not_after.as_ref()?.0)
}

fn describe_expiry(not_after: Option<Timestamp>) -> String {
    match not_after {
        Some(time) => format!("its credentials may work until {time}"),
        None => "its credentials may still work".to_owned(),
    }
}

fn describe_outstanding(namespace: &str, name: &str, not_after: Option<Timestamp>) -> String {
    format!(
        "the revocation of AccessRequest {namespace}/{name} has not reached its cluster, so {}. The platform keeps \
         trying; ask an administrator to check the cluster and its provider with `allot doctor`",
        describe_expiry(not_after)
    )
}
