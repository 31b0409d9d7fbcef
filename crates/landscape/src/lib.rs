//! Assembles a landscape from the API server, admission, the controllers and the built-in providers.
//!
//! [`Landscape`] runs all of them in one process, over any store (embedded mode). [`ExternalLandscape`] uses an external API
//! server, which calls admission through webhooks (external mode). Both install the same areas.
//!
//! The binary and the simulation share this crate. The binary handles files, sockets and TLS.

mod access_drift;
mod admission;
mod admission_key;
mod areas;
mod backups;
mod blocks;
mod caller;
mod client;
mod cluster_index;
mod controllers;
pub mod copies;
mod directory;
mod embedded;
mod error;
mod external;
mod install;
mod issuer;
mod logical_clusters;
mod logins;
mod metrics;
mod migrations;
mod owners;
mod prefixes;
mod quotas;
mod readiness;
mod snapshots;
mod startup;
mod suspension;
mod tenants;
pub mod webhook;
mod workloads;

pub use admission::CONTROLLERS;
pub use allotment_syncer::VirtualClusters;
pub use backups::{API_OBJECTS_TENANT, BackupSettings, Handover, has_pending_objects};
pub use client::client_of;
pub use embedded::{Config, Landscape};
pub use error::LandscapeError;
pub use external::{ExternalConfig, ExternalLandscape, LEASE};
pub use install::definitions::Definitions;
pub use install::destination::DestinationInstaller;
pub use logical_clusters::{LogicalClusters, LogicalClustersConfig};
pub use logins::publish_login_info;
pub use tenants::SYSTEM_TENANT;
