//! Revokes access just after the leader was killed.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, DeleteParams, WatchParams};

use super::installation::{Installation, connect};
use crate::end_to_end::platform::{api, request_kubeconfig, watch_secret_of};
use crate::end_to_end::rest::{http_get, wait_until};
use crate::end_to_end::server::Server;
use crate::figure::seconds;
use crate::row::Row;

const NAME: &str = "revoked";
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Requests a cluster, kills the leader and deletes the AccessRequest. The row has the time until every other replica
/// has ended an open watch and rejects the token.
pub(super) async fn after_kill(installation: &mut Installation) -> Result<Row> {
    let leader = find_leader(&installation.replicas).await?;
    let leader = installation.replicas.remove(leader);
    let admin = installation.replicas.first().context("no replica is left")?.ready_client().await?;
    let mut events = watch_secret_of(&admin, NAME).await?;
    let kubeconfig = request_kubeconfig(&admin, &mut events, NAME).await?;
    let mut holders = Vec::new();
    let mut watches = Vec::new();
    for replica in &installation.replicas {
        let namespaces = Api::<Namespace>::all(connect(kubeconfig.clone(), replica).await?);
        watches.push(namespaces.watch(&WatchParams::default(), "0").await?);
        holders.push(namespaces);
    }

    // Dropping a server sends SIGKILL, and waits for its exit.
    drop(leader);
    let started = Instant::now();
    api(&admin, "v1", "AccessRequest").delete(NAME, &DeleteParams::default()).await?;
    for namespaces in &holders {
        wait_until("the token's rejection", POLL_INTERVAL, async || is_rejected(namespaces).await).await?;
    }
    for watch in watches {
        watch.count().await;
    }
    let row = Row::new("From a revocation to its effect, just after the leader is killed", started.elapsed());
    Ok(row.under(seconds(1.0)))
}

async fn find_leader(replicas: &[Server]) -> Result<usize> {
    for (index, replica) in replicas.iter().enumerate() {
        let metrics = replica.client().await?.request_text(http_get("/metrics")?).await?;
        if metrics.lines().any(|line| line == "allot_controllers_leads 1") {
            return Ok(index);
        }
    }
    bail!("no replica is the leader")
}

async fn is_rejected(namespaces: &Api<Namespace>) -> Result<bool> {
    match namespaces.get("default").await {
        Ok(_) => Ok(false),
        Err(kube::Error::Api(status)) if status.code == 401 => Ok(true),
        Err(error) => Err(error.into()),
    }
}
