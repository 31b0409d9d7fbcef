//! The process runtime: runs a control plane's rendered pod templates as supervised local processes.
//!
//! `launch` translates a template, a `supervisor` keeps each member running, and `etcd` decides which etcd
//! members exist. `directory` describes what is stored on disk.
//!
//! # Guarantees
//! - The processes outlive the server, which adopts them when it starts again. [`stop_all`] stops them.
//! - Etcd never starts with empty storage for an initialized control plane.
//! - A control plane never switches between the upstream `programs` and their built-in substitutes.
//! - A member's data is deleted only after etcd has removed the member, or with the control plane.

mod cgroup;
pub(crate) mod child;
pub(crate) mod directory;
mod etcd;
pub mod handover;
mod launch;
pub(crate) mod log;
mod members;
mod ports;
mod probe;
mod programs;
pub mod relay;
mod restore;
mod runtime;
mod sidecars;
mod storage;
pub mod substitute;
pub mod substitute_flags;
mod supervisor;
mod unsupported;
mod volumes;

pub use directory::remove as remove_directory;
pub use ports::Ports;
pub use restore::Restore;
pub use runtime::{ProcessRuntime, stop_all};
#[cfg(target_os = "linux")]
pub(crate) use sidecars::GATEWAY_SOCKET;
