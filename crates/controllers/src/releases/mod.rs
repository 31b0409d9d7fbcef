//! Applies release payloads to clusters.
//!
//! [`apply`] runs one pass, and an [`Updater`] repeats it. Both need only a client, and keep their state in the cluster.
//! [`preview()`] reports what a pass would change.

mod body;
mod discovery;
mod engine;
mod exclusive;
mod fingerprint;
mod jobs;
mod objects;
mod pass;
mod preview;
mod record;
mod removal;
mod unknown_fields;
mod updater;
mod version_crd;
mod write;

pub use allotment_core::releases::apply::{ApplyError, Progress};
pub(crate) use engine::apply_separately;
pub use engine::{ApplyOptions, Report, apply};
pub use exclusive::apply_exclusively;
pub use preview::{PlannedChange, Preview, preview};
pub use record::{observe_record, observe_warnings};
pub use updater::Updater;
