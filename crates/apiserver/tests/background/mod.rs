//! The server's background tasks: cache reloads and Event expiry.

use std::time::Duration;

use allotment_machinery::json;
use allotment_store::{Expect, Faults, Key, Resource, Store as _, Tenant, Write, conformance};
use tokio::time::sleep;

use super::fixture::Fixture;

fn key(resource: Resource, namespace: &str, name: &str) -> Key {
    Key { tenant: Tenant::platform(), resource, namespace: namespace.into(), name: name.into() }
}

#[tokio::test(start_paused = true)]
async fn crd_deleted_during_a_compaction_gap_is_no_longer_served() {
    let fixture = Fixture::new().await;
    let crd = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}]}});
    fixture.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd).await;
    fixture.wait_for("/apis/example.com/v1/widgets", |response| response.code == 200).await;

    let key = key(Resource::new("customresourcedefinitions", "apiextensions.k8s.io"), "", "widgets.example.com");
    let expect = fixture.store.get(&key).await.expect("a read").expect("the CRD").revision;
    fixture.store.set_faults(Faults { compactions: 1000, ..Faults::default() });
    fixture.store.commit(Write::Delete { key, expect, last: None }).await.expect("a deletion");
    fixture.wait_for("/apis/example.com/v1/widgets", |response| response.code == 404).await;
}

#[tokio::test(start_paused = true)]
async fn platform_events_are_limited_in_number_and_age() {
    let fixture = Fixture::new().await;
    fixture.server.start_event_expiry();
    let event = |index: u32| key(Resource::new("events", ""), "default", &index.to_string());
    let exists = async |index| fixture.store.get(&event(index)).await.expect("a read").is_some();
    for index in 0..=10_000 {
        let write = Write::Put { key: event(index), expect: Expect::Absent, body: conformance::body("") };
        fixture.store.commit(write).await.expect("a write");
    }
    sleep(Duration::from_secs(59 * 60)).await;
    assert_eq!((exists(0).await, exists(1).await), (false, true));
    sleep(Duration::from_secs(3 * 60)).await;
    assert!(!exists(10_000).await);
}
