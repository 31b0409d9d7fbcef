//! The annotations, finalizers and reasons that the controllers, the API server and the syncer must agree on.

/// Annotations that mark a class as the default.
pub const DEFAULT_STORAGE_CLASS: &str = "storageclass.kubernetes.io/is-default-class";
pub const DEFAULT_INGRESS_CLASS: &str = "ingressclass.kubernetes.io/is-default-class";
/// The finalizer that keeps a claim while a Pod uses it.
pub const CLAIM_FINALIZER: &str = "kubernetes.io/pvc-protection";
/// The `status.reason` of a Pod that is stopped because its cluster sleeps.
pub const SLEEPING_REASON: &str = "Sleeping";
