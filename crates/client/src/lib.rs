//! Internal to Allotment: finds a platform, reads its objects, and runs the actions that the commands and the
//! console share.
//!
//! The compatibility promise does not cover this crate.

pub mod access;
pub mod blocks;
pub mod catalog;
pub mod certificates;
pub mod changes;
pub mod clusters;
pub mod completion;
pub mod connection;
pub mod control_planes;
pub mod creation;
pub mod deletion;
pub mod doctor;
pub mod dry_run;
pub mod errors;
pub mod evidence;
#[cfg(test)]
mod field_tests;
pub mod hosts;
pub mod kind_provider;
pub mod kubeconfig_file;
pub mod lifetimes;
pub mod listing;
pub mod loaded_images;
pub mod local_nodes;
pub mod locations;
pub mod login;
pub mod login_server;
pub mod manifests;
pub mod members;
pub mod merge;
pub mod mounts;
pub mod moves;
pub mod nodes;
pub mod nouns;
pub mod offboarding;
pub mod offers;
pub mod orphans;
pub mod overview;
pub mod own_access;
pub mod person;
pub mod placement;
pub mod pods;
pub mod profile_files;
pub mod profile_validation;
pub mod reader;
pub mod request_spec;
pub mod request_status;
pub mod requests;
pub mod role_access;
mod role_change;
pub mod roles;
pub mod rules;
pub mod scope;
pub mod sharing;
pub mod shoot;
pub mod shoot_files;
pub mod shoot_kubeconfig;
pub mod sign_in;
pub mod simulated_rollouts;
pub mod snapshots;
pub mod teams;
pub mod tree;
pub mod wait;
pub mod watch;
