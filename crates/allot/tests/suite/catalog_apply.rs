//! Server-side apply of profiles: a manifest can be reapplied after the controller has removed its expired versions.

use std::time::{Duration, SystemTime};

use allotment_api::catalog::{
    CloudProfile, Date, Kubernetes, MachineImage, PrivateCloudProfile, REMOVE_EXPIRED_VERSIONS, Shared,
};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::admission::send;
use crate::harness::{Server, TestEnv, client, create, create_namespace, eventually, kube_apiserver_in_soak, wait_for};

/// Returns the date `seconds` from now.
fn from_now(seconds: u64) -> String {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let at = (since + Duration::from_secs(seconds)).as_secs();
    let at = Timestamp::from_second(i64::try_from(at).expect("fits in i64")).expect("a time");
    Date::of(at).text().to_owned()
}

fn image(version: &str) -> Value {
    json!({"version": version, "cri": [{"name": "containerd"}], "architectures": ["amd64"]})
}

/// Returns a CloudProfile with versions that expire at `expiry`, and versions that never expire.
fn central(expiry: &str) -> Value {
    let mut inherited = image("1.0.0");
    inherited["expirationDate"] = json!(expiry);
    json!({"metadata": {"name": "central"}, "spec": {"type": "local",
        "kubernetes": {"versions": [
            {"version": "1.30.1", "expirationDate": expiry}, {"version": "1.30.2", "expirationDate": expiry}, {"version": "1.31.0"}]},
        "machineImages": [{"name": "linux", "versions": [inherited, image("2.0.0")]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}],
        "regions": [{"name": "here"}]}})
}

fn private_profile(kubernetes: &Value, images: &Value) -> Value {
    json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "PrivateCloudProfile", "metadata": {"name": "own"},
        "spec": {"parent": "central", "kubernetes": {"versions": kubernetes}, "machineImages": images}})
}

/// Creates a private profile from the manifest that `render` returns for a date a few seconds ahead. Returns both.
async fn apply_expiring(
    private: &Api<PrivateCloudProfile>,
    render: impl Fn(&str) -> Value,
) -> (Value, PrivateCloudProfile) {
    // Admission rejects the date if it passes before the request arrives.
    eventually(async || -> kube::Result<(Value, PrivateCloudProfile)> {
        let manifest = render(&from_now(5));
        let created = private.patch("own", &PatchParams::apply("gitops"), &Patch::Apply(&manifest)).await?;
        Ok((manifest, created))
    })
    .await
}

/// Starts a platform with namespace `team`.
async fn setup() -> (Client, Api<PrivateCloudProfile>, Server, TestEnv) {
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    (admin.clone(), Api::namespaced(admin, "team"), server, env)
}

/// Returns the versions in a private profile's spec.
fn private_versions(profile: &PrivateCloudProfile) -> Vec<String> {
    versions(profile.spec.kubernetes.as_ref(), &profile.spec.machine_images)
}

/// Returns the versions in a CloudProfile's spec.
fn cloud_versions(profile: &CloudProfile) -> Vec<String> {
    versions(profile.spec.kubernetes.as_ref(), &profile.spec.machine_images)
}

fn versions(kubernetes: Option<&Shared<Kubernetes>>, images: &[Shared<MachineImage>]) -> Vec<String> {
    let kubernetes = kubernetes.iter().flat_map(|entry| entry.versions.iter().map(|entry| entry.version.clone()));
    let images = images
        .iter()
        .flat_map(|image| image.versions.iter().map(|version| format!("{} {}", image.name, version.version)));
    kubernetes.chain(images).collect()
}

fn removed(profile: &PrivateCloudProfile) -> usize {
    profile.status.as_ref().map_or(0, |status| status.removed.len())
}

#[tokio::test]
async fn reapplies_private_profile_after_some_versions_expire() {
    kube_apiserver_in_soak!();
    let (admin, private, _server, _env) = setup().await;
    // The parent's dates pass first, so the private profile's later dates take effect.
    create(&Api::<CloudProfile>::all(admin), central(&from_now(2))).await;
    let late = "2099-01-01T00:00:00Z";
    let dated = |version: &str, date: &str| {
        let mut version = image(version);
        version["expirationDate"] = json!(date);
        version
    };
    let render = |soon: &str| {
        let kubernetes =
            json!([{"version": "1.30.1", "expirationDate": soon}, {"version": "1.30.2", "expirationDate": late}]);
        let images = json!([
            {"name": "linux", "versions": [{"version": "1.0.0", "expirationDate": soon}]},
            {"name": "own", "versions": [dated("1.0.0", soon), dated("2.0.0", late)]}]);
        private_profile(&kubernetes, &images)
    };
    let (manifest, created) = apply_expiring(&private, render).await;
    let apply = || async {
        let params = PatchParams::apply("gitops");
        private.patch("own", &params, &Patch::Apply(&manifest)).await.expect("apply succeeds without force")
    };
    let all = ["1.30.1", "1.30.2", "linux 1.0.0", "own 1.0.0", "own 2.0.0"];
    assert_eq!(private_versions(&created), all);

    let remaining = ["1.30.2", "own 2.0.0"];
    wait_for(&private, "own", |profile| removed(profile) == 3).await;
    let again = apply().await;
    assert_eq!(private_versions(&again), remaining, "an entry came back");
    let still = apply().await;
    assert_eq!((private_versions(&still), removed(&still)), (private_versions(&again), 3));
}

