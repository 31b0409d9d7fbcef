//! The state of the hosts, and the sleep settings of their Clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::hosts::{HostConfig, HostConfigSpec};
use allotment_api::names::IDLE_SINCE;
use allotment_api::reasons::{HostCondition, HostReason};
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_lifecycle::SleepPolicy;
use allotment_machinery::quantity::Quantity;

use super::{RequestIndex, set_member, tenant_key};
use crate::metadata::annotation;
use crate::requests::retention::recorded_end;
use crate::sleep::{policy_of_request, published_names};
use crate::write::ObjectKey;

/// A host is full once less than this percentage of a resource is free.
const MIN_FREE_PERCENT: i128 = 10;

/// The state of a host that changes too often to be published in its profile.
#[derive(Clone, Debug)]
pub(crate) struct HostState {
    pub(crate) provider: String,
    pub(crate) is_cordoned: bool,
    is_full: bool,
    /// See [`is_closed_to_others`].
    is_closed_to_others: bool,
    spec: Arc<HostConfigSpec>,
}

impl RequestIndex {
    pub fn set_host_state(&mut self, name: &str, host: Option<&HostConfig>) {
        let is_closed_to_others = host.is_some_and(is_closed_to_others);
        if !is_closed_to_others && self.hosts.get(name).is_some_and(|before| before.is_closed_to_others) {
            self.dirty.access.extend(self.access.keys().cloned());
        }
        let Some(host) = host else { return drop(self.hosts.remove(name)) };
        let provider = host.spec.provider_ref.clone();
        let is_cordoned = host.spec.is_cordoned();
        let spec = Arc::new(host.spec.clone());
        let state = HostState { provider, is_cordoned, is_full: is_full(host), is_closed_to_others, spec };
        self.hosts.insert(name.to_owned(), state);
    }

    /// Returns the hosts that serve only the owner of the platform's machine.
    pub fn owner_only_hosts(&self) -> impl Iterator<Item = (&str, &HostConfigSpec)> {
        let hosts = self.hosts.iter().map(|(name, host)| (name.as_str(), &*host.spec));
        hosts.filter(|(_, spec)| spec.serves_only_owner())
    }

    /// Returns the hosts for which [`is_closed_to_others`] holds.
    pub(crate) fn hosts_closed_to_others(&self) -> impl Iterator<Item = &str> {
        self.hosts.iter().filter(|(_, host)| host.is_closed_to_others).map(|(name, _)| name.as_str())
    }

    /// Returns whether a namespace has a cluster on a host that is closed to other people.
    pub fn has_cluster_closed_to_others(&self, namespace: &str) -> bool {
        let keys = self.hosts_closed_to_others().flat_map(|host| self.clusters_of_host(host));
        let mut tenants = keys.filter_map(|key| self.cluster(key)).flat_map(|cluster| &cluster.spec.tenants);
        tenants.any(|tenant| tenant.namespace == namespace)
    }

    pub fn host_spec(&self, name: &str) -> Option<Arc<HostConfigSpec>> {
        Some(self.hosts.get(name)?.spec.clone())
    }

    /// Returns whether a profile is a host that gets no new clusters.
    pub fn is_cordoned(&self, provider: &str, profile: &str) -> bool {
        self.hosts.get(profile).is_some_and(|host| host.provider == provider && host.is_cordoned)
    }

    pub(crate) fn lacks_capacity(&self, provider: &str, profile: &str) -> bool {
        self.hosts.get(profile).is_some_and(|host| host.provider == provider && host.is_full)
    }

    /// Returns the request to which a Cluster is dedicated.
    pub(crate) fn request_of(&self, cluster: &Cluster) -> Option<&ClusterRequest> {
        let tenant = cluster.spec.tenants.last()?;
        self.request(&tenant_key(tenant)).filter(|request| request.metadata.uid.as_ref() == Some(&tenant.request_uid))
    }

    pub fn sleep_policy(&self, cluster: &Cluster) -> SleepPolicy {
        // Nobody has access to a deleted cluster, so its grace costs only storage.
        let is_deleted = !cluster.spec.tenants.is_empty() || cluster.metadata.deletion_timestamp.is_some();
        // After a restore, the retention takes the place of the grace.
        let is_unused = annotation(&cluster.metadata, IDLE_SINCE).is_some() || recorded_end(cluster).is_some();
        if is_deleted && is_unused {
            return SleepPolicy { is_requested: true, ..SleepPolicy::default() };
        }
        let Some(request) = self.request_of(cluster) else { return SleepPolicy::default() };
        let purposes = cluster.spec.purposes.iter().filter_map(|name| self.purposes.get(name));
        let purposes: Vec<_> = purposes.map(|purpose| &purpose.spec).collect();
        policy_of_request(request.metadata.namespace.as_deref(), request.spec.sleep.as_ref(), &purposes)
    }

    /// Returns the Cluster that has published a host name on a host. An exact name wins over a wildcard.
    pub fn cluster_with_name(&self, host: &str, name: &str) -> Option<&ObjectKey> {
        let wildcards = name.match_indices('.').map(|(dot, _)| format!("*{}", &name[dot..]));
        let patterns = [name.to_owned()].into_iter().chain(wildcards);
        let mut keys = patterns.filter_map(|pattern| self.cluster_keys.by_host_name.get(&pattern)).flatten();
        keys.find(|key| self.cluster(key).is_some_and(|cluster| cluster.spec.cluster_provider_ref.profile == host))
    }

    pub(super) fn index_host_names(&mut self, key: &ObjectKey, old: Option<&Cluster>, new: Option<&Cluster>) {
        for name in old.into_iter().flat_map(published_names) {
            set_member(&mut self.cluster_keys.by_host_name, name.to_owned(), key, false);
        }
        for name in new.into_iter().flat_map(published_names) {
            set_member(&mut self.cluster_keys.by_host_name, name.to_owned(), key, true);
        }
    }
}

/// Returns whether a host's clusters may have freedoms that its owner has not kept for other people.
pub fn is_closed_to_others(host: &HostConfig) -> bool {
    let mut conditions = host.status.iter().flat_map(|status| &status.conditions);
    match conditions.find(|condition| condition.type_ == HostCondition::Freedoms.as_str()) {
        Some(it) => {
            it.reason != HostReason::ServesTenants.as_str() || it.observed_generation != host.metadata.generation
        }
        None => host.spec.owner.is_some(),
    }
}

fn is_full(host: &HostConfig) -> bool {
    let Some(status) = &host.status else { return false };
    let nanos =
        |amounts: &BTreeMap<String, String>, name: &str| Some(amounts.get(name)?.parse::<Quantity>().ok()?.nanos());
    let is_scarce = |name: &String| {
        let amounts = nanos(&status.free, name).zip(nanos(&status.capacity, name));
        amounts.is_some_and(|(free, capacity)| free < capacity / 100 * MIN_FREE_PERCENT)
    };
    status.free.keys().any(is_scarce)
        || status.conditions.iter().any(|it| it.type_ == HostCondition::Schedulable.as_str() && it.status == "False")
}
