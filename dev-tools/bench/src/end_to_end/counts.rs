//! The instructions, allocations and system calls of single operations. Unlike times, they hardly depend on the load.

use std::collections::BTreeMap;
use std::io::{Write as _, stderr};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use futures::{AsyncBufReadExt as _, TryStreamExt as _};
use http::Method;
use kube::Client;
use serde_json::json;
use tempfile::tempdir;

use super::grants::{SHARED, start_shared};
use super::load::{CONFIG_MAPS_PATH, Progress, create_config_map, create_request, fetch};
use super::platform::{DEDICATED, OBJECT_BYTES, start_platform};
use super::pods::output;
use super::rest::{http_get, send, store_revision, wait_for_last_write};
use super::rounds::{BASELINE, baseline_binary};
use crate::callgrind::{Callgrind, Counts};
use crate::figure::plain;
use crate::row::Row;
use crate::scale::scaled;

/// A periodic task of the server can fall into a round, so a count is that of the median round.
const ROUNDS: usize = 5;
/// The operations in each round.
const API_REQUESTS: usize = 300;
const WATCHED_UPDATES: usize = 100;
const WATCHERS: usize = 10;
const CLUSTER_REQUESTS: usize = 15;
const SHARED_CLUSTERS: usize = 10;
const TENANTS_PER_CLUSTER: usize = 1000;
/// The operations that fill the caches before a count.
const WARM_UP: usize = 10;
/// The growth against the baseline above which the functions that cause it are printed.
const NOTABLE_GROWTH: f64 = 1.05;
const PRINTED_FUNCTIONS: usize = 15;

/// The counts for one operation.
struct Cost {
    operation: &'static str,
    counts: Counts,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let ours = measure(binary).await?;
    let mut baseline = BTreeMap::new();
    if let Some(binary) = baseline_binary() {
        baseline.extend(measure(&binary).await?.into_iter().map(|cost| (cost.operation, cost.counts)));
    }
    for cost in ours {
        let theirs = baseline.get(cost.operation);
        report(cost, theirs)?;
    }
    Ok(())
}

fn report(Cost { operation, counts }: Cost, theirs: Option<&Counts>) -> Result<()> {
    let row = |name: String, count: fn(&Counts) -> f64| {
        Row::new(name, plain(count(&counts))).beside(BASELINE, theirs.map(count).map(plain)).report()
    };
    row(format!("Instructions for {operation}"), Counts::instructions)?;
    row("Its allocations".to_owned(), |counts| counts.allocations)?;
    row("Its system calls".to_owned(), |counts| counts.system_calls)?;

    let Some(theirs) = theirs else { return Ok(()) };
    if counts.instructions() > theirs.instructions() * NOTABLE_GROWTH {
        let mut growth = Vec::from_iter(counts.without(theirs).functions);
        growth.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        for (function, instructions) in growth.iter().take(PRINTED_FUNCTIONS) {
            writeln!(stderr(), "{instructions:+12.0} {function}")?;
        }
    }
    Ok(())
}

async fn measure(binary: &Path) -> Result<Vec<Cost>> {
    let mut costs = measure_api(binary).await?;
    costs.extend(measure_cluster_requests(binary).await?);
    costs.push(measure_command(binary).await?);
    Ok(costs)
}

