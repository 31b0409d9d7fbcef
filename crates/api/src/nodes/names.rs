//! The labels, annotations and verb of node pools.

/// Finalizer that holds a NodePool until its nodes are gone.
pub const FINALIZER: &str = "controlplane.allotment.dev/nodes";
/// The verb on `nodepools` that a user needs to get local nodes.
pub const LOCAL_NODES_VERB: &str = "use-local-nodes";
/// Control plane annotation with the addresses and ranges that its nodes use, as JSON.
pub const NODE_NETWORK: &str = "controlplane.allotment.dev/node-network";

/// Node label with the name of its NodePool. A kubelet cannot set labels with this prefix.
pub const POOL_LABEL: &str = "node-restriction.kubernetes.io/pool";
/// Node label with the address that the node holds, or `conflict` if another node holds it.
pub const ADDRESS_LABEL: &str = "node-restriction.kubernetes.io/address";
/// Node annotation that says what does not work on a running node, and how to fix it.
pub const PROBLEM: &str = "controlplane.allotment.dev/problem";
/// Node annotation that asks the platform to drain and remove the node. Any value counts.
pub const REMOVE: &str = "controlplane.allotment.dev/remove";
/// Node annotation with the progress of a drain. It marks a node that the platform has cordoned.
pub const DRAINING: &str = "controlplane.allotment.dev/draining";
/// Node annotation with the keys of the labels and taints that came from its NodePool, as JSON.
pub const APPLIED: &str = "controlplane.allotment.dev/applied";
/// The ConfigMap in a cluster's `kube-system` that describes each of its NodePools.
pub const POOLS_CONFIG_MAP: &str = "allotment-node-pools";

/// The ClusterRole with [`LOCAL_NODES_VERB`].
pub const LOCAL_NODES_ROLE: &str = "allotment:local-nodes";
/// Annotation that admission keeps on an object while every author of its spec had [`LOCAL_NODES_VERB`].
pub const MAY_USE_LOCAL_NODES: &str = "cluster.openmcp.cloud/may-use-local-nodes";
/// AccessRequest annotation: `true` accepts that sharing a cluster with local nodes gives root on the machine.
pub const ALLOW_ROOT: &str = "allotment.dev/allow-root";
/// Annotation of a ClusterRequest or a Cluster that accepts the deletion of Pods by an upgrade or a change of mounts.
/// It counts only for the write that changes its value, so it never covers a later change.
pub const DELETE_PODS: &str = "allotment.dev/delete-pods";
/// Annotation of a Cluster's NodePool with the version of the Cluster's last upgrade, whose Pods admission has checked.
pub const CHECKED_UPGRADE: &str = "nested.cluster.openmcp.cloud/checked-upgrade";
/// Annotation of a Cluster to which its provider may give local nodes. Only the platform can set it.
pub const HAS_LOCAL_NODES: &str = "cluster.openmcp.cloud/local-nodes";
/// Annotation with a ClusterRequest's `spec.nodes`. Admission sets it on the request, and the provider on its NodePool.
pub const REQUESTED_NODES: &str = "allotment.dev/requested-nodes";
/// Annotation of a Cluster's NodePool that has been ready at least once.
pub const POOL_PROVISIONED: &str = "nested.cluster.openmcp.cloud/provisioned";
