//! The servers behind `allot up`, `allot controllers` and `allot apiserver`.
//!
//! This crate connects `allotment-landscape` to stores, TLS listeners and local programs. It takes plain options.

pub mod bootstrap;
mod certificates;
pub mod control_planes;
pub mod embedded;
pub mod env;
mod etcd;
pub mod fatal;
mod fleets;
mod group_quotas;
mod listen;
pub mod memory;
mod metrics;
pub mod openmcp;
pub mod outputs;
pub mod rejections;
pub mod replica;
pub mod scrapes;
mod service;
mod shared_identity;
pub mod standalone;
mod storage;
pub mod store_errors;
pub mod transfer;
mod upgrade;
mod usage;
mod webhooks;
