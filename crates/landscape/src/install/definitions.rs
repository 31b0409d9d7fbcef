//! The CRDs of a set of areas.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::areas::{self, Area};

/// The platform's CRDs. A caller can load them on another thread while the store opens.
#[derive(Debug)]
pub struct Definitions(pub(super) Vec<Vec<CustomResourceDefinition>>);

impl Definitions {
    /// Loads the CRDs of all areas.
    pub fn generate() -> Self {
        Definitions::of(areas::ALL)
    }

    /// Loads one list of CRDs for each of `areas`.
    pub(crate) fn of(areas: &[Area]) -> Self {
        Definitions(areas.iter().map(|area| (area.crds)()).collect())
    }
}
