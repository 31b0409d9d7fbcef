//! A whole landscape in one process, over any store: API server, admission of our kinds, controllers,
//! provider `local`; and the same beside an API server of somebody else's, with admission as webhooks.
//! Wiring only, shared by the binary and the simulation; files, sockets and TLS are the binary's.

mod admission;
mod client;
mod embedded;
mod external;
mod install;
mod logical_clusters;
mod prefixes;
mod readiness;
mod tenants;
pub mod webhook;

pub use admission::CONTROLLERS;
pub use client::client_of;
pub use embedded::{Config, Landscape, LandscapeError};
pub use external::{Beside, BesideConfig, LEASE};
pub use logical_clusters::{Planes, PlanesConfig};
