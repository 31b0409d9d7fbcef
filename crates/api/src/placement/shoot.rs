//! The placement settings and the status of a Shoot.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::catalog::{Other, limits};
use crate::requests::{KubernetesVersion, conditions_schema};

/// Settings of a Shoot's control plane.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootControlPlane {
    /// High availability settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_availability: Option<HighAvailability>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

impl ShootControlPlane {
    /// Returns whether the control plane must survive the failure of a zone.
    pub fn is_multi_zonal(&self) -> bool {
        let tolerance = self.high_availability.as_ref().and_then(|settings| settings.failure_tolerance.as_ref());
        tolerance.is_some_and(|tolerance| tolerance.type_ == "zone")
    }

    /// Returns `zones`, all of which the Seed must have. A malformed value counts as unset.
    pub fn zones(&self) -> Vec<String> {
        self.other.get("zones").and_then(|zones| Vec::deserialize(zones).ok()).unwrap_or_default()
    }
}

/// High availability settings of a control plane.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HighAvailability {
    /// The failure that the control plane should survive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_tolerance: Option<FailureTolerance>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// The failure that a control plane should survive.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailureTolerance {
    /// `node` or `zone`. With `zone`, the Seed must have at least three zones.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// Observed state of the Shoot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootStatus {
    /// The generation that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The Seed that has the control plane's data. It differs from `spec.seedName` during a migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed_name: Option<String>,
    /// The state of the placement and of the control plane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
    /// The current or most recent operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_operation: Option<LastOperation>,
    /// The namespace of the control plane in the Seed's cluster.
    #[serde(rename = "technicalID", default, skip_serializing_if = "Option::is_none")]
    pub technical_id: Option<String>,
    /// The version that the control plane runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesVersion>,
    /// The addresses of the API server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advertised_addresses: Vec<AdvertisedAddress>,
    /// `Managed` while the Shoot has NodePools, and otherwise `NotManaged`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<String>,
}

/// An operation on a Shoot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastOperation {
    /// The kind of operation, such as `Create`, `Reconcile`, `Migrate` or `Delete`.
    #[serde(rename = "type", default)]
    pub type_: String,
    /// The state of the operation, such as `Pending`, `Processing`, `Succeeded` or `Error`.
    #[serde(default)]
    pub state: String,
    /// Progress in percent.
    #[serde(default)]
    pub progress: i32,
    /// A description of the state.
    #[serde(default)]
    pub description: String,
    /// The time of the last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_update_time: Option<Time>,
}

/// An address of a Shoot's API server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdvertisedAddress {
    /// Name of the address, such as `external`.
    pub name: String,
    /// The URL.
    pub url: String,
}
