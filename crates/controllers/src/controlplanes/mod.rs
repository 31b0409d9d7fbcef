//! The controller for nested control planes, and the interface to the runtimes that run them.

mod options;
mod runtime;

pub use options::ControlPlaneOptions;
pub use runtime::{DesiredWorkload, Notifier, Progress, Runtime, RuntimeError};
