//! Allotment's controllers. They work against any Kubernetes API server.
//!
//! Each controller reads a cache, calls a pure decision function in `allotment-core` and applies the resulting plan.
//! All durable state is in the API.

mod access;
mod admission_check;
mod agent;
mod area;
mod catalog;
mod clusters;
mod contract;
pub mod controlplanes;
pub mod dependents;
mod error;
mod fleet;
pub mod instance;
mod moved;
pub mod nodes;
pub mod placement;
pub mod port_forward;
pub mod providers;
pub mod releases;
mod remote;
mod requests;
pub mod runtimes;
mod settings;
mod setup;
mod tenancy;
pub mod tokens;

pub use agent::{AdminKubeconfig, AdminKubeconfigError, shoot_control_plane_uid};
pub use area::Controllers;
pub use contract::records::shoot_name_of;
pub use fleet::FleetOptions;
pub use moved::{MOVED_FROM, cluster_id, has_cluster_id};
pub use requests::cache::kubeconfig_fault;
pub use settings::Settings;
pub use setup::{ControllersBuilder, observe, start};
