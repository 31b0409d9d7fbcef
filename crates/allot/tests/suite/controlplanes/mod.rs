//! Nested control planes.

mod external;
mod kubernetes;
mod lifecycle;
mod process;
