//! Runtimes that host control planes.

pub mod etcd;
pub mod logical;
