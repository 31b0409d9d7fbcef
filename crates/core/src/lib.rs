//! The platform's decision logic, as pure functions from observed state to planned writes.
//!
//! This crate has no client, clock or random source. Callers pass in the time and random names, and
//! `allotment-controllers` applies the resulting plans.

#![warn(missing_docs)]

pub mod access;
pub mod agent;
#[doc(hidden)]
pub mod api_groups;
#[doc(hidden)]
pub mod bypass;
pub mod catalog;
pub mod conditions;
pub mod controlplanes;
#[doc(hidden)]
pub mod crds;
pub mod decisions;
#[doc(hidden)]
pub mod dependents;
pub mod fleet;
#[doc(hidden)]
pub mod instance;
pub mod kind_schema;
#[doc(hidden)]
pub mod lifetimes;
#[doc(hidden)]
pub mod loaded_images;
pub mod metadata;
#[doc(hidden)]
pub mod nodes;
pub mod placement;
pub mod providers;
pub mod quota;
pub mod releases;
pub mod requests;
mod selectors;
#[doc(hidden)]
pub mod sleep;
#[doc(hidden)]
pub mod snapshots;
pub mod spelling;
#[doc(hidden)]
pub mod state;
pub mod tenancy;
pub mod write;
