//! Admission of CloudProfiles, PrivateCloudProfiles and Shoots.

use allotment_api::catalog::{CloudProfile, PrivateCloudProfile, Shoot};
use k8s_openapi::api::rbac::v1::{ClusterRole, RoleBinding};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::admission::send;
use crate::harness::{
    LEADER_MESSAGE, Server, TIMEOUT, TestEnv, allot, client, create, create_namespace, external_only, impersonate,
    kube_apiserver_in_soak, wait_for, wait_for_deletion,
};

const PROFILES: &str = "/apis/core.gardener.cloud/v1beta1/cloudprofiles";

fn collection_path(namespace: &str, plural: &str) -> String {
    format!("/apis/core.gardener.cloud/v1beta1/namespaces/{namespace}/{plural}")
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn central() -> Value {
    let spec = json!({"type": "local",
        "kubernetes": {"versions": [{"version": "1.30.1", "expirationDate": "2099-01-01T00:00:00Z"}, {"version": "1.31.0"}]},
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0"}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}],
        "regions": [{"name": "here"}]});
    object("CloudProfile", "central", spec)
}

fn large() -> Value {
    json!([{"name": "large", "cpu": "16", "gpu": "0", "memory": "64Gi"}])
}

fn shoot(name: &str, profile: Value) -> Value {
    crate::garden::deletable(object(
        "Shoot",
        name,
        json!({"cloudProfile": profile, "region": "here", "kubernetes": {"version": "1.30.1"},
        "provider": {"type": "local", "workers": [
            {"name": "w", "machine": {"type": "large", "image": {"name": "linux", "version": "1.0.0"}}}]}}),
    ))
}

/// Binds a user to a ClusterRole in namespace `team`.
async fn bind(admin: &Client, user: &str, role: &str) {
    create(
        &Api::<RoleBinding>::namespaced(admin.clone(), "team"),
        json!({"metadata": {"name": format!("{user}-{role}")},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}]}),
    )
    .await;
}

