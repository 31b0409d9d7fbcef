//! Tests catalog admission on an embedded landscape: permissions, stored objects and denials.
pub(crate) mod fixture;
mod races;

use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::Value;

use self::fixture::{Fixture, PROFILES, ROLES, Response, collection, large, object, private, shoot_spec};

#[tokio::test]
async fn shoot_can_use_new_machine_type_immediately() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.add_member().await;
    let spec = json!({"parent": "central", "machineTypes": (large())});
    let created = fixture
        .request("alice", "POST", &collection("team", "privatecloudprofiles"), private("mine", spec))
        .await
        .accepted();
    assert_eq!(created.at(&["metadata", "finalizers"]), Some(&json!(["allotment.dev/catalog"])));
    // The same write stores the status.
    assert_eq!(created.at(&["status", "observedGeneration"]), Some(&json!(1)));
    let types =
        created.at(&["status", "cloudProfile", "spec", "machineTypes"]).and_then(Value::as_array).expect("types");
    assert_eq!(
        types.iter().map(|item| item.get("name").and_then(Value::as_str)).collect::<Vec<_>>(),
        [Some("small"), Some("large")]
    );
    let uses = shoot_spec(json!({"kind": "PrivateCloudProfile", "name": "mine"}));
    let shoot =
        fixture.request("alice", "POST", &collection("team", "shoots"), object("Shoot", "s", uses)).await.accepted();
    assert_eq!(shoot.at(&["spec", "cloudProfileName"]), None);
}

#[tokio::test]
async fn profile_names_are_not_interpreted_as_paths() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.add_member().await;
    let (profiles, shoots) = (collection("team", "privatecloudprofiles"), collection("team", "shoots"));
    let spec = json!({"parent": "central", "machineTypes": (large())});
    fixture.request("alice", "POST", &profiles, private("mine", spec)).await.accepted();
    let rule = "a lowercase RFC 1123 subdomain";
    for spelling in ["?", "?x=1", "#x", "/", "/status", "%20", " "] {
        let (central, mine) = (format!("central{spelling}"), format!("mine{spelling}"));
        let other = private("other", json!({"parent": (central.as_str())}));
        fixture.request("alice", "POST", &profiles, other).await.rejected(422, &["spec.parent: ", rule]);
        for (kind, name) in [("CloudProfile", &central), ("PrivateCloudProfile", &mine)] {
            let uses = shoot_spec(json!({"kind": kind, "name": (name.as_str())}));
            let rejected = fixture.request("alice", "POST", &shoots, object("Shoot", "s", uses)).await;
            rejected.rejected(422, &["spec.cloudProfile.name: ", rule]);
        }
    }
}

#[tokio::test]
async fn versions_and_images_require_custom_verbs() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.add_member().await;
    let profiles = collection("team", "privatecloudprofiles");
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2027-01-01T00:00:00Z"}]});
    let spec = json!({"parent": "central", "kubernetes": (versions), "machineTypes": (large()),
        "machineImages": [{"name": "own", "versions": [{"version": "1.0.0"}]}]});
    let both = [
        "user \"alice\" is not allowed to modify .spec.kubernetes for \"privatecloudprofiles\"",
        "user \"alice\" is not allowed to modify .spec.machineImages for \"privatecloudprofiles\"",
    ];
    let denied = fixture.request("alice", "POST", &profiles, private("mine", spec.clone())).await.rejected(403, &both);
    assert!(!denied.text.contains("a bound rule"), "{}", denied.text);
    // The spelling in Gardener's design proposal grants nothing, and the denial points that out.
    let rule = json!({"apiGroups": [""], "resources": ["privatecloudprofile"], "verbs": ["modify-spec-kubernetes"]});
    fixture.post(ROLES, json!({"metadata": {"name": "source"}, "rules": [rule]})).await.accepted();
    fixture.bind("alice", "source").await;
    let hint = "a bound rule has apiGroups: [\"\"], resources: [\"privatecloudprofile\"]";
    fixture.request("alice", "POST", &profiles, private("mine", spec.clone())).await.rejected(403, &[hint]);
    // The built-in role grants the verbs.
    fixture.bind("alice", "privatecloudprofile-modify-special-fields").await;
    fixture.request("alice", "POST", &profiles, private("mine", spec.clone())).await.accepted();
    // The binding applies only to its namespace.
    fixture
        .request("alice", "POST", &collection("other", "privatecloudprofiles"), private("mine", spec))
        .await
        .rejected(403, &[]);
}

