//! Checks that dry runs and simulation lose no field. The objects are generated from the CRDs' schemas.

use allotment_api::releases::cluster_version_crd;
use allotment_api::requests::{self};
use allotment_core::requests::{Forecast, Object, RequestIndex, WhatIf, WhatIfOutcome, forecast};
use allotment_core::write::{Body, Kind, ObjectKey, Write};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::calls::dry_run::manifest_of;

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

#[test]
fn every_field_survives_dry_runs_and_simulation() {
    for kind in [
        Kind::AccessRequest,
        Kind::Cluster,
        Kind::ClusterProvider,
        Kind::ClusterRequest,
        Kind::ClusterRequestGrant,
        Kind::Purpose,
    ] {
        let (object, mut simulation) = (complete_object(kind.as_str()), WhatIf::new(RequestIndex::new(), NOW));
        let key = ObjectKey::of(&decode(&object["metadata"]));
        let label = json!({"metadata": {"labels": {"a": "b"}}});
        for write in [
            Write::Create { kind, key: key.clone(), object: Body::from(&object) },
            Write::PatchStatus { kind, key: key.clone(), patch: Body::from(&object) },
            Write::Patch { kind, key: key.clone(), patch: Body::from(&label) },
        ] {
            simulation.apply_write(&write).unwrap();
        }
        let stored = simulation.object(kind, &key).unwrap();
        for part in ["spec", "status"] {
            assert_eq!(stored[part], object[part], "simulated {part} of {kind:?}");
        }
    }

    // One field at a time, because a denial for one field would hide the effect of the others.
    for (field, value) in complete_object("ClusterRequest")["spec"].as_object().unwrap() {
        schedule(&json!({"purposes": ["x"], field: value}));
    }
}

#[test]
fn simulated_request_for_nodes_needs_a_profile_with_nodes() {
    assert_eq!(schedule(&json!({"purposes": ["x"]})), None);
    assert_eq!(schedule(&json!({"purposes": ["x"], "nodes": 1})).as_deref(), Some("NoProfileWithTrait"));
}

/// Checks that a dry run and a simulation keep a request's spec and agree. Returns the reason unless it is granted.
fn schedule(spec: &Value) -> Option<String> {
    let profile = json!({"name": "x", "supportedVersions": [{"version": "1.36.0"}]});
    let provider =
        json!({"metadata": {"name": "x"}, "spec": {"package": "x"}, "status": {"ready": true, "profiles": [profile]}});
    let purpose = json!({"metadata": {"name": "x"}, "spec": {"namespace": "x"}});
    let mut index = RequestIndex::new();
    index.apply(Object::Namespace { name: "x".to_owned(), labels: [].into() });
    index.apply(Object::Provider(decode::<requests::ClusterProvider>(&provider).into()));
    index.apply(Object::Purpose(decode::<requests::Purpose>(&purpose).into()));

    let mut simulation = WhatIf::new(index.clone(), NOW);
    let key = simulation.add_requests("x", "x", &decode(spec), 1).remove(0);
    simulation.run().unwrap();
    let stored = simulation.object(Kind::ClusterRequest, &key).unwrap();
    assert_eq!(stored["spec"], *spec, "simulation");

    let mut manifest = manifest_of(&decode(&stored));
    assert_eq!(manifest["spec"], *spec, "dry run");
    manifest["metadata"] = json!({"namespace": "x"});
    match (forecast(&index, &decode(&manifest), NOW), simulation.outcome(&key)) {
        (Forecast::NewCluster { .. }, WhatIfOutcome::Granted { .. }) => {
            assert!(stored["status"]["granted"].is_object(), "{stored}");
            None
        }
        (Forecast::Refused(refusal), WhatIfOutcome::Refused { reason, .. }) if reason == refusal.reason_code() => {
            Some(reason)
        }
        outcomes => panic!("the dry run and the simulation of {spec} differ: {outcomes:?}"),
    }
}

/// Returns an object that sets every field of its CRD.
fn complete_object(kind: &str) -> Value {
    let mut crds = requests::crds().into_iter().chain([cluster_version_crd()]).map(|crd| crd.spec);
    let crd = crds.find(|crd| crd.names.kind == kind).unwrap();
    let mut object = sample(&json!(crd.versions[0].schema)["openAPIV3Schema"]);
    object["apiVersion"] = json!(format!("{}/{}", crd.group, crd.versions[0].name));
    object["kind"] = json!(kind);
    object["metadata"] = json!({"name": "x"});
    if crd.scope == "Namespaced" {
        object["metadata"]["namespace"] = json!("x");
    }
    object
}

/// Returns a value that is not empty, so that serialization does not omit it.
fn sample(schema: &Value) -> Value {
    if let Some(values) = schema["enum"].as_array() {
        return values.iter().rfind(|value| !value.is_null()).unwrap().clone();
    }
    if let Some(properties) = schema["properties"].as_object() {
        return properties.iter().map(|(name, schema)| (name.clone(), sample(schema))).collect();
    }
    match schema["type"].as_str() {
        Some("object") => json!({"x": sample(&schema["additionalProperties"])}),
        Some("array") => json!([sample(&schema["items"])]),
        Some("boolean") => json!(true),
        Some("integer") => json!(2),
        Some("number") => json!(2.5),
        _ if schema["format"] == "date-time" => json!("2030-01-01T00:00:00Z"),
        _ => json!("x"),
    }
}

fn decode<T: DeserializeOwned>(value: &Value) -> T {
    T::deserialize(value).unwrap()
}
