//! Predicts the scheduler's decision for dry runs and `allot explain cluster --dry-run`.
//!
//! The forecast and the scheduler share [`Binding::of`] and [`destination`], so they agree.

use std::fmt;

use allotment_api::names;
use allotment_api::reasons::{PrefixReason, RequestReason};
use allotment_api::requests::ClusterRequest;
use k8s_openapi::jiff::Timestamp;

use super::aggregate::Aggregated;
use super::binding::Binding;
use super::displacement::Room;
use super::findings::Audience;
use super::index::{ProfileEntry, RequestIndex};
use super::prefixes;
use super::select::{Placement, Refusal};
use crate::write::ObjectKey;

/// The predicted outcome of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Forecast {
    /// The request is already bound and stays on its Cluster.
    Kept {
        /// The bound Cluster.
        cluster: ObjectKey,
    },
    /// The request's Cluster was deleted and is not replaced.
    Lost {
        /// The deleted Cluster.
        cluster: ObjectKey,
    },
    /// The request would be bound to an existing Cluster.
    Granted {
        /// The selected Cluster.
        cluster: ObjectKey,
        /// The reason why the proposed prefix would not be honored, if any.
        prefix: Option<PrefixReason>,
    },
    /// A Cluster would be created for the request, possibly in place of a spare.
    NewCluster {
        /// The selected ClusterProvider.
        provider: String,
        /// The selected profile.
        profile: String,
        /// The selected Kubernetes version.
        version: String,
        /// The reason why the proposed prefix would not be honored, if any.
        prefix: Option<PrefixReason>,
    },
    /// No candidate fits, so the request would be `Denied` or `Pending`.
    Refused(Refusal),
    /// The request would be `Pending` because scheduling is blocked.
    Waiting {
        /// The human-readable cause.
        message: String,
    },
}

/// The CLI parses these strings from dry-run warnings, so they must not change.
impl fmt::Display for Forecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Forecast::Kept { cluster } => write!(f, "would stay Granted on Cluster {cluster}"),
            Forecast::Lost { cluster } => write!(f, "would stay Granted on Cluster {cluster}, which is gone"),
            Forecast::Granted { cluster, .. } => write!(f, "would be Granted on Cluster {cluster}"),
            Forecast::NewCluster { provider, profile, .. } => {
                write!(f, "would create a Cluster from {provider}/{profile}")
            }
            Forecast::Refused(refusal) => write!(f, "would be {}: {}", refusal.reason.verdict(), refusal.reason_code()),
            Forecast::Waiting { .. } => {
                let reason = RequestReason::Scheduling;
                write!(f, "would be {}: {reason}", reason.verdict())
            }
        }
    }
}

