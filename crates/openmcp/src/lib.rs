//! The cluster provider for OpenMCP (docs/adr/providers.md#openmcp).
//!
//! It serves the Clusters and AccessRequests of `clusters.openmcp.cloud` through the platform's own requests, which it
//! writes as a tenant. The modules call the platform's objects *native*, because the kinds have the same names.

mod controller;
mod kind;
mod lifetime;
mod mapping;
mod names;
mod settings;
mod state;
mod translate;
mod views;

pub use controller::start;
pub use lifetime::token_lifetimes;
pub use mapping::NamespaceMapping;
pub use settings::{Claims, Issuer, Settings};
