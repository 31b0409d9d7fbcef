//! The clusters that a Purpose offers, and the cluster that a request was granted.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// ClusterRequest annotation that asks a dry run for the caller's offers in the request's namespace. Admission sets it
/// to a JSON object with an [`OfferReview`] for each Purpose.
pub const OFFERS_ANNOTATION: &str = "allotment.dev/offers";

/// A type of cluster that a request can get.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Offer {
    /// Kubernetes versions, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<String>,
    /// Traits of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub traits: Vec<String>,
    /// Whether the cluster runs Pods. Unset if its profile does not specify that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs_pods: Option<bool>,
    /// If set, a request gets this type of cluster only if it asks for this trait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub opt_in_trait: Option<String>,
}

/// The offers of a Purpose for one user in one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferReview {
    /// The offers, starting with the preferred one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<Offer>,
    /// The cause, if there is no offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Properties of the granted Cluster, which the requester may not be able to read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantedCluster {
    /// Kubernetes version of the cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// `namespace/name` of the ClusterSnapshot that the cluster started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<String>,
    /// Traits of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub traits: Vec<String>,
    /// Whether the cluster runs Pods. Unset if its profile does not specify that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs_pods: Option<bool>,
}
