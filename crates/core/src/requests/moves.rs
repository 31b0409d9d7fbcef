//! Selects the new host of a virtual Cluster whose host is drained (docs/adr/virtual-clusters.md#moves).

use allotment_api::names::MOVE;
use allotment_api::requests::{Cluster, ClusterProviderRef};
use allotment_api::traits::ADMINISTRATORS_ONLY;
use serde::{Deserialize, Serialize};

use super::aggregate::{Aggregated, aggregate};
use super::limits::is_from_operator;
use super::local_nodes::effective_spec;
use super::select::{Consumer, unmet_traits};
use super::snapshot::{ProfileEntry, Snapshot};
use super::virtual_clusters::has_trait;
use crate::catalog::join_truncated;
use crate::state::{self, DamagedState};

/// Maximum number of hosts that a message describes.
const MAX_DESCRIBED: usize = 5;

/// The content of the Cluster's annotation. A Cluster that neither moves nor should move has none.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Move {
    /// The previous host, once the Cluster names the new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Why the move cannot start or finish, with the fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}

impl Move {
    pub fn new(from: Option<String>, obstacle: Option<String>) -> Self {
        Move { from, obstacle }
    }

    pub fn of(cluster: &Cluster) -> Result<Self, DamagedState> {
        state::read(&cluster.metadata, MOVE)
    }

    /// Returns the host that the Cluster is known to be leaving. It is for indexes; an action needs [`Self::of`].
    pub fn known_origin(cluster: &Cluster) -> Option<String> {
        Move::of(cluster).ok()?.from
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> Option<String> {
        if *self == Move::default() {
            return None;
        }
        serde_json::to_string(self).ok()
    }
}

/// A Cluster's requirements for its host.
struct Needs<'a> {
    requirements: Aggregated,
    consumer: Consumer<'a>,
    may_be_unisolated: bool,
}

impl Snapshot {
    /// Selects the host `to`, or else the best one, under the rules for a new Cluster of the same user. `is_same` tells
    /// whether a host is the same cluster as the current one. The error names each host's obstacle.
    #[doc(hidden)]
    pub fn select_host(
        &self,
        cluster: &Cluster,
        to: Option<&str>,
        is_same: &dyn Fn(&str) -> bool,
    ) -> Result<ClusterProviderRef, String> {
        let needs = self.needs_of(cluster)?;
        let mut ranked = Vec::new();
        let mut obstacles = Vec::new();
        let others = self.hosts.iter().filter(|(name, _)| **name != cluster.spec.cluster_provider_ref.profile);
        for (name, host) in others.filter(|(name, _)| to.is_none_or(|to| to == *name)) {
            let checked = match self.profile_named(&host.provider, name).filter(|profile| profile.ready) {
                None => Err("is not ready".to_owned()),
                Some(_) if host.is_cordoned => Err("is cordoned".to_owned()),
                Some(_) if is_same(name) => Err("is the same cluster as the current host".to_owned()),
                Some(profile) => self.check_host(profile, &needs).map(|()| profile),
            };
            match checked {
                Ok(profile) => {
                    ranked.push((self.rank_profile(&needs.requirements, profile, false), &host.provider, name))
                }
                Err(obstacle) => obstacles.push(format!("host {name} {obstacle}")),
            }
        }
        match (ranked.into_iter().min(), to) {
            (Some((_, provider, name)), _) => Ok(ClusterProviderRef { name: provider.clone(), profile: name.clone() }),
            _ if !obstacles.is_empty() => Err(join_truncated(obstacles, MAX_DESCRIBED)),
            (None, Some(to)) => Err(format!("host {to} does not exist")),
            (None, None) => Err("there is no other host; add one with `allot create host`".to_owned()),
        }
    }

    /// Unlike a new request, a Cluster does not depend on its snapshot, or on its Purposes allowing the namespace.
    fn needs_of<'a>(&self, cluster: &'a Cluster) -> Result<Needs<'a>, String> {
        let request = self.request_of(cluster);
        let spec = request.map(|request| effective_spec(self, request)).unwrap_or_default();
        let purposes = cluster.spec.purposes.iter().filter_map(|name| Some((name.as_str(), self.purpose(name)?)));
        let requirements = aggregate(&spec, &purposes.collect::<Vec<_>>(), &self.equivalences);
        let creator = cluster.metadata.namespace.as_deref().filter(|_| cluster.spec.deletion_policy.is_none());
        let namespace = cluster.spec.tenants.last().map(|tenant| tenant.namespace.as_str()).or(creator);
        let was_unisolated = || self.profile_of(cluster).is_some_and(|it| has_trait(&it.profile, ADMINISTRATORS_ONLY));
        Ok(Needs {
            requirements: requirements.map_err(|_| "the traits of its request and Purposes contradict each other")?,
            consumer: namespace.map_or(Consumer::Pool, Consumer::Request),
            may_be_unisolated: request.map_or_else(was_unisolated, is_from_operator),
        })
    }

    fn may_move_to(&self, profile: &ProfileEntry, consumer: Consumer<'_>, requirements: &Aggregated) -> bool {
        let Consumer::Request(namespace) = consumer else {
            return self.may_use(consumer, requirements, &profile.provider, profile);
        };
        // A move leaves the control plane where it is.
        let is_permitted = self.profile_denial(profile, namespace).is_none_or(|denial| denial.concerns_platform());
        is_permitted && self.restrictions_allow(profile, namespace)
    }

    fn check_host(&self, profile: &ProfileEntry, needs: &Needs<'_>) -> Result<(), String> {
        let Needs { requirements, consumer, may_be_unisolated } = needs;
        if let Some((_, written)) = unmet_traits(profile, requirements).first() {
            Err(format!("does not satisfy the trait {written}"))
        } else if !may_be_unisolated && has_trait(&profile.profile, ADMINISTRATORS_ONLY) {
            Err("serves only administrators".to_owned())
        } else if !self.may_move_to(profile, *consumer, requirements) {
            Err("is excluded by a SeedBinding or by a restriction of its ClusterProvider".to_owned())
        } else if self.profile_is_full(&profile.provider, &profile.profile.name, profile, &[]) {
            Err("has reached its maxClusters".to_owned())
        } else {
            Ok(())
        }
    }
}
