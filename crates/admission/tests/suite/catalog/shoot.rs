//! Tests Shoot validation and the normalization of profile references.

use allotment_machinery::json::{Value, parse};

use super::fixture::*;

#[test]
fn stores_only_the_field_that_names_the_profile() {
    let fixture = Fixture::default().profile(parent()).private(private(serde_json::json!({})));
    let stored = |old: &Value, spec: serde_json::Value| {
        let mut new = shoot("s", on_central(), "1.30.1");
        let fields = new.get_mut("spec").and_then(Value::as_object_mut).expect("a spec");
        fields.remove("cloudProfile");
        for (name, text) in spec.as_object().expect("an object") {
            fields.insert(name.as_str(), value(text.clone()));
        }
        let (written, _) = fixture.write("alice", "Shoot", old, &new).expect("accepted");
        serde_json::json!([
            written.at(&["spec", "cloudProfile"]).map(typed::<serde_json::Value>),
            written.at(&["spec", "cloudProfileName"]).and_then(Value::as_str)
        ])
    };
    let by_name = serde_json::json!([null, "central"]);
    let by_reference = serde_json::json!([on_central(), null]);
    let both = serde_json::json!({"cloudProfile": on_central(), "cloudProfileName": "central"});
    assert_eq!(stored(&Value::Null, serde_json::json!({"cloudProfileName": "central"})), by_name);
    assert_eq!(stored(&Value::Null, serde_json::json!({"cloudProfile": {"name": "central"}})), by_reference);
    assert_eq!(stored(&Value::Null, both.clone()), by_reference);
    let with_both = value(serde_json::json!({"metadata": {"name": "s"}, "spec": both}));
    assert_eq!(stored(&with_both, both), serde_json::json!([on_central(), "central"]));
    assert_eq!(
        stored(&Value::Null, serde_json::json!({"cloudProfile": on_mine()})),
        serde_json::json!([on_mine(), null])
    );
    let legacy = shoot("s", on_central(), "1.30.1");
    assert_eq!(
        stored(&legacy, serde_json::json!({"cloudProfile": on_mine(), "cloudProfileName": "central"})),
        serde_json::json!([on_mine(), null])
    );
    assert_eq!(
        stored(
            &shoot("s", on_mine(), "1.30.1"),
            serde_json::json!({"cloudProfile": on_mine(), "cloudProfileName": "central"})
        ),
        by_name
    );

    let mut conflicting = shoot("s", on_mine(), "1.30.1");
    conflicting.get_mut("spec").and_then(Value::as_object_mut).expect("a spec").insert("cloudProfileName", "central");
    fixture.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &conflicting,
        &["spec.cloudProfile.name", "set only one of them"],
    );
}

#[test]
fn requires_live_profile() {
    let fixture =
        Fixture::default().profile(terminating(&parent())).private(terminating(&private(serde_json::json!({}))));
    let new = |profile: serde_json::Value| shoot("s", profile, "1.30.1");
    fixture.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &new(on_central()),
        &["spec.cloudProfile.name", "CloudProfile \"central\" is being deleted"],
    );
    fixture.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &new(on_mine()),
        &["PrivateCloudProfile \"mine\" is being deleted"],
    );
    let none = Fixture::default().private(private(serde_json::json!({})));
    none.assert_denied("alice", "Shoot", &Value::Null, &new(on_central()), &["there is no CloudProfile of that name"]);
    none.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &new(on_mine()),
        &["its parent CloudProfile \"central\" does not exist"],
    );
    none.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &new(serde_json::json!({"kind": "PrivateCloudProfile", "name": "x"})),
        &["no PrivateCloudProfile of that name in namespace \"team\""],
    );
    none.assert_denied(
        "alice",
        "Shoot",
        &Value::Null,
        &new(serde_json::json!({"kind": "Seed", "name": "x"})),
        &["spec.cloudProfile.kind: Unsupported value"],
    );
}

#[test]
fn unchanged_fields_stay_valid_without_profile() {
    let old = shoot("s", on_central(), "1.29.0");
    let mut relabelled = old.clone();
    relabelled.get_mut("spec").and_then(Value::as_object_mut).expect("a spec").insert("purpose", "testing");
    for fixture in
        [Fixture::default(), Fixture::default().profile(parent()), Fixture::default().profile(terminating(&parent()))]
    {
        assert!(fixture.write("alice", "Shoot", &old, &relabelled).is_ok());
        assert!(fixture.write("alice", "Shoot", &old, &Value::Null).is_ok());
    }
    let newer = shoot("s", on_central(), "1.31.0");
    assert!(Fixture::default().profile(parent()).write("alice", "Shoot", &old, &newer).is_ok());
    Fixture::default().assert_denied(
        "alice",
        "Shoot",
        &old,
        &newer,
        &["there is no CloudProfile of that name, so spec.kubernetes.version cannot be changed"],
    );
    let unknown = shoot("s", on_central(), "1.28.0");
    Fixture::default().profile(parent()).assert_denied("alice", "Shoot", &old, &unknown, &["spec.kubernetes.version"]);
    let error = Fixture::default().profile(parent()).write_at(
        "2026-07-01T00:00:00Z",
        "alice",
        "Shoot",
        "",
        &Value::Null,
        &shoot("s", on_central(), "1.30.1"),
    );
    assert!(error.expect_err("expired").to_string().contains("version 1.30.1 expired on 2026-06-01T00:00:00Z"));
}

