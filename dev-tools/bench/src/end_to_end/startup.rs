//! The time from starting `allot up` until it accepts a ClusterRequest.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use kube::api::PostParams;
use serde_json::json;
use tempfile::tempdir;

use super::load::{concurrently, create_config_map};
use super::platform::{api_in, object};
use super::rounds::in_rounds;
use super::server::Server;
use crate::figure::{Figure, grouped, millis, p50, seconds};
use crate::row::Row;
use crate::scale::scaled;

const STARTS: usize = 20;
const LARGE_STARTS: usize = 5;
const STORED_OBJECTS: usize = 100_000;

#[tokio::main]
pub(crate) async fn ready(binary: &Path) -> Result<()> {
    let [new, existing] = in_rounds(STARTS, async || start_twice(binary).await).await?;
    Row::new(format!("Startup with a new directory, p50 of {}", scaled(STARTS)), new).under(millis(500)).report()?;
    Row::new("The same with an existing directory", existing).under(millis(150)).report()
}

async fn start_twice(binary: &Path) -> Result<[Figure; 2]> {
    let dir = tempdir()?;
    let new = start_to_accepted(binary, dir.path(), "first").await?;
    Ok([new.into(), start_to_accepted(binary, dir.path(), "second").await?.into()])
}

/// Measures startup after SIGKILL with many stored objects.
#[tokio::main]
pub(crate) async fn many(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let server = Server::start(binary, dir.path()).await?;
    let client = server.ready_client().await?;
    let count = scaled(STORED_OBJECTS);
    concurrently(0..count, async |number| create_config_map(&client, number).await).await?;
    drop(server);
    let mut times = Vec::new();
    for number in 0..LARGE_STARTS {
        times.push(start_to_accepted(binary, dir.path(), &format!("request-{number}")).await?);
    }
    let name = format!("Startup after a kill, with {} ConfigMaps, p50 of {LARGE_STARTS}", grouped(count));
    Row::new(name, p50(&times)).under(seconds(2.0)).report()
}

async fn start_to_accepted(binary: &Path, dir: &Path, name: &str) -> Result<Duration> {
    let started = Instant::now();
    let server = Server::start(binary, dir).await?;
    let requests = api_in(&server.ready_client().await?, "default", "v1alpha1", "ClusterRequest");
    let body = object("v1alpha1", "ClusterRequest", name, json!({"purposes": ["workload"]}))?;
    requests.create(&PostParams::default(), &body).await?;
    Ok(started.elapsed())
}