#[tokio::test]
async fn default_roles_grant_catalog_access() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.bind("ed", "edit").await;
    fixture.bind("vi", "view").await;
    let profiles = collection("team", "privatecloudprofiles");
    let new = private("mine", json!({"parent": "central", "machineTypes": (large())}));
    // Role aggregation is asynchronous.
    let edits = async {
        while fixture.request("ed", "POST", &profiles, new.clone()).await.code != 201 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), edits).await.expect("edit has the rule");
    let views = async {
        while fixture.request("vi", "GET", &format!("{profiles}/mine"), Value::Null).await.code != 200 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), views).await.expect("view has the rule");
    fixture.request("vi", "DELETE", &format!("{profiles}/mine"), Value::Null).await.rejected(403, &[]);
    for user in ["ed", "vi", "unbound-user"] {
        fixture.request(user, "GET", &format!("{PROFILES}/central"), Value::Null).await.accepted();
        fixture.request(user, "DELETE", &format!("{PROFILES}/central"), Value::Null).await.rejected(403, &[]);
    }
    // Admission denies status writes even if RBAC allows them.
    let rule =
        json!({"apiGroups": ["core.gardener.cloud"], "resources": ["privatecloudprofiles/status"], "verbs": ["*"]});
    fixture.post(ROLES, json!({"metadata": {"name": "status"}, "rules": [rule]})).await.accepted();
    fixture.bind("ed", "status").await;
    let forged = fixture
        .request("ed", "PATCH", &format!("{profiles}/mine/status"), json!({"status": {"observedGeneration": 7}}))
        .await;
    forged.rejected(403, &["only the platform may write the status of a PrivateCloudProfile"]);
}

#[tokio::test]
async fn preserves_unknown_fields() {
    let fixture = Fixture::new().await;
    // The API server normalizes numbers like Kubernetes. Admission must not change them again.
    let odd = r#"{"a":1.10,"b":1180591620717411303424,"c":[1e3,-0]}"#;
    let normalized = r#"{"a":1.1,"b":1.1805916207174113e+21,"c":[1000,0]}"#;
    let central = format!(
        r#"{{"apiVersion":"core.gardener.cloud/v1beta1","kind":"CloudProfile","metadata":{{"name":"central"}},"spec":{{"type":"local","providerConfig":{odd},"odd":{odd},
            "machineTypes":[{{"name":"small","cpu":"2","gpu":"0","memory":"8Gi","odd":{odd}}}]}}}}"#
    );
    fixture.request_raw("admin", "POST", PROFILES, central.as_bytes()).await.accepted();
    let stored = fixture.request("admin", "GET", &format!("{PROFILES}/central"), Value::Null).await.accepted();
    assert_eq!(stored.text.matches(normalized).count(), 3, "{}", stored.text);
    let mine = format!(
        r#"{{"apiVersion":"core.gardener.cloud/v1beta1","kind":"PrivateCloudProfile","metadata":{{"name":"mine"}},"spec":{{"parent":"central","machineTypes":[{{"name":"large","cpu":"2","gpu":"0",
            "memory":"8Gi","odd":{odd}}}]}}}}"#
    );
    let profiles = collection("team", "privatecloudprofiles");
    let created = fixture.request_raw("admin", "POST", &profiles, mine.as_bytes()).await.accepted();
    let spec = created.at(&["spec"]).expect("a spec").to_string();
    assert_eq!(spec.matches(normalized).count(), 1, "{spec}");
    let access = format!(
        r#"{{"apiVersion":"core.gardener.cloud/v1beta1","kind":"Shoot","metadata":{{"name":"s"}},"spec":{{"cloudProfile":{{"name":"central"}},"odd":{odd},"provider":{{"type":"local"}}}}}}"#
    );
    let shoot = fixture.request_raw("admin", "POST", &collection("team", "shoots"), access.as_bytes()).await.accepted();
    assert!(shoot.text.contains(normalized), "{}", shoot.text);
    assert_eq!(shoot.at(&["spec", "cloudProfile"]), Some(&json!({"kind": "CloudProfile", "name": "central"})));
}

#[tokio::test]
async fn writes_and_dry_runs_return_rendered_status() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    let profiles = collection("team", "privatecloudprofiles");
    fixture.post(&profiles, private("mine", json!({"parent": "central"}))).await.accepted();
    let change = json!({"spec": {"machineTypes": (large())}});
    let count = |response: &Response| {
        let types = response.at(&["status", "cloudProfile", "spec", "machineTypes"]).and_then(Value::as_array);
        (types.map(<[Value]>::len), response.at(&["status", "observedGeneration"]).and_then(Value::as_i64))
    };
    let path = format!("{profiles}/mine");
    let attempt = fixture.request("admin", "PATCH", &format!("{path}?dryRun=All"), change.clone()).await.accepted();
    assert_eq!(count(&attempt), (Some(2), Some(2)));
    assert_eq!(count(&fixture.request("admin", "GET", &path, Value::Null).await.accepted()), (Some(1), Some(1)));
    assert_eq!(count(&fixture.request("admin", "PATCH", &path, change).await.accepted()), (Some(2), Some(2)));
    // A status that the client sends is ignored.
    let forged = json!({"spec": {"machineTypes": null}, "status": {"observedGeneration": 9}});
    assert_eq!(count(&fixture.request("admin", "PATCH", &path, forged).await.accepted()), (Some(1), Some(3)));
}

