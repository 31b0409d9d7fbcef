//! Nested control planes.

mod cluster_api;
mod commands;
mod external;
mod ignored_settings;
mod kubernetes;
mod lifecycle;
pub(crate) mod logical;
mod nested;
pub(crate) mod process;
