//! Machine capabilities and container runtimes, which decide whether an image can run on a worker pool.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::tolerant::items;
use super::{CloudProfileSpec, ContainerRuntime, ImageVersion, MachineType, Other, Tolerant, limits, list};

/// A capability that machine types and images can have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CapabilityDefinition {
    /// Name of the capability, such as `architecture`.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// All values of the capability.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ITEMS), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub values: Vec<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// The supported values of each capability. An omitted capability has all of its defined values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Capabilities(pub BTreeMap<String, Vec<String>>);

impl JsonSchema for Capabilities {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Capabilities".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "maxProperties": limits::MAX_ITEMS,
            "additionalProperties": {
                "type": "array",
                "maxItems": limits::MAX_ITEMS,
                "items": {"type": "string", "maxLength": limits::MAX_NAME_LENGTH},
            },
        })
    }
}

/// A runtime that runs containers in addition to the default one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AdditionalRuntime {
    /// Type of the runtime, such as `gvisor`.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

impl CloudProfileSpec {
    /// Returns the entries of `machineCapabilities`.
    pub fn capability_definitions(&self) -> &[CapabilityDefinition] {
        items(self.machine_capabilities.as_ref())
    }
}

impl MachineType {
    /// Returns `capabilities`, unless it is unset or malformed.
    pub fn declared_capabilities(&self) -> Option<&Capabilities> {
        self.capabilities.as_ref().and_then(Tolerant::valid)
    }
}

impl ImageVersion {
    /// Returns the entries of `capabilityFlavors`.
    pub fn flavors(&self) -> &[Capabilities] {
        items(self.capability_flavors.as_ref())
    }
}

impl ContainerRuntime {
    /// Returns the entries of `containerRuntimes`.
    pub fn additional(&self) -> &[AdditionalRuntime] {
        items(self.container_runtimes.as_ref())
    }
}
