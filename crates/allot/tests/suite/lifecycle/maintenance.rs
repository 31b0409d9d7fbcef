//! Shoots whose Kubernetes version or machine image expires.

use allotment_api::catalog::OPERATION_ANNOTATION;
use allotment_fields::Fields as _;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Event;
use serde_json::{Value, json};

use super::{until, values, wait_for_event};
use crate::garden::{Garden, Verb, manifest, shoot};
use crate::harness::{Server, TestEnv, kube_apiserver_in_soak};

fn in_hours(hours: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_hours(hours)
}

fn version(version: &str, hours: i64) -> Value {
    json!({"version": version, "expirationDate": in_hours(hours).strftime("%FT%TZ").to_string()})
}

fn window(begin: i64, end: i64) -> Value {
    let [begin, end] = [begin, end].map(|hours| in_hours(hours).strftime("%H%M%S+0000").to_string());
    json!({"timeWindow": {"begin": begin, "end": end}})
}

#[tokio::test]
async fn expired_shoot_is_upgraded_in_its_window_once_an_administrator_allows_it() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    garden.add_project("shop", "jane").await;
    let (jane, profile) = (garden.user("jane").await, manifest("CloudProfile", "central", json!({})));
    let expire = async |hours| {
        let versions = json!([version("1.36.2", hours), {"version": "1.36.3"}]);
        garden.admin.can(Verb::Merge(json!({"spec": {"kubernetes": {"versions": versions}}})), &profile).await;
    };
    expire(48).await;
    let spec = json!({"parent": "central", "kubernetes": {"versions": [version("1.36.2", 72)]}});
    let private = garden.admin.can(Verb::Create, &manifest("PrivateCloudProfile", "garden-shop/longer", spec)).await;
    garden.admin.wait_for(&private, |it| !it["status"]["cloudProfile"].is_null()).await;
    let [mut open, mut closed, mut extended] =
        ["open", "closed", "extended"].map(|name| shoot(&format!("garden-shop/{name}"), "eu"));
    (open["spec"]["maintenance"], closed["spec"]["maintenance"]) = (window(-1, 1), window(2, 3));
    extended["spec"]["maintenance"] = window(2, 3);
    extended["spec"]["cloudProfile"] = json!({"kind": "PrivateCloudProfile", "name": "longer"});
    for shoot in [&open, &closed, &extended] {
        jane.can(Verb::Create, shoot).await;
        jane.wait_for_reason(shoot, "VersionExpired", "VersionExpiresSoon").await;
    }
    let has_event = async |reason: &str| values::<Event>(&garden.admin.0, "/reason").await.contains(&json!(reason));
    assert!(has_event("VersionExpiresSoon").await);

    expire(-1).await;
    let expired = jane.wait_for_reason(&open, "VersionExpired", "VersionExpired").await;
    assert!(expired["status"].to_string().contains("set spec.kubernetes.version to 1.36.3"), "{expired}");
    let allow = json!({"metadata": {"annotations": {"allotment.dev/automatic-upgrades": "true"}}});
    garden.admin.can(Verb::Merge(allow), &profile).await;
    jane.wait_for(&open, |it| it["spec"]["kubernetes"]["version"] == "1.36.3").await;
    until("an Event reports the upgrade", async || has_event("UpgradedAutomatically").await).await;
    for (shoot, message) in [(&closed, "in its maintenance window"), (&extended, "the platform then upgrades")] {
        let waiting = jane.wait_for(shoot, |it| it["status"].to_string().contains(message)).await;
        assert_eq!(waiting["spec"]["kubernetes"]["version"], "1.36.2");
    }
}

/// Returns a Shoot with one pool, whose window opens in `hours`.
fn with_pool(key: &str, hours: i64) -> Value {
    let mut shoot = shoot(key, "eu");
    let machine = json!({"type": "small", "image": {"name": "linux", "version": "1.0.0"}});
    shoot["spec"]["provider"]["workers"] = json!([{"name": "web", "machine": machine}]);
    shoot["spec"]["maintenance"] = window(hours, hours + 2);
    shoot
}

fn image(shoot: &Value) -> &Value {
    &shoot["spec"]["provider"]["workers"][0]["machine"]["image"]["version"]
}

fn operation(value: Value) -> Verb {
    Verb::Merge(json!({"metadata": {"annotations": {OPERATION_ANNOTATION: value}}}))
}

