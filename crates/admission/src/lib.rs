//! Pure admission rules for the platform's kinds. The embedded API server calls them in process, and an external API
//! server calls them through webhooks.
//!
//! The rules mutate an object before it is stored, reject invalid fields and warn about likely mistakes.
//! `allotment-core` decides later whether a request is *granted*.

pub mod access_changes;
pub mod catalog;
mod change;
pub mod controlplanes;
pub mod hosts;
pub mod lifetimes;
pub mod lookup;
mod mistakes;
pub mod nodes;
pub mod placement;
mod quotas;
mod requests;
pub mod signed_texts;
pub mod snapshots;
pub mod tenancy;
pub mod warnings;
mod write;

pub use mistakes::check_quoted_versions;
pub use requests::{Request, RequiredStages, Reviewed, is_provider_restricted, mutate, required_stages, review};
pub use write::{Caller, Config, Denial, Operation, Stage, Write};

/// The message for the name of a user or a group that would add lines to a printed command.
const CONTROL_CHARACTERS: &str = "must not contain control characters, such as a line break";
