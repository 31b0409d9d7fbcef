//! The controller for nested control planes, and the interface to the runtimes that run them.

mod cache;
mod certificates;
mod cluster_api;
mod controller;
mod objects;
mod options;
mod orphans;
mod runtime;
mod setup;
pub mod transfer;
mod writes;

pub(crate) use objects::PlaneObjects;
pub use options::ControlPlaneOptions;
pub use runtime::{DesiredWorkload, NodeRuntime, Notifier, Progress, Runtime, RuntimeError};
pub(crate) use setup::register;
pub(crate) use {cache::State, writes::Writes};