#[tokio::test]
async fn expired_image_is_updated_in_the_window_or_on_request() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let admin = &garden.admin;
    garden.add_project("shop", "jane").await;
    garden.add_seed("shared", "eu", json!({})).await;
    let jane = garden.user("jane").await;
    let profile = manifest("CloudProfile", "central", json!({}));
    let expire = async |hours| {
        let images = json!([{"name": "linux", "versions": [version("1.0.0", hours), {"version": "1.0.1"}]}]);
        let metadata = json!({"annotations": {"allotment.dev/automatic-upgrades": "true"}});
        admin.can(Verb::Merge(json!({"metadata": metadata, "spec": {"machineImages": images}})), &profile).await;
    };
    expire(48).await;
    let spec = json!({"parent": "central", "machineImages": [{"name": "linux", "versions": [version("1.0.0", 72)]}]});
    admin.can(Verb::Create, &manifest("PrivateCloudProfile", "garden-shop/longer", spec)).await;

    let open = with_pool("garden-shop/open", -1);
    let closed = with_pool("garden-shop/closed", 2);
    let mut extended = with_pool("garden-shop/extended", -1);
    extended["spec"]["cloudProfile"] = json!({"kind": "PrivateCloudProfile", "name": "longer"});
    extended["spec"]["maintenance"]["autoUpdate"] = json!({"machineImageVersion": false});
    for shoot in [&open, &closed, &extended] {
        jane.can(Verb::Apply, shoot).await;
        jane.wait_for_reason(shoot, "MachineImageExpired", "MachineImageExpiresSoon").await;
    }
    wait_for_event(&admin.0, "worker pool web: machine image linux 1.0.0 expires at").await;
    let mut swapped = closed.clone();
    swapped["spec"]["maintenance"] = window(3, 2);
    jane.cannot(Verb::Apply, &swapped, &["spec.maintenance.timeWindow", "swap begin and end"]).await;

    // The consent to Kubernetes upgrades replaces no machine, not even on request.
    expire(-1).await;
    jane.can(operation(json!("maintain")), &open).await;
    wait_for_event(&admin.0, "image updates are off").await;
    let skipped = jane.wait_for(&open, |it| it.entry("metadata.annotations", OPERATION_ANNOTATION).is_none()).await;
    assert_eq!(image(&skipped), "1.0.0");

    admin.can(Verb::Merge(json!({"spec": {"automaticImageUpdates": true}})), &profile).await;
    jane.wait_for(&open, |it| image(it) == "1.0.1" && !it["status"].to_string().contains("MachineImage")).await;
    wait_for_event(&admin.0, "worker pool web: the maintenance has raised machine image linux from 1.0.0 to 1.0.1")
        .await;
    for (shoot, message) in [(&closed, "in the maintenance window"), (&extended, "the platform then updates")] {
        jane.wait_for(shoot, |it| it["status"].to_string().contains(message)).await;
        // Both writers of the status restore their conditions, and keep those of the other.
        admin.can(Verb::MergeStatus(Value::Null), shoot).await;
        let has_both = |it: &Value| [message, "Scheduled"].iter().all(|text| it["status"].to_string().contains(text));
        assert_eq!(image(&jane.wait_for(shoot, has_both).await), "1.0.0");
    }

    jane.can(operation(json!("maintain")), &closed).await;
    let maintained = jane.wait_for(&closed, |it| image(it) == "1.0.1").await;
    assert_eq!(maintained.entry("metadata.annotations", OPERATION_ANNOTATION), None);
}

#[tokio::test]
async fn imported_shoot_gets_neither_defaults_nor_its_old_operation() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    garden.add_project("shop", "jane").await;
    let jane = garden.user("jane").await;
    let patch = json!({"metadata": {"annotations": {"allotment.dev/automatic-upgrades": "true"}},
        "spec": {"kubernetes": {"versions": [{"version": "1.36.2"}, {"version": "1.36.3"}]}}});
    garden.admin.can(Verb::Merge(patch), &manifest("CloudProfile", "central", json!({}))).await;

    for (name, verb) in [("created", Verb::Create), ("applied", Verb::Apply)] {
        let mut shoot = shoot(&format!("garden-shop/{name}"), "eu");
        shoot["spec"]["maintenance"] = window(2, 3);
        shoot["metadata"]["annotations"] = json!({OPERATION_ANNOTATION: "maintain"});
        let mut exported = shoot.clone();
        exported["metadata"]["generation"] = json!(4);
        jane.can(verb, &exported).await;
        assert_eq!(jane.can(Verb::Apply, &shoot).await["spec"]["maintenance"], shoot["spec"]["maintenance"]);

        let follow = json!({"spec": {"maintenance": {"autoUpdate": {"kubernetesVersion": true}}}});
        jane.can(Verb::Merge(follow), &shoot).await;
        let stored = jane.wait_for_reason(&shoot, "MaintenanceValid", "OperationNotConfirmed").await;
        assert_eq!(stored["spec"]["kubernetes"]["version"], "1.36.2");

        jane.can(operation(Value::Null), &shoot).await;
        jane.can(operation(json!("maintain")), &shoot).await;
        jane.wait_for(&shoot, |it| it["spec"]["kubernetes"]["version"] == "1.36.3").await;
    }
}
