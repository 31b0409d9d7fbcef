//! The platform's decision logic, as pure functions from observed state to planned writes.
//!
//! This crate has no client, clock or random source. Callers pass in the time and random names, and
//! `allotment-controllers` applies the resulting plans.

pub mod access;
pub mod agent;
pub mod api_groups;
pub mod bypass;
pub mod catalog;
pub mod conditions;
pub mod controlplanes;
pub mod crds;
pub mod decisions;
pub mod dependents;
pub mod fleet;
pub mod instance;
pub mod kind_schema;
pub mod lifetimes;
pub mod loaded_images;
pub mod metadata;
pub mod nodes;
pub mod placement;
pub mod providers;
pub mod quota;
pub mod releases;
pub mod requests;
mod selectors;
pub mod sleep;
pub mod snapshots;
pub mod spelling;
pub mod tenancy;
pub mod write;
