//! The names of the objects through which the updater records a cluster's release.

/// The API group of ClusterVersion and ClusterOperator.
pub const GROUP: &str = "config.openshift.io";
/// The name of the only ClusterVersion, and of the updater's Lease.
pub const CLUSTER_VERSION: &str = "version";
/// The name of the ClusterVersion CRD.
pub const CLUSTER_VERSION_CRD: &str = "clusterversions.config.openshift.io";
/// The namespace of the updater, its Lease and the inventory.
pub const NAMESPACE: &str = "openshift-cluster-version";
/// The name of the updater's Deployment.
pub const UPDATER: &str = "cluster-version-operator";
/// The name of the ConfigMap that lists the applied objects.
pub const INVENTORY: &str = "allotment-release-inventory";
/// The inventory's label that holds the cluster profile.
pub const PROFILE_LABEL: &str = "release.allotment.dev/profile";
/// The field manager of all of the updater's writes.
pub const FIELD_MANAGER: &str = "allot-release";
