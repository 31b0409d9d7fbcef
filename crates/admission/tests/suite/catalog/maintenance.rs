//! Tests the defaults, errors and warnings of a Shoot's maintenance.

use allotment_api::catalog::{MAINTENANCE_DEFAULTS, MAINTENANCE_REQUESTED, OPERATION_ANNOTATION};
use allotment_api::names::CLUSTER_UID;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use serde_json::json;

use super::fixture::*;

fn manifest() -> Value {
    shoot("s", on_central(), "1.30.1")
}

fn with(object: &Value, path: &str, field: serde_json::Value) -> Value {
    let mut object = object.clone();
    object.set(path, value(field));
    object
}

fn window(begin: &str, end: &str) -> Value {
    let window = json!({"begin": format!("{begin}0000+0000"), "end": format!("{end}0000+0000")});
    with(&manifest(), "spec.maintenance.timeWindow", window)
}

#[track_caller]
fn write(user: &str, old: &Value, new: &Value) -> (Value, String) {
    let (stored, warnings) = Fixture::default().profile(parent()).write(user, "Shoot", old, new).expect("accepted");
    (stored, warnings.join("\n"))
}

#[test]
fn new_shoot_gets_defaults_and_keeps_them_when_it_is_replaced() {
    let (created, warnings) = write("alice", &Value::Null, &manifest());
    let updates = value(json!({"kubernetesVersion": true, "machineImageVersion": true}));
    assert_eq!(created.field("spec.maintenance.autoUpdate"), &updates);
    assert!(created.text("spec.maintenance.timeWindow.begin").ends_with("0000+0000"));
    assert_eq!(warnings, "");
    assert_eq!(write("alice", &created, &manifest()).0, created);
    // An external API server can call the webhook twice.
    assert_eq!(write("alice", &Value::Null, &created).0, created);

    let partial = with(&manifest(), "spec.maintenance.autoUpdate", json!({"machineImageVersion": false}));
    let updates = value(json!({"kubernetesVersion": false, "machineImageVersion": false}));
    assert_eq!(write("alice", &Value::Null, &partial).0.field("spec.maintenance.autoUpdate"), &updates);
}

#[test]
fn update_that_omits_the_settings_keeps_the_window_and_the_refusals() {
    let refusals = json!({"kubernetesVersion": false, "machineImageVersion": false});
    let cautious = with(&window("15", "16"), "spec.maintenance.autoUpdate", refusals);
    let (created, _) = write("alice", &Value::Null, &cautious);
    let (replaced, _) = write("alice", &created, &manifest());
    assert_eq!(replaced.field("spec.maintenance"), cautious.field("spec.maintenance"));
}

#[test]
fn stored_exported_and_templated_shoots_get_no_defaults() {
    let stored = annotated(&manifest(), OPERATION_ANNOTATION, "maintain");
    let forged = annotated(&stored, MAINTENANCE_REQUESTED, "true");
    for (old, new) in [
        (&stored, with(&stored, "spec.purpose", json!("testing"))),
        (&stored, forged.clone()),
        (&Value::Null, with(&forged, "metadata.generation", json!(3))),
        (&Value::Null, with(&stored, "status.conditions", json!([{"type": "Scheduled"}]))),
    ] {
        let (written, _) = write("alice", old, &new);
        assert!(!written.has("spec.maintenance"), "{written}");
        for marker in [MAINTENANCE_DEFAULTS, MAINTENANCE_REQUESTED] {
            assert_eq!(written.entry("metadata.annotations", marker), None, "{written}");
        }
    }
    let templated = with(&window("00", "08"), "metadata.labels", json!({CLUSTER_UID: "u"}));
    assert!(!write("platform", &Value::Null, &templated).0.has("spec.maintenance.autoUpdate"));
}

#[test]
fn rejects_only_new_mistakes() {
    let fixture = Fixture::default().profile(parent());
    for (new, expected) in [
        (window("04", "03"), "swap begin and end"),
        (window("00", "08"), "must last from 30 minutes to 6 hours, but lasts 8h00m"),
        (with(&manifest(), "spec.maintenance.timewindow", json!({})), "use timeWindow"),
        (
            with(&manifest(), "spec.maintenence", json!({})),
            "spec.maintenence: Forbidden: unknown field; use maintenance",
        ),
        (with(&manifest(), "spec.timeWindow", json!({})), "move it into maintenance"),
        (with(&manifest(), "spec.maintenanceWindow", json!({})), "use maintenance"),
        (with(&manifest(), "spec.provider.maintenance", json!({})), "correct its indentation"),
        (with(&manifest(), "spec.kubernetes.maintenance", json!({})), "correct its indentation"),
        (with(&manifest(), "spec.networking.maintenance", json!({})), "correct its indentation"),
        (with(&manifest(), "spec.maintenance.autoUpdate", json!(false)), "autoUpdate: Invalid value: false"),
    ] {
        fixture.assert_denied("alice", "Shoot", &Value::Null, &new, &[expected]);
        fixture.assert_denied("alice", "Shoot", &window("00", "09"), &new, &[expected]);
        write("alice", &new, &with(&new, "spec.maintenance.confineSpecUpdateRollout", json!(false)));
    }
}

#[test]
fn export_with_a_stored_mistake_is_imported_with_a_warning() {
    let exported = with(&window("00", "10"), "metadata.generation", json!(3));
    let (_, warnings) = write("alice", &Value::Null, &exported);
    assert!(warnings.contains("but lasts 10h00m"), "{warnings}");
}

#[test]
fn confirms_a_new_operation_and_warns_about_what_has_no_effect() {
    let (requested, warnings) =
        write("alice", &manifest(), &annotated(&manifest(), OPERATION_ANNOTATION, "retry;maintain"));
    assert_eq!(requested.entry("metadata.annotations", MAINTENANCE_REQUESTED), Some("true"));
    assert!(
        warnings.contains("\"retry\" has no effect") && warnings.contains("maintain has no effect until"),
        "{warnings}"
    );
    let (withdrawn, _) = write("alice", &requested, &annotated(&requested, OPERATION_ANNOTATION, ""));
    assert_eq!(withdrawn.entry("metadata.annotations", MAINTENANCE_REQUESTED), None);

    let settings = json!({"confineSpecUpdateRollout": true, "autoRotation": {"credentials": {"sshKeypair": {}}},
        "autoUpdate": {"kubernetesVersion": true, "machineImageVersion": true}});
    let (_, warnings) = write("alice", &manifest(), &with(&manifest(), "spec.maintenance", settings));
    for text in ["confineSpecUpdateRollout: no", "autoRotation: no", "automatic-upgrades=true", "automaticImageUpdates"]
    {
        assert!(warnings.contains(text), "{warnings}");
    }
}
