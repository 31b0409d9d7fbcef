//! Supplies the API server with the storage quotas that `allotment-core` derives from Clusters and Purposes.

use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};

use allotment_api::requests::{Cluster, Tenant};
use allotment_apiserver::server::{ApiServer, Quota, QuotaPolicy, QuotaScope};
use allotment_controllers::{Controllers, has_cluster_id};
use allotment_core::quota::{QuotaUsage, TenantLimits, UsageReport, has_own_quota, tenants_with_quota};
use allotment_core::requests::RequestIndex;
use allotment_core::write::ObjectKey;
use allotment_store::{Origin, Store, StoreError, Template, Tenant as StorageTenant, Usage};

use crate::cluster_index::{ClusterIndex, NestedOwner};
use crate::controllers::CurrentControllers;

/// Maximum number of quotas in a report. Even with the longest names, the report then fits into a ConfigMap.
const MAX_REPORTED_QUOTAS: usize = 1000;

/// The name of a nested control plane's owner marker. It is also a name prefix, so the store counts its size separately.
pub(crate) const OWNER_MARKER: &str = "OWNER-";

const PURPOSE_SETTING: &str = "the Purpose's spec.tenantMaxObjects or spec.tenantMaxBytes";
const NESTED_SETTING: &str = "--tenant-max-objects or the NestedEtcd's spec.resources.limits.memory";

/// The quota policy of all logical clusters.
#[derive(Debug)]
pub(crate) struct Quotas {
    index: Arc<ClusterIndex>,
    store: Arc<dyn Store>,
    /// The size of the built-in template of new clusters.
    bootstrap: Usage,
    controllers: CurrentControllers,
    /// The stopped controllers. No prefix is assigned until their successors have synced, so their cache still applies.
    previous: CurrentControllers,
    pub(crate) defaults: OnceLock<TenantLimits>,
}

impl Quotas {
    pub(crate) fn new(index: Arc<ClusterIndex>, store: Arc<dyn Store>, template: &Template) -> Self {
        let bytes = template.entries.iter().map(|entry| entry.body.bytes.len() as u64).sum();
        let bootstrap = Usage { objects: template.entries.len() as u64, bytes };
        Quotas {
            index,
            store,
            bootstrap,
            controllers: CurrentControllers::default(),
            previous: CurrentControllers::default(),
            defaults: OnceLock::new(),
        }
    }

    /// Sets the controllers whose cache provides the tenants and limits once it has synced.
    pub(crate) fn set_controllers(&self, controllers: Arc<Controllers>) {
        if let Some(previous) = self.controllers.with_complete_index() {
            self.previous.set(previous);
        }
        self.controllers.set(controllers);
    }

    /// Returns the latest controllers that have synced, and frees the cache of their predecessors.
    fn synced_controllers(&self) -> Option<Arc<Controllers>> {
        let previous = self.previous.get();
        let Some(current) = self.controllers.with_complete_index() else { return previous };
        if previous.is_some_and(|previous| !Arc::ptr_eq(&previous, &current)) {
            self.previous.clear();
        }
        Some(current)
    }

    /// Returns the size of a cluster's built-in template and owner marker, which do not count. The template differs
    /// between releases.
    fn exempt(&self, tenant: &StorageTenant) -> Usage {
        let marker = self.index.nested(tenant.as_str()).map(|_| self.store.prefix_usage(tenant, OWNER_MARKER));
        // A user's objects must not become exempt by sharing the prefix.
        let marker = marker.filter(|usage| usage.objects == 1).unwrap_or_default();
        let template = match self.store.origin(tenant) {
            Some(Origin::Template(usage)) => usage,
            // A copy has the built-in objects too, but the other objects of its snapshot count.
            _ => self.bootstrap,
        };
        template + marker
    }

    /// Returns the limit on all snapshots of a namespace that adds one of `source`. A full source alone fits.
    pub(crate) fn snapshot_limit(&self, source: &StorageTenant) -> Usage {
        let defaults = self.limits(None);
        let own = self.with_cluster(source.as_str(), |_, limits| limits).unwrap_or(defaults);
        let objects = own.max_objects.max(defaults.max_objects);
        let bytes = own.max_bytes.max(defaults.max_bytes);
        Usage { objects, bytes } + self.exempt(source)
    }

    /// Returns the default limits, with an optional override of the size.
    fn limits(&self, max_bytes: Option<u64>) -> TenantLimits {
        let defaults = self.defaults.get().copied().unwrap_or_default();
        TenantLimits { max_bytes: max_bytes.unwrap_or(defaults.max_bytes), ..defaults }
    }

    /// Returns a nested control plane's limits and the setting that raises them. Its Cluster's Purposes override the
    /// defaults, but never exceed the NestedEtcd's own limit.
    fn nested_limits(&self, nested: &NestedOwner) -> (TenantLimits, &'static str) {
        let own = self.limits(nested.max_bytes);
        let of_cluster = nested.cluster.as_ref().and_then(|key| {
            self.synced_controllers()?.try_with_index(|index| Some(own.for_cluster(index, index.cluster(key)?)))?
        });
        let mut limits = of_cluster.unwrap_or(own);
        limits.max_bytes = limits.max_bytes.min(nested.max_bytes.unwrap_or(u64::MAX));
        (limits, if limits == own { NESTED_SETTING } else { PURPOSE_SETTING })
    }

