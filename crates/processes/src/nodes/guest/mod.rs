//! The hidden commands that run inside a cluster's namespaces: `allot local-node`, `local-gateway` and `local-mounts`.

mod aliases;
mod boot;
mod cgroup;
mod containerd;
mod directories;
mod gateway;
mod images;
mod machine_servers;
mod mounts;
mod permissions;
mod registry;
mod root;
mod service;
mod volumes;

pub use boot::run_machine;
pub use directories::run_mounts;
pub use gateway::run_gateway;
