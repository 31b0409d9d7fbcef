//! Collects the CustomResourceDefinitions of all areas, and provides helpers that adjust derived CRDs.

use allotment_machinery::{json, yaml};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use kube::{CustomResourceExt, ResourceExt};
use serde::Serialize;

/// Returns the CRDs of all areas, in installation order.
pub fn crds() -> Vec<CustomResourceDefinition> {
    [
        crate::requests::crds(),
        crate::catalog::crds(),
        crate::tenancy::crds(),
        crate::controlplanes::crds(),
        crate::placement::crds(),
        crate::gardener::crds(),
        crate::hosts::crds(),
        crate::nodes::crds(),
    ]
    .concat()
}

/// Returns the file name and YAML manifest of each CRD.
pub fn crds_yaml() -> Vec<(String, String)> {
    crds().iter().map(|crd| (format!("{}.yaml", crd.name_any()), to_yaml(crd))).collect()
}

/// Returns the CRD of `K`, without the Rust type names and comment line breaks that the derive macro includes.
pub(crate) fn crd<K: CustomResourceExt>() -> CustomResourceDefinition {
    map_schemas(K::crd(), |schema| {
        schema.title = None;
        if let Some(description) = &mut schema.description {
            *description = description.replace('\n', " ");
        }
    })
}

/// Serves the schema as `v1` in addition to the storage version. Objects need no conversion.
pub(crate) fn also_served_as_v1(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let mut versions = crd.spec.versions.clone();
    for version in &mut versions {
        version.name = "v1".to_owned();
        version.storage = false;
    }
    crd.spec.versions.extend(versions);
    crd
}

/// Removes schema defaults, so that objects are stored as submitted and admission can report missing fields.
pub(crate) fn without_defaults(crd: CustomResourceDefinition) -> CustomResourceDefinition {
    map_schemas(crd, |schema| schema.default = None)
}

/// Allows unknown fields anywhere in the status, so that an object exported from Gardener passes strict field
/// validation. The API server then drops the status, because the kind has a status subresource.
pub(crate) fn accepting_exported_status(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let roots = crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    let mut stack: Vec<_> = roots.filter_map(|root| root.properties.as_mut()?.get_mut("status")).collect();
    while let Some(schema) = stack.pop() {
        if schema.properties.is_some() {
            schema.x_kubernetes_preserve_unknown_fields = Some(true);
        }
        stack.extend(children(schema));
    }
    crd
}

/// Applies `update` to every schema node of every version.
fn map_schemas(mut crd: CustomResourceDefinition, update: fn(&mut JSONSchemaProps)) -> CustomResourceDefinition {
    let versions = crd.spec.versions.iter_mut();
    let mut stack: Vec<_> =
        versions.filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut()).collect();
    while let Some(schema) = stack.pop() {
        update(schema);
        stack.extend(children(schema));
    }
    crd
}

fn children(schema: &mut JSONSchemaProps) -> impl Iterator<Item = &mut JSONSchemaProps> {
    let items = match &mut schema.items {
        Some(JSONSchemaPropsOrArray::Schema(items)) => Some(&mut **items),
        Some(JSONSchemaPropsOrArray::Schemas(_)) | None => None,
    };
    let values = match &mut schema.additional_properties {
        Some(JSONSchemaPropsOrBool::Schema(values)) => Some(&mut **values),
        Some(JSONSchemaPropsOrBool::Bool(_)) | None => None,
    };
    schema.properties.iter_mut().flat_map(|properties| properties.values_mut()).chain(items).chain(values)
}

fn to_yaml(value: &impl Serialize) -> String {
    let encoded = serde_json::to_vec(value).expect("API types serialize to JSON");
    yaml::to_string(&json::parse(&encoded).expect("serde_json produces valid JSON"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::to_yaml;

    #[test]
    fn formats_yaml_like_kubectl() {
        let value = json!({"a": {"b": [{"c": 1, "d": []}, "x"], "e": "true"}, "f": {}, "g": "1.30", "h": null});
        let expected = "a:\n  b:\n  - c: 1\n    d: []\n  - x\n  e: \"true\"\nf: {}\ng: \"1.30\"\nh: null\n";
        assert_eq!(to_yaml(&value), expected);
    }
}
