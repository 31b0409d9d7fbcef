//! Runtimes that host control planes.

pub mod etcd;
pub(crate) mod kubernetes;
pub mod logical;
