//! The life cycle of a virtual cluster as one state machine (docs/adr/virtual-clusters.md#the-life-cycle).
//!
//! A cluster sleeps and wakes, stops for a snapshot, moves to another host, and waits after a takeover. [`decide`] is the
//! only function that changes its state. It takes the stored [`Record`], the users' [`Intent`], the [`Facts`] and the
//! time, and returns a [`Plan`]. The syncer observes the facts and applies the plan:
//!
//! ```
//! use allotment_lifecycle::{Facts, Intent, Need, Record, decide};
//!
//! let (record, intent) = (Record::default(), Intent::default());
//! let mut facts = Facts::default();
//! let plan = loop {
//!     match decide(&record, &intent, &facts, jiff::Timestamp::UNIX_EPOCH) {
//!         Ok(plan) => break plan,
//!         Err(Need::Custody) => facts.custody = Some(allotment_lifecycle::Custody::Synced),
//!         Err(other) => unreachable!("an awake cluster without requests does not depend on {other:?}"),
//!     }
//! };
//! assert_eq!(plan.next, record);
//! ```
//!
//! Other code asks a [`Record`] questions, such as [which Pods must not run](Record::stopped_pods), and cannot read its
//! fields.

mod decide;
mod facts;
mod intent;
mod obstacle;
mod plan;
mod questions;
mod state;
mod stored;
#[cfg(test)]
mod tests;
mod visits;

pub use decide::{READINESS_TIMEOUT, ROUTE_DELAY, STALL_TIMEOUT, decide};
pub use facts::{
    Backends, Custody, Facts, HostHealth, HostSearch, Known, Need, OtherHosts, Outcome, Question, Search, Selection,
    Task,
};
pub use intent::{Drain, Intent, MIN_IDLE_TIME, MoveOrder, RequestedMove, SleepPolicy, SnapshotRequest};
pub use obstacle::Obstacle;
pub use plan::{Effect, Handover, Plan};
pub use questions::{HoldStatus, MoveStatus, Phase, PodOrders, StoppedPods};
pub use state::{Holder, MoveOutcome, Record, SnapshotId};
pub use stored::Whereabouts;
pub use visits::{Backend, Reception, START_TIMEOUT};
