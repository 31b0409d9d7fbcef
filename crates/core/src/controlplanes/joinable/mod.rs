//! The decisions that make a control plane joinable.

mod cluster_network;
mod condition;
mod network;
mod scheduler;
#[cfg(test)]
mod tests;
pub mod tunnel;
mod workload;

pub use cluster_network::ClusterNetwork;
pub use condition::{check_components, joinable_condition};
pub use network::{Addresses, NetworkPlan, first_service_ips, service_host_name};
pub use scheduler::{SchedulerStep, decide_scheduler, select_scheduler};
pub use workload::adapt_to_nodes;
