//! Makes the cluster in which the controllers run a host.

use std::convert::Infallible;
use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_framework::is_conflict;
use allotment_system::terminal::note;
use kube::{Api, Client};

use super::add::{PROVIDER, create_provider, new_spec};
use crate::calls::errors;
use crate::calls::scope::post_params;

const NAME: &str = "in-cluster";
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(250);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Creates the host and its ClusterProvider unless they exist, and then waits forever.
///
/// It retries, because the leader must first install the CRDs and the webhooks. Every replica can run it.
pub async fn ensure_in_cluster(client: Client) -> Infallible {
    let mut interval = MIN_RETRY_INTERVAL;
    while let Err(error) = create(&client).await {
        if interval == MAX_RETRY_INTERVAL {
            note(&format!("warning: cannot create host {NAME}, retrying: {}", errors::explain(&error)));
        }
        tokio::time::sleep(interval).await;
        interval = MAX_RETRY_INTERVAL.min(interval * 2);
    }
    std::future::pending().await
}

async fn create(client: &Client) -> kube::Result<()> {
    let mut spec = new_spec();
    spec.host.in_cluster = true;
    create_provider(client, PROVIDER).await?;
    match Api::all(client.clone()).create(&post_params(), &HostConfig::new(NAME, spec)).await {
        Err(error) if !is_conflict(&error) => Err(error),
        _ => Ok(()),
    }
}
