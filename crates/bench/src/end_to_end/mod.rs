//! End-to-end benchmarks for `docs/reference/benchmarks.md`. Each one starts `allot up` on loopback and is its only
//! client. `cargo xtask bench` builds and runs them.

mod api;
mod apply;
mod backup;
mod baseline;
mod catalog;
mod completion;
mod console;
mod create;
mod envtest;
mod failover;
mod files;
mod fleet;
mod groups;
mod logical;
mod memory;
mod neighbor;
mod nodes;
mod operators;
mod payload;
mod placement;
mod platform;
mod pod_usage;
mod pods;
mod process;
mod request;
mod requests;
mod rest;
mod server;
mod shared_console;
mod sizing;
mod snapshots;
mod spare;
mod startup;
mod steady;
mod versions;
mod virtual_clusters;
mod watches;

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail};

const STARTS: usize = 20;
const ROUNDS: usize = 3;

#[tokio::main]
pub(crate) async fn run(name: &str, binary: &Path) -> Result<()> {
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    match name {
        "ready" => startup::ready(binary).await,
        "api" => api::embedded(binary).await,
        "etcd" => api::on_etcd(binary).await,
        "failover" => failover::run(binary).await,
        "sizing" => sizing::run(binary).await,
        "apply" => apply::run(binary).await,
        "backup" => backup::run(binary).await,
        "completion" => completion::run(binary).await,
        "console" => console::run(binary).await,
        "shared-console" => shared_console::run(binary).await,
        "create" => create::create(binary).await,
        "files" => files::run(binary),
        "fleet" => fleet::run(binary).await,
        "many" => startup::many(binary).await,
        "neighbor" => neighbor::run(binary).await,
        "nodes" => nodes::run(binary).await,
        "request" => request::request(binary).await,
        "spare" => spare::run(binary).await,
        "tenants" => memory::tenants(binary).await,
        "payload" => payload::run(binary),
        "placement" => placement::run(binary).await,
        "pods" => pods::run(binary).await,
        "versions" => versions::run(binary).await,
        "virtual" => virtual_clusters::idle::run(binary).await,
        "first-pod" => virtual_clusters::first_pod::run(binary).await,
        "rollout" => virtual_clusters::rollout::run(binary).await,
        "pod-memory-100" => virtual_clusters::pod_memory::run(binary, 100, 9).await,
        "pod-memory-1000" => virtual_clusters::pod_memory::run(binary, 1000, 1).await,
        "memory" => memory::memory(binary).await,
        "definitions" => memory::crds(binary).await,
        "process" => process::run(binary).await,
        "logical" => logical::control_planes(binary).await,
        "quota" => logical::quota(binary).await,
        "watches" => watches::watches(binary).await,
        "groups" => groups::run(binary).await,
        "grants" => requests::grants(binary).await,
        "arrivals" => requests::arrivals(binary).await,
        "steady" => steady::run(binary).await,
        "landscape" => requests::landscape(binary).await,
        "catalog" => catalog::catalog(binary).await,
        "envtest" => envtest::run(binary).await,
        "routes" => operators::routes(binary).await,
        "operators" => operators::install(binary).await,
        "snapshots" => snapshots::run(binary).await,
        other => bail!("unknown benchmark {other}"),
    }
}

fn report(name: &str, times: &mut [Duration]) {
    times.sort();
    let at = |share: f64| times[((times.len() - 1) as f64 * share).round() as usize].as_secs_f64() * 1e3;
    println!(
        "{name}: n={} p50 {:.1} ms, p90 {:.1} ms, p99 {:.1} ms, max {:.1} ms",
        times.len(),
        at(0.5),
        at(0.9),
        at(0.99),
        at(1.0)
    );
}
