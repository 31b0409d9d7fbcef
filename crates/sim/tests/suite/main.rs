//! Simulation runs with and without injected bugs.
//!
//! Reproduce a failing seed with `cargo run -p allotment-sim --example seed -- N`.

mod clean;
mod controlplanes;
mod injected_bugs;
