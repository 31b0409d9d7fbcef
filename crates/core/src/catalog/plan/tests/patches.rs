//! Tests that status updates omit the rendered profile if it is unchanged.

use super::*;

fn child_key() -> ObjectKey {
    ObjectKey::new("one", "own")
}

/// Returns a reconciled private profile with one conflict.
fn converged() -> Model {
    let mut model = Model::default();
    let machine = |cpu: &str| json!({"name": "m", "cpu": cpu, "gpu": "0", "memory": "8Gi"});
    let images = json!([{"name": "linux", "versions": [version("1.0.0", None)]}]);
    let versions = json!([version("1.31.0", None)]);
    let spec = json!({"type": "t", "machineTypes": [machine("2")], "machineImages": images, "kubernetes": {"versions": versions}});
    model.create(CLOUD, parent_key(), spec);
    model.create(PRIVATE, child_key(), json!({"parent": "central", "machineTypes": [machine("4")]}));
    model.converge(at(0));
    model
}

fn status(model: &Model) -> Value {
    model.read::<Value>(PRIVATE, &child_key()).expect("the object exists")["status"].clone()
}

/// Applies the status update that a change causes, and asserts whether it was a patch without the rendered profile.
fn check(model: &mut Model, change: &str, is_patch: bool) {
    let plan = decide_profile(&model.catalog(), &ProfileKey::Private(child_key()), at(1));
    let ProfilePlan::WriteStatus { write, .. } = &plan else { panic!("{change}: {plan:?}") };
    match &write.body {
        StatusBody::Whole(object) => assert!(!is_patch && object.contains("\"cloudProfile\":{"), "{change}: {object}"),
        StatusBody::AllButRendered(patch) => assert!(is_patch && !patch.contains("cloudProfile"), "{change}: {patch}"),
    }
    model.apply(&plan);
    model.converge(at(1));
    model.check_converged();
}

#[test]
fn sends_rendered_profile_only_when_changed() {
    let mut model = converged();
    let before = status(&model);
    model.create(SHOOT, ObjectKey::new("one", "s"), shoot_spec(PRIVATE, "own", "linux", "1.0.0"));
    check(&mut model, "new Shoot", true);
    let after = status(&model);
    assert_eq!(after["cloudProfile"], before["cloudProfile"]);
    assert_ne!(after["conditions"], before["conditions"]);
    assert_eq!(after["conditions"].as_array().map(Vec::len), Some(3), "a patch replaces the entire list: {after}");
    model.update(CLOUD, &parent_key(), |object| object["spec"]["volumeTypes"] = json!([{"name": "v", "class": "c"}]));
    check(&mut model, "new parent entry", false);
    assert!(status(&model)["cloudProfile"].to_string().contains("volumeTypes"));
}

#[test]
fn patch_clears_empty_fields() {
    let mut model = converged();
    assert_eq!(status(&model)["conflicts"].as_array().map(Vec::len), Some(1));
    model.update(PRIVATE, &child_key(), |object| object["spec"] = json!({"parent": "central"}));
    check(&mut model, "conflict resolved", true);
    assert_eq!(status(&model).get("conflicts"), None);
}

#[test]
fn replaces_wiped_or_modified_status() {
    let mut model = converged();
    let before = status(&model);
    type Corruption = (&'static str, fn(&mut Value));
    let corruptions: [Corruption; 4] = [
        ("no status", |object| drop(object.as_object_mut().expect("an object").remove("status"))),
        ("empty status", |object| object["status"] = json!({})),
        ("nothing rendered", |object| object["status"]["cloudProfile"] = Value::Null),
        ("modified rendered profile", |object| object["status"]["cloudProfile"]["spec"]["type"] = json!("other")),
    ];
    for (case, corrupt) in corruptions {
        model.update(PRIVATE, &child_key(), corrupt);
        check(&mut model, case, false);
        assert_eq!(status(&model)["cloudProfile"], before["cloudProfile"], "{case}");
    }
}
