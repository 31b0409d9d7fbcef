//! End-to-end tests on a real kubelet. Run them with `cargo xtask node --test`.
//!
//! The tests run one at a time and share the Deployment from `deploy/controllers`.

mod control_planes;
mod deployment;
mod harness;
mod releases;
mod seeds;
mod transfer;
