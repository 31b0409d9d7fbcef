//! The creation of many Pods in a team with a quota. The host is a logical cluster, so no kubelet hides the platform's cost.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use allotment_testkit::ports;
use allotment_testkit::simulated_node::SimulatedNode;
use anyhow::Result;
use http::Method;
use kube::config::Kubeconfig;
use serde_json::json;

use super::bench::{HOST, IMAGE, POLL_INTERVAL};
use super::kwok::raise_quota;
use crate::end_to_end::load::concurrently;
use crate::end_to_end::platform::start_platform;
use crate::end_to_end::pods::output;
use crate::end_to_end::rest::{get, send, wait_until};
use crate::end_to_end::rounds::in_turns;
use crate::end_to_end::server::client;
use crate::figure::{Figure, grouped};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const PODS: usize = 1000;
/// The factor between the two sizes that show how the cost grows.
const GROWTH: usize = 10;
const ROUNDS: usize = 3;
const HOST_PODS: &str = "/api/v1/pods?limit=1";

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let pods = scaled(PODS);
    let sizes = [pods, pods.div_ceil(GROWTH)];
    let results = in_turns(&sizes, ROUNDS, async |size| measure(binary, size).await).await?;
    for (index, step) in ["Creating", "Creating and syncing"].into_iter().enumerate() {
        let name = format!("{step} {} Pods in a team with a quota, p50 of {}", grouped(pods), scaled(ROUNDS));
        Row::new(name, results[0][index])
            .versus("a tenth of them", results[1][index], Ratio::Linear(GROWTH as f64))
            .report()?;
    }
    Ok(())
}

/// Returns the times until the cluster has accepted all Pods, and until the host has them.
async fn measure(binary: &Path, pods: usize) -> Result<Vec<Figure>> {
    let dir = tempfile::tempdir()?;
    let (server, platform) = start_platform(binary, dir.path()).await?;
    let allot = |line: &str| {
        let mut command = Command::new(binary);
        command.current_dir(dir.path()).env("HOME", dir.path()).env("KUBECONFIG", &server.kubeconfig);
        output(command.args(line.split(' ')))
    };
    let connect = async |name: &str, flags: &str| {
        allot(&format!("create cluster {name} --static --write-kubeconfig {name}{flags}"))?;
        client(Kubeconfig::read_from(dir.path().join(name))?).await
    };
    let host = connect(HOST, "").await?;
    let node = SimulatedNode::start(host.clone()).await;
    // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
    let [port] = ports::unused()?;
    allot(&format!("create host {HOST} --host-kubeconfig {HOST} --platform-address 192.0.2.1:{port}"))?;
    raise_quota(&platform).await?;
    drop(node);
    allot("create team shop --pods 2000 --cpu 100")?;
    let cluster = connect("dev", " --pods -n garden-shop").await?;

    let started = Instant::now();
    concurrently(0..pods, async |number| {
        let container = json!({"name": "web", "image": IMAGE, "resources": {"requests": {"cpu": "10m"}}});
        let pod = json!({"metadata": {"name": format!("web-{number}")}, "spec": {"containers": [container]}});
        send(&cluster, Method::POST, "/api/v1/namespaces/default/pods", &pod).await.map(drop)
    })
    .await?;
    let accepted = started.elapsed();
    wait_until("the host's Pods", POLL_INTERVAL, async || {
        // The one Pod that is not counted stands for CoreDNS.
        Ok(get(&host, HOST_PODS).await?["metadata"]["remainingItemCount"].as_u64() >= Some(pods as u64))
    })
    .await?;
    Ok(vec![accepted.into(), started.elapsed().into()])
}
