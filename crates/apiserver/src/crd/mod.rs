//! CustomResourceDefinitions: validation, status, and conversion into registered kinds.
//!
//! This module does no I/O. The server stores CRDs, deletes their instances and updates the registry.

mod conversion;
mod defaults;
mod kind;
mod rules;
mod scale;
mod schema;
mod spec;
mod status;
mod strategy;
#[cfg(test)]
mod tests;
mod validation;

pub use conversion::ConversionWebhook;
pub use kind::CustomStrategy;
pub(crate) use kind::kind_from_crd;
pub(crate) use status::{CLEANUP_FINALIZER, begin_deletion, mark_deletion_in_progress};
pub use status::{NamesInUse, establish, finish_deletion, is_established, is_terminating};
pub(crate) use status::{clear_observed_status, has_name_conflict};
pub use strategy::CrdStrategy;
