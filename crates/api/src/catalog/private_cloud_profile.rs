//! PrivateCloudProfile: additions to a CloudProfile for the Shoots in one namespace.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    API_VERSION, CloudProfileSpec, Date, Kubernetes, Limits, MachineImage, MachineType, Other, Region, Shared,
    VolumeType, limits, list, schemas,
};

/// The parent CloudProfile and the additions to it.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "PrivateCloudProfile",
    plural = "privatecloudprofiles",
    singular = "privatecloudprofile",
    shortname = "pcp",
    namespaced,
    status = "PrivateCloudProfileStatus",
    derive = "PartialEq",
    doc = "A PrivateCloudProfile extends a CloudProfile for the Shoots in its namespace.",
    printcolumn(name = "Parent", type_ = "string", json_path = ".spec.parent"),
    printcolumn(name = "Rendered", type_ = "string", json_path = ".status.conditions[?(@.type==\"Rendered\")].status"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct PrivateCloudProfileSpec {
    /// The CloudProfile to extend, as a name or as `{kind: CloudProfile, name: <name>}`. Immutable.
    #[serde(default)]
    pub parent: ParentRef,
    /// Extended expiration dates for the parent's Kubernetes versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::kubernetes")]
    pub kubernetes: Option<Shared<Kubernetes>>,
    /// Additional machine images and versions, and extended expiration dates for the parent's image versions.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::machine_images")]
    pub machine_images: Vec<Shared<MachineImage>>,
    /// Additional machine types.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_MACHINE_TYPES))]
    pub machine_types: Vec<Shared<MachineType>>,
    /// Additional volume types.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VOLUME_TYPES))]
    pub volume_types: Vec<Shared<VolumeType>>,
    /// Additional regions, and additional zones for the parent's regions.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_REGIONS))]
    pub regions: Vec<Shared<Region>>,
    /// Additional PEM-encoded CA certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_CA_BUNDLE_LENGTH))]
    pub ca_bundle: Option<Shared<String>>,
    /// Limits that apply to each Shoot. They can only lower the parent's limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// Whether the spec is that of a NamespacedCloudProfile, whose values replace the parent's. It is not part of the
    /// API: the reader sets it from the object's kind.
    #[serde(skip)]
    pub overrides_parent: bool,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A reference to the parent CloudProfile. It is either a name or an object, and is serialized in its original form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParentRef {
    /// The `kind` field of the object form, if set.
    pub kind: Option<String>,
    /// Name of the profile.
    pub name: String,
    /// Whether the reference uses the object form.
    pub is_object: bool,
}

impl ParentRef {
    /// Creates a reference in the name form.
    pub fn named(name: impl Into<String>) -> Self {
        ParentRef { kind: None, name: name.into(), is_object: false }
    }
}

impl Serialize for ParentRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;
        if !self.is_object {
            return serializer.serialize_str(&self.name);
        }
        let mut map = serializer.serialize_map(None)?;
        if let Some(kind) = &self.kind {
            map.serialize_entry("kind", kind)?;
        }
        map.serialize_entry("name", &self.name)?;
        map.end()
    }
}

impl<'de> Deserialize<'de> for ParentRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ParentRefVisitor)
    }
}

/// Visitor that accepts both forms of a [`ParentRef`].
struct ParentRefVisitor;

impl<'de> Visitor<'de> for ParentRefVisitor {
    type Value = ParentRef;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the name of a CloudProfile, or an object with kind and name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<ParentRef, E> {
        Ok(ParentRef::named(name))
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<ParentRef, M::Error> {
        let mut parent = ParentRef { is_object: true, ..ParentRef::default() };
        while let Some(key) = map.next_key::<String>()? {
            match key.as_str() {
                "kind" => parent.kind = map.next_value()?,
                "name" => parent.name = map.next_value::<Option<String>>()?.unwrap_or_default(),
                other => return Err(Error::unknown_field(other, &["kind", "name"])),
            }
        }
        Ok(parent)
    }
}

impl JsonSchema for ParentRef {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ParentRef".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"x-kubernetes-preserve-unknown-fields": true})
    }
}

/// Observed state of the PrivateCloudProfile.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PrivateCloudProfileStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The rendered profile: the parent CloudProfile merged with this spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "rendered_profile_schema")]
    pub cloud_profile: Option<RenderedProfile>,
    /// Entries that this profile and its parent define differently. The parent's definition takes precedence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<Conflict>,
    /// Expired versions that were removed from the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<RemovedVersion>,
    /// Expired versions that remain in the spec until no Shoot uses them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expired_in_use: Vec<ExpiredInUse>,
    /// Conditions: `Rendered`, `ParentFound`, `InUse`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "crate::requests::conditions_schema")]
    pub conditions: Vec<Condition>,
}

/// Returns an atomic, untyped schema for the rendered CloudProfile. Tracking the owners of its thousands of fields
/// would make `managedFields` larger than the profile itself.
pub(super) fn rendered_profile_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "nullable": true,
        "x-kubernetes-preserve-unknown-fields": true,
        "x-kubernetes-map-type": "atomic",
    })
}

/// A CloudProfile that exists only in the status of a PrivateCloudProfile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenderedProfile {
    /// Always `core.gardener.cloud/v1beta1`.
    pub api_version: String,
    /// Always `CloudProfile`.
    pub kind: String,
    /// The private profile's name.
    pub metadata: RenderedMetadata,
    /// The merged spec.
    pub spec: CloudProfileSpec,
}

impl RenderedProfile {
    /// Creates a rendered profile with the given name.
    pub fn new(name: impl Into<String>, spec: CloudProfileSpec) -> Self {
        let metadata = RenderedMetadata { name: name.into() };
        RenderedProfile { api_version: API_VERSION.to_owned(), kind: "CloudProfile".to_owned(), metadata, spec }
    }
}

/// Metadata of a rendered profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RenderedMetadata {
    /// Name of the private profile.
    pub name: String,
}

/// An entry that a private profile and its parent define differently.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Conflict {
    /// Path of the entry, such as `spec.machineImages[custom].versions[5.0.0]`.
    pub path: String,
    /// The parent's values of the conflicting fields, as JSON. These values apply.
    pub parent_value: String,
    /// The private profile's values of the conflicting fields, as JSON.
    pub child_value: String,
    /// Reason for the conflict.
    pub reason: String,
}

/// An expired version that was removed from the spec.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemovedVersion {
    /// Path of the removed entry, such as `spec.kubernetes.versions[1.28.6]`.
    pub path: String,
    /// The removed version.
    pub version: String,
    /// Effective expiration date: the later of the dates in the private profile and its parent.
    pub expired_at: Date,
    /// Expiration date in the private profile, if it differed from `expiredAt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_date: Option<Date>,
    /// Time of the removal.
    pub removed_at: Date,
}

/// An expired version that remains in the spec until no Shoot uses it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExpiredInUse {
    /// Path of the entry, such as `spec.machineImages[custom].versions[5.0.0]`.
    pub path: String,
    /// The expired version.
    pub version: String,
    /// Expiration date of the version.
    pub expired_at: Date,
    /// Names of the Shoots in this namespace that use the version. Long lists are truncated.
    pub shoots: Vec<String>,
    /// Number of Shoots omitted from `shoots`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more_shoots: Option<i32>,
}
