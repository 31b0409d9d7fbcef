//! TraitEquivalence: a set of interchangeable trait names.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A set of equivalent traits.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "TraitEquivalence",
    plural = "traitequivalences",
    singular = "traitequivalence",
    shortname = "teq",
    category = "openmcp",
    derive = "PartialEq",
    doc = "A TraitEquivalence makes trait names interchangeable in profiles, Purposes and ClusterRequests.",
    printcolumn(name = "Traits", type_ = "string", json_path = ".spec.traits"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub struct TraitEquivalenceSpec {
    /// Names of the equivalent traits. TraitEquivalences that share a trait are merged.
    #[schemars(length(min = 2, max = 64))]
    pub traits: Vec<String>,
}
