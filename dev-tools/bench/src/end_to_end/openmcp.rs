//! The cluster provider for OpenMCP, with its page's set-up, under the stand-in for openmcp-operator.

use std::path::Path;
use std::time::{Duration, Instant};

use allotment_testkit::openmcp::{self, ControlPlane, Controller, Resource, connect_over_network, route_access};
use anyhow::Result;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::Client;
use kube::api::{Api, PostParams};
use serde_json::json;
use tempfile::tempdir;

use super::platform::{DEDICATED, NAMESPACE, Secrets, start_platform_with, wait_for_kubeconfig, watch_secrets};
use super::rest::http_get;
use super::server::{self, Server};
use crate::figure::{millis, p50, p99};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const CLUSTERS: usize = 200;
const FEW_CONTROL_PLANES: usize = 20;
/// The number of new platforms on which each number of ControlPlanes is timed.
const LANDSCAPES: usize = 3;

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    report_latency(binary).await?;
    report_growth(binary).await
}

async fn report_latency(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let count = scaled(CLUSTERS);
    let mapping = format!("--openmcp-namespace={NAMESPACE}={NAMESPACE}");
    let (_server, client) = start_platform_with(binary, dir.path(), &[&mapping]).await?;
    allow_provider(&client).await?;
    openmcp::install(&client).await?;
    let mut events = watch_secrets(&client).await?;
    let mut times = Vec::new();
    for index in 0..count {
        times.push(request_once(&client, &mut events, &format!("sample-{index}")).await?);
    }
    Row::new(format!("OpenMCP Cluster to first response with its kubeconfig, p50 of {count}"), p50(&times))
        .under(millis(250))
        .report()?;
    Row::new("The same, p99", p99(&times)).under(millis(250)).report()
}

async fn report_growth(binary: &Path) -> Result<()> {
    let few = scaled(FEW_CONTROL_PLANES);
    let many = few * 10;
    let mut few_times = Vec::new();
    let mut many_times = Vec::new();
    // The sizes take turns, so that a busy period of the machine affects both.
    for _ in 0..scaled(LANDSCAPES) {
        few_times.push(time_control_planes(binary, few).await?);
        many_times.push(time_control_planes(binary, many).await?);
    }
    Row::new(format!("{many} ControlPlanes to first responses, p50 of {}", many_times.len()), p50(&many_times))
        .versus(&format!("{few} ControlPlanes"), p50(&few_times), Ratio::AtMost(12.0))
        .report()
}

/// Returns the time on a new platform from the first of one team's ControlPlanes until all their clusters have answered.
async fn time_control_planes(binary: &Path, count: usize) -> Result<Duration> {
    let dir = tempdir()?;
    let flags = openmcp::mapping_flags();
    let server = Server::start_with(binary, dir.path(), &Vec::from_iter(flags.iter().map(String::as_str))).await?;
    let client = server.ready_client().await?;
    openmcp::install(&client).await?;
    Controller::init(&client, &connect_over_network).await?;
    let controller = Controller::start(&client, &connect_over_network).await?;
    let keys = Vec::from_iter((0..count).map(|index| ControlPlane::new("team-a", &format!("shop-{index}"))));
    let tokens = json!([{"name": "admin", "roleRefs": [{"kind": "ClusterRole", "name": "cluster-admin"}]}]);

    let started = Instant::now();
    for key in &keys {
        controller.create(key, tokens.clone()).await?;
    }
    controller.settle(&keys).await?;
    for key in &keys {
        let granted = connect_over_network(controller.kubeconfig(key, "admin").await?).await?;
        granted.request_text(http_get("/api/v1/namespaces")?).await?;
    }
    Ok(started.elapsed())
}

async fn allow_provider(client: &Client) -> Result<()> {
    let binding: RoleBinding = serde_json::from_value(json!({
        "metadata": {"name": "openmcp"}, "subjects": [{"kind": "User", "name": "allotment:openmcp"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "allotment:requests-edit"},
    }))?;
    Api::namespaced(client.clone(), NAMESPACE).create(&PostParams::default(), &binding).await?;
    Ok(())
}

/// Creates a Cluster, then its AccessRequest, and deletes both after the first response over a new connection.
async fn request_once(client: &Client, events: &mut Secrets, name: &str) -> Result<Duration> {
    let clusters = Resource::openmcp(client, "Cluster", NAMESPACE);
    let requests = Resource::openmcp(client, "AccessRequest", NAMESPACE);
    let started = Instant::now();
    let spec = json!({"profile": format!("allotment.{DEDICATED}"), "purposes": ["mcp"], "tenancy": "Exclusive"});
    clusters.create(json!({"metadata": {"name": name}, "spec": spec})).await?;
    let spec = json!({
        "clusterRef": {"name": name, "namespace": NAMESPACE},
        "token": {"roleRefs": [{"kind": "ClusterRole", "name": "cluster-admin"}]},
    });
    requests.create(json!({"metadata": {"name": name}, "spec": spec})).await?;
    route_access(client, NAMESPACE, name).await?;
    let granted = server::client(wait_for_kubeconfig(events, name).await?).await?;
    granted.request_text(http_get("/api/v1/namespaces")?).await?;
    let time = started.elapsed();
    requests.delete(name).await?;
    clusters.delete(name).await?;
    Ok(time)
}
