//! The catalog controllers: rendering, removal of expired versions and deletion protection.

use std::time::{Duration, SystemTime};

use allotment_api::catalog::{
    ACCEPT_CHILD_ERRORS, CloudProfile, CloudProfileSpec, Date, FINALIZER, PrivateCloudProfile,
    PrivateCloudProfileStatus, REMOVE_EXPIRED_VERSIONS, Shoot,
};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::harness::{
    Server, TestEnv, client, create, create_namespace, eventually, kube_apiserver_in_soak, wait_for, wait_for_deletion,
};

/// Returns the date `seconds` from now.
fn from_now(seconds: u64) -> String {
    let since =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970") + Duration::from_secs(seconds);
    let at = Timestamp::from_second(i64::try_from(since.as_secs()).expect("fits in i64")).expect("a time");
    Date::of(at).text().to_owned()
}

fn central(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": "local",
        "kubernetes": {"versions": [{"version": "1.30.1"}, {"version": "1.29.1"}]},
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0", "cri": [{"name": "containerd"}], "architectures": ["amd64"]}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}],
        "volumeTypes": [{"name": "disk", "class": "standard"}], "regions": [{"name": "r1", "zones": [{"name": "a"}]}],
        "providerConfig": {"kind": "Anything"}}})
}

fn shoot(name: &str, kind: &str, profile: &str, image: &str, version: &str) -> Value {
    crate::garden::deletable(
        json!({"metadata": {"name": name}, "spec": {"cloudProfile": {"kind": kind, "name": profile}, "region": "r1",
        "kubernetes": {"version": "1.30.1"}, "provider": {"type": "local", "workers": [{"name": "w",
            "machine": {"type": "small", "image": {"name": image, "version": version}}, "volume": {"type": "disk", "size": "20Gi"},
            "minimum": 1, "maximum": 1, "zones": ["a"]}]}}}),
    )
}

struct Fixture {
    admin: Client,
    profiles: Api<CloudProfile>,
    _server: Server,
    _env: TestEnv,
}

impl Fixture {
    async fn start() -> Self {
        let env = TestEnv::new();
        let server = Server::start(&env).await;
        let admin = client(&env.kubeconfig()).await;
        let profiles = Api::all(admin.clone());
        create(&profiles, central("central")).await;
        create_namespace(&admin, "one").await;
        create_namespace(&admin, "two").await;
        Fixture { admin, profiles, _server: server, _env: env }
    }

    fn private(&self, namespace: &str) -> Api<PrivateCloudProfile> {
        Api::namespaced(self.admin.clone(), namespace)
    }

    fn shoots(&self, namespace: &str) -> Api<Shoot> {
        Api::namespaced(self.admin.clone(), namespace)
    }

    async fn change_parent(&self, patch: Value) {
        self.profiles
            .patch("central", &PatchParams::default(), &Patch::Merge(patch))
            .await
            .expect("the write succeeds");
    }

