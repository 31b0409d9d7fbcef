//! Test fixtures and differential testing against kube-apiserver.
//!
//! [`generate`] produces random request sequences, [`run`] sends them to kube-apiserver and to Allotment, and
//! [`compare`] compares the responses. If a difference is not intentional, [`shrink`] minimizes the sequence and
//! [`scenario`] renders it for `tests/golden`.
//!
//! `cargo xtask assets` builds the Kubernetes binaries, and `cargo xtask live` runs this crate's binary.

#[cfg(test)]
mod autoscaler;
mod caller;
pub mod campaign;
pub mod cel;
pub mod client;
pub mod compare;
pub mod embedded;
pub mod generate;
pub mod issuer;
mod known_differences;
pub mod kubernetes;
pub mod neighbor;
pub mod openmcp;
pub mod payload;
pub mod platform;
pub mod ports;
mod process;
pub mod registry;
pub mod run;
pub mod scenario;
pub mod sequence;
pub mod shrink;
pub mod simulated_node;
pub mod target;
pub mod tls;
pub mod training;
mod users;
#[cfg(test)]
mod versions;
#[cfg(test)]
mod workloads;

pub use allotment_testutil::{polling, rng};