#[tokio::test]
async fn removed_versions_have_no_field_manager() {
    kube_apiserver_in_soak!();
    let (admin, private, _server, _env) = setup().await;
    create(&Api::<CloudProfile>::all(admin), central(&from_now(2))).await;
    let render = |soon: &str| {
        let mut expiring = image("1.0.0");
        expiring["expirationDate"] = json!(soon);
        let kubernetes = json!([{"version": "1.30.1", "expirationDate": soon}]);
        private_profile(&kubernetes, &json!([{"name": "own", "versions": [expiring, image("2.0.0")]}]))
    };
    let (manifest, created) = apply_expiring(&private, render).await;
    let apply = async |manager: &str| {
        let params = PatchParams::apply(manager);
        private.patch("own", &params, &Patch::Apply(&manifest)).await.expect("apply succeeds without force")
    };
    assert_eq!(private_versions(&created).len(), 3);
    wait_for(&private, "own", |profile| removed(profile) == 2).await;
    // Writing the same content as another manager, by any method, must not cause apply conflicts.
    // kube-apiserver sorts managers by time and then by name, so this one is always first.
    for method in ["replace", "merge", "apply"] {
        let written = match method {
            "replace" => {
                let stored = private.get("own").await.expect("the object exists");
                let mut replacement = manifest.clone();
                replacement["metadata"]["resourceVersion"] = json!(stored.metadata.resource_version);
                let replacement = serde_json::from_value(replacement).expect("a profile");
                let params = PostParams { field_manager: Some("colleague".to_owned()), ..PostParams::default() };
                private.replace("own", &params, &replacement).await.expect("the write succeeds")
            }
            "merge" => {
                let params = PatchParams { field_manager: Some("colleague".to_owned()), ..PatchParams::default() };
                private.patch("own", &params, &Patch::Merge(&manifest)).await.expect("the write succeeds")
            }
            _ => apply("colleague").await,
        };
        assert_eq!(private_versions(&written), ["own 2.0.0"], "{method}: an entry came back");
        let again = apply("gitops").await;
        assert_eq!(private_versions(&again), ["own 2.0.0"], "{method}: an entry came back");
        let still = apply("gitops").await;
        assert_eq!(
            still.metadata.resource_version, again.metadata.resource_version,
            "{method}: a repeated apply must be a no-op"
        );
    }
}

#[tokio::test]
async fn reapplies_private_profile_after_all_versions_expire() {
    kube_apiserver_in_soak!();
    let (admin, private, _server, _env) = setup().await;
    create(&Api::<CloudProfile>::all(admin), central(&from_now(2))).await;
    let render = |soon: &str| {
        let mut expiring = image("1.0.0");
        expiring["expirationDate"] = json!(soon);
        let kubernetes = json!([{"version": "1.30.1", "expirationDate": soon}]);
        private_profile(&kubernetes, &json!([{"name": "own", "versions": [expiring]}]))
    };
    let (manifest, created) = apply_expiring(&private, render).await;
    let apply = || async {
        let params = PatchParams::apply("gitops");
        private.patch("own", &params, &Patch::Apply(&manifest)).await.expect("apply succeeds without force")
    };
    assert_eq!(private_versions(&created), ["1.30.1", "own 1.0.0"]);
    wait_for(&private, "own", |profile| removed(profile) == 2).await;
    for _ in 0..3 {
        assert_eq!(private_versions(&apply().await), [""; 0], "an entry came back");
    }
}

/// Repeatedly applies a CloudProfile that opts in to the removal of expired versions. Asserts that each apply restores
/// them, and that a single write then leaves only `remaining`.
async fn assert_reapplies(admin: &Client, name: &str, spec: Value, remaining: &[&str]) {
    let profiles = Api::<CloudProfile>::all(admin.clone());
    let manifest = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "CloudProfile",
        "metadata": {"name": name, "annotations": {REMOVE_EXPIRED_VERSIONS: "true"}}, "spec": spec});
    let apply = || async {
        let params = PatchParams::apply("gitops");
        profiles.patch(name, &params, &Patch::Apply(&manifest)).await.expect("apply succeeds without force")
    };
    let generation = |profile: &CloudProfile| profile.metadata.generation.expect("a generation");
    let all = cloud_versions(&apply().await).len();
    let mut pruned = wait_for(&profiles, name, |profile| cloud_versions(profile) == remaining).await;
    for _ in 0..3 {
        let again = apply().await;
        assert_eq!((cloud_versions(&again).len(), generation(&again)), (all, generation(&pruned) + 1), "{name}");
        let before = generation(&again);
        pruned = wait_for(&profiles, name, |profile| cloud_versions(profile) == remaining).await;
        assert_eq!(generation(&pruned), before + 1, "{name}: the removal took more than one write");
    }
}

