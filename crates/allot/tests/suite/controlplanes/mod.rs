//! Nested control planes.

mod process;