async fn measure_api(binary: &Path) -> Result<Vec<Cost>> {
    let dir = tempdir()?;
    let callgrind = Callgrind::new(binary, dir.path())?;
    let (_server, client) = start_platform(&callgrind.program(), dir.path()).await?;
    let requests = scaled(API_REQUESTS);
    let create = count(&callgrind, &client, requests, async |number| create_config_map(&client, number).await).await?;
    let update = count(&callgrind, &client, requests, async |number| replace(&client, number, "y").await).await?;
    let get = count(&callgrind, &client, requests, async |number| fetch(&client, &path_of(number)).await).await?;

    let path = format!("{CONFIG_MAPS_PATH}?watch=1&resourceVersion={}", store_revision(&client).await?);
    let mut watches = Vec::new();
    for _ in 0..WATCHERS {
        watches.push(Box::pin(client.request_stream(http_get(&path)?).await?.lines()));
    }
    let replace_and_receive = async |number| {
        replace(&client, number, "z").await?;
        for watch in &mut watches {
            watch.try_next().await?.context("the watch ended")?;
        }
        Ok(())
    };
    let watched = count(&callgrind, &client, scaled(WATCHED_UPDATES), replace_and_receive).await?;
    let event = watched.without(&update).per(WATCHERS);
    Ok(vec![
        Cost { operation: "a create", counts: create },
        Cost { operation: "an update", counts: update },
        Cost { operation: "a GET", counts: get },
        Cost { operation: "a watch event", counts: event },
    ])
}

async fn measure_cluster_requests(binary: &Path) -> Result<Vec<Cost>> {
    let dir = tempdir()?;
    let callgrind = Callgrind::new(binary, dir.path())?;
    let (_server, client) =
        start_shared(&callgrind.program(), dir.path(), SHARED_CLUSTERS, TENANTS_PER_CLUSTER).await?;
    let requests = scaled(CLUSTER_REQUESTS);
    let mut granted = Progress::of_grants(&client).await?;
    let request_grant = async |number| {
        create_request(&client, SHARED, number).await?;
        granted.next_name().await.map(drop)
    };
    let grant = count(&callgrind, &client, requests, request_grant).await?;

    let mut ready = Progress::of_clusters(&client).await?;
    let request_cluster = async |number| {
        // The requests for grants have the lower numbers.
        create_request(&client, DEDICATED, WARM_UP + ROUNDS * requests + number).await?;
        granted.next_name().await?;
        ready.next_name().await.map(drop)
    };
    let cluster = count(&callgrind, &client, requests, request_cluster).await?;
    Ok(vec![Cost { operation: "a grant", counts: grant }, Cost { operation: "a new cluster", counts: cluster }])
}

/// Counts the command's own process, from its start to its exit.
async fn measure_command(binary: &Path) -> Result<Cost> {
    let dir = tempdir()?;
    let (server, _client) = start_platform(binary, dir.path()).await?;
    let callgrind = Callgrind::new(binary, dir.path())?;
    let mut command = Command::new(callgrind.program());
    command.env("HOME", dir.path()).env("KUBECONFIG", &server.kubeconfig).env_remove("XDG_DATA_HOME");
    output(command.args(["create", "cluster", "counted"]))?;
    Ok(Cost { operation: "`allot create cluster`", counts: callgrind.total()? })
}

/// Returns the server's counts for one operation. Each round has `operations`, which run one after another.
async fn count(
    callgrind: &Callgrind,
    client: &Client,
    operations: usize,
    mut operate: impl AsyncFnMut(usize) -> Result<()>,
) -> Result<Counts> {
    for number in 0..WARM_UP {
        operate(number).await?;
    }
    wait_for_last_write(client).await?;
    callgrind.take()?;
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        let first = WARM_UP + round * operations;
        for number in first..first + operations {
            operate(number).await?;
        }
        wait_for_last_write(client).await?;
        rounds.push(callgrind.take()?.per(operations));
    }
    rounds.sort_by(|a, b| a.instructions().total_cmp(&b.instructions()));
    Ok(rounds.swap_remove(ROUNDS / 2))
}

async fn replace(client: &Client, number: usize, letter: &str) -> Result<()> {
    let data = json!({"text": letter.repeat(OBJECT_BYTES)});
    let object = json!({"metadata": {"name": format!("object-{number}")}, "data": data});
    send(client, Method::PUT, &path_of(number), &object).await.map(drop)
}

fn path_of(number: usize) -> String {
    format!("{CONFIG_MAPS_PATH}/object-{number}")
}
