//! Tests that the catalog types round-trip their input and that their schemas preserve it.

use allotment_api::catalog::{
    Amount, CloudProfile, CloudProfileSpec, Date, ParentRef, PrivateCloudProfile, PrivateCloudProfileSpec, Shared,
    Shoot,
};
use allotment_api::reasons::CatalogReason;
use kube::CustomResourceExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

#[track_caller]
fn assert_round_trip<T: DeserializeOwned + Serialize>(value: Value) {
    let decoded: T = serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{error}: {value}"));
    assert_eq!(serde_json::to_value(&decoded).expect("serialises"), value);
}

#[test]
fn preserves_unknown_fields_at_every_level() {
    assert_round_trip::<CloudProfileSpec>(json!({
        "type": "t", "machineCapabilities": [{"name": "architecture", "values": ["amd64"]}],
        "kubernetes": {"more": 1, "versions": [{"version": "1.30.2", "lifecycle": [{"classification": "preview"}]}]},
        "machineImages": [{"name": "i", "more": {}, "versions": [{"version": "1", "capabilityFlavors": [{"a": ["b"]}],
            "cri": [{"name": "containerd", "containerRuntimes": [{"type": "gvisor"}]}]}]}],
        "machineTypes": [{"name": "m", "cpu": "4", "memory": "8Gi", "capabilities": {"a": ["b"]},
            "storage": {"class": "c", "type": "d", "size": "1Gi", "more": true}}],
        "volumeTypes": [{"name": "v", "class": "c", "more": null}],
        "regions": [{"name": "r", "more": 1, "labels": {}, "accessRestrictions": [{"name": "eu", "more": 1}],
            "zones": [{"name": "z", "more": 1}]}],
        "seedSelector": {"matchLabels": {"a": "b"}, "providerTypes": ["t"], "more": 1},
        "bastion": {"machineImage": {"name": "i"}, "machineType": {"name": "m"}, "more": 1},
        "limits": {"maxNodesTotal": 3, "more": 1}, "providerConfig": {"any": ["thing", 1.5]}
    }));
    assert_round_trip::<CloudProfileSpec>(json!({"type": "t", "providerConfig": "a template placeholder"}));
    assert_round_trip::<Shoot>(
        json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Shoot", "metadata": {"name": "s"},
        "spec": {"cloudProfileName": "c", "dns": {"domain": "d"}, "provider": {"type": "t", "infrastructureConfig": {},
            "workers": [{"name": "w", "minimum": 1, "machine": {"type": "m", "image": {"name": "i", "providerConfig": {}}}}]}}}),
    );
}

#[test]
fn preserves_form_of_parent_ref() {
    for parent in [json!("c"), json!({"name": "c"}), json!({"kind": "CloudProfile", "name": "c"})] {
        assert_round_trip::<PrivateCloudProfileSpec>(json!({"parent": parent}));
    }
    assert!(serde_json::from_value::<ParentRef>(json!({"name": "c", "namespace": "n"})).is_err());
    assert!(serde_json::from_value::<ParentRef>(json!(["c"])).is_err());
}

#[test]
fn amounts_and_dates_keep_text_and_compare_by_value() {
    let amount = |value: Value| serde_json::from_value::<Amount>(value).expect("an amount");
    assert_eq!(amount(json!("8Gi")), amount(json!("8192Mi")));
    assert_eq!(amount(json!(4)), amount(json!("4000m")));
    assert_eq!(amount(json!(4)).text(), "4");
    assert!(amount(json!("4")) != amount(json!("x")) && amount(json!("x")) == amount(json!("x")));
    assert_eq!(Date::new("2024-06-06T02:00:00+02:00"), Date::new("2024-06-06T00:00:00Z"));
    assert!(Date::new("2023-08-8T23:59:59Z").at().is_none());
    for never in ["9999-12-31T23:59:59Z", "9999-12-31T00:00:00+02:00", "9999-12-30T23:59:59.999Z"] {
        assert!(Date::new(never).at() > Date::new("9999-12-30T00:00:00Z").at(), "{never}");
        assert_eq!(Date::new(never).text(), never);
    }
    for invalid in ["9999-12-32T00:00:00Z", "9999-12-31", "9999-12-31T24:00:00Z"] {
        assert!(Date::new(invalid).at().is_none(), "{invalid}");
    }
    assert_eq!(serde_json::to_value(Date::new("2023-08-8")).expect("JSON"), json!("2023-08-8"));
}

