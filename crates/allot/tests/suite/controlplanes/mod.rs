//! Nested control planes.

mod kubernetes;
mod process;