/// Predicts the outcome of creating or updating a request now. Its status is ignored.
///
/// An existing request is identified by its UID. A request without a name conflicts with no other.
pub fn forecast(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Forecast {
    match Binding::of(index, request, now) {
        Binding::None => {}
        Binding::Reserved { cluster } => return Forecast::Kept { cluster: cluster.clone() },
        Binding::Granted { bound, .. } | Binding::Unseen { bound, .. } => return Forecast::Kept { cluster: bound },
        Binding::Lost { bound, .. } => return Forecast::Lost { cluster: bound },
        Binding::Blocked { message } => return Forecast::Waiting { message },
    }
    match destination(index, request, now) {
        Destination::Refused(refusal) => match Room::for_request(index, request, now) {
            Some(Room { provider, profile, version, mut requirements, .. }) => {
                let published = index.profile_named(&provider, &profile);
                requirements.dedicated = requirements.is_dedicated_on(published);
                let prefix = not_honored(request, &requirements, published, &[]);
                Forecast::NewCluster { provider, profile, version, prefix }
            }
            None => Forecast::Refused(refusal),
        },
        Destination::NoNamespace { message } => Forecast::Waiting { message },
        Destination::Existing { cluster, requirements } => {
            let chosen = index.clusters.get(&cluster);
            let tenants = chosen.map_or(&[][..], |cluster| &cluster.spec.tenants);
            let prefix = not_honored(request, &requirements, chosen.and_then(|it| index.profile_of(it)), tenants);
            Forecast::Granted { cluster, prefix }
        }
        Destination::New { provider, profile, version, requirements, .. } => {
            let prefix = not_honored(request, &requirements, index.profile_named(&provider, &profile), &[]);
            Forecast::NewCluster { provider, profile, version, prefix }
        }
    }
}

/// Works like [`forecast`], but the findings name the candidates of all namespaces. Only administrators may see them.
pub fn forecast_with_all_findings(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Forecast {
    let predicted = forecast(index, request, now);
    let (Forecast::Refused(_), Ok(requirements)) = (&predicted, index.resolve(request)) else { return predicted };
    match index.place_for(request, &requirements, now, Audience::Administrator) {
        Placement::None(refusal) => Forecast::Refused(refusal),
        Placement::Existing { .. } | Placement::New { .. } => predicted,
    }
}

/// Returns why the proposed prefix is not honored, or `None` if it is or none is proposed.
fn not_honored(
    request: &ClusterRequest,
    requirements: &Aggregated,
    profile: Option<&ProfileEntry>,
    tenants: &[allotment_api::requests::Tenant],
) -> Option<PrefixReason> {
    let proposed = request.spec.prefix.as_deref().filter(|prefix| !prefix.is_empty())?;
    match requirements.dedicated {
        true => Some(PrefixReason::Dedicated),
        false => prefixes::rejection_reason(proposed, tenants.iter())
            .or((!prefixes::can_scan(profile)).then_some(PrefixReason::Taken)),
    }
}

/// The scheduling result for an unbound request.
pub(crate) enum Destination {
    Existing {
        cluster: ObjectKey,
        requirements: Box<Aggregated>,
    },
    New {
        provider: String,
        profile: String,
        version: String,
        namespace: String,
        requirements: Box<Aggregated>,
    },
    Refused(Refusal),
    /// A new Cluster is needed, but its namespace does not exist.
    NoNamespace {
        message: String,
    },
}

/// Schedules an unbound request. The request does not need a name.
pub(crate) fn destination(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Destination {
    match index.resolve(request) {
        Ok(requirements) => {
            let placement = index.place(request, &requirements, now);
            destination_of(index, request, Box::new(requirements), placement)
        }
        Err(refusal) => Destination::Refused(refusal),
    }
}

/// Works like [`destination`], but returns `None` instead of explaining a refusal.
pub(crate) fn feasible_destination(
    index: &RequestIndex,
    request: &ClusterRequest,
    now: Timestamp,
) -> Option<Destination> {
    let requirements = index.resolve(request).ok()?;
    let placement = index.place_if_feasible(request, &requirements, now)?;
    Some(destination_of(index, request, Box::new(requirements), placement))
}

fn destination_of(
    index: &RequestIndex,
    request: &ClusterRequest,
    mut requirements: Box<Aggregated>,
    placement: Placement,
) -> Destination {
    match placement {
        Placement::None(refusal) => Destination::Refused(refusal),
        Placement::Existing { cluster } => {
            let profile = index.cluster(&cluster).and_then(|cluster| index.profile_of(cluster));
            requirements.dedicated = requirements.is_dedicated_on(profile);
            Destination::Existing { cluster, requirements }
        }
        Placement::New { provider, profile, version } => {
            requirements.dedicated = requirements.is_dedicated_on(index.profile_named(&provider, &profile));
            let namespace = match &requirements.namespace {
                Some(namespace) if !index.namespaces.contains_key(namespace) => {
                    let message = format!(
                        "cannot create a Cluster: the Purpose's namespace {namespace:?} does not exist; create \
                         the namespace or change the Purpose's spec.namespace"
                    );
                    return Destination::NoNamespace { message };
                }
                Some(namespace) => namespace.clone(),
                None if requirements.dedicated => request.metadata.namespace.clone().unwrap_or_default(),
                None => names::CLUSTERS_NAMESPACE.to_owned(),
            };
            Destination::New { provider, profile, version, namespace, requirements }
        }
    }
}