/// Sends a request that must succeed. Retries on 403, because a new binding takes a moment to apply.
async fn accepted(client: &Client, method: &str, path: &str, body: &Value) -> (String, Value) {
    let mut last = Value::Null;
    let retry = async {
        loop {
            let response = send(client, method, path, body).await;
            match response.code {
                200..300 => return (response.warnings, response.body),
                403 => last = response.body,
                code => panic!("{method} {path}: {code} {}", response.body),
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    let result = tokio::time::timeout(TIMEOUT, retry).await;
    result.unwrap_or_else(|_| panic!("{method} {path} is still forbidden: {last}"))
}

#[track_caller]
fn assert_message(body: &Value, expect: &[&str]) {
    let message = body["message"].as_str().unwrap_or_default();
    for part in expect {
        assert!(message.contains(part), "{part:?} is not in {message}");
    }
}

#[tokio::test]
async fn enforces_permissions_validation_and_deletion_protection() {
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let (_, created) = accepted(&admin, "POST", PROFILES, &central()).await;
    assert_eq!(created["metadata"]["finalizers"], json!(["allotment.dev/catalog"]));
    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let alice = impersonate(&kubeconfig, "alice").await;
    bind(&admin, "alice", "edit").await;

    // A Shoot can use a profile immediately after it is created.
    let profiles = collection_path("team", "privatecloudprofiles");
    let manifest = object("PrivateCloudProfile", "mine", json!({"parent": "central", "machineTypes": large()}));
    let (_, created) = accepted(&alice, "POST", &profiles, &manifest).await;
    assert_eq!(created["metadata"]["finalizers"], json!(["allotment.dev/catalog"]));
    let uses = json!({"kind": "PrivateCloudProfile", "name": "mine"});
    let shoots = collection_path("team", "shoots");
    let response = send(&alice, "POST", &shoots, &shoot("s", uses.clone())).await;
    assert_eq!(response.code, 201, "{}", response.body);
    let private = Api::<PrivateCloudProfile>::namespaced(admin.clone(), "team");
    wait_for(&private, "mine", |profile| {
        let rendered = profile.status.as_ref().and_then(|status| status.cloud_profile.as_ref());
        rendered.is_some_and(|rendered| rendered.spec.machine_types.len() == 2)
    })
    .await;

    // Some fields require custom RBAC verbs.
    let path = format!("{profiles}/mine");
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2100-01-01T00:00:00Z"}]});
    let protected = json!({"spec": {"kubernetes": versions, "machineImages": [{"name": "own", "versions": [{"version": "1.0.0"}]}]}});
    let denied = send(&alice, "PATCH", &path, &protected).await;
    assert_eq!(denied.code, 403, "{}", denied.body);
    let both = [
        "user \"alice\" is not allowed to modify .spec.kubernetes for \"privatecloudprofiles\"",
        "user \"alice\" is not allowed to modify .spec.machineImages for \"privatecloudprofiles\"",
        "verbs: [\"modify-spec-kubernetes\"]",
    ];
    assert_message(&denied.body, &both);
    let types =
        json!({"spec": {"machineTypes": [large()[0], {"name": "small", "cpu": "1", "gpu": "0", "memory": "8Gi"}]}});
    let (warnings, _) = accepted(&alice, "PATCH", &path, &types).await;
    assert!(warnings.contains("spec.machineTypes[small]"), "{warnings}");
    bind(&admin, "alice", "privatecloudprofile-modify-special-fields").await;
    accepted(&alice, "PATCH", &path, &protected).await;

    // Invalid specs are rejected with the field path.
    let cases = [
        ("unknown parent", json!({"parent": "nowhere"}), "spec.parent", "no CloudProfile of that name"),
        ("two levels", json!({"parent": "mine"}), "spec.parent", "multi-level inheritance is not supported"),
        ("inherited", json!({"parent": "central", "providerConfig": {}}), "spec.providerConfig", "is inherited"),
        (
            "malformed date",
            json!({"parent": "central", "kubernetes": {"versions": [{"version": "1.30.1", "expirationDate": "2099-08-8T00:00:00Z"}]}}),
            "spec.kubernetes.versions[1.30.1].expirationDate",
            "2099-08-08T00:00:00Z",
        ),
    ];
    for (name, spec, field, expect) in cases {
        let response = send(&alice, "POST", &profiles, &object("PrivateCloudProfile", "x", spec)).await;
        assert_eq!(
            (response.code, &response.body["details"]["causes"][0]["field"]),
            (422, &json!(field)),
            "{name}: {}",
            response.body
        );
        assert_message(&response.body, &[expect]);
    }
    let mut forged = object("PrivateCloudProfile", "x", json!({"parent": "central"}));
    forged["metadata"]["annotations"] = json!({"allotment.dev/removed-versions": "[]"});
    let (warnings, created) = accepted(&alice, "POST", &profiles, &forged).await;
    assert!(warnings.contains("metadata.annotations[allotment.dev/removed-versions]"), "{warnings}");
    let kept = created["metadata"]["annotations"].get("allotment.dev/removed-versions");
    assert_eq!(kept, None, "the forged annotation must be dropped");
    accepted(&alice, "DELETE", &format!("{profiles}/x"), &Value::Null).await;
    let response =
        send(&alice, "PATCH", &format!("{shoots}/s"), &json!({"spec": {"kubernetes": {"version": "1.29.0"}}})).await;
    assert_eq!(
        (response.code, &response.body["details"]["causes"][0]["field"]),
        (422, &json!("spec.kubernetes.version"))
    );

    // All users can read CloudProfiles. A change that would break dependents is rejected, and names them.
    let (_, read) = accepted(&alice, "GET", &format!("{PROFILES}/central"), &Value::Null).await;
    assert_eq!(read["spec"]["type"], "local");
    let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
    let response = send(&admin, "PATCH", &format!("{PROFILES}/central"), &dropped).await;
    assert_eq!(response.code, 422, "{}", response.body);
    assert_message(&response.body, &["is used by Shoots team/s", "1 PrivateCloudProfile invalid: team/mine"]);

    // Deletion waits for dependents, and names them in a warning.
    let response = send(&alice, "DELETE", &path, &json!({})).await;
    assert_eq!(response.code, 200, "{}", response.body);
    assert!(response.warnings.contains("is used by Shoots s"), "{}", response.warnings);
    let late = send(&alice, "POST", &shoots, &shoot("late", uses)).await;
    assert_eq!(late.code, 422, "{}", late.body);
    assert_message(&late.body, &["is being deleted"]);
    // A terminating profile is still validated, and its finalizer is protected.
    let moved = send(&alice, "PATCH", &path, &json!({"spec": {"parent": "other"}})).await;
    assert_eq!(moved.code, 422, "{}", moved.body);
    let unfinalized = send(&alice, "PATCH", &path, &json!({"metadata": {"finalizers": null}})).await;
    assert_eq!(unfinalized.code, 403, "{}", unfinalized.body);
    assert_message(&unfinalized.body, &["is used by Shoots s"]);
    accepted(&alice, "DELETE", &format!("{shoots}/s"), &json!({})).await;
    wait_for_deletion(&private, "mine").await;
    accepted(&admin, "DELETE", &format!("{PROFILES}/central"), &json!({})).await;
    wait_for_deletion(&Api::<CloudProfile>::all(admin), "central").await;
}

#[tokio::test]
async fn shoot_accepts_both_profile_reference_fields() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    accepted(&admin, "POST", PROFILES, &central()).await;
    let odd = r#"{"a":1.5,"b":1099511627776}"#;
    let text = format!(
        r#"{{"apiVersion":"core.gardener.cloud/v1beta1","kind":"Shoot","metadata":{{"name":"s"}},"spec":{{"cloudProfileName":"central","odd":{odd},"provider":{{"type":"local"}}}}}}"#
    );
    let (_, created) =
        accepted(&admin, "POST", &collection_path("team", "shoots"), &serde_json::from_str(&text).expect("JSON")).await;
    assert_eq!(created["spec"]["cloudProfile"], json!(null));
    assert_eq!(created["spec"]["cloudProfileName"], "central");
    assert_eq!(created["spec"]["odd"]["b"], json!(1_099_511_627_776_i64));
    let inconsistent = json!({"spec": {"cloudProfileName": "other"}});
    let response = send(&admin, "PATCH", &format!("{}/s", collection_path("team", "shoots")), &inconsistent).await;
    assert_eq!(response.code, 422, "{}", response.body);
}

#[tokio::test]
async fn managers_of_the_two_profile_reference_fields_conflict() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    accepted(&admin, "POST", PROFILES, &central()).await;
    let mine = object("PrivateCloudProfile", "mine", json!({"parent": "central"}));
    accepted(&admin, "POST", &collection_path("team", "privatecloudprofiles"), &mine).await;
    let shoots = Api::<Shoot>::namespaced(admin, "team");
    let legacy = json!({"cloudProfileName": "central"});
    let parent = json!({"cloudProfile": {"kind": "CloudProfile", "name": "central"}});
    let private = json!({"cloudProfile": {"kind": "PrivateCloudProfile", "name": "mine"}});
    let both = json!({"cloudProfile": private["cloudProfile"], "cloudProfileName": "central"});
    // Manager, manifest, force, and the resulting profile or status code.
    let steps = [
        ("a", &legacy, false, Ok("central")),
        ("b", &private, false, Err(409)),
        // A repeated apply keeps the ownership.
        ("a", &legacy, false, Ok("central")),
        ("b", &private, false, Err(409)),
        ("b", &private, true, Ok("mine")),
        ("a", &legacy, false, Err(409)),
        ("b", &private, false, Ok("mine")),
        ("a", &legacy, false, Err(409)),
        // The only manager can switch through either field.
        ("a", &legacy, true, Ok("central")),
        ("a", &private, false, Ok("mine")),
        ("a", &legacy, false, Ok("central")),
        // Only one field is stored, so even the same profile conflicts.
        ("b", &parent, false, Err(409)),
        ("b", &private, true, Ok("mine")),
        // A manager that loses `cloudProfile` also loses `cloudProfileName`.
        ("a", &parent, true, Ok("central")),
        ("a", &private, false, Ok("mine")),
        ("a", &both, false, Err(422)),
    ];
    for (step, (manager, spec, force, expected)) in steps.into_iter().enumerate() {
        let mut manifest = object("Shoot", "s", spec.clone());
        manifest["spec"]["provider"] = json!({"type": "local"});
        let params = PatchParams { force, ..PatchParams::apply(manager) };
        let result = match shoots.patch("s", &params, &Patch::Apply(&manifest)).await {
            Ok(shoot) => {
                Ok(shoot.spec.cloud_profile.map(|it| it.name).xor(shoot.spec.cloud_profile_name).expect("one field"))
            }
            Err(kube::Error::Api(status)) => Err(status.code),
            Err(error) => panic!("step {step}: {error}"),
        };
        assert_eq!(result, expected.map(str::to_owned), "step {step}");
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn foreign_catalog_crds_are_not_modified() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    env.kubernetes().await;
    let admin = client(&env.kubeconfig()).await;
    let mut foreign = allotment_api::catalog::crds().pop().expect("the Shoot CRD");
    for version in &mut foreign.spec.versions {
        version.additional_printer_columns = None;
    }
    let crds = Api::<CustomResourceDefinition>::all(admin.clone());
    let name = "shoots.core.gardener.cloud";
    crds.patch(name, &PatchParams::apply("gardener"), &Patch::Apply(&foreign)).await.expect("a CRD");
    let mut command = allot(&env);
    command.args(["controllers", "--listen", "127.0.0.1:0", "--data-dir"]).arg(env.data());
    let output = command.arg("--kubeconfig").arg(env.controller_kubeconfig()).output().expect("allot runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("CustomResourceDefinition shoots.core.gardener.cloud"), "{stderr}");
    assert!(stderr.contains("--without-catalog"), "{stderr}");

    let server = Server::replica(&env, "without", &["--without-catalog"]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    let crd = crds.get_opt("cloudprofiles.core.gardener.cloud").await.expect("a response");
    assert!(crd.is_none(), "{crd:?}");
    let role = Api::<ClusterRole>::all(admin.clone()).get_opt("privatecloudprofile-modify-special-fields").await;
    assert!(role.expect("a response").is_none());
    // Allotment does not validate these Shoots.
    create_namespace(&admin, "team").await;
    let response =
        send(&admin, "POST", &collection_path("team", "shoots"), &shoot("s", json!({"name": "nowhere"}))).await;
    assert_eq!(response.code, 201, "{}", response.body);
}
