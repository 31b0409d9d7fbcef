//! Installs and supervises local programs.
//!
//! This crate has the process runtime of nested control planes, local nodes, the supervisor of provider executables,
//! and the installer of etcd and Kubernetes.

pub mod assets;
pub mod control_planes;
pub mod nodes;
pub mod programs;
pub mod providers;
mod user_namespace;
