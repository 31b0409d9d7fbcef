//! The requests of the neighbor and the administrator. Each uses a new connection, and none is retried.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::manifests::node_port_service;
use crate::caller::Caller;
use crate::users::{self, Access, User};

/// The pause between rounds, which leaves the CPU to the server.
const ROUND_INTERVAL: Duration = Duration::from_millis(50);

/// Writes, reads and watches on the platform and in each of the neighbor's clusters, and checks the server's health.
pub(super) async fn round(admin: &Caller, neighbor: &User, latencies: &mut Vec<Duration>) -> Result<()> {
    let map = json!({"metadata": {"generateName": "probe-"}, "data": {"text": "x".repeat(1000)}});
    for caller in neighbor.dedicated.iter().chain([&neighbor.shared, &neighbor.platform]) {
        create_and_delete(caller, "configmaps", &map, latencies).await?;
        let watch = caller.request("GET", &caller.core("configmaps?watch=1"), None);
        let response = timed(latencies, caller.client().watch(&watch)).await?.reply;
        let text = String::from_utf8_lossy(&response.body);
        ensure!(response.status == 200, "the neighbor's watch {} returned {}: {text}", watch.path, response.status);
    }
    create_and_delete(&neighbor.shared, "services", &node_port_service(1), latencies).await?;
    admin.expect("GET", "/livez", None).await.context("the health probe failed")?;
    tokio::time::sleep(ROUND_INTERVAL).await;
    Ok(())
}

/// Deletes an AccessRequest, and returns the time until the cluster rejects its token.
pub(super) async fn revoke(admin: &Caller, access: &Access) -> Result<Duration> {
    let started = Instant::now();
    admin.expect("DELETE", &access.path, None).await.context("the administrator cannot revoke access")?;
    access.caller.wait_for(&access.caller.core("serviceaccounts"), |status, _| status == 401).await?;
    Ok(started.elapsed())
}

/// Gets a new cluster for the neighbor, and releases it.
pub(super) async fn request_cluster(neighbor: &User) -> Result<()> {
    users::request_cluster(&neighbor.platform, "new", json!({"purposes": ["mcp"]})).await?;
    let path = format!("{}/new", neighbor.cluster_requests());
    neighbor.platform.expect("DELETE", &path, None).await?;
    neighbor.platform.wait_for(&path, |status, _| status == 404).await.map(drop)
}

async fn create_and_delete(caller: &Caller, resource: &str, body: &Value, latencies: &mut Vec<Duration>) -> Result<()> {
    let created = timed(latencies, caller.expect("POST", &caller.core(resource), Some(body))).await?;
    let name = created["metadata"]["name"].as_str().context("the created object has no name")?;
    let path = caller.core(&format!("{resource}/{name}"));
    timed(latencies, caller.expect("GET", &path, None)).await?;
    timed(latencies, caller.expect("DELETE", &path, None)).await.map(drop)
}

async fn timed<T>(latencies: &mut Vec<Duration>, request: impl Future<Output = Result<T>>) -> Result<T> {
    let started = Instant::now();
    let response = request.await.context("a request of the neighbor failed")?;
    latencies.push(started.elapsed());
    Ok(response)
}
