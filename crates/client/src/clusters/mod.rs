//! Creates, changes, inspects and deletes clusters.

mod bound_cluster;
pub mod certificates;
pub mod changes;
pub mod control_planes;
pub mod creation;
pub mod deletion;
pub mod evidence;
pub mod kind_provider;
pub mod lifetimes;
pub mod loaded_images;
pub mod local_nodes;
pub mod mounts;
pub mod moves;
pub mod nodes;
pub mod offers;
pub mod orphans;
pub mod pods;
pub mod request_spec;
pub mod request_status;
pub mod requests;
pub mod simulated_rollouts;
pub mod simulation;
pub mod summaries;
pub mod tree;
