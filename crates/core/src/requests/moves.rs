//! Selects the new host of a virtual Cluster that moves (docs/adr/virtual-clusters.md#moves).

use allotment_api::requests::{Cluster, ClusterProviderRef, ClusterRequest};
use allotment_api::traits::ADMINISTRATORS_ONLY;
use allotment_lifecycle::{MoveStatus, Record, Whereabouts};

use super::aggregate::{Aggregated, aggregate};
use super::index::{ProfileEntry, RequestIndex};
use super::limits::is_from_operator;
use super::local_nodes::effective_spec;
use super::select::{Consumer, unmet_traits};
use super::virtual_clusters::has_trait;
use crate::catalog::join_truncated;
use crate::nodes::mounts::MOUNTS_TRAIT;

/// Maximum number of hosts that a message describes.
const MAX_DESCRIBED: usize = 5;
const UNISOLATED: &str = "serves only administrators";
const EXCLUDED: &str = "is excluded by a SeedBinding or by a restriction of its ClusterProvider";

/// The hosts that can take a Cluster, starting with the best one, and the obstacles of the others.
pub(super) struct Ranking {
    pub(super) hosts: Vec<ClusterProviderRef>,
    obstacles: Vec<String>,
}

/// The hosts to consider.
struct Search<'a> {
    from: &'a str,
    /// The only one, if any.
    to: Option<&'a str>,
    /// Tells whether a host is the same cluster as `from`.
    is_same: &'a dyn Fn(&str) -> bool,
}

/// A Cluster's requirements for its host.
struct Needs<'a> {
    requirements: Aggregated,
    consumer: Consumer<'a>,
    may_be_unisolated: bool,
    /// The host on which the Cluster has a place, because its volumes are being copied there.
    destination: Option<String>,
}

impl Ranking {
    /// Returns the best host, or else each host's obstacle. `to` is the only host that was considered, if any.
    pub(super) fn into_best(self, to: Option<&str>) -> Result<ClusterProviderRef, String> {
        match (self.hosts.into_iter().next(), to) {
            (Some(best), _) => Ok(best),
            _ if !self.obstacles.is_empty() => Err(join_truncated(self.obstacles, MAX_DESCRIBED)),
            (None, Some(to)) => Err(format!("host {to} does not exist")),
            (None, None) => Err("there is no other host; add one with `allot create host`".to_owned()),
        }
    }
}

impl RequestIndex {
    /// Selects the host `to`, or else the best one, under the rules for a new Cluster of the same user. `is_same` tells
    /// whether a host is the same cluster as the current one. The error names each host's obstacle.
    pub fn select_host(
        &self,
        cluster: &Cluster,
        to: Option<&str>,
        is_same: &dyn Fn(&str) -> bool,
    ) -> Result<ClusterProviderRef, String> {
        self.rank_hosts(cluster, self.request_of(cluster), to, is_same)?.into_best(to)
    }

    /// Returns whether a host exists, but has no ready profile. Its provider withdraws that during any fault.
    pub fn awaits_profile(&self, name: &str) -> bool {
        let Some(host) = self.hosts.get(name) else { return false };
        self.profile_named(&host.provider, name).is_none_or(|profile| !profile.ready)
    }

    /// Like [`Self::select_host`], for the data that a snapshot in `namespace` has on the host `from`.
    pub fn select_data_host(
        &self,
        namespace: &str,
        from: &str,
        to: Option<&str>,
        is_same: &dyn Fn(&str) -> bool,
    ) -> Result<String, String> {
        let is_unisolated = |profile: &ProfileEntry| has_trait(&profile.profile, ADMINISTRATORS_ONLY);
        let current = self.hosts.get(from).and_then(|host| self.profile_named(&host.provider, from));
        let check = |profile: &ProfileEntry| {
            if is_unisolated(profile) && !current.is_some_and(is_unisolated) {
                Err(UNISOLATED.to_owned())
            } else if !self.admits_namespace(profile, namespace) {
                Err(EXCLUDED.to_owned())
            } else {
                Ok(())
            }
        };
        let lacks_capacity = |profile: &ProfileEntry| self.lacks_capacity(&profile.provider, &profile.profile.name);
        let ranking = self.search_hosts(&Search { from, to, is_same }, &check, lacks_capacity);
        Ok(ranking.into_best(to)?.profile)
    }

