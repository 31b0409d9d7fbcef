//! The Kubernetes client and the controller framework: watches, object caches, work queues, workers, conditional writes
//! and leader election.

pub mod client;
mod concurrency;
mod decode;
mod drift;
mod env;
mod error;
mod events;
mod failure_signal;
mod key_map;
mod leader_election;
mod list_watch;
mod log_throttle;
mod object_cache;
mod operation;
mod queue;
mod read;
mod supervisor;
mod tasks;
mod watch;
mod watch_set;
mod worker;
mod write;

pub use allotment_core::write::ObjectKey;
pub use concurrency::ConcurrencyKey;
pub use decode::{decode_metadata, decode_unless_watched};
pub use drift::{DesiredObject, EnsureOutcome, Repair};
pub use env::Env;
pub use env::fixed_env;
pub use error::ReconcileError;
pub use events::{emit, emit_warning, new_event};
pub use failure_signal::{FailureSignal, catch_panic, catch_panic_sync};
pub use leader_election::{Acquired, DataDirId, LeaderElector, LeaseTiming, Term, TermEnded};
pub use list_watch::{Consumer, watch_events, watch_json, watch_object};
pub use log_throttle::LogThrottle;
pub use object_cache::{Change, ObjectCache};
pub use operation::{Operation, Target, with_timeout};
pub use queue::Queue;
pub use read::{get_for_reading, get_metadata};
pub use supervisor::{RestartBackoff, supervise};
pub use tasks::Tasks;
pub use watch::{Synced, error_chain, error_hint, log_failure, redacted_error, run_watch};
pub use watch_set::{WatchOptions, WatchSet};
pub use worker::{MAX_CONCURRENCY, Next, Reconcile, run_controller, without_worker};
pub use write::{Writer, Written, execute, is_conflict, is_not_found};