#[tokio::test]
async fn admitted_status_needs_no_reconciliation() {
    let fixture = Fixture::new().await;
    let controllers = fixture.controllers();
    controllers.synced().await;
    fixture.parent().await;
    let profiles = collection("team", "privatecloudprofiles");
    let mut other = large();
    other.as_array_mut().expect("a list").push(json!({"name": "small", "cpu": "1", "gpu": "0", "memory": "8Gi"}));
    let created =
        fixture.post(&profiles, private("mine", json!({"parent": "central", "machineTypes": other}))).await.accepted();
    assert!(created.warnings.contains("spec.machineTypes[small]"), "{}", created.warnings);
    let path = format!("{profiles}/mine");
    // A new Shoot changes the status, which proves that the controller has reconciled the profile.
    let uses = shoot_spec(json!({"kind": "PrivateCloudProfile", "name": "mine"}));
    let before = fixture.request("admin", "GET", &path, Value::Null).await.accepted();
    assert_eq!(before.at(&["metadata", "resourceVersion"]), created.at(&["metadata", "resourceVersion"]));
    fixture.post(&collection("team", "shoots"), object("Shoot", "s", uses)).await.accepted();
    let in_use = async {
        loop {
            let now = fixture.request("admin", "GET", &path, Value::Null).await.accepted();
            if now.text.contains("Shoots s") {
                return now;
            }
            tokio::task::yield_now().await;
        }
    };
    let used = tokio::time::timeout(Duration::from_secs(20), in_use).await.expect("the status lists the Shoot");
    assert_eq!(used.at(&["status", "cloudProfile"]), created.at(&["status", "cloudProfile"]));
    // The write that resolves the conflict also clears it from the status.
    let change = json!({"spec": {"machineTypes": (large())}});
    let changed = fixture.request("admin", "PATCH", &path, change).await.accepted();
    assert_eq!(changed.at(&["status", "conflicts"]), None, "{}", changed.text);
    assert!(changed.text.contains("Shoots s"), "{}", changed.text);
    let idle = async {
        while !controllers.is_idle() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), idle).await.expect("the controllers become idle");
    let after = fixture.request("admin", "GET", &path, Value::Null).await.accepted();
    assert_eq!(after.at(&["metadata", "resourceVersion"]), changed.at(&["metadata", "resourceVersion"]));
}

#[tokio::test]
async fn denials_and_deletion_warnings_list_dependents() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    let profiles = collection("team", "privatecloudprofiles");
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2027-01-01T00:00:00Z"}]});
    let spec = json!({"parent": "central", "kubernetes": (versions), "machineTypes": (large())});
    fixture.post(&profiles, private("mine", spec)).await.accepted();
    fixture.post(&profiles, private("unused", json!({"parent": "central"}))).await.accepted();
    let uses = shoot_spec(json!({"kind": "PrivateCloudProfile", "name": "mine"}));
    fixture.post(&collection("team", "shoots"), object("Shoot", "s", uses.clone())).await.accepted();

    let path = format!("{PROFILES}/central");
    let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
    let rejected = fixture.request("admin", "PATCH", &path, dropped.clone()).await;
    rejected.rejected(422, &["is used by Shoots team/s", "1 PrivateCloudProfile invalid: team/mine"]);
    let deleted = fixture.request("admin", "DELETE", &path, Value::Null).await.accepted();
    assert!(deleted.warnings.contains("PrivateCloudProfiles team/mine, team/unused"), "{}", deleted.warnings);
    let still = fixture.request("admin", "GET", &path, Value::Null).await.accepted();
    assert!(still.at(&["metadata", "deletionTimestamp"]).is_some());
    fixture.post(&profiles, private("late", json!({"parent": "central"}))).await.rejected(422, &["is being deleted"]);

    let all = fixture.request("admin", "DELETE", &profiles, Value::Null).await.accepted();
    assert!(all.warnings.contains("PrivateCloudProfile \\\"mine\\\" is used by Shoots s"), "{}", all.warnings);
    assert!(!all.warnings.contains("unused"), "{}", all.warnings);
    fixture
        .post(&collection("team", "shoots"), object("Shoot", "late", uses))
        .await
        .rejected(422, &["is being deleted"]);
}

#[tokio::test]
async fn rejects_new_expiration_date_in_the_past() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2026-07-01T00:00:00Z"}]});
    let new = || private("mine", json!({"parent": "central", "kubernetes": (versions.clone())}));
    let profiles = collection("team", "privatecloudprofiles");
    fixture.post(&format!("{profiles}?dryRun=All"), new()).await.accepted();
    fixture.clock.advance(200 * 24 * 3600);
    fixture
        .post(&profiles, new())
        .await
        .rejected(422, &["spec.kubernetes.versions[1.30.1].expirationDate", "is in the past"]);
}

