//! Applies release payloads to clusters.
//!
//! [`apply`] runs one pass, and an [`Updater`] repeats it. Both need only a client, and keep their state in the cluster.

mod body;
mod discovery;
mod engine;
mod exclusive;
mod fingerprint;
mod objects;
mod pass;
mod record;
mod removal;
mod source;
mod updater;
mod version_crd;

pub use allotment_core::releases::apply::{ApplyError, Progress};
pub(crate) use engine::apply_separately;
pub use engine::{ApplyOptions, Report, apply};
pub use exclusive::apply_exclusively;
pub use record::observe_record;
pub use source::{PayloadSource, SourceError};
pub use updater::Updater;
