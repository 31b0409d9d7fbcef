//! The placement rule: which Seeds a Shoot may use, and which one it gets.
//!
//! The scheduler, admission, status reporting and the CLI all evaluate the same filters on a [`Snapshot`].

mod config;
mod filters;
mod policy;
mod rejection;
mod scheduler;
mod seed;
mod selector;
mod shoot;
mod snapshot;
mod status;
mod usage;
pub mod views;

pub use config::{SchedulerConfig, Strategy, global_whitelist, is_whitelisted};
pub(crate) use filters::could_host;
pub use filters::{Choice, MIN_ZONES};
pub use policy::{Binding, Policy, Source, Sources};
pub use rejection::Refusal;
pub use scheduler::Scheduler;
pub use seed::{SeedPlan, decide_seed, seed_labels, seed_metadata};
pub use selector::{selector_errors, selects};
pub use shoot::ShootEntry;
pub use shoot::Tenants;
pub use snapshot::Snapshot;
pub use status::{bound_status, held_status, pending_status, status_events};
pub use usage::Usage;
