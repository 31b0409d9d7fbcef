//! Gardener's NamespacedCloudProfile.

use allotment_api::catalog::{API_VERSION, NAMESPACED_SPECIAL_FIELDS_ROLE};
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use crate::admission::send;
use crate::garden::Verb::{Apply, Create, Delete, Get, List, Merge, MergeStatus};
use crate::garden::{Garden, builtin, manifest, shoot};
use crate::harness::{Server, TestEnv, allot, kube_apiserver_in_soak};

const KIND: &str = "NamespacedCloudProfile";
const PAST: &str = "2020-01-01T00:00:00Z";
const FUTURE: &str = "2090-01-01T00:00:00Z";

fn names(list: &Value) -> Vec<&str> {
    list.list("").iter().filter_map(|entry| entry["name"].as_str()).collect()
}

fn machine_types(name: &str) -> Value {
    json!([{"name": name, "cpu": "8", "gpu": "0", "memory": "32Gi"}])
}

fn expiring(date: &str) -> Value {
    json!({"spec": {"kubernetes": {"versions": [{"version": "1.36.2", "expirationDate": date}]}}})
}

#[track_caller]
fn check(env: &TestEnv, line: &str, expect: &[&str]) {
    let output = allot(env).env("KUBECONFIG", env.kubeconfig()).args(line.split(' ')).output().expect("allot runs");
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && expect.iter().all(|text| out.contains(text)), "{line}: {out}{err}");
    assert!(!out.contains("own/"), "{line} prints an internal name: {out}");
}

#[tokio::test]
async fn project_member_uses_a_profile_next_to_a_private_one_of_the_same_name() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let project = garden.add_project("shop", "jane").await;
    garden.add_seed("shared", "eu", json!({})).await;
    let (admin, jane, central) =
        (&garden.admin, garden.user("jane").await, manifest("CloudProfile", "central", json!({})));
    let versions =
        |date: &str| json!({"versions": [{"version": "1.36.2", "expirationDate": date}, {"version": "1.36.3"}]});
    admin
        .can(Merge(json!({"spec": {"limits": {"maxNodesTotal": 10}, "kubernetes": versions(FUTURE)}})), &central)
        .await;

    let of_kind = |kind, machine| {
        let spec =
            json!({"parent": {"kind": "CloudProfile", "name": "central"}, "machineTypes": machine_types(machine)});
        manifest(kind, "garden-shop/own", spec)
    };
    let (profile, private) = (of_kind(KIND, "large"), of_kind("PrivateCloudProfile", "other"));
    jane.can(Create, &profile).await;
    jane.can(Create, &private).await;
    let mut web = shoot("garden-shop/web", "eu");
    web["spec"]["cloudProfile"] = json!({"kind": KIND, "name": "own"});
    web["spec"]["provider"]["workers"] = json!([{"name": "w", "machine": {"type": "large"}}]);
    assert_eq!(jane.can(Create, &web).await["spec"]["cloudProfile"], web["spec"]["cloudProfile"]);
    jane.wait_for(&web, |it| it["spec"]["seedName"] == "shared").await;
    let switch = |kind: &str, name: &str| Merge(json!({"spec": {"cloudProfile": {"kind": kind, "name": name}}}));
    jane.cannot(switch("PrivateCloudProfile", "own"), &web, &["large", "PrivateCloudProfile \"own\""]).await;
    jane.cannot(switch(KIND, "none"), &web, &["\"none\": there is no NamespacedCloudProfile of that name"]).await;

    // The status follows the parent, and returns if it is lost.
    jane.wait_for_reason(&profile, "InUse", "InUse").await;
    admin.can(Merge(json!({"spec": {"machineTypes": machine_types("medium")}})), &central).await;
    let is_current = |it: &Value| names(&it["status"]["cloudProfileSpec"]["machineTypes"]) == ["medium", "large"];
    jane.wait_for(&profile, is_current).await;
    admin.can(MergeStatus(Value::Null), &profile).await;
    let stored = jane.wait_for(&profile, is_current).await;
    assert_eq!(stored["status"]["observedGeneration"], stored["metadata"]["generation"]);
    jane.cannot(MergeStatus(json!({"observedGeneration": 9})), &profile, &["namespacedcloudprofiles/status"]).await;

    // Errors name the field and the fix.
    let bad = |spec| manifest(KIND, "garden-shop/bad", spec);
    jane.cannot(Create, &bad(json!({"parent": "central"})), &["spec.parent", "use {kind: CloudProfile"]).await;
    jane.cannot(Create, &bad(json!({"parent": {"kind": KIND, "name": "own"}})), &["multi-level inheritance"]).await;
    jane.cannot(Merge(json!({"spec": {"parent": {"name": "other"}}})), &profile, &["is immutable"]).await;

    let mut protected = expiring("2080-01-01T00:00:00Z");
    protected["spec"]["machineImages"] = json!([{"name": "own", "versions": [{"version": "1.0.0"}]}]);
    protected["spec"]["providerConfig"] = json!({"a": "b"});
    protected["spec"]["limits"] = json!({"maxNodesTotal": 30});
    let verbs =
        ["modify-spec-kubernetes", "modify-spec-machineimages", "modify-spec-providerconfig", "raise-spec-limits"];
    jane.cannot(Merge(protected.clone()), &profile, &verbs).await;
    let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": "special", "namespace": "garden-shop"}, "subjects": [{"kind": "User", "name": "jane"}],
        "roleRef": {"kind": "ClusterRole", "name": NAMESPACED_SPECIAL_FIELDS_ROLE}});
    admin.can(Create, &binding).await;
    jane.can(Merge(protected), &profile).await;
    jane.wait_for(&profile, |it| it["status"]["cloudProfileSpec"]["limits"]["maxNodesTotal"] == 30).await;
    let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.36.3"}]}}});
    admin
        .cannot(
            Merge(dropped),
            &central,
            &["Shoots garden-shop/web", "1 NamespacedCloudProfile invalid: garden-shop/own ("],
        )
        .await;

    let title = "NamespacedCloudProfile garden-shop/own";
    check(&env, "explain nsprofile own -n garden-shop", &[title, "would wait for 1 Shoot", "2080-01-01"]);
    check(
        &env,
        "explain shoot web -n garden-shop",
        &["profile    NamespacedCloudProfile own", "PrivateCloudProfile own"],
    );
    check(&env, "explain cloudprofile central", &["1 private profile (garden-shop/own) and 1 NamespacedCloudProfile"]);
    check(&env, "catalog diff own nsprofile/own -n garden-shop", &[title, "[large]", "[other]"]);
    check(&env, "catalog expiring --within 40000d -o json", &[KIND, "garden-shop/web"]);
    check(&env, "get namespacedcloudprofiles -n garden-shop", &["own", "central"]);

    // An earlier date expires the version. The entry stays until the parent's date has passed too.
    jane.can(Merge(expiring(PAST)), &profile).await;
    jane.wait_for_reason(&web, "VersionExpired", "VersionExpired").await;
    admin
        .can(Merge(json!({"metadata": {"annotations": {"allotment.dev/automatic-upgrades": "true"}}})), &central)
        .await;
    jane.can(Merge(json!({"metadata": {"annotations": {"gardener.cloud/operation": "maintain"}}})), &web).await;
    jane.wait_for(&web, |it| it["spec"]["kubernetes"]["version"] == "1.36.3").await;
    assert_eq!(jane.can(Get, &profile).await["spec"]["kubernetes"], expiring(PAST)["spec"]["kubernetes"]);
    admin.can(Merge(json!({"spec": {"kubernetes": versions(PAST)}})), &central).await;
    jane.wait_for(&profile, |it| it["status"]["removed"][0]["version"] == "1.36.2").await;
    assert!(jane.can(Merge(expiring(PAST)), &profile).await["spec"]["kubernetes"].is_null());

    // Only the profile in use waits for the Shoot.
    jane.can(Delete, &private).await;
    admin.wait_for(&private, Value::is_null).await;
    check(&env, "catalog diff own -n garden-shop", &[title]);
    jane.can(Delete, &profile).await;
    jane.wait_for_reason(&profile, "InUse", "DeletionBlocked").await;
    let unfinalize = Merge(json!({"metadata": {"finalizers": null}}));
    jane.cannot(unfinalize, &profile, &["NamespacedCloudProfile \"own\" is used by Shoots web"]).await;
    let events = builtin("Event", "garden-shop/any");
    let is_reported =
        async || admin.can(List, &events).await.list("").iter().any(|it| it["involvedObject"]["kind"] == KIND);
    crate::harness::until("an Event refers to the profile", is_reported).await;
    jane.can(Delete, &web).await;
    admin.wait_for(&profile, Value::is_null).await;

    // A profile blocks the deletion of its parent, and is deleted with its project.
    jane.can(Create, &profile).await;
    admin.can(Delete, &central).await;
    admin.wait_for_reason(&central, "InUse", "DeletionBlocked").await;
    admin.can(Delete, &project).await;
    if !crate::harness::is_external() {
        // A bare kube-apiserver has no controller that empties a namespace.
        admin.wait_for(&central, Value::is_null).await;
    }
}

