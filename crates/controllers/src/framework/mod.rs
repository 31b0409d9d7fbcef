//! The controller framework: caches fed by watches, work queues, workers, conditional writes and leader election.
//!
//! `docs/dev/adding-a-kind.md` shows how the parts fit together.

mod cache;
mod concurrency;
mod decision_log;
mod decode;
mod drift;
mod env;
mod events;
mod executor;
mod failure_signal;
mod key_map;
mod leader_election;
mod list_watch;
mod log_throttle;
mod metrics;
mod object_cache;
mod operation;
mod queue;
mod read;
mod refresh;
mod registry;
mod shared;
mod steps;
mod supervisor;
mod tasks;
mod versions;
mod watch;
mod watch_set;
mod worker;
mod write;

pub use crate::deprecated::framework::*;
pub use crate::error::ReconcileError;
pub use allotment_core::write::ObjectKey;
pub(crate) use cache::{Cache, CacheState, Cached};
pub use concurrency::ConcurrencyKey;
pub(crate) use decision_log::DecisionLog;
pub(crate) use decode::decode_metadata;
pub use drift::{DesiredObject, EnsureOutcome, Repair};
pub use env::Env;
#[cfg(test)]
pub(crate) use env::fixed_env;
pub use events::emit_warning;
#[doc(hidden)]
pub use events::{emit, new_event};
pub(crate) use executor::Executor;
pub use failure_signal::FailureSignal;
pub(crate) use failure_signal::{catch_panic, catch_panic_sync};
pub use leader_election::{Acquired, DataDirId, LeaderElector, LeaseTiming, Term, TermEnded};
#[doc(hidden)]
pub use list_watch::{watch_events, watch_json, watch_object};
pub use log_throttle::LogThrottle;
pub(crate) use metrics::Labels;
pub use object_cache::{Change, ObjectCache};
pub(crate) use operation::{Operation, with_timeout};
pub use queue::Queue;
#[doc(hidden)]
pub use read::{get_for_reading, get_metadata};
pub(crate) use refresh::Refresher;
pub use registry::Controllers;
pub(crate) use registry::Registry;
pub(crate) use steps::{Step, run_steps};
pub use supervisor::{RestartBackoff, supervise};
pub use tasks::Tasks;
pub(crate) use versions::CachedVersions;
pub use watch::error_chain;
pub(crate) use watch::redacted_error;
pub use watch::{Synced, error_hint, log_failure, run_watch, run_watch_paged};
pub(crate) use watch_set::WatchOptions;
pub(crate) use worker::{MAX_CONCURRENCY, without_worker};
pub use worker::{Next, Reconcile, run_controller};
pub use write::{Writer, Written, execute, is_conflict, is_not_found};
