//! The updater's decisions: whether a cluster accepts a release, what to write and wait for, and what to report.

mod acceptance;
mod error;
mod inventory;
mod kinds;
mod plan;
mod progress;
mod readiness;
mod repair;
mod safeguards;
mod selection;
mod status;
mod warnings;

pub use acceptance::{Accepted, ClusterRecord, UpdaterRule};
pub use error::ApplyError;
pub use inventory::{AcceptedRelease, Entry, Inventory, ObjectState};
pub use kinds::{Kind, Kinds};
pub use plan::{Plan, Task};
pub use progress::{Progress, Wait};
pub use readiness::{Readiness, ReadinessCheck};
pub use repair::{RejectedFields, merge_manifest};
pub use selection::{ALL_CAPABILITIES, Setting};
pub use status::{Phase, StatusInputs, decide_status, release_name, with_idle_updater, with_rejection};
pub use warnings::Warnings;
