//! The benchmarks of replicas on one etcd member. They need `ALLOTMENT_KUBERNETES`.

pub(crate) mod clusters;
pub(crate) mod handover;
pub(crate) mod production;

mod etcd;
mod installation;
mod revocation;
mod traffic;
