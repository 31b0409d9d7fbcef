//! The seed agent. It probes Seeds, and runs, moves and removes the control planes of the Shoots that are bound to them.
//!
//! # Guarantees
//! - A Shoot's record names every site before a control plane is created there, and until that one is gone.
//! - At most one of a Shoot's control planes accepts writes.
//! - The agent deletes data only with its Shoot, or after a copy of it has been ready.

mod cache;
mod certificates;
mod credentials;
mod deletion;
mod host;
mod migration;
mod pools;
mod records;
mod seeds;
mod setup;
mod shoots;

use allotment_core::agent::FINALIZER;
pub(crate) use cache::AgentCache;
pub use credentials::{AdminKubeconfig, AdminKubeconfigError};
pub(crate) use records::is_seed_held;
pub use records::shoot_control_plane_uid;
pub(crate) use setup::{register, shared_cache};

const FIELD_MANAGER: &str = "allot-seed-agent";
/// Label with the Shoot's UID, on its record and its objects on the Seed.
const SHOOT_UID_LABEL: &str = "agent.allotment.dev/shoot-uid";
