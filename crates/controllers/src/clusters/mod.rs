//! Clusters: the platform's part, as `allotment_core::requests` decides it, and the part of the providers
//! of this process.

mod cleanup;
mod lifecycle;
mod provisioning;

pub(crate) use cleanup::Insides;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use provisioning::Planes;
