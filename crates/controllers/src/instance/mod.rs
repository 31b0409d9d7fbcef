//! Keeps two instances of one platform from changing the same outside system.
//!
//! Hosts, imported clusters and Seeds record their holder, and a [`Fence`] checks that record for every write. Clusters of
//! kind and Shoots in another garden get a record at a takeover. A restored instance leaves them and all other systems
//! alone while [`CurrentInstance::awaits_takeover`] says so.

mod current;
mod fence;
mod record;

pub use current::{CurrentInstance, REFRESH_INTERVAL};
pub use fence::{Fence, FenceError, RecordKind};
pub(crate) use record::first_server;
pub use record::{
    FIRST_SERVER_CONFIG_MAP, FIRST_SERVER_KEY, INSTANCE_CONFIG_MAP, confirm_access, parse_instance, postpone_restore,
    read_instance, render_instance, replace_instance, take_over,
};
