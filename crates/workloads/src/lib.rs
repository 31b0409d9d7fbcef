//! Internal to Allotment: the decisions of the workload controllers, such as those for Deployments and Jobs.
//!
//! Each [`Controller`] is a pure function from stored objects to a [`Plan`]. The API server runs them for the tenants
//! that run Pods. This crate performs no I/O and reads no clock. The compatibility promise does not cover it.

mod controller;
mod deployment;
mod endpoints;
#[cfg(test)]
mod fake;
mod int_or_percent;
mod kind;
mod metadata;
mod object;
mod ownership;
mod plan;
mod pods;
mod replica_set;
mod status;
mod template;

pub use controller::{Controller, Failure, Observed, Related};
pub use kind::Kind;
pub use object::{Fields, Object, OwnerRef};
pub use plan::{Action, Event, Plan, Write};

/// All controllers.
pub const CONTROLLERS: &[Controller] = &[
    deployment::DEPLOYMENT,
    replica_set::REPLICA_SET,
    replica_set::REPLICATION_CONTROLLER,
    endpoints::ENDPOINT_SLICES,
    endpoints::ENDPOINTS,
    endpoints::LEFTOVER_ENDPOINTS,
    endpoints::MIRRORING,
];
