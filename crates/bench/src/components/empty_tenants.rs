//! Measures the creation latency and memory cost of empty logical clusters, without the platform's controllers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use allotment_apiserver::auth::AccessConfig;
use allotment_apiserver::builtin;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, ServerConfig, TenantConfig, bootstrap_template};
use allotment_store::{Embedded, Options, Resource, Store, Tenant};
use allotment_system::env::{RandomBytes, WallClock, now};
use anyhow::Result;

use crate::figure::{grouped, growth, kibibytes, millis, p50, plain};
use crate::procfs::resident;
use crate::row::Row;
use crate::scale::scaled;

const CLUSTERS: usize = 3000;
const NEWEST: &str = "1.36.0";
const OLDEST: &str = "1.30.14";

#[tokio::main]
pub(crate) async fn run() -> Result<()> {
    let dir = tempfile::Builder::new().prefix("allot-tenants-").tempdir()?;
    let store: Arc<dyn Store> = Arc::new(Embedded::open(&dir.path().join("store"), Options::default()).await?);
    let server = ApiServer::start(ServerConfig {
        store: Arc::clone(&store),
        clock: Arc::new(WallClock),
        entropy: Arc::new(RandomBytes),
        builtin: Registry::new(builtin::kinds()),
        admission: Vec::new(),
        readiness: Vec::new(),
    });
    let template = Arc::new(bootstrap_template(now()));
    let (count, mut times, mut batches) = (scaled(CLUSTERS), Vec::new(), Vec::new());
    // The first batch pays for what all clusters share, such as the event history.
    for (batch, version) in [OLDEST, NEWEST, OLDEST].into_iter().enumerate() {
        let before = resident(std::process::id())?;
        for number in batch * count..(batch + 1) * count {
            let config = TenantConfig {
                tenant: Tenant::logical(&format!("t{number}")),
                version: version.to_owned(),
                server_url: format!("https://127.0.0.1:1/clusters/t{number}"),
                root_ca_pem: "-----BEGIN CERTIFICATE-----".into(),
                access: AccessConfig::default(),
                template: Arc::clone(&template),
            };
            let start = Instant::now();
            server.ensure_tenant(config).await.map_err(|error| anyhow::anyhow!("{}", error.message))?;
            times.push(start.elapsed());
        }
        // Wait for the built-in controllers to create the default ServiceAccounts and root CA ConfigMaps.
        let last = Tenant::logical(&format!("t{}", times.len() - 1));
        let accounts = |counts: Vec<(Resource, usize)>| {
            counts.iter().any(|(resource, count)| resource.as_str() == "serviceaccounts" && *count == 4)
        };
        while !accounts(store.resources(&last).await?) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        batches.push(growth(before, resident(std::process::id())?).per(count));
    }
    server.stop().await;
    Row::new(format!("Creating an empty logical cluster, p50 of {}", grouped(times.len())), p50(&times))
        .under(millis(5))
        .report()?;
    let (newest, oldest) = (batches[1], batches[2]);
    // The older version may well be the smaller one, but the difference means nothing unless both batches took memory.
    let extra = if newest.value > 0.0 && oldest.value > 0.0 { oldest - newest } else { plain(f64::NAN) };
    Row::new(format!("Extra RSS of a cluster of version {OLDEST} over one of {NEWEST}"), extra)
        .under(kibibytes(10))
        .beside(&format!("a whole cluster of {NEWEST}"), newest)
        .report()
}
