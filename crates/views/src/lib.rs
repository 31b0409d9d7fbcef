//! The models of what the commands and the console show.
//!
//! This crate performs no I/O and reads no clock.

pub mod catalog;
pub mod cluster;
pub mod comparison;
pub mod control_plane;
pub mod denial;
pub mod doctor;
pub mod fleet;
pub mod format;
pub mod headroom;
pub mod host;
pub mod host_features;
pub mod host_freedoms;
pub mod lifetimes;
pub mod node;
pub mod objects;
pub mod offer;
pub mod overview;
pub mod placement;
pub mod preview;
pub mod profile;
pub mod rejection;
pub mod request;
pub mod shoot;
pub mod simulation;
pub mod snapshots;
pub mod team;
pub mod top;
pub mod tree;
pub mod versions;
pub mod workload;
