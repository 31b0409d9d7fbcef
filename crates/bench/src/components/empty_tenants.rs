//! Measures the creation latency and memory cost of empty logical clusters, without the platform's controllers.
//!
//! Run it with `cargo run --release -p allotment-bench -- empty-tenants 1000`. It writes to a temporary
//! directory and syncs once per cluster. A further argument, such as `1.30.14`, sets the clusters' Kubernetes version.

use std::sync::Arc;
use std::time::{Duration, Instant};

use allotment_apiserver::auth::AccessConfig;
use allotment_apiserver::builtin;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, ServerConfig, TenantConfig, bootstrap_template};
use allotment_machinery::env::{Clock, Entropy};
use allotment_store::{Embedded, Options, Resource, Store, Tenant};

#[derive(Debug)]
struct WallClock;

impl Clock for WallClock {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }
}

#[derive(Debug)]
struct Random;

impl Entropy for Random {
    fn fill(&self, out: &mut [u8]) {
        for part in out.chunks_mut(8) {
            part.copy_from_slice(&uuid::Uuid::new_v4().as_bytes()[8..8 + part.len()]);
        }
    }
}

/// Returns the resident set size in KiB.
fn resident_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find(|line| line.starts_with("VmRSS:"))?.split_whitespace().nth(1)?.parse().ok()
}

#[tokio::main]
pub(crate) async fn run() -> Result<(), Box<dyn std::error::Error>> {
    let count: usize = std::env::args().nth(2).map_or(Ok(1000), |count| count.parse())?;
    let version = std::env::args().nth(3).unwrap_or_else(|| "1.36.0".to_owned());
    let dir = tempfile::Builder::new().prefix("allot-tenants-").tempdir()?;
    let store: Arc<dyn Store> = Arc::new(Embedded::open(&dir.path().join("store"), Options::default()).await?);
    let server = ApiServer::start(ServerConfig {
        store: Arc::clone(&store),
        clock: Arc::new(WallClock),
        entropy: Arc::new(Random),
        builtin: Registry::new(builtin::kinds()),
        admission: Vec::new(),
        readiness: Vec::new(),
    });
    let template = Arc::new(bootstrap_template(WallClock.now()));
    let before = resident_kib().unwrap_or_default();
    let mut times: Vec<Duration> = Vec::new();
    for number in 0..count {
        let config = TenantConfig {
            tenant: Tenant::logical(&format!("t{number}")),
            version: version.clone(),
            server_url: format!("https://127.0.0.1:1/clusters/t{number}"),
            root_ca_pem: "-----BEGIN CERTIFICATE-----".into(),
            access: AccessConfig::default(),
            template: Arc::clone(&template),
        };
        let start = Instant::now();
        server.ensure_tenant(config).await.map_err(|error| error.message)?;
        times.push(start.elapsed());
    }
    // Wait for the built-in controllers to create the default ServiceAccounts and root CA ConfigMaps.
    let last = Tenant::logical(&format!("t{}", count.saturating_sub(1)));
    let accounts = |counts: Vec<(Resource, usize)>| {
        counts.iter().any(|(resource, count)| resource.as_str() == "serviceaccounts" && *count == 4)
    };
    while !accounts(store.resources(&last).await?) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for (label, part) in
        [("first", &mut times.clone()[..count.min(100)]), ("last", &mut times[count.saturating_sub(100)..])]
    {
        part.sort();
        println!("the {label} {}: p50 {:.2?}, max {:.2?}", part.len(), part[part.len() / 2], part[part.len() - 1]);
    }
    let per_cluster = resident_kib().unwrap_or_default().saturating_sub(before) / count.max(1) as u64;
    println!("{per_cluster} KiB per cluster, including its event history");
    server.stop().await;
    dir.close()?;
    Ok(())
}
