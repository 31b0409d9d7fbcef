//! Simulation runs with and without injected bugs.
//!
//! Reproduce a failing seed with `cargo run -p allotment-sim -- trace SCENARIO SEED`.

mod clean;
mod controlplanes;
mod injected_bugs;
mod lifecycle;
mod openmcp;