#[test]
fn switching_profiles_requires_same_parent_and_used_entries() {
    let mut second = parent_spec();
    second["machineTypes"][0]["name"] = serde_json::json!("other");
    let sibling = object("PrivateCloudProfile", "team", "sibling", serde_json::json!({"parent": "central"}));
    let foreign = object("PrivateCloudProfile", "team", "foreign", serde_json::json!({"parent": "second"}));
    let fixture = Fixture::default()
        .profile(parent())
        .profile(object("CloudProfile", "", "second", second))
        .private(private(types("large")))
        .private(sibling)
        .private(foreign);
    let on = |kind: &str, name: &str| serde_json::json!({"kind": kind, "name": name});
    let named = |profile: serde_json::Value| shoot("s", profile, "1.30.1");
    let (parent, mine, sibling) =
        (on("CloudProfile", "central"), on("PrivateCloudProfile", "mine"), on("PrivateCloudProfile", "sibling"));
    for (from, to) in [(&parent, &mine), (&mine, &parent), (&mine, &sibling)] {
        assert!(fixture.write("alice", "Shoot", &named(from.clone()), &named(to.clone())).is_ok(), "{from} {to}");
    }
    for to in [on("CloudProfile", "second"), on("PrivateCloudProfile", "foreign")] {
        let expect = ["spec.cloudProfile.name", "root CloudProfile \"central\"", "root CloudProfile \"second\""];
        fixture.assert_denied("alice", "Shoot", &named(mine.clone()), &named(to), &expect);
    }
    let large = |profile: &serde_json::Value| {
        let text = shoot("s", profile.clone(), "1.30.1").to_string().replace("\"small\"", "\"large\"");
        parse(text.as_bytes()).expect("JSON")
    };
    fixture.assert_denied("alice", "Shoot", &large(&mine), &large(&sibling), &["machine type \"large\"", "sibling"]);
    // A write that changes only the legacy field is a change of the reference.
    let mut by_legacy = shoot("s", on_central(), "1.30.1");
    by_legacy.get_mut("spec").and_then(Value::as_object_mut).expect("a spec").insert("cloudProfileName", "second");
    fixture.assert_denied("alice", "Shoot", &shoot("s", on_central(), "1.30.1"), &by_legacy, &["cannot change"]);
}

#[test]
fn rejects_new_shoot_when_parent_is_terminating() {
    let fixture = Fixture::default().profile(terminating(&parent())).private(private(serde_json::json!({})));
    let expect = ["CloudProfile \"central\", the parent of PrivateCloudProfile \"mine\", is being deleted"];
    fixture.assert_denied("alice", "Shoot", &Value::Null, &shoot("s", on_mine(), "1.31.0"), &expect);
    // Existing Shoots can still be updated.
    let (old, new) = (shoot("s", on_mine(), "1.30.1"), shoot("s", on_mine(), "1.31.0"));
    assert!(fixture.write("alice", "Shoot", &old, &new).is_ok());
}

/// Returns invalid names that would resolve to `name` or another object in a URL path.
fn invalid_names(name: &str) -> Vec<String> {
    let suffixes = ["?", "?x=1", "#x", "/", "/status", " ", "\n"].map(|suffix| format!("{name}{suffix}"));
    let first = name.bytes().next().expect("a name");
    let others = [format!("%{first:x}{}", &name[1..]), format!("../team/{name}"), ".".to_owned(), "..".to_owned()];
    suffixes.into_iter().chain(others).collect()
}

#[test]
fn rejects_new_invalid_profile_names() {
    let fixture = Fixture::default().profile(parent()).private(private(serde_json::json!({})));
    let rule = "a lowercase RFC 1123 subdomain must consist of";
    for name in invalid_names("central") {
        let new = shoot("s", serde_json::json!({"name": name}), "1.30.1");
        let expect = [format!("spec.cloudProfile.name: Invalid value: {name:?}: {rule}")];
        fixture.assert_denied("alice", "Shoot", &Value::Null, &new, &[&expect[0]]);
        let mut by_legacy = new.clone();
        let spec = by_legacy.get_mut("spec").and_then(Value::as_object_mut).expect("a spec");
        spec.remove("cloudProfile");
        spec.insert("cloudProfileName", name.as_str());
        let expect = [format!("spec.cloudProfileName: Invalid value: {name:?}: {rule}")];
        fixture.assert_denied("alice", "Shoot", &Value::Null, &by_legacy, &[&expect[0]]);

        // An object that was stored without admission can still be updated and deleted.
        assert!(fixture.write("alice", "Shoot", &new, &without_finalizers(&new)).is_ok(), "{name}");
        assert!(fixture.write("alice", "Shoot", &new, &Value::Null).is_ok(), "{name}");
        let mut relabelled = new.clone();
        relabelled.get_mut("spec").and_then(Value::as_object_mut).expect("a spec").insert("purpose", "testing");
        assert!(fixture.write("alice", "Shoot", &new, &relabelled).is_ok(), "{name}");

        let own = object("PrivateCloudProfile", "team", "other", serde_json::json!({"parent": name}));
        let expect = format!("spec.parent: Invalid value: {name:?}: {rule}");
        fixture.assert_denied("alice", "PrivateCloudProfile", &Value::Null, &own, &[&expect]);
        assert!(fixture.write("alice", "PrivateCloudProfile", &own, &Value::Null).is_ok(), "{name}");
        assert!(fixture.write("platform", "PrivateCloudProfile", &own, &without_finalizers(&own)).is_ok(), "{name}");
    }
    for name in invalid_names("mine") {
        let profile = serde_json::json!({"kind": "PrivateCloudProfile", "name": name});
        let expect = format!("spec.cloudProfile.name: Invalid value: {name:?}: {rule}");
        fixture.assert_denied("alice", "Shoot", &Value::Null, &shoot("s", profile, "1.30.1"), &[&expect]);
    }
}