#[test]
fn clones_share_entries() {
    let spec: CloudProfileSpec =
        serde_json::from_value(json!({"machineTypes": [{"name": "m", "cpu": "4", "memory": "8Gi"}]})).expect("a spec");
    let copy = spec.clone();
    assert!(Shared::is_same(&spec.machine_types[0], &copy.machine_types[0]));
}

#[test]
fn decodes_null_as_empty_list() {
    let spec: CloudProfileSpec = serde_json::from_value(json!({"type": "t", "volumeTypes": null, "kubernetes": null,
        "regions": [{"name": "r", "zones": null}]}))
    .expect("a spec");
    assert!(spec.volume_types.is_empty() && spec.kubernetes.is_none() && spec.regions[0].zones.is_empty());
}

/// Visits every node of a schema with its path.
fn walk(path: &str, node: &Value, visit: &mut impl FnMut(&str, &Value)) {
    visit(path, node);
    for (name, property) in node["properties"].as_object().into_iter().flatten() {
        walk(&format!("{path}.{name}"), property, visit);
    }
    for keyword in ["items", "additionalProperties"] {
        if node[keyword].is_object() {
            walk(&format!("{path}[]"), &node[keyword], visit);
        }
    }
}

#[test]
fn crds_are_structural_and_preserve_unknown_spec_fields() {
    let kind = |crd: &Value| crd["spec"]["names"]["kind"].as_str().expect("a kind").to_owned();
    for crd in [CloudProfile::crd(), PrivateCloudProfile::crd(), Shoot::crd()] {
        let crd = serde_json::to_value(crd).expect("JSON");
        let mut preserved = Vec::new();
        walk(&kind(&crd), &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"], &mut |path, node| {
            let preserves_unknown = node["x-kubernetes-preserve-unknown-fields"] == true;
            let is_int_or_string = node["x-kubernetes-int-or-string"] == true;
            assert!(node["type"].is_string() || preserves_unknown || is_int_or_string, "{path} has no type: {node}");
            assert!(node.get("$ref").is_none() && node.get("oneOf").is_none(), "{path}: {node}");
            if preserves_unknown {
                preserved.push(path.to_owned());
            }
        });
        let spec = format!("{}.spec", kind(&crd));
        assert!(preserved.contains(&spec), "{spec} prunes unknown fields; preserved paths: {preserved:?}");
    }
}

#[test]
fn every_spec_field_has_size_limit() {
    for crd in [CloudProfile::crd(), PrivateCloudProfile::crd(), Shoot::crd()] {
        let crd = serde_json::to_value(crd).expect("JSON");
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        let mut checked = 0;
        walk("spec", schema, &mut |path, node| {
            let limit = match node["type"].as_str() {
                Some("string") => "maxLength",
                Some("array") => "maxItems",
                _ if node["additionalProperties"].is_object() => "maxProperties",
                _ if node["x-kubernetes-int-or-string"] == true => "maxLength",
                _ => return,
            };
            checked += 1;
            assert!(node[limit].as_u64().is_some_and(|max| max > 0), "{path} has no {limit}: {node}");
        });
        assert!(checked >= 15, "{checked}");
    }
}

#[test]
fn every_catalog_reason_is_documented() {
    let page = include_str!("../../../../docs/reference/reasons.md");
    let table = page.split("\n## ").find(|section| section.starts_with("CatalogReason")).expect("the table");
    let missing = |reason: &&CatalogReason| !table.contains(&format!("`{}`", reason.as_str()));
    assert_eq!(CatalogReason::ALL.iter().filter(missing).collect::<Vec<_>>(), Vec::<&CatalogReason>::new());
}
