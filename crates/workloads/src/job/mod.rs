//! The controllers that run Jobs and clean up after them.
//!
//! Each Pod is counted exactly once, even if it is deleted. It is created with a finalizer. When it ends, its UID or its
//! index is recorded in the Job's status, then the finalizer is removed, and then the UID is replaced by a count.

mod cleanup;
mod indexes;
mod policy;
mod reconcile;
mod run;
mod scaling;
#[cfg(test)]
mod tests;

pub(crate) use cleanup::{ORPHANED_JOB_PODS, TTL_AFTER_FINISHED};
pub(crate) use reconcile::JOBS;
pub(crate) use run::finished_condition;
