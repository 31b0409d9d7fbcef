//! Storage quotas of logical clusters: which limits apply to which objects, and the usage report.
//!
//! A dedicated Cluster has one quota. A shared Cluster has one for each tenant's name prefix and one for all other
//! objects. It has no overall quota, because full tenants could then block their neighbors.

use std::collections::BTreeMap;

use allotment_api::requests::{Cluster, Tenant};
use serde::{Deserialize, Serialize};

use crate::requests::{RequestIndex, counts_against, is_well_formed};

/// The ConfigMap in `allot-system` that holds the [`UsageReport`] in external mode.
pub const USAGE_CONFIG_MAP: &str = "allot-usage";
/// The report's key in that ConfigMap.
pub const USAGE_KEY: &str = "usage.json";
/// The utilization from which a quota is reported as full.
pub const FULL_PERCENT: u64 = 95;

/// The limits of one quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TenantLimits {
    /// Maximum number of objects.
    pub max_objects: u64,
    /// Maximum total size of their JSON.
    pub max_bytes: u64,
}

/// The state of a store and the usage of its quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UsageReport {
    /// Why the store rejects writes and how to fix that, if it does.
    pub store_problem: Option<String>,
    /// The quotas, fullest first.
    pub quotas: Vec<QuotaUsage>,
    /// The number of quotas that did not fit into the report.
    pub omitted: usize,
}

/// The usage of one quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaUsage {
    /// The Cluster or NestedControlPlane, as `namespace/name`.
    pub cluster: String,
    /// The tenant's ClusterRequest, as `namespace/name`. It is unset if no request owns the quota.
    pub request: Option<String>,
    /// The tenant's name prefix on a shared Cluster.
    pub prefix: Option<String>,
    /// The number of objects.
    pub objects: u64,
    /// The total size of their JSON.
    pub bytes: u64,
    /// The limits.
    #[serde(flatten)]
    pub limits: TenantLimits,
}

impl Default for TenantLimits {
    fn default() -> Self {
        TenantLimits { max_objects: 100_000, max_bytes: 256 << 20 }
    }
}

impl TenantLimits {
    /// Overrides these defaults with the lowest limits that the Cluster's Purposes set.
    ///
    /// A manually created Cluster cannot take limits from a Purpose that its namespace may not use.
    #[must_use]
    pub fn for_cluster(self, index: &RequestIndex, cluster: &Cluster) -> Self {
        let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
        let no_labels = BTreeMap::new();
        let labels = index.namespaces.get(namespace).unwrap_or(&no_labels);
        let is_manual = cluster.spec.deletion_policy.is_none();
        let purposes = cluster.spec.purposes.iter().filter_map(|name| index.purpose(name));
        let purposes = purposes.filter(|purpose| counts_against(purpose, namespace, is_manual, labels));
        let objects = purposes.clone().filter_map(|purpose| purpose.tenant_max_objects).min();
        let bytes = purposes.filter_map(|purpose| Some(purpose.tenant_max_bytes.as_ref()?.quantity()?.units())).min();
        let or = |limit: Option<i64>, default| limit.and_then(|limit| u64::try_from(limit).ok()).unwrap_or(default);
        TenantLimits { max_objects: or(objects, self.max_objects), max_bytes: or(bytes, self.max_bytes) }
    }
}

impl QuotaUsage {
    /// Returns the utilization of the nearer limit, in percent.
    pub fn percent(&self) -> u64 {
        let percent = |used: u64, limit: u64| used.saturating_mul(100) / limit.max(1);
        percent(self.objects, self.limits.max_objects).max(percent(self.bytes, self.limits.max_bytes))
    }
}

/// Returns the tenants that have their own quota. A released tenant keeps it, so that its remaining objects do not
/// count against anyone else.
pub fn tenants_with_quota(cluster: &Cluster) -> impl Iterator<Item = &Tenant> {
    cluster.spec.tenants.iter().filter(|tenant| is_well_formed(&tenant.prefix))
}

/// Returns whether the objects with this name prefix have their own quota.
pub fn has_own_quota(cluster: &Cluster, prefix: &str) -> bool {
    is_well_formed(prefix) && cluster.spec.tenants.iter().any(|tenant| tenant.prefix == prefix)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::requests::Object;

    #[test]
    fn lowest_limit_of_the_usable_purposes_applies() {
        let mut index = RequestIndex::new();
        for (name, spec) in [
            ("plain", json!({})),
            ("large", json!({"tenantMaxObjects": 500, "tenantMaxBytes": "1Mi"})),
            ("small", json!({"tenantMaxBytes": 10})),
            ("private", json!({"tenantMaxObjects": 900, "allowedNamespaces": {"matchLabels": {"a": "b"}}})),
        ] {
            let purpose = from_value(json!({"metadata": {"name": name}, "spec": spec})).expect("a Purpose");
            index.apply(Object::Purpose(std::sync::Arc::new(purpose)));
        }
        for (purposes, expected) in [
            (["plain", "missing"], (100, 200)),
            (["plain", "large"], (500, 1 << 20)),
            (["small", "large"], (500, 10)),
            (["plain", "private"], (100, 200)),
        ] {
            let spec = json!({"purposes": purposes, "clusterProviderRef": {"name": "p", "profile": "q"}});
            let cluster = from_value(json!({"metadata": {"namespace": "team"}, "spec": spec})).expect("a Cluster");
            let limits = TenantLimits { max_objects: 100, max_bytes: 200 }.for_cluster(&index, &cluster);
            assert_eq!((limits.max_objects, limits.max_bytes), expected, "{purposes:?}");
        }
    }
}
