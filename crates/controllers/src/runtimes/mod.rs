//! Runtimes that host control planes.

pub mod logical;
