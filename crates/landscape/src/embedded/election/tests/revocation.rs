//! Tests that a standby revokes access without a leader, and only access that has ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use allotment_api::names::DRIFT_CHECK;
use allotment_framework::Tasks;
use allotment_store::Memory;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{CONFIG_MAPS, Grant, Replica, TIMEOUT, named, start};
use crate::embedded::tests::{ACCESS, PURPOSES, REQUESTS, object, replicas_on, settings};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/allot-system/leases/allot-controllers";
const TEAM: &str = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces/team";

fn rules(resource: &str) -> Value {
    json!([{"apiGroups": [""], "resources": [resource], "verbs": ["*"]}])
}

/// Grants the AccessRequest `guest` through the AccessPolicy `team/guests`.
async fn grant_by_policy(replica: &Replica) -> Grant {
    let admin = replica.admin();
    let permissions = json!([{"rules": rules("configmaps")}]);
    admin.create("/api/v1/namespaces", named("team")).await;
    let request = object("ClusterRequest", "own", &json!({"purposes": ["mcp"]}));
    admin.create(&format!("{TEAM}/clusterrequests"), request).await;
    let policy = json!({"from": [{"namespace": "default"}], "permissions": permissions});
    admin.create(&format!("{TEAM}/accesspolicies"), object("AccessPolicy", "guests", &policy)).await;
    let access = json!({"requestRef": {"namespace": "team", "name": "own"}, "permissions": permissions});
    admin.create(ACCESS, object("AccessRequest", "guest", &access)).await;
    replica.wait_for_grant("guest", "https://127.0.0.1:1").await
}

#[tokio::test(start_paused = true)]
async fn standby_revokes_access_while_no_replica_leads() {
    let (_store, [leader, standby]) = start().await;
    leader.admin().create(PURPOSES, object("Purpose", "capped", &json!({"dedicated": true}))).await;
    let kept = leader.grant("kept", json!({"purposes": ["mcp"]})).await;
    let deleted = leader.grant("deleted", json!({"purposes": ["mcp"]})).await;
    let released = leader.grant("released", json!({"purposes": ["mcp"]})).await;
    let narrowed = leader.grant("narrowed", json!({"purposes": ["mcp"]})).await;
    let capped = leader.grant("capped", json!({"purposes": ["capped"]})).await;
    let guest = grant_by_policy(&leader).await;
    // Without its API server, the leader cannot release the Lease.
    leader.server.stop().await;
    leader.tasks.stop().await;

    let admin = standby.admin();
    let narrowing = json!({"spec": {"permissions": [{"rules": rules("namespaces")}]}});
    let ceiling = json!({"spec": {"permissionCeiling": rules("namespaces")}});
    for (grant, method, path, body, expected) in [
        (&deleted, "DELETE", format!("{ACCESS}/deleted"), Value::Null, 401),
        (&released, "DELETE", format!("{REQUESTS}/released"), Value::Null, 401),
        (&narrowed, "PATCH", format!("{ACCESS}/narrowed"), narrowing, 403),
        (&capped, "PATCH", format!("{PURPOSES}/capped"), ceiling, 401),
        (&guest, "DELETE", format!("{TEAM}/accesspolicies/guests"), Value::Null, 401),
    ] {
        let holder = standby.using(grant);
        let watch = holder.open("GET", &format!("{CONFIG_MAPS}?watch=1"), Value::Null).await;
        assert_eq!(watch.status(), 200, "{path}");
        admin.succeed(method, &path, body).await;
        timeout(TIMEOUT, watch.into_body().collect_bytes()).await.expect("the watch ends").expect("a body");
        holder.wait_for(CONFIG_MAPS, |code, _| code == expected).await;
    }
    assert_eq!(standby.using(&kept).get(CONFIG_MAPS).await, 200);
    assert_eq!(standby.using(&narrowed).get("/api/v1/namespaces").await, 200);
    admin.wait_for(&format!("{ACCESS}/guest"), |_, it| it["metadata"]["annotations"][DRIFT_CHECK].is_string()).await;
    let (_, lease) = admin.send("GET", LEASE, Value::Null).await;
    assert_eq!(lease["spec"]["holderIdentity"], "leader");

    // The next leader completes the revocations.
    admin.wait_for(&format!("{ACCESS}/deleted"), |code, _| code == 404).await;
    admin.wait_for(&format!("{ACCESS}/guest"), |_, it| it["status"]["status"] == "Denied").await;
}

/// Returns a client whose watch of AccessPolicies delivers nothing.
fn with_stalled_policies(client: Client) -> Client {
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let client = client.clone();
        async move {
            let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
            if is_watch && request.uri().path().ends_with("/accesspolicies") {
                std::future::pending::<()>().await;
            }
            client.send(request).await
        }
    });
    Client::new(service, "default")
}

#[tokio::test(start_paused = true)]
async fn standby_whose_cache_lacks_a_new_policy_revokes_nothing() {
    let config = replicas_on(Memory::default().into_shared());
    let leader = Replica::start(config(), "leader").await;
    let tasks = Tasks::default();
    let platform = with_stalled_policies(leader.admin().0);
    let standby = allotment_controllers::observe(&tasks, &platform, &settings());
    standby.synced().await;
    let guest = grant_by_policy(&leader).await;

    let cluster = leader.backend.admin(guest.path.trim_start_matches("/clusters/"));
    let attempts = Arc::new(AtomicUsize::new(0));
    let counter = attempts.clone();
    standby.revoke_as_standby(&tasks, &platform, &config().seams, move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        Some(cluster.clone())
    });
    let retried = async {
        while attempts.load(Ordering::Relaxed) < 5 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, retried).await.expect("the standby keeps waiting for its cache");
    assert_eq!(leader.using(&guest).get(CONFIG_MAPS).await, 200);
}
