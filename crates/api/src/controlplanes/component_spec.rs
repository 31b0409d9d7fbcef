//! The spec that all component kinds share.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::catalog::Amount;

/// The channel of a component that names none.
pub const DEFAULT_CHANNEL: &str = "stable";

/// The desired state of a component.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentSpec {
    /// Version of the template, without a leading `v`. If set, `channel` is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// Channel whose highest version is used. Defaults to `stable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub channel: Option<String>,
    /// Strategic merge patches for the rendered objects, applied in order. Container arguments merge by flag name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "patches_schema")]
    pub patches: Vec<serde_json::Value>,
    /// Compute resources of the main container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Number of replicas. Defaults to 1. With 0, the component sleeps and keeps its data. Etcd accepts 0, 1, 3 or 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub replicas: Option<i32>,
    /// Whether the component follows its channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update_policy: Option<UpdatePolicy>,
}

/// Whether a new channel head updates the component. Defaults to `Manual`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpdatePolicy {
    /// The component keeps its version and reports `UpdateAvailable`.
    #[default]
    Manual,
    /// The component moves to the new head.
    FollowChannel,
}

/// Compute resources. Unlike [`ResourceRequirements`], its schema accepts numbers such as `cpu: 2`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Resources {
    /// Maximum amount of each resource.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, Amount>,
    /// Reserved amount of each resource.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, Amount>,
}

impl ComponentSpec {
    /// Returns the number of replicas, with the default applied.
    pub fn replicas(&self) -> i32 {
        self.replicas.unwrap_or(1)
    }

    /// Returns the requested version. An empty string counts as unset.
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref().filter(|version| !version.is_empty())
    }

    /// Returns the channel, with the default applied.
    pub fn channel(&self) -> &str {
        self.channel.as_deref().filter(|channel| !channel.is_empty()).unwrap_or(DEFAULT_CHANNEL)
    }
}

impl Resources {
    /// Converts the resources for use in a container.
    pub fn requirements(&self) -> ResourceRequirements {
        let convert = |amounts: &BTreeMap<String, Amount>| {
            let quantities = amounts.iter().map(|(name, amount)| (name.clone(), Quantity(amount.to_string())));
            (!amounts.is_empty()).then(|| quantities.collect())
        };
        ResourceRequirements { limits: convert(&self.limits), requests: convert(&self.requests), claims: None }
    }
}

pub(super) fn patches_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 64,
        "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
    })
}
