//! Internal to Allotment: the decisions of the workload controllers, such as those for Deployments and Jobs.
//!
//! Each [`Controller`] is a pure function from stored objects to a [`Plan`]. The API server runs them for the tenants
//! that run Pods. This crate performs no I/O and reads no clock. The compatibility promise does not cover it.

mod controller;
mod endpoints;
#[cfg(test)]
mod fake;
mod kind;
mod metadata;
mod object;
mod plan;

pub use controller::{Controller, Failure, Observed, Related};
pub use kind::Kind;
pub use object::{Fields, Object, OwnerRef};
pub use plan::{Action, Event, Plan, Write};

/// All controllers.
pub const CONTROLLERS: &[Controller] =
    &[endpoints::ENDPOINT_SLICES, endpoints::ENDPOINTS, endpoints::LEFTOVER_ENDPOINTS, endpoints::MIRRORING];
