//! Deterministic simulation of the whole platform, for tests only.
//!
//! A seed always produces the same trace. [`run`] provides a dedicated thread, a tokio runtime with a paused clock, and
//! a seeded random source that also keys the standard library's hash maps.
//!
//! The seed does not control tokio's internal randomness. Simulated code must therefore use only `biased` `select!`,
//! and must not share a `sync::watch` between several waiters.

mod bugs;
mod catalog;
mod entropy;
mod invariants;
mod keys;
mod lifecycle;
mod model;
mod network;
mod placement;
mod platform;
mod random_source;
mod simulation;
mod steady_state;
mod store;
mod thread;
mod time;
mod trace;
mod virtual_clusters;
mod workload;

pub use allotment_testutil::rng::Rng;
pub use bugs::Bug;
pub use entropy::SeededEntropy;
pub use lifecycle::{Case, LifecycleBug, Script, Sweep, simulate_lifecycle};
pub use simulation::{Outcome, simulate, simulate_catalog, simulate_chain, simulate_placement, simulate_virtual};
pub use thread::run;
pub use time::SimulatedClock;
pub use trace::Trace;
pub use virtual_clusters::SyncerBug;
