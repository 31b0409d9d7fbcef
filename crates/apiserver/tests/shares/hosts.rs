//! The shares of clusters that run Pods on a host.

use allotment_apiserver::shares::{HostMemory, HostShare, Priority};
use tokio::time::Instant;

use super::*;

fn share(fixture: &Fixture, cluster: &str) -> HostShare {
    fixture.server.host_share(&Tenant::logical(cluster)).expect("the cluster is served")
}

#[tokio::test(start_paused = true)]
async fn relayed_requests_are_limited_for_each_cluster_and_owner_and_reported() {
    let clusters = ["a1", "a2", "a3", "b"];
    let fixture = start(1024, &clusters).await;
    let admitted = clusters.map(|id| std::iter::from_fn(|| share(&fixture, id).admit_relayed().ok()).count());
    assert_eq!(admitted, [500, 500, 0, 500]);
    let row = serde_json::json!({"resource": "relayed_requests_per_second", "level": "owner", "cluster": null,
        "name": "a", "used": 100, "limit": 200});
    assert!(fixture.server.share_report().as_array().is_some_and(|rows| rows.contains(&row)));
    let series = r#"apiserver_share_used{resource="relayed_requests_per_second"} 150"#;
    assert!(fixture.server.render_metrics().await.contains(series));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(std::iter::from_fn(|| share(&fixture, "a1").admit_relayed().ok()).count(), 100);
}

#[tokio::test(start_paused = true)]
async fn cpu_time_delays_only_its_own_cluster_and_deletions_go_first() {
    let fixture = start(1024, &["a", "b"]).await;
    let started = Instant::now();
    tokio::time::sleep(Duration::from_secs(1)).await;
    (0..3).for_each(|_| share(&fixture, "a").charge_cpu(started));
    for (cluster, priority, waits) in
        [("b", Priority::Ordinary, false), ("a", Priority::Deletion, false), ("a", Priority::Ordinary, true)]
    {
        let before = Instant::now();
        share(&fixture, cluster).start_work(priority).await;
        assert_eq!(Instant::now() > before, waits, "{cluster} {priority:?}");
    }
}

#[tokio::test]
async fn owner_cannot_take_all_of_the_syncers_memory() {
    let (fixture, mut held) = (start(1024, &["a1", "a2", "b"]).await, [(); 2].map(|()| HostMemory::default()));
    share(&fixture, "a1").set_memory(&mut held[0], 32 << 20);
    share(&fixture, "a2").set_memory(&mut held[1], 11 << 20);
    let fits = |cluster| share(&fixture, cluster).reserve(1, Priority::Watch).is_ok();
    assert_eq!(["a1", "a2", "b"].map(fits), [false, false, true]);
    share(&fixture, "a1").set_memory(&mut held[0], 1);
    assert_eq!(["a1", "a2", "b"].map(fits), [true; 3]);
}
