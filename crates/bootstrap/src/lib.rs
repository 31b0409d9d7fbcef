//! Starts a landscape on an embedded API server and moves it to its platform Cluster
//! (docs/adr/external-mode.md#bootstrap).
//!
//! # Flow
//! The `Record` on the bootstrap server selects the step. `Preparing` gets the platform Cluster and installs the
//! platform there, `Frozen` copies the objects, and `Moved` hands over the Lease. `plan` and `copies` hold the
//! decisions.
//!
//! # Guarantees
//! - The bootstrap server runs controllers only in `Preparing`, and the Lease is released only in `Moved`.
//! - Every step can be repeated, so the process can be killed at any write.
//! - Copies are created and deleted only while the command holds the Lease, so their finalizers never run.

mod copies;
mod credentials;
mod destination;
mod faults;
mod manifests;
mod plan;
mod report;
mod steps;
#[cfg(test)]
mod tests;
mod transfer;

pub use credentials::renew_controllers_token;
pub use destination::CONTROLLERS;
pub use faults::Faults;
pub use manifests::Landscape;
pub use report::{Controllers, Report};
pub use steps::{Settings, run};
