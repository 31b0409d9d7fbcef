//! A revisioned, multi-tenant object store with etcd-like semantics. The [`Store`] trait has two durable backends,
//! [`Embedded`] and [`Etcd`], and an in-memory backend, [`Memory`].
//!
//! Every write increments a global revision, which becomes the object's `resourceVersion`. Reads and watches observe
//! writes in revision order. Objects are opaque bytes in the encoding of [`allotment_machinery::object`].

mod base;
mod body;
#[cfg(any(test, feature = "conformance"))]
pub mod conformance;
mod cursor;
mod database;
mod embedded;
mod encryption;
mod etcd;
mod export;
mod footprint;
mod historical_list;
mod history;
mod key;
mod lock;
mod memory;
mod model;
mod notifier;
mod objects;
mod record;
mod shared;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod usage;

pub use database::{Database, DatabaseSpace, Occupancy};
#[cfg(any(test, feature = "conformance"))]
pub use embedded::simulated::{Disk, DiskFaults};
pub use embedded::{
    Capacity, DamagedTail, Embedded, FileWriter, Files, Losses, OpenError, Options, Repair, Report, SegmentReport,
    check, check_with, check_with_tail, plan_repair, repair, repair_with,
};
pub use embedded::{is_plain_copy, read_directory, write_directory};
pub use encryption::{DecryptError, KeyFileError, KeyId, Keyring};
pub use etcd::{Etcd, EtcdError, EtcdOptions, with_one_read_barrier};
pub use export::{ArchiveError, Export, verify_archive};
pub use export::{Records, Summary, TransferError, chunks, encrypted_file};
pub use footprint::Part;
pub(crate) use history::EVENT_COST;
pub use history::HistoryLimits;

pub use key::{Key, Resource, Revision, Scope, Tenant};
pub use lock::{LockGuard, LockMode};
pub use memory::{Faults, Memory, ObservedWrite, Observer};
pub use model::{
    Entry, Event, EventKind, Expect, ListQuery, Origin, Outcome, Page, Template, TemplateEntry, WatchScope, Write,
};
pub use store::{Store, StoreError, Watch};
pub use usage::{DiskSpace, Usage};
