//! Internal to Allotment: runs the Pods of virtual clusters on a host cluster.
//!
//! The compatibility promise does not cover this crate.

#![expect(dead_code, reason = "the syncer uses the settings")]

mod relay;
pub mod role;
mod settings;

pub use settings::validate_config;
