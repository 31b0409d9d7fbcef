//! Tests concurrent writes, and writes that have not reached the cache yet.

use std::sync::Arc;

use allotment_api::catalog::DELETION_CONFIRMATION;
use allotment_api::names::FORCE_DELETE;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::fixture::{Fixture, PROFILES, Response, collection, large, object, parent_spec, private, shoot_spec};

/// Creates a Shoot while its version is being removed, and checks that exactly one write is denied. Two rounds in ten
/// force the order.
async fn check_exactly_one_denied(fixture: Fixture) {
    const ROUNDS: usize = 100;
    fixture.parent().await;
    let (profiles, shoots) = (collection("team", "privatecloudprofiles"), collection("team", "shoots"));
    fixture.post(&profiles, private("mine", json!({"parent": "central", "machineTypes": (large())}))).await.accepted();
    let fixture = Arc::new(fixture);
    let parent = format!("{PROFILES}/central");
    let spec = shoot_spec(json!({"kind": "PrivateCloudProfile", "name": "mine"}));
    for round in 0..ROUNDS {
        let first = Some(round % 10).filter(|first| *first < 2);
        let barrier = Arc::new(tokio::sync::Barrier::new(2));
        let created = tokio::spawn({
            let (fixture, barrier, shoots) = (fixture.clone(), barrier.clone(), shoots.clone());
            let mut shoot = object("Shoot", &format!("s{round}"), spec.clone());
            shoot.set_entry("metadata.annotations", DELETION_CONFIRMATION, "true");
            // Without a cache, only a forced deletion passes the check for dependents.
            shoot.set_entry("metadata.annotations", FORCE_DELETE, "true");
            async move { ordered(first == Some(0), &barrier, fixture.post(&shoots, shoot)).await }
        });
        let removed = tokio::spawn({
            let (fixture, parent) = (fixture.clone(), parent.clone());
            let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
            async move { ordered(first == Some(1), &barrier, fixture.request("admin", "PATCH", &parent, dropped)).await }
        });
        let (created, removed) = (created.await.expect("a response"), removed.await.expect("a response"));
        let accepted = [created.code < 300, removed.code < 300];
        match first {
            Some(0) => assert_eq!(accepted, [true, false], "{} {}", created.text, removed.text),
            Some(_) => assert_eq!(accepted, [false, true], "{} {}", created.text, removed.text),
            None => assert_ne!(accepted[0], accepted[1], "round {round}: {} {}", created.text, removed.text),
        }
        fixture.request("admin", "PATCH", &parent, json!({"spec": (parent_spec())})).await.accepted();
        fixture.request("admin", "DELETE", &format!("{shoots}/s{round}"), Value::Null).await;
    }
}

/// Sends a request before the barrier if `is_first`, and after it otherwise.
async fn ordered(is_first: bool, barrier: &tokio::sync::Barrier, request: impl Future<Output = Response>) -> Response {
    if !is_first {
        barrier.wait().await;
        return request.await;
    }
    let response = request.await;
    barrier.wait().await;
    response
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn serializes_shoot_and_profile_writes_without_cache() {
    check_exactly_one_denied(Fixture::new().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn serializes_shoot_and_profile_writes_with_cache() {
    let fixture = Fixture::new().await;
    let controllers = fixture.controllers();
    controllers.synced().await;
    check_exactly_one_denied(fixture).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn validation_sees_children_missing_from_cache() {
    const ROUNDS: usize = 50;
    let fixture = Fixture::new().await;
    let controllers = fixture.controllers();
    controllers.synced().await;
    fixture.parent().await;
    let (profiles, parent) = (collection("team", "privatecloudprofiles"), format!("{PROFILES}/central"));
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2027-01-01T00:00:00Z"}]});
    let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
    fixture.post(&profiles, private("changed", json!({"parent": "central"}))).await.accepted();
    for round in 0..ROUNDS {
        let new = private(&format!("new{round}"), json!({"parent": "central", "kubernetes": (versions.clone())}));
        fixture.post(&profiles, new).await.accepted();
        let rejected = fixture.request("admin", "PATCH", &parent, dropped.clone()).await;
        rejected.rejected(422, &[&format!("PrivateCloudProfile invalid: team/new{round}")]);
        fixture.request("admin", "DELETE", &format!("{profiles}/new{round}"), Value::Null).await.accepted();
        while fixture.request("admin", "GET", &format!("{profiles}/new{round}"), Value::Null).await.code != 404 {
            tokio::task::yield_now().await;
        }

        let path = format!("{profiles}/changed");
        let named = json!({"spec": {"kubernetes": (versions.clone())}});
        fixture.request("admin", "PATCH", &path, named).await.accepted();
        fixture.request("admin", "PATCH", &parent, dropped.clone()).await.rejected(422, &["team/changed"]);
        fixture.request("admin", "PATCH", &path, json!({"spec": {"kubernetes": null}})).await.accepted();
        // The child no longer blocks the change.
        fixture.request("admin", "PATCH", &parent, dropped.clone()).await.accepted();
        fixture.request("admin", "PATCH", &parent, json!({"spec": (parent_spec())})).await.accepted();
    }
}

/// Patches without a resourceVersion wait for the profile lock instead of failing with a conflict.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_patches_all_succeed() {
    const WRITERS: usize = 48;
    let fixture = Fixture::new().await;
    fixture.parent().await;
    let profiles = collection("team", "privatecloudprofiles");
    fixture.post(&profiles, private("mine", json!({"parent": "central"}))).await.accepted();
    let fixture = Arc::new(fixture);
    for path in [format!("{PROFILES}/central"), format!("{profiles}/mine")] {
        let all = (0..WRITERS).map(|number| {
            let (fixture, path) = (fixture.clone(), path.clone());
            let patch = json!({"metadata": {"annotations": {(format!("example.com/n{number}")): ""}}});
            tokio::spawn(async move { fixture.request("admin", "PATCH", &path, patch).await })
        });
        for response in futures::future::join_all(all.collect::<Vec<_>>()).await {
            response.expect("a response").accepted();
        }
        let text = fixture.request("admin", "GET", &path, Value::Null).await.accepted().text;
        assert!((0..WRITERS).all(|number| text.contains(&format!("example.com/n{number}\""))), "{text}");
    }
}

#[tokio::test]
async fn validation_does_not_trust_a_stalled_cache() {
    let fixture = Fixture::new().await;
    fixture.parent().await;
    fixture.controllers().synced().await;
    fixture.tasks.stop().await;
    let (profiles, parent) = (collection("team", "privatecloudprofiles"), format!("{PROFILES}/central"));
    let dropped = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
    let versions = json!({"versions": [{"version": "1.30.1", "expirationDate": "2027-01-01T00:00:00Z"}]});
    fixture.post(&profiles, private("mine", json!({"parent": "central", "kubernetes": versions}))).await.accepted();
    tokio::time::pause();
    tokio::time::advance(std::time::Duration::from_secs(60)).await;
    fixture.request("admin", "PATCH", &parent, dropped.clone()).await.rejected(422, &["team/mine"]);

    // These are more Shoots than a refresh fetches.
    fixture.request("admin", "DELETE", &format!("{profiles}/mine"), Value::Null).await.accepted();
    let spec = json!({"cloudProfileName": "central", "region": "here", "kubernetes": {"version": "1.30.1"},
        "provider": {"type": "local"}});
    for number in 0..101 {
        fixture
            .post(&collection("team", "shoots"), object("Shoot", &format!("s{number}"), spec.clone()))
            .await
            .accepted();
    }
    fixture.request("admin", "PATCH", &parent, dropped).await.rejected(422, &["team/s0"]);
}
