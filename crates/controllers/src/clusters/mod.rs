//! Controllers for Clusters: lifecycle, provisioning by built-in providers, and cleanup in target clusters.

mod cleanup;
mod lifecycle;
mod provisioning;
mod requested;
mod stray_records;

pub(crate) use cleanup::CleanupController;
pub(crate) use lifecycle::LifecycleController;
pub(crate) use provisioning::ProvisioningController;
pub(crate) use requested::{defer_granted_access, serve_requested_first};
pub(crate) use stray_records::remove_stray_records;
