//! Nested control planes.

mod commands;
mod external;
mod kubernetes;
mod lifecycle;
mod logical;
mod nested;
mod process;
