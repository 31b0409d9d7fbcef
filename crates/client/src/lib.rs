//! Finds a platform, reads its objects, and runs the actions that the commands and the
//! console share.

pub mod access;
pub mod backups;
pub mod calls;
pub mod catalog;
pub mod clusters;
pub mod completion;
pub mod connection;
pub mod doctor;
#[cfg(test)]
mod field_tests;
pub mod hosts;
pub mod login;
pub mod manifests;
pub mod overview;
pub mod snapshots;
pub mod teams;