    /// Counts the Clusters of a host whose volumes a drain copies now.
    pub fn count_drain_transfers(&self, host: &str) -> usize {
        let is_drained = |cluster: &&Cluster| {
            let Ok(record) = Record::of(cluster) else { return false };
            let is_for_drain =
                matches!(record.move_status(), Some(MoveStatus::Transferring { is_requested: false, .. }));
            is_for_drain && cluster.spec.cluster_provider_ref.profile == host
        };
        self.links.arriving.values().flatten().filter_map(|key| self.cluster(key)).filter(is_drained).count()
    }

    /// Counts the Clusters whose volumes are being copied to a profile's host. Each has its place there already.
    pub(crate) fn count_arrivals(&self, provider: &str, profile: &str) -> usize {
        match self.links.arriving.get(profile) {
            Some(keys) if self.hosts.get(profile).is_some_and(|host| host.provider == provider) => keys.len(),
            _ => 0,
        }
    }

    pub(super) fn rank_hosts(
        &self,
        cluster: &Cluster,
        request: Option<&ClusterRequest>,
        to: Option<&str>,
        is_same: &dyn Fn(&str) -> bool,
    ) -> Result<Ranking, String> {
        let needs = self.needs_of(cluster, request)?;
        let check = |profile: &ProfileEntry| self.check_host(profile, &needs);
        let search = Search { from: &cluster.spec.cluster_provider_ref.profile, to, is_same };
        Ok(self.search_hosts(&search, &check, |profile| self.rank_profile(&needs.requirements, profile, false)))
    }

    fn search_hosts<R: Ord>(
        &self,
        search: &Search<'_>,
        check: &dyn Fn(&ProfileEntry) -> Result<(), String>,
        rank: impl Fn(&ProfileEntry) -> R,
    ) -> Ranking {
        let mut ranked = Vec::new();
        let mut obstacles = Vec::new();
        let others = self.hosts.iter().filter(|(name, _)| *name != search.from);
        for (name, host) in others.filter(|(name, _)| search.to.is_none_or(|to| to == *name)) {
            let checked = match self.profile_named(&host.provider, name).filter(|profile| profile.ready) {
                None => Err("is not ready".to_owned()),
                Some(_) if host.is_cordoned => Err("is cordoned".to_owned()),
                Some(_) if (search.is_same)(name) => Err("is the same cluster as the current host".to_owned()),
                Some(profile) => check(profile).map(|()| profile),
            };
            match checked {
                Ok(profile) => ranked.push((rank(profile), &host.provider, name)),
                Err(obstacle) => obstacles.push(format!("host {name} {obstacle}")),
            }
        }
        ranked.sort();
        let hosts = ranked
            .into_iter()
            .map(|(_, provider, name)| ClusterProviderRef { name: provider.clone(), profile: name.clone() })
            .collect();
        Ranking { hosts, obstacles }
    }

    /// Unlike a new request, a Cluster does not depend on its snapshot, or on its Purposes allowing the namespace.
    fn needs_of<'a>(&self, cluster: &'a Cluster, request: Option<&ClusterRequest>) -> Result<Needs<'a>, String> {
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
            destination: Whereabouts::known(cluster).destination,
        })
    }

    fn may_move_to(&self, profile: &ProfileEntry, consumer: Consumer<'_>, requirements: &Aggregated) -> bool {
        match consumer {
            Consumer::Request(namespace) => self.admits_namespace(profile, namespace),
            Consumer::Pool => self.may_use(consumer, requirements, &profile.provider, profile),
        }
    }

    fn admits_namespace(&self, profile: &ProfileEntry, namespace: &str) -> bool {
        // A move leaves the control plane where it is.
        let is_permitted = self.profile_denial(profile, namespace).is_none_or(|denial| denial.concerns_platform());
        is_permitted && self.restrictions_allow(profile, namespace)
    }

    fn check_host(&self, profile: &ProfileEntry, needs: &Needs<'_>) -> Result<(), String> {
        let Needs { requirements, consumer, may_be_unisolated, destination } = needs;
        let name = &profile.profile.name;
        let has_place = destination.as_ref() == Some(name);
        if let Some((_, written)) = unmet_traits(profile, requirements).first() {
            if written == MOUNTS_TRAIT {
                return Err("offers no mounts, so the cluster must give up its own with --no-mounts".to_owned());
            }
            Err(format!("does not satisfy the trait {written}"))
        } else if !may_be_unisolated && has_trait(&profile.profile, ADMINISTRATORS_ONLY) {
            Err(UNISOLATED.to_owned())
        } else if !self.may_move_to(profile, *consumer, requirements) {
            Err(EXCLUDED.to_owned())
        } else if !has_place && self.profile_is_full(&profile.provider, name, profile, &[]) {
            Err("has reached its maxClusters".to_owned())
        } else {
            Ok(())
        }
    }
}
