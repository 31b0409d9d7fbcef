//! Seeded random numbers, polling and installed files, for tests and development tools.
//!
//! The crate depends on no other crate of the workspace, so the tests of every crate can use it.

pub mod assets;
pub mod polling;
pub mod rng;
