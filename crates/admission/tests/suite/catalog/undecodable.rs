//! Tests admission when stored objects cannot be decoded.

use allotment_api::catalog::{CachedProfile, CloudProfile, Shoot};
use allotment_machinery::json::Value;

use super::fixture::*;

fn undecodable_shoot() -> Value {
    object("Shoot", "team", "odd", serde_json::json!({"cloudProfile": 5}))
}

fn undecodable_private() -> Value {
    object("PrivateCloudProfile", "team", "odd", serde_json::json!({"parent": 5}))
}

#[test]
fn undecodable_dependents_only_cause_warnings() {
    let fixture = Fixture::default().profile(parent()).private(private(types("large")));
    let fixture = fixture
        .undecodable::<Shoot>("Shoot", undecodable_shoot())
        .undecodable::<CachedProfile>("PrivateCloudProfile", undecodable_private());
    fixture.write("alice", "Shoot", &Value::Null, &shoot("s", on_mine(), "1.31.0")).expect("accepted");
    fixture.write("alice", "PrivateCloudProfile", &private(types("large")), &private(types("huge"))).expect("accepted");
    let mut spec = parent_spec();
    spec["kubernetes"]["versions"] = serde_json::json!([{"version": "1.31.0"}]);
    let dropped = object("CloudProfile", "", "central", spec);
    let (_, warnings) = fixture.write("root", "CloudProfile", &parent(), &dropped).expect("accepted");
    let expected = "spec: could not check whether these objects use a removed version: team/odd (cannot be read), team/odd (cannot be read)";
    assert!(warnings.iter().any(|text| text == expected), "{warnings:?}");
    let check_deletion = |kind: &str, object: Value, expect: &str| {
        let (_, warnings) = fixture.write("root", kind, &object, &Value::Null).expect("accepted");
        assert!(warnings.iter().any(|text| text.contains(expect)), "{warnings:?}");
    };
    check_deletion("PrivateCloudProfile", private(types("large")), "is used by Shoots odd (cannot be read)");
    let users = "is used by PrivateCloudProfiles team/mine and PrivateCloudProfiles team/odd (cannot be read) and Shoots team/odd \
                 (cannot be read)";
    check_deletion("CloudProfile", parent(), users);
}

#[test]
fn undecodable_profile_blocks_only_new_usage() {
    let mut spec = parent_spec();
    spec["regions"] = serde_json::json!("here");
    let odd = object("CloudProfile", "", "central", spec);
    let fixture = Fixture::default().undecodable::<CloudProfile>("CloudProfile", odd);
    let message = "spec.regions: invalid type: string \"here\", expected a sequence";
    fixture.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &shoot("s", on_central(), "1.31.0"),
        &["cannot be decoded", message],
    );
    fixture.assert_denied(
        "alice",
        "PrivateCloudProfile",
        &Value::Null,
        &private(types("large")),
        &["spec.parent: Invalid value: \"central\": the CloudProfile exists but cannot be decoded", message],
    );
    let stored = shoot("s", on_central(), "1.31.0");
    fixture.write("alice", "Shoot", &stored, &annotated(&stored, "a", "b")).expect("accepted");
    let mut same = stored.clone();
    let spec = same.get_mut("spec").and_then(Value::as_object_mut).expect("a spec");
    spec.insert("purpose", "evaluation");
    fixture.write("alice", "Shoot", &stored, &same).expect("accepted");

    let fixture = Fixture::default().profile(parent()).undecodable::<CachedProfile>(
        "PrivateCloudProfile",
        object("PrivateCloudProfile", "team", "mine", serde_json::json!({"parent": 5})),
    );
    fixture.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &shoot("s", on_mine(), "1.31.0"),
        &["PrivateCloudProfile \"mine\" exists but cannot be decoded (spec.parent: "],
    );
}
