//! Fair shares of everything that the server counts: connections, watches, memory, storage, etcd and hosts.
//!
//! Each request has a `Holder`: the authenticated identity, its tenant in a shared cluster, the cluster, and the owner
//! of that tenant or cluster. A `Permit` charges an amount to all of them until it is dropped. In-process users and
//! platform administrators have no holder and no limits.
//!
//! One rule keeps room for others: an owner grows only while it holds at most twice what remains free.

mod controllers;
mod estimate;
mod etcd;
mod holder;
mod host;
mod ledger;
mod limits;
mod policy;
mod rate;
mod report;
mod request;
mod storage;
mod unshared;

pub(crate) use controllers::ControllerShare;
pub(crate) use estimate::{MIN_ELEMENT_COST, body_cost, json_cost, may_have_aliases};
pub use etcd::BaseExcess;
pub(crate) use etcd::{EtcdWrite, Urgency};
pub(crate) use holder::CachedHolder;
pub use host::{HostMemory, HostShare, HostWork};
pub use ledger::Priority;
pub(crate) use ledger::{Holder, Ledger, Permit, Resource};
pub use limits::ShareLimits;
pub use policy::{OwnedPart, Party, PlatformScope, SharePolicy};
pub(crate) use rate::{MovingAverage, TokenBucket};
pub(crate) use report::OWN_USAGE_PATH;
pub(crate) use request::{RequestShare, metered};
pub(crate) use storage::Storage;
pub(crate) use unshared::UnsharedBytes;