#[tokio::test]
async fn reapplies_cloud_profile_after_versions_expire() {
    kube_apiserver_in_soak!();
    let (admin, _, _server, _env) = setup().await;
    let dated = |version: &str| {
        let mut version = image(version);
        version["expirationDate"] = json!("2023-02-02T01:02:03Z");
        version
    };
    let expired = json!({"version": "1.30.1", "expirationDate": "2023-02-02T01:02:03Z"});
    let images = json!([
        {"name": "linux", "updateStrategy": "major", "versions": [dated("1.0.0"), image("2.0.0")]},
        {"name": "old", "versions": [dated("1.0.0")]}]);
    let some =
        json!({"type": "local", "kubernetes": {"versions": [expired, {"version": "1.31.0"}]}, "machineImages": images});
    assert_reapplies(&admin, "some", some, &["1.31.0", "linux 2.0.0"]).await;
    let images = json!([{"name": "old", "versions": [dated("1.0.0"), dated("2.0.0")]}]);
    let all = json!({"type": "local", "kubernetes": {"versions": [expired]}, "machineImages": images});
    assert_reapplies(&admin, "all", all, &[]).await;
}

#[tokio::test]
async fn rejects_duplicate_and_missing_list_keys() {
    kube_apiserver_in_soak!();
    let (admin, _, _server, _env) = setup().await;
    create(&Api::<CloudProfile>::all(admin.clone()), central("2098-01-01T00:00:00Z")).await;
    let path = "/apis/core.gardener.cloud/v1beta1/namespaces/team/privatecloudprofiles";
    // The embedded server identifies list entries by key, and kube-apiserver by index.
    let assert_rejected = |kubernetes: Value, images: Value, expect: [&'static str; 2]| {
        let admin = admin.clone();
        async move {
            let response = send(&admin, "POST", path, &private_profile(&kubernetes, &images)).await;
            let message = response.body["message"].as_str().unwrap_or_default().to_owned();
            let matches = expect.iter().all(|part| message.contains(part));
            assert!(response.code == 422 && matches, "{expect:?}: {} {message}", response.code);
        }
    };
    let version = json!({"version": "1.30.1", "expirationDate": "2099-01-01T00:00:00Z"});
    assert_rejected(json!([version, version]), json!([]), ["spec.kubernetes.versions[1]", "Duplicate value"]).await;
    let nameless = json!([{"expirationDate": "2099-01-01T00:00:00Z"}]);
    assert_rejected(nameless, json!([]), ["spec.kubernetes.versions[0].version", "Required value"]).await;
    let images = json!([{"name": "own", "versions": [image("1.0.0")]}, {"name": "own", "versions": [image("2.0.0")]}]);
    assert_rejected(json!([]), images, ["spec.machineImages[1]", "Duplicate value"]).await;
    assert_rejected(
        json!([]),
        json!([{"versions": [image("1.0.0")]}]),
        ["spec.machineImages[0].name", "Required value"],
    )
    .await;
    let twice = json!([{"name": "own", "versions": [image("1.0.0"), image("1.0.0")]}]);
    assert_rejected(json!([]), twice, [".versions[1]", "Duplicate value"]).await;
    let nameless = json!([{"name": "own", "versions": [{"architectures": ["amd64"]}]}]);
    assert_rejected(json!([]), nameless, [".versions[0].version", "Required value"]).await;
}

#[tokio::test]
async fn enforces_schema_size_limits() {
    kube_apiserver_in_soak!();
    let (admin, _, _server, _env) = setup().await;
    let path = "/apis/core.gardener.cloud/v1beta1/cloudprofiles";
    let assert_rejected = |field: &'static str, value: Value, expect: &'static str| {
        let admin = admin.clone();
        async move {
            let mut profile = central("2099-01-01T00:00:00Z");
            profile["apiVersion"] = json!("core.gardener.cloud/v1beta1");
            profile["kind"] = json!("CloudProfile");
            profile["spec"][field] = value;
            let response = send(&admin, "POST", path, &profile).await;
            let message = response.body["message"].as_str().unwrap_or_default().to_owned();
            assert!(response.code == 422 && message.contains(expect), "{expect:?}: {} {message}", response.code);
        }
    };
    let machine = |number: usize| json!({"name": format!("m{number}"), "cpu": 1, "memory": "1Gi"});
    let many: Vec<Value> = (0..=5000).map(machine).collect();
    assert_rejected("machineTypes", json!(many), "spec.machineTypes: Too many: 5001: must have at most 5000 items")
        .await;
    let digits = "1".repeat(65);
    let long = json!([{"name": "m", "cpu": digits, "memory": "1Gi"}]);
    assert_rejected("machineTypes", long, "spec.machineTypes[0].cpu: Too long: may not be more than 64 bytes").await;
    assert_rejected("type", json!("t".repeat(254)), "spec.type: Too long: may not be more than 253 bytes").await;
    let labels: Value = (0..=100).map(|number| (format!("l{number}"), json!("v"))).collect();
    let regions = json!([{"name": "here", "labels": labels}]);
    assert_rejected("regions", regions, "spec.regions[0].labels: Too many: 101: must have at most 100 items").await;
}
