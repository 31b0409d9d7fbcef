//! The annotations, labels and finalizer of nested control planes.

/// The API group of control planes and components.
pub const GROUP: &str = "controlplane.cluster.x-k8s.io";
/// The `apiVersion` of control planes and components.
pub const API_VERSION: &str = "controlplane.cluster.x-k8s.io/v1alpha4";
/// The API group of the ProviderConfigs of the built-in provider `nested`.
pub const PROVIDER_GROUP: &str = "nested.cluster.openmcp.cloud";
/// The API group of Cluster API's Cluster.
pub const CLUSTER_API_GROUP: &str = "cluster.x-k8s.io";

/// Finalizer that holds a component until its workload is gone, and a control plane until its data is gone.
pub const FINALIZER: &str = "controlplane.allotment.dev/cleanup";

/// Control plane annotation that selects and records the runtime. It is immutable once set.
pub const RUNTIME: &str = "controlplane.allotment.dev/runtime";
/// Control plane annotation that is set to `true` before the control plane first becomes ready.
pub const INITIALIZED: &str = "controlplane.allotment.dev/initialized";
/// Annotation of a control plane that was deleted with the policy `Orphan`. It holds the UID, so a copy has no effect.
pub const ORPHANED: &str = "controlplane.allotment.dev/orphaned";
/// Control plane annotation that fixes the cluster name before the first Secret is created.
pub const CLUSTER_NAME: &str = "controlplane.allotment.dev/cluster-name";
/// Control plane annotation with the `host:port` that the controller, not a user, wrote to `spec.controlPlaneEndpoint`.
pub const DEFAULT_ENDPOINT: &str = "controlplane.allotment.dev/default-endpoint";
/// Control plane annotation that requests a rotation: `leaves`, `ca` or `sa`.
pub const ROTATE: &str = "controlplane.allotment.dev/rotate";
/// Annotation that identifies a rotation request, on the control plane and on each Secret that it has reached.
pub const ROTATION_ID: &str = "controlplane.allotment.dev/rotation-id";
/// Secret annotation with the time of its last rotation step.
pub const PHASE_STARTED: &str = "controlplane.allotment.dev/phase-started";
/// Prefix of the control plane annotations with the hashes of the public keys in each CA or service account Secret.
pub const TRUSTED_KEYS_PREFIX: &str = "controlplane.allotment.dev/trusted-keys-";
/// Control plane annotation with the Cluster version that the provider `nested` last passed to the components.
pub const REQUESTED_VERSION: &str = "nested.cluster.openmcp.cloud/requested-version";
/// Component annotation with the version that was last passed to the runtime.
pub const RESOLVED_VERSION: &str = "controlplane.allotment.dev/resolved-version";
/// Component annotation with the version with which the component was last ready.
pub const REACHED_VERSION: &str = "controlplane.allotment.dev/reached-version";
/// Component annotation with the spec that was last passed to the runtime, as JSON.
pub const APPLIED_SPEC: &str = "controlplane.allotment.dev/applied-spec";
/// Component annotation that hands the component to an external controller. Any non-empty value counts.
pub const MANAGED_BY: &str = "cluster.x-k8s.io/managed-by";
/// Annotation that pauses the reconciliation of a control plane or component. Any value counts.
pub const PAUSED: &str = "cluster.x-k8s.io/paused";

/// Label with the cluster name, on Secrets and workloads.
pub const CLUSTER_NAME_LABEL: &str = "cluster.x-k8s.io/cluster-name";
/// Workload label with the component: `etcd`, `apiserver` or `controller-manager`.
pub const COMPONENT_LABEL: &str = "controlplane.allotment.dev/component";
/// Workload label with the name of the NestedControlPlane.
pub const CONTROL_PLANE_NAME_LABEL: &str = "controlplane.allotment.dev/name";
/// Workload label with the UID of the NestedControlPlane.
pub const CONTROL_PLANE_UID_LABEL: &str = "controlplane.allotment.dev/uid";

/// The type of a control plane's Secrets.
pub const SECRET_TYPE: &str = "cluster.x-k8s.io/secret";
