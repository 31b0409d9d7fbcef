//! The CRDs of a set of areas.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::areas::{self, Area};

/// The platform's CRDs, generated from the API types.
///
/// Generating them takes a third of the startup time, so a caller can do it on another thread while the store opens.
#[derive(Debug)]
pub struct Definitions(pub(super) Vec<Vec<CustomResourceDefinition>>);

impl Definitions {
    /// Generates the CRDs of all areas.
    pub fn generate() -> Self {
        Definitions::of(areas::ALL)
    }

    /// Generates one list of CRDs for each of `areas`.
    pub(crate) fn of(areas: &[Area]) -> Self {
        Definitions(areas.iter().map(|area| (area.crds)()).collect())
    }
}
