//! Checks the `spec.moveTo` of a ClusterRequest, and lists the hosts that it can name.

use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_lifecycle::RequestedMove;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::forecast::{Forecast, forecast};
use super::index::RequestIndex;
use crate::catalog::join_truncated;
use crate::loaded_images::LoadedImages;
use crate::write::ObjectKey;

pub(super) const NOT_VIRTUAL: &str = "only a virtual cluster can move; remove spec.moveTo";
/// Maximum number of hosts or images that a message names.
const MAX_NAMED: usize = 10;

/// The hosts of a virtual cluster: the one that it has, and those that it can move to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveOptions {
    pub current: String,
    /// The best one comes first.
    pub hosts: Vec<String>,
}

impl MoveOptions {
    /// The annotation in which admission returns the options, if the dry run of an update has it.
    pub const ANNOTATION: &'static str = "allotment.dev/move-options";
}

impl RequestIndex {
    /// Returns the `spec.moveTo` of a Cluster's request.
    pub fn requested_move(&self, cluster: &Cluster) -> RequestedMove {
        let Some(request) = self.request_of(cluster) else { return RequestedMove::Unknown };
        request.spec.move_to.clone().map_or(RequestedMove::Unset, RequestedMove::To)
    }

    /// Returns the options of a request that has a virtual cluster. The request can differ from the stored one.
    pub fn move_options(&self, request: &ClusterRequest) -> Option<MoveOptions> {
        let cluster = self.cluster_of_tenant(request).filter(|cluster| self.has_host(cluster))?;
        let ranking = self.rank_hosts(cluster, Some(request), None, &|_| false);
        let hosts = ranking.into_iter().flat_map(|ranking| ranking.hosts).map(|host| host.profile).collect();
        Some(MoveOptions { current: cluster.spec.cluster_provider_ref.profile.clone(), hosts })
    }

    /// Returns why a request's cluster cannot move to the host `to`. The request can differ from the stored one.
    pub fn find_move_denial(&self, request: &ClusterRequest, to: &str, now: Timestamp) -> Option<String> {
        let Some(cluster) = self.cluster_of_tenant(request) else {
            return self.gets_no_host(request, now).then(|| NOT_VIRTUAL.to_owned());
        };
        if !self.has_host(cluster) {
            return Some(NOT_VIRTUAL.to_owned());
        }
        if cluster.spec.cluster_provider_ref.profile == to {
            return None;
        }
        let ranking = self.rank_hosts(cluster, Some(request), Some(to), &|_| false);
        let Err(obstacle) = ranking.and_then(|ranking| ranking.into_best(Some(to))) else {
            return self.find_stranded_images(cluster);
        };
        let hosts = self.move_options(request)?.hosts;
        if hosts.is_empty() {
            return Some(format!("{obstacle}; no other host can take the cluster now"));
        }
        Some(format!("{obstacle}; the cluster can move to {}", join_truncated(hosts, MAX_NAMED)))
    }

    /// Describes the loaded images of a cluster that is in use. They stay on its host, so its Pods could not start.
    pub fn find_stranded_images(&self, cluster: &Cluster) -> Option<String> {
        let ObjectKey { namespace, name } = ObjectKey::of(&self.request_of(cluster)?.metadata);
        let images = match LoadedImages::of(&cluster.metadata) {
            Ok(images) => images.0,
            Err(damage) => return Some(damage.to_string()),
        };
        if images.is_empty() {
            return None;
        }
        Some(format!(
            "loaded images cannot follow the cluster, which has {}; push them to a registry, and remove them with \
             `allot delete images IMAGE --cluster {name} -n {namespace}`",
            join_truncated(images.keys(), MAX_NAMED)
        ))
    }

    /// Returns whether a Cluster is virtual, even while its host has no profile.
    pub(super) fn has_host(&self, cluster: &Cluster) -> bool {
        let reference = &cluster.spec.cluster_provider_ref;
        self.hosts.get(&reference.profile).is_some_and(|host| host.provider == reference.name)
            || crate::metadata::has_finalizer(&cluster.metadata, allotment_api::hosts::FINALIZER)
    }

    pub(super) fn cluster_of_tenant(&self, request: &ClusterRequest) -> Option<&Cluster> {
        self.cluster(self.tenants.by_request.get(request.metadata.uid.as_ref()?)?.first()?)
    }

    /// Returns whether a request without a cluster would get one that is not virtual.
    fn gets_no_host(&self, request: &ClusterRequest, now: Timestamp) -> bool {
        match forecast(self, request, now) {
            Forecast::NewCluster { provider, profile, .. } => !self.is_virtual(&provider, &profile),
            Forecast::Kept { cluster } | Forecast::Granted { cluster, .. } => {
                self.cluster(&cluster).is_some_and(|cluster| !self.has_host(cluster))
            }
            Forecast::Lost { .. } | Forecast::Refused(_) | Forecast::Waiting { .. } => false,
        }
    }
}
