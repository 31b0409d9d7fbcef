//! Tests that a pool with a partial image version keeps a match that its machines can run.

use super::*;
use crate::catalog::{dropped_in_use, withdraws_runnable_image};

fn entry(name: &str, architecture: &str, day: Option<i64>) -> Value {
    let mut entry = version(name, day);
    entry["architectures"] = json!([architecture]);
    entry
}

fn images(versions: &[Value]) -> Value {
    json!([{"name": "suse", "versions": versions}])
}

fn machine_types(architecture: &str) -> Value {
    json!([{"name": "m", "cpu": "2", "gpu": "0", "memory": "8Gi", "architecture": architecture}])
}

fn mixed_versions() -> [Value; 3] {
    [entry("15.3.0", "arm64", Some(1)), entry("15.4.0", "arm64", Some(2)), entry("15.5.0", "amd64", None)]
}

/// Returns the versions that remain in the profile of kind `owner`. The Shoot uses the profile of kind `used`, which
/// also defines its machine type.
fn remaining(owner: &str, used: &str, architecture: &str, requested: &str) -> Vec<String> {
    let key = |kind: &str| if kind == CLOUD { parent_key() } else { ObjectKey::new("one", "own") };
    let mut model = Model::default();
    model.create(CLOUD, key(CLOUD), json!({"type": "t"}));
    model.create(PRIVATE, key(PRIVATE), json!({"parent": "central"}));
    model.update(CLOUD, &key(CLOUD), |object| {
        object["metadata"]["annotations"] = json!({REMOVE_EXPIRED_VERSIONS: "true"});
    });
    model.update(owner, &key(owner), |object| object["spec"]["machineImages"] = images(&mixed_versions()));
    model.update(used, &key(used), |object| object["spec"]["machineTypes"] = machine_types(architecture));
    model.create(SHOOT, ObjectKey::new("one", "s"), shoot_spec(used, &key(used).name, "suse", requested));
    model.converge(at(5));
    let profile: Value = model.read(owner, &key(owner)).expect("the object exists");
    let versions = profile["spec"]["machineImages"][0]["versions"].as_array().expect("a list");
    versions.iter().map(|entry| entry["version"].as_str().expect("a string").to_owned()).collect()
}

#[test]
fn keeps_expired_match_only_for_pool_that_needs_it() {
    for (owner, used) in [(CLOUD, CLOUD), (CLOUD, PRIVATE), (PRIVATE, PRIVATE)] {
        for requested in ["15", ""] {
            let case = format!("{requested:?} from {owner} through {used}");
            assert_eq!(remaining(owner, used, "arm64", requested), ["15.4.0", "15.5.0"], "{case}");
            assert_eq!(remaining(owner, used, "amd64", requested), ["15.5.0"], "{case}");
        }
    }
}

#[test]
fn detects_removal_of_last_runnable_match() {
    let profile = |versions: &[Value]| -> CloudProfileSpec {
        let spec = json!({"type": "t", "machineImages": images(versions), "machineTypes": machine_types("arm64")});
        serde_json::from_value(spec).expect("a spec")
    };
    let shoot = json!({"metadata": {"name": "s"}, "spec": shoot_spec(CLOUD, "central", "suse", "15")});
    let shoot = CachedShoot::read(&serde_json::from_value::<Shoot>(shoot).expect("a Shoot"));
    let (all, requested) = (mixed_versions(), VersionKey::Image("suse", "15"));
    assert!(!withdraws_runnable_image(&profile(&all), &profile(&all[1..]), &shoot, &requested));
    assert!(withdraws_runnable_image(&profile(&all), &profile(&all[2..]), &shoot, &requested));

    let users = |remaining: &[Value]| {
        let lost =
            dropped_in_use(&profile(&all), &profile(remaining), [("a", &shoot), ("b", &shoot)], |_, _, _| false, true);
        Vec::from_iter(lost.into_values().flatten())
    };
    assert!(users(&all[1..]).is_empty());
    assert_eq!(users(&all[2..]), ["a", "b"]);
}
