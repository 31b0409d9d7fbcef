//! The inside of a machine: the hidden command `allot local-node`, which runs in the machine's directory.

mod boot;
mod cgroup;
mod containerd;
mod mounts;
mod root;
mod service;

pub use boot::run_machine;