    /// Calls `read` with the cached Cluster of a logical cluster and its limits.
    fn with_cluster<T>(&self, id: &str, read: impl FnOnce(&Cluster, TenantLimits) -> T) -> Option<T> {
        let (key, uid) = self.index.get(id)?;
        self.synced_controllers()?.try_with_index(|index| {
            let cluster = index.cluster(&key).filter(|cluster| has_cluster_id(cluster, &uid))?;
            Some(read(cluster, self.limits(None).for_cluster(index, cluster)))
        })?
    }

    /// Calls `read` with the cached Cluster that a logical cluster serves, also through a nested control plane or a
    /// Shoot.
    pub(crate) fn with_served_cluster<T>(
        &self,
        id: &str,
        read: impl FnOnce(&RequestIndex, &ObjectKey, &Cluster) -> T,
    ) -> Option<T> {
        let own = self.index.served_cluster(id);
        let shoot = self.shoot(id);
        self.synced_controllers()?.try_with_index(|index| {
            let key = own.as_ref().or_else(|| index.cluster_of_shoot(shoot.as_ref()?))?;
            Some(read(index, key, index.cluster(key)?))
        })?
    }

    /// Names the deleted clusters of a namespace that can be brought back.
    pub(crate) fn describe_deleted(&self, namespace: &str) -> Option<String> {
        self.synced_controllers()?.try_with_index(|index| index.describe_deleted_clusters(namespace, |_| true))?
    }

    /// Returns the Shoot whose control plane a logical cluster is.
    pub(crate) fn shoot(&self, id: &str) -> Option<ObjectKey> {
        self.index.shoot(id)
    }

    /// Returns the usage of each quota of a logical cluster, or `None` if its owner is unknown.
    pub(crate) fn usage(&self, store: &dyn Store, storage: &StorageTenant) -> Option<Vec<QuotaUsage>> {
        let id = storage.as_str();
        if let Some(nested) = self.index.nested(id) {
            let (limits, _) = self.nested_limits(&nested);
            return Some(vec![row(
                &nested.key.to_string(),
                None,
                store.usage(storage, &[]) - self.exempt(storage),
                limits,
            )]);
        }
        let name = self.index.get(id)?.0.to_string();
        let (cluster, limits) = self.with_cluster(id, |cluster, limits| (cluster.clone(), limits))?;
        let owner = cluster.spec.tenants.iter().find(|tenant| tenant.prefix.is_empty() && !tenant.released);
        let rest = row(&name, owner, store.usage(storage, &prefixes(&cluster)) - self.exempt(storage), limits);
        let tenants = tenants_with_quota(&cluster)
            .map(|tenant| row(&name, Some(tenant), store.prefix_usage(storage, &tenant.prefix), limits));
        Some(tenants.chain([rest]).collect())
    }
}

impl QuotaPolicy for Quotas {
    fn quota(&self, tenant: &StorageTenant, prefix: Option<&str>) -> Option<Quota> {
        let of_cluster = self.with_cluster(tenant.as_str(), |cluster, limits| {
            let scope = match prefix.filter(|prefix| has_own_quota(cluster, prefix)) {
                Some(prefix) => QuotaScope::Prefix(prefix.to_owned()),
                None => QuotaScope::AllExcept(prefixes(cluster)),
            };
            (scope, limits, PURPOSE_SETTING)
        });
        let everything = QuotaScope::AllExcept(Vec::new());
        let (scope, limits, setting) = of_cluster.or_else(|| match self.index.nested(tenant.as_str()) {
            Some(nested) => {
                let (limits, setting) = self.nested_limits(&nested);
                Some((everything, limits, setting))
            }
            // The Cluster is not cached, as after a panic. The defaults could be too high or too low for it.
            None if self.index.get(tenant.as_str()).is_some() => None,
            None => Some((everything, self.limits(None), PURPOSE_SETTING)),
        })?;
        let exempt = if matches!(scope, QuotaScope::Prefix(_)) { Usage::default() } else { self.exempt(tenant) };
        Some(Quota { scope, exempt, limit: Usage { objects: limits.max_objects, bytes: limits.max_bytes }, setting })
    }

    fn report(&self, server: &ApiServer, store_health: Result<(), StoreError>) -> Vec<u8> {
        let tenants = server.tenants();
        let usage = tenants.iter().filter_map(|state| self.usage(server.store().as_ref(), &state.tenant));
        let mut quotas: Vec<QuotaUsage> = usage.flatten().collect();
        quotas.sort_by_key(|quota| Reverse((quota.percent(), quota.bytes)));
        let omitted = quotas.len().saturating_sub(MAX_REPORTED_QUOTAS);
        quotas.truncate(MAX_REPORTED_QUOTAS);
        let store_problem = store_health.err().map(|error| match error.is_disk_full() {
            true => error.to_string(),
            false => format!("{error}; fix the cause and restart the server"),
        });
        // The report holds only strings and integers, so encoding cannot fail.
        let mut report = serde_json::json!(UsageReport { store_problem, quotas, omitted });
        report["shares"] = server.share_report();
        serde_json::to_vec(&report).unwrap_or_default()
    }
}

fn prefixes(cluster: &Cluster) -> Vec<String> {
    tenants_with_quota(cluster).map(|tenant| tenant.prefix.clone()).collect()
}

fn row(cluster: &str, tenant: Option<&Tenant>, used: Usage, limits: TenantLimits) -> QuotaUsage {
    QuotaUsage {
        cluster: cluster.to_owned(),
        request: tenant.map(|tenant| format!("{}/{}", tenant.namespace, tenant.name)),
        prefix: tenant.map(|tenant| tenant.prefix.clone()).filter(|prefix| !prefix.is_empty()),
        objects: used.objects,
        bytes: used.bytes,
        limits,
    }
}
