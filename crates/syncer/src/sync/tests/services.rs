//! The creates of Services on the host. Its quota counts each one, even if the Service exists.

use super::*;
use crate::translate::namespace::API_SERVICE;

/// The cluster `v-busy`, which has no host namespace yet.
async fn new_cluster() -> Fixture {
    let fixture = Fixture::without_clusters(1 << 30, "9").await;
    fixture.add_cluster("v-busy");
    fixture
}

/// Does what the admission of the Service `web` does on any replica.
async fn admit_service(fixture: &Fixture) -> Object {
    let state = fixture.syncer.state(&namespace("v-busy")).unwrap();
    let connection = &fixture.syncer.connection;
    let host = HostNamespace { api: &connection.api, cache: None, cluster: &state.cluster };
    let mut service = state.cluster.object("web");
    service.set("spec", json!({"ports": [{"port": 80_i64}]}));
    host.admit_service(&connection.settings, &wiring(), service).await.unwrap()
}

fn count_creates(fixture: &Fixture) -> usize {
    fixture.count_requests(&format!("POST {}", Kind::Service.path(&namespace("v-busy"), "")))
}

#[tokio::test(start_paused = true)]
async fn admission_leaves_the_service_of_the_api_to_the_syncer() {
    let fixture = new_cluster().await;
    let state = fixture.syncer.state(&namespace("v-busy")).unwrap();
    let host = fixture.api("host");
    let api_service = async || host.get(Kind::Service, &namespace("v-busy"), API_SERVICE).await.unwrap();

    // The syncer holds this lock while its own create is on the way.
    let creating = state.api_address.lock().await;
    admit_service(&fixture).await;
    assert!(host.get(Kind::ResourceQuota, &namespace("v-busy"), "allot").await.unwrap().is_some());
    assert_eq!(api_service().await, None);

    let before = count_creates(&fixture);
    drop(creating);
    sleep(Duration::from_secs(5)).await;
    assert!(api_service().await.is_some());
    assert_eq!(count_creates(&fixture), before + 1);
}

#[tokio::test(start_paused = true)]
async fn admission_reuses_a_remaining_copy_without_a_create() {
    let fixture = new_cluster().await;
    let first = admit_service(&fixture).await;
    sleep(Duration::from_secs(5)).await;

    let before = count_creates(&fixture);
    let second = admit_service(&fixture).await;
    assert_eq!(second.uid(), first.uid());
    assert_eq!(count_creates(&fixture), before);
}
