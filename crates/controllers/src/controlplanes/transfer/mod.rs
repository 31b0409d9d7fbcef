//! Backs up, restores and migrates control planes.
//!
//! This code is a client of the control plane controller. It stops components by putting them to sleep, and reaches
//! Pods only through the hosting cluster's API server. Every step can be interrupted and repeated.

mod backup;
mod ended_access;
mod location;
mod migration;
mod restore_pod;
mod tunnel;

pub use backup::{Backup, RESTORING};
pub use ended_access::{RestoredAccess, remove_ended_access};
pub use location::{Location, component_api};
pub use migration::{Migration, MigrationStep};
pub use restore_pod::restore_in_pod;
