//! The placement area: the Shoot scheduler, the placement conditions of Shoots, and the metadata of Seeds.
//! `allotment_core::placement` makes the decisions.

mod binder;
mod cache;
mod refresh;
mod scheduler;
mod seeds;
mod setup;
mod shoots;

pub use binder::{BindError, Binder};
pub use refresh::hosts_shoots;
pub(crate) use setup::register;

const FIELD_MANAGER: &str = "allot-shoot-scheduler";