#[tokio::test]
async fn gardener_example_applies_unchanged() {
    kube_apiserver_in_soak!();
    let Some(directory) = allotment_skip::shared_data::find("gardener") else { return };
    let read = |name: &str| -> Value {
        let text = std::fs::read_to_string(directory.join(name)).expect(name);
        serde_json::from_slice(&allotment_machinery::yaml::parse(&text).expect("YAML").to_vec()).expect("JSON")
    };
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = Garden::new(&env).await.admin;
    // The example's parent belongs to Gardener's development setup, and lacks the version that the example lists.
    let (mut parent, profile) = (read("30-cloudprofile.yaml"), read("35-namespacedcloudprofile.yaml"));
    parent["metadata"]["name"] = profile["spec"]["parent"]["name"].clone();
    admin.can(Create, &parent).await;
    admin.can(Create, &builtin("Namespace", "garden-local")).await;

    let path = format!("/apis/{API_VERSION}/namespaces/garden-local/namespacedcloudprofiles?fieldValidation=Strict");
    let created = send(&admin.0, "POST", &path, &profile).await;
    assert_eq!(created.code, 201, "{}", created.body);
    for warning in ["spec.kubernetes.versions[1.34.6]: is dropped", "spec.providerConfig: is stored but has no effect"]
    {
        assert!(created.warnings.contains(warning), "{}", created.warnings);
    }
    assert_eq!(admin.can(Apply, &profile).await["spec"], created.body["spec"]);
    let stored = admin.wait_for_reason(&profile, "Rendered", "AllGood").await;
    let rendered = &stored["status"]["cloudProfileSpec"];
    assert_eq!(names(&rendered["machineImages"]), ["gardenlinux", "ubuntu", "local", "ubuntu-custom"]);
    assert_eq!(names(&rendered["machineTypes"]), ["m5.large", "local-large"]);
    assert_eq!(rendered["providerConfig"], parent["spec"]["providerConfig"]);
    assert_eq!(stored["spec"]["providerConfig"], profile["spec"]["providerConfig"]);
}
