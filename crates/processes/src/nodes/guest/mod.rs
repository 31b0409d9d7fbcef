//! The hidden commands that run inside a cluster's namespaces: `allot local-node` and `allot local-gateway`.

mod aliases;
mod boot;
mod cgroup;
mod containerd;
mod gateway;
mod images;
mod machine_servers;
mod mounts;
mod registry;
mod root;
mod service;

pub use boot::run_machine;
pub use gateway::run_gateway;
