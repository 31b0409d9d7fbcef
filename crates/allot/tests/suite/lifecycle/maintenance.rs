//! Shoots whose Kubernetes version expires.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Event;
use serde_json::{Value, json};

use super::{until, values};
use crate::garden::{Garden, Verb, manifest, shoot};
use crate::harness::{Server, TestEnv, external_in_soak};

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
async fn expired_shoot_is_upgraded_in_its_window_once_an_operator_allows_it() {
    external_in_soak!();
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