    async fn wait_for_event(&self, namespace: &str, reason: &str) -> Event {
        let events = Api::<Event>::namespaced(self.admin.clone(), namespace);
        let found = async {
            loop {
                let params = ListParams::default().fields(&format!("reason={reason}"));
                let stored = events.list(&params).await.expect("list succeeds").items;
                if let Some(event) = stored.into_iter().next() {
                    break event;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(crate::harness::TIMEOUT, found).await.expect("the event arrives")
    }
}

fn private_profile(name: &str, machine: &str) -> Value {
    let machine = json!({"name": machine, "cpu": "4", "gpu": "0", "memory": "16Gi"});
    json!({"metadata": {"name": name}, "spec": {"parent": "central", "machineTypes": [machine]}})
}

/// Returns the private profile `own`, whose two image versions expire `seconds` from now.
fn expiring_profile(seconds: u64) -> Value {
    let date = from_now(seconds);
    let image = json!({"name": "own", "versions": [
        {"version": "1.0.0", "expirationDate": date, "cri": [{"name": "containerd"}], "architectures": ["amd64"]},
        {"version": "2.0.0", "expirationDate": date, "cri": [{"name": "containerd"}], "architectures": ["amd64"]}]});
    json!({"metadata": {"name": "own"}, "spec": {"parent": "central", "machineImages": [image]}})
}

fn status(profile: &PrivateCloudProfile) -> PrivateCloudProfileStatus {
    profile.status.clone().unwrap_or_default()
}

fn rendered(profile: &PrivateCloudProfile) -> CloudProfileSpec {
    status(profile).cloud_profile.map(|rendered| rendered.spec).unwrap_or_default()
}

fn machine_types(profile: &PrivateCloudProfile) -> Vec<String> {
    rendered(profile).machine_types.iter().map(|entry| entry.name.clone()).collect()
}

fn has_condition(conditions: &[Condition], kind: &str, reason: &str, message: &str) -> bool {
    conditions
        .iter()
        .any(|condition| condition.type_ == kind && condition.reason == reason && condition.message.contains(message))
}

fn conditions(profile: &CloudProfile) -> Vec<Condition> {
    profile.status.clone().unwrap_or_default().conditions
}

#[tokio::test]
async fn rendering_tracks_the_parent_and_rebuilds_status() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::start().await;
    let private = fixture.private("one");
    create(&private, private_profile("own", "big")).await;
    let profile = wait_for(&private, "own", |profile| machine_types(profile) == ["small", "big"]).await;
    assert_eq!(profile.finalizers(), [FINALIZER]);
    assert_eq!(status(&profile).observed_generation, profile.metadata.generation);

    let entry = |name: &str| json!({"name": name, "cpu": "2", "gpu": "0", "memory": "8Gi"});
    fixture.change_parent(json!({"spec": {"machineTypes": [entry("small"), entry("big")]}})).await;
    let profile = wait_for(&private, "own", |profile| status(profile).conflicts.len() == 1).await;
    assert_eq!(status(&profile).conflicts[0].path, "spec.machineTypes[big]");
    assert_eq!(json!(rendered(&profile).machine_types[1].cpu), json!("2"), "the parent's value takes precedence");

    let wipe = Patch::Merge(json!({"status": null}));
    private.patch_status("own", &PatchParams::default(), &wipe).await.expect("the write succeeds");
    let again = wait_for(&private, "own", |profile| !machine_types(profile).is_empty()).await;
    assert_eq!(rendered(&again), rendered(&profile));

    wait_for(&fixture.profiles, "central", |profile| {
        has_condition(&conditions(profile), "InUse", "InUse", "1 private profiles, 0 Shoots")
    })
    .await;
}

#[tokio::test]
async fn deletion_waits_only_for_shoots_in_the_same_namespace() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::start().await;
    for namespace in ["one", "two"] {
        create(&fixture.private(namespace), private_profile("own", "big")).await;
        wait_for(&fixture.private(namespace), "own", |profile| !machine_types(profile).is_empty()).await;
    }
    create(&fixture.shoots("one"), shoot("s", "PrivateCloudProfile", "own", "linux", "1.0.0")).await;
    for namespace in ["one", "two"] {
        fixture.private(namespace).delete("own", &DeleteParams::default()).await.expect("delete succeeds");
    }
    wait_for_deletion(&fixture.private("two"), "own").await;
    wait_for(&fixture.private("one"), "own", |profile| {
        has_condition(&status(profile).conditions, "InUse", "DeletionBlocked", "Shoots s")
    })
    .await;
    let event = fixture.wait_for_event("one", "DeletionBlocked").await;
    assert_eq!(event.involved_object.name.as_deref(), Some("own"));

    fixture.profiles.delete("central", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for(&fixture.profiles, "central", |profile| {
        has_condition(&conditions(profile), "InUse", "DeletionBlocked", "1 private profiles, 1 Shoots; delete them")
    })
    .await;
    fixture.shoots("one").delete("s", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&fixture.private("one"), "own").await;
    wait_for_deletion(&fixture.profiles, "central").await;
}

#[tokio::test]
async fn expired_version_is_removed_unless_in_use() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::start().await;
    let private = fixture.private("one");
    create(&private, expiring_profile(3600)).await;
    create(&fixture.shoots("one"), shoot("s", "PrivateCloudProfile", "own", "own", "1.0.0")).await;
    // Admission rejects a date that has passed before the write arrives.
    eventually(async || private.patch("own", &PatchParams::default(), &Patch::Merge(expiring_profile(4))).await).await;

    let profile = wait_for(&private, "own", |profile| {
        status(profile).removed.len() == 1 && status(profile).expired_in_use.len() == 1
    })
    .await;
    let reported = status(&profile);
    assert_eq!(reported.removed[0].path, "spec.machineImages[own].versions[2.0.0]");
    assert_eq!(reported.expired_in_use[0].path, "spec.machineImages[own].versions[1.0.0]");
    assert_eq!(reported.expired_in_use[0].shoots, ["s"]);
    assert_eq!(rendered(&profile).machine_images[1].versions.len(), 1, "the version in use must be kept");
    let event = fixture.wait_for_event("one", "VersionsRemoved").await;
    assert!(event.message.unwrap_or_default().contains("spec.machineImages[own].versions[2.0.0]"));

    fixture.shoots("one").delete("s", &DeleteParams::default()).await.expect("delete succeeds");
    let profile = wait_for(&private, "own", |profile| status(profile).removed.len() == 2).await;
    assert!(profile.spec.machine_images.is_empty(), "an image without versions must be removed");
    let profile = wait_for(&private, "own", |profile| rendered(profile).machine_images.len() == 1).await;
    assert!(status(&profile).expired_in_use.is_empty());
}

#[tokio::test]
async fn cloud_profile_version_removal_is_opt_in() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::start().await;
    create(&fixture.private("one"), private_profile("own", "big")).await;
    let versions = json!([{"version": "1.30.1"}, {"version": "1.29.1", "expirationDate": from_now(2)}]);
    fixture.change_parent(json!({"spec": {"kubernetes": {"versions": versions}}})).await;
    let kubernetes = |spec: &CloudProfileSpec| {
        let versions = spec.kubernetes.iter().flat_map(|kubernetes| kubernetes.versions.iter());
        versions.map(|entry| entry.version.clone()).collect::<Vec<_>>()
    };
    tokio::time::sleep(Duration::from_secs(3)).await;
    let stored = fixture.profiles.get("central").await.expect("the object exists");
    assert_eq!(kubernetes(&stored.spec), ["1.30.1", "1.29.1"], "versions were removed without the annotation");

