//! Gives the Clusters of a ProviderConfig its release, following the plans of `allotment_core::fleet`.
//!
//! The controller makes all writes to Cluster objects. Background jobs apply the release, which can take minutes.

mod controller;
mod job;
mod payloads;

use std::sync::Arc;

use allotment_core::fleet::Defaults;
use allotment_core::releases::PayloadSource;

pub(crate) use controller::FleetController;

/// The inputs of fleets that come from the platform's host.
#[derive(Clone, Debug, Default)]
pub struct FleetOptions {
    /// The loader of payloads. Without one, every fleet reports `PayloadNotUsable`.
    pub source: Option<Arc<dyn PayloadSource>>,
    /// The settings from the environment.
    pub defaults: Defaults,
}

impl FleetOptions {
    /// Creates options that load payloads from `source`.
    pub fn new(source: Arc<dyn PayloadSource>, defaults: Defaults) -> Self {
        FleetOptions { source: Some(source), defaults }
    }
}