#[tokio::test]
async fn admission_applies_to_every_write_method() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.add_member().await;
    let profiles = collection("team", "privatecloudprofiles");
    let path = format!("{profiles}/mine");
    let created =
        fixture.request("alice", "POST", &profiles, private("mine", json!({"parent": "central"}))).await.accepted();
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2027-01-01T00:00:00Z"}]});
    let spec = json!({"parent": "central", "kubernetes": (versions.clone())});
    let mut replaced = created.body.clone();
    replaced.as_object_mut().expect("an object").insert("spec", spec.clone());
    let operations = json!([{"op": "add", "path": "/spec/kubernetes", "value": (versions)}]);
    let generated = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "PrivateCloudProfile",
        "metadata": {"generateName": "p-"}, "spec": (spec.clone())});
    let writes = [
        ("PUT", path.clone(), "application/json", replaced),
        ("PATCH", path.clone(), "application/json-patch+json", operations),
        (
            "PATCH",
            format!("{path}?fieldManager=tool&force=true"),
            "application/apply-patch+yaml",
            private("mine", spec.clone()),
        ),
        (
            "PATCH",
            format!("{profiles}/applied?fieldManager=tool"),
            "application/apply-patch+yaml",
            private("applied", spec),
        ),
        ("POST", profiles, "application/json", generated),
    ];
    let denied = "user \"alice\" is not allowed to modify .spec.kubernetes for \"privatecloudprofiles\"";
    for (method, path, media, body) in &writes {
        fixture.send("alice", method, path, media, &body.to_vec()).await.rejected(403, &[denied]);
    }
    fixture.bind("alice", "privatecloudprofile-modify-special-fields").await;
    for (method, path, media, body) in &writes {
        let written = fixture.send("alice", method, path, media, &body.to_vec()).await.accepted();
        assert_eq!(
            written.at(&["metadata", "finalizers"]),
            Some(&json!(["allotment.dev/catalog"])),
            "{method} {media}"
        );
        let rendered =
            written.at(&["status", "cloudProfile", "spec", "kubernetes", "versions"]).and_then(Value::as_array);
        let extended = rendered.and_then(|all| all.first()?.get("expirationDate")?.as_str());
        assert_eq!(extended, Some("2027-01-01T00:00:00Z"), "{method} {media}");
    }
}

#[tokio::test]
async fn lists_all_dependents_before_cache_sync() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    let (profiles, shoots) = (collection("team", "privatecloudprofiles"), collection("team", "shoots"));
    fixture.post(&profiles, private("mine", json!({"parent": "central", "machineTypes": (large())}))).await.accepted();
    let uses = shoot_spec(json!({"kind": "PrivateCloudProfile", "name": "mine"}));
    for number in 0..105 {
        fixture.post(&shoots, object("Shoot", &format!("s{number:03}"), uses.clone())).await.accepted();
    }
    let attempt =
        fixture.request("admin", "DELETE", &format!("{profiles}/mine?dryRun=All"), Value::Null).await.accepted();
    assert!(attempt.warnings.contains("s009 and 95 more"), "{}", attempt.warnings);
    let attempt =
        fixture.request("admin", "PATCH", &format!("{PROFILES}/central"), json!({"spec": {"kubernetes": null}})).await;
    attempt.rejected(422, &["team/s009 and 95 more"]);
}

#[tokio::test]
async fn manifest_can_be_reapplied_after_expiration() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.add_member().await;
    let path = format!("{}/mine", collection("team", "privatecloudprofiles"));
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2026-07-01T00:00:00Z"}]});
    let manifest = |name: &str| {
        let types = json!([{"name": (name), "cpu": "1", "gpu": "0", "memory": "1Gi"}]);
        json!({"spec": {"parent": "central", "kubernetes": (versions.clone()), "machineTypes": (types)}})
    };
    let spec = manifest("a").at(&["spec"]).expect("a spec").clone();
    fixture.post(&collection("team", "privatecloudprofiles"), private("mine", spec)).await.accepted();
    fixture.clock.advance(200 * 24 * 3600);
    for name in ["b", "b", "c", "d"] {
        let written = fixture.request("alice", "PATCH", &path, manifest(name)).await.accepted();
        assert_eq!(written.at(&["spec", "kubernetes"]), None, "{}", written.text);
        let removed = written.at(&["status", "removed"]).and_then(Value::as_array).unwrap_or_default();
        assert_eq!(removed.len(), 1, "the removal is reported: {}", written.text);
        assert_eq!(removed[0].get("removedAt"), Some(&json!("2026-07-20T00:00:00Z")), "once");
    }
}
