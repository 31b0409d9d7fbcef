//! The parts from which each area is built: its cache, the writes that update the cache, and its registration.
//!
//! `docs/dev/adding-a-kind.md` shows how they fit together.

mod cache;
mod decision_log;
mod executor;
mod metrics;
mod refresh;
mod registry;
mod shared;
mod steps;
mod versions;

pub(crate) use cache::{Cache, CacheState, Cached};
pub(crate) use decision_log::DecisionLog;
pub(crate) use executor::Executor;
pub(crate) use metrics::Labels;
pub(crate) use refresh::Refresher;
pub use registry::Controllers;
pub(crate) use registry::Registry;
pub(crate) use steps::{Step, run_steps};
pub(crate) use versions::CachedVersions;
