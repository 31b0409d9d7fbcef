//! The decisions of the workload controllers, such as those for Deployments and Jobs.
//!
//! Each [`Controller`] is a pure function from stored objects to a [`Plan`]. The API server runs them for the tenants
//! that run Pods. This crate performs no I/O and reads no clock.

pub mod autoscaler;
mod claims;
mod controller;
mod cron_job;
mod daemon_set;
mod deployment;
mod disruption;
mod endpoints;
#[cfg(test)]
mod fake;
pub mod finalizers;
mod history;
mod int_or_percent;
mod job;
mod kind;
mod object;
mod ownership;
mod plan;
mod pods;
mod replica_set;
mod sleep;
mod stateful_set;
mod status;
mod template;
mod timestamps;
mod visits;
pub mod well_known;

pub use claims::{ephemeral_claim_name, names_claim};
pub use controller::{Controller, Failure, Inputs, Observed, Related};
pub use cron_job::{Schedule, time_zone};
pub use kind::Kind;
pub use object::{Object, OwnerRef, heap_size};
pub use ownership::pod_selector;
pub use plan::{Action, Event, Plan, Write};
pub use pods::is_finished;
pub use visits::has_outdated_pods;

/// All controllers.
pub const CONTROLLERS: &[Controller] = &[
    deployment::DEPLOYMENT,
    replica_set::REPLICA_SET,
    replica_set::REPLICATION_CONTROLLER,
    stateful_set::STATEFUL_SET,
    daemon_set::DAEMON_SET,
    endpoints::ENDPOINT_SLICES,
    endpoints::ENDPOINTS,
    endpoints::LEFTOVER_ENDPOINTS,
    endpoints::MIRRORING,
    job::JOBS,
    job::ORPHANED_JOB_PODS,
    job::TTL_AFTER_FINISHED,
    cron_job::CRON_JOBS,
    disruption::DISRUPTION_BUDGETS,
    disruption::STALE_DISRUPTIONS,
    claims::CLAIM_PROTECTION,
    claims::EPHEMERAL_VOLUMES,
];
