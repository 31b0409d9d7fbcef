//! The CRDs of a set of areas.

use allotment_core::crds::EmbeddedCrd;
use allotment_machinery::json::Value;

use crate::areas::{self, Area};

/// The platform's CRDs. A caller can load them on another thread while the store opens.
#[derive(Debug)]
pub struct Definitions(pub(super) Vec<Vec<Value>>);

impl Definitions {
    /// Loads the CRDs of all areas.
    pub fn generate() -> Self {
        Definitions::of(areas::ALL)
    }

    /// Loads one list of CRDs for each of `areas`.
    pub(crate) fn of(areas: &[Area]) -> Self {
        Definitions(areas.iter().map(|area| area.crds().map(EmbeddedCrd::parse).collect()).collect())
    }
}
