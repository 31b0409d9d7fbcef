//! What every controller stands on: mirrors of the API's objects fed by watches, a work queue per
//! controller, the loop that works it off, and guarded writes. What a controller decides is none of this
//! module's business.

mod concurrency;
mod drift;
mod env;
mod events;
mod execute;
mod failure_signal;
mod leader_election;
mod log_throttle;
mod object_cache;
mod queue;
mod shared;
mod supervisor;
mod tasks;
mod watch;
mod worker;
mod write;

pub use allotment_core::write::ObjectKey;
pub use concurrency::Lane;
pub use drift::{Kept, Mended, Whole};
pub use env::Seams;
#[cfg(test)]
pub(crate) use env::still;
pub use events::warn_of;
pub use execute::{Written, execute};
pub use failure_signal::Alarm;
pub(crate) use failure_signal::{caught, caught_at_once};
pub use leader_election::{Acquired, Candidate, Holdings, Pace, Term, TermEnded};
pub use log_throttle::Troubles;
pub use object_cache::{Change, Mirror};
pub use queue::Queue;
pub(crate) use shared::Shared;
pub use supervisor::{Anew, keep};
pub use tasks::Tasks;
pub use watch::chain;
pub(crate) use watch::told;
pub use watch::{Synced, advice, follow, follow_paged, tell};
pub(crate) use worker::AT_ONCE;
pub use worker::{Next, Reconcile, ReconcileError, work};
pub use write::{Writer, is_conflict, is_gone};
