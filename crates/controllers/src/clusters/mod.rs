//! Controllers for Clusters: lifecycle, provisioning by built-in providers, and cleanup in target clusters.

mod cleanup;
mod lifecycle;
mod provisioning;

pub(crate) use cleanup::CleanupController;
pub(crate) use lifecycle::LifecycleController;
pub(crate) use provisioning::ProvisioningController;
