//! Nested control planes.

mod external;
mod kubernetes;
mod lifecycle;
mod logical;
mod process;