    fixture.change_parent(json!({"metadata": {"annotations": {REMOVE_EXPIRED_VERSIONS: "true"}}})).await;
    wait_for(&fixture.profiles, "central", |profile| kubernetes(&profile.spec) == ["1.30.1"]).await;
    let event = fixture.wait_for_event("default", "VersionsRemoved").await;
    assert!(event.message.unwrap_or_default().contains("providerConfig"));
    wait_for(&fixture.private("one"), "own", |profile| kubernetes(&rendered(profile)) == ["1.30.1"]).await;
}

#[tokio::test]
async fn parent_status_counts_invalid_children() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::start().await;
    let versions = json!([{"version": "1.30.1"}, {"version": "1.29.1", "expirationDate": from_now(3600)}]);
    fixture.change_parent(json!({"spec": {"kubernetes": {"versions": versions}}})).await;
    let private = fixture.private("one");
    let extended = json!({"versions": [{"version": "1.29.1", "expirationDate": from_now(7200)}]});
    let spec = json!({"parent": "central", "kubernetes": extended});
    create(&private, json!({"metadata": {"name": "own"}, "spec": spec})).await;
    wait_for(&private, "own", |profile| has_condition(&status(profile).conditions, "Rendered", "AllGood", "")).await;

    let versions = json!([{"version": "1.30.1"}]);
    let annotations = json!({ACCEPT_CHILD_ERRORS: "true"});
    fixture
        .change_parent(
            json!({"metadata": {"annotations": annotations}, "spec": {"kubernetes": {"versions": versions}}}),
        )
        .await;
    wait_for(&private, "own", |profile| has_condition(&status(profile).conditions, "Rendered", "Invalid", "1.29.1"))
        .await;
    wait_for(&fixture.profiles, "central", |profile| {
        let reported = conditions(profile);
        has_condition(&reported, "ChildrenValid", "Invalid", "1 of 1 private profile is invalid")
            && !json!(reported).to_string().contains("own")
    })
    .await;
}
