//! The throughput of a user of a logical cluster, to whom quotas and shares apply.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use futures::{AsyncBufReadExt as _, StreamExt as _, TryStreamExt as _};
use kube::Client;
use tempfile::tempdir;

use super::load::{CONFIG_MAPS_PATH, concurrently, create_config_map, fetch};
use super::platform::{request_once, start_platform, watch_secrets};
use super::rest::http_get;
use super::rounds::in_rounds;
use crate::figure::{Figure, rate};
use crate::row::Row;
use crate::scale::scaled;

const ROUNDS: usize = 5;
const WRITES: usize = 10_000;
const READS: usize = 20_000;
const WATCHES: usize = 100;
const WATCHED_WRITES: usize = 2000;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let names =
        ["Creates by a tenant".to_owned(), "GETs by a tenant".to_owned(), format!("Events to {WATCHES} watches")];
    let rates = in_rounds(ROUNDS, async || measure(binary).await).await?;
    for (name, result) in names.into_iter().zip(rates) {
        Row::new(name, result).report()?;
    }
    Ok(())
}

async fn measure(binary: &Path) -> Result<[Figure; 3]> {
    let dir = tempdir()?;
    let watched = scaled(WATCHED_WRITES);
    let (_server, platform) = start_platform(binary, dir.path()).await?;
    let (_, tenant) = request_once(&platform, &mut watch_secrets(&platform).await?, "tenant").await?;
    let events = fan_out(&tenant, watched).await?;
    let numbers = watched..watched + scaled(WRITES);
    let creates = concurrently(numbers, async |number| create_config_map(&tenant, number).await).await?;
    let path = format!("{CONFIG_MAPS_PATH}/object-0");
    Ok([creates, concurrently(0..scaled(READS), async |_| fetch(&tenant, &path).await).await?, events])
}

async fn fan_out(client: &Client, count: usize) -> Result<Figure> {
    let mut streams = Vec::new();
    for _ in 0..WATCHES {
        streams.push(client.request_stream(http_get(&format!("{CONFIG_MAPS_PATH}?watch=1"))?).await?);
    }
    let reads = streams.into_iter().map(|stream| async {
        let events = stream.lines().try_filter(|line| std::future::ready(line.contains("\"object-")));
        let received = events.take(count).try_fold(0, |received, _| async move { Ok(received + 1) }).await?;
        ensure!(received == count, "a watch ended after {received} events");
        anyhow::Ok(())
    });
    let started = Instant::now();
    let writes = concurrently(0..count, async |number| create_config_map(client, number).await);
    tokio::try_join!(writes, try_join_all(reads))?;
    Ok(rate(WATCHES * count, started.elapsed()))
}
