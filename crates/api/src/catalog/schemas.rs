//! Schemas that cannot be derived from the types.
//!
//! Version lists are map lists, so server-side apply tracks ownership per entry. An entry that the platform removes has
//! no owner afterwards, and reapplying the old manifest does not cause a conflict.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelectorRequirement;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::json;

use super::{ImageVersion, Kubernetes, KubernetesVersion, MachineImage, Shared, limits};

/// Granularity at which server-side apply tracks the owners of a list entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ownership {
    /// Each field has its own owners.
    Granular,
    /// The entry is owned as a unit. This keeps `managedFields` small for hundreds of versions.
    Atomic,
}

/// Returns the schema of a PrivateCloudProfile's `spec.kubernetes`.
pub(super) fn kubernetes(generator: &mut SchemaGenerator) -> Schema {
    kubernetes_schema(generator, Ownership::Granular)
}

/// Returns the schema of a PrivateCloudProfile's `spec.machineImages`.
pub(super) fn machine_images(generator: &mut SchemaGenerator) -> Schema {
    machine_images_schema(generator, Ownership::Granular)
}

/// Returns the schema of a CloudProfile's `spec.kubernetes`.
pub(super) fn atomic_kubernetes(generator: &mut SchemaGenerator) -> Schema {
    kubernetes_schema(generator, Ownership::Atomic)
}

/// Returns the schema of a CloudProfile's `spec.machineImages`.
pub(super) fn atomic_machine_images(generator: &mut SchemaGenerator) -> Schema {
    machine_images_schema(generator, Ownership::Atomic)
}

fn kubernetes_schema(generator: &mut SchemaGenerator, ownership: Ownership) -> Schema {
    let versions = map_list::<KubernetesVersion>(generator, "version", limits::MAX_VERSIONS, ownership);
    let mut schema = with_versions(Kubernetes::json_schema(generator), versions);
    schema.insert("nullable".into(), true.into());
    schema
}

fn machine_images_schema(generator: &mut SchemaGenerator, ownership: Ownership) -> Schema {
    let versions = map_list::<ImageVersion>(generator, "version", limits::MAX_VERSIONS, ownership);
    let mut schema = map_list::<MachineImage>(generator, "name", limits::MAX_IMAGES, Ownership::Granular);
    if let Some(items) = schema.get("items").cloned().and_then(|items| Schema::try_from(items).ok()) {
        schema.insert("items".into(), with_versions(items, versions).into());
    }
    schema
}

/// Returns the schema of a list whose entries are identified by the field `key`.
fn map_list<T: JsonSchema>(generator: &mut SchemaGenerator, key: &str, max: u32, ownership: Ownership) -> Schema {
    let mut schema = Vec::<Shared<T>>::json_schema(generator);
    let mut items = T::json_schema(generator);
    items.insert("required".into(), json!([key]));
    if ownership == Ownership::Atomic {
        items.insert("x-kubernetes-map-type".into(), "atomic".into());
    }
    schema.insert("items".into(), items.into());
    schema.insert("maxItems".into(), max.into());
    schema.insert("x-kubernetes-list-type".into(), "map".into());
    schema.insert("x-kubernetes-list-map-keys".into(), json!([key]));
    schema
}

fn with_versions(mut schema: Schema, versions: Schema) -> Schema {
    let property = schema.get_mut("properties").and_then(|properties| properties.get_mut("versions"));
    if let Some(property) = property {
        let description = property.get("description").cloned().unwrap_or_default();
        *property = versions.into();
        property["description"] = description;
    }
    schema
}

/// Returns the schema of a quantity that can be a number such as 0.5. A CRD has no type for a string or any number.
pub(super) fn fraction(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"x-kubernetes-preserve-unknown-fields": true, "maxLength": limits::MAX_VALUE_LENGTH})
}

/// Returns the schema of a size-limited label map.
pub(super) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "nullable": true,
        "maxProperties": limits::MAX_ITEMS,
        "additionalProperties": {"type": "string", "maxLength": limits::MAX_NAME_LENGTH},
    })
}

/// Returns the schema of a size-limited list of label selector requirements.
pub(super) fn requirements(generator: &mut SchemaGenerator) -> Schema {
    let mut items = LabelSelectorRequirement::json_schema(generator);
    let mut set_limit = |path: &str, name: &str, max: u32| {
        if let Some(property) = items.pointer_mut(path).and_then(serde_json::Value::as_object_mut) {
            property.insert(name.to_owned(), max.into());
        }
    };
    set_limit("/properties/key", "maxLength", 2 * limits::MAX_NAME_LENGTH);
    set_limit("/properties/operator", "maxLength", limits::MAX_NAME_LENGTH);
    set_limit("/properties/values", "maxItems", limits::MAX_ITEMS);
    set_limit("/properties/values/items", "maxLength", limits::MAX_NAME_LENGTH);
    json_schema!({"type": "array", "nullable": true, "maxItems": limits::MAX_ITEMS, "items": items})
}
