//! Benchmarks the throughput of the embedded store and the memory use of storage tenants.
//!
//! Run `cargo run --release -p allotment-bench -- throughput [DIR [OBJECTS]]`. Results depend on the disk that
//! holds `DIR`, which defaults to the system's temporary directory. With `OBJECTS`, the benchmark only measures the
//! time and memory needed to create and reload that many small objects.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_store::{
    Embedded, Expect, Key, ListQuery, Memory, Options, Resource, Revision, Scope, Store, Template, TemplateEntry,
    Tenant, WatchScope, Write,
};
use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio::time::Instant;

const SMALL_OBJECT_BYTES: usize = 300;

/// Returns a body of about `len` bytes.
fn body(len: usize) -> Result<Encoded> {
    let object = json!({
        "metadata": {"uid": "8f14e45f-ceea-467f-a830-5c7a1e2f9c3d", "creationTimestamp": "2026-01-01T00:00:00Z"},
        "data": {"text": ("x".repeat(len.saturating_sub(130)))}
    });
    object.as_object().and_then(Encoded::of).context("the body has a uid")
}

fn key(tenant: &str, name: String) -> Key {
    let resource = Resource::new("configmaps", "");
    Key { tenant: Tenant::logical(tenant), resource, namespace: "default".into(), name: name.into() }
}

fn rate(count: usize, start: Instant) -> u64 {
    (count as f64 / start.elapsed().as_secs_f64()) as u64
}

/// Reads the resident set size from procfs, in bytes.
fn resident() -> Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? * 1024)
}

async fn create(store: &dyn Store, tenant: &str, name: String, body: Encoded) -> Result<Revision> {
    Ok(store.commit(Write::Put { key: key(tenant, name), expect: Expect::Absent, body }).await?.revision)
}

async fn create_tenant(store: &dyn Store, tenant: &str) -> Result<()> {
    let template = Arc::new(Template { id: "nothing".into(), entries: Vec::new() });
    store.commit(Write::Instantiate { tenant: Tenant::logical(tenant), template }).await?;
    Ok(())
}

/// Measures concurrent writers that each create 1 KiB objects sequentially.
async fn durable_creates(store: &Embedded, writers: usize, seconds: u64) -> Result<()> {
    create_tenant(store, &format!("w{writers}")).await?;
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for writer in 0..writers {
        let (store, body) = (store.clone(), body(1024)?);
        tasks.spawn(async move {
            let mut count = 0;
            while start.elapsed() < Duration::from_secs(seconds) {
                create(&store, &format!("w{writers}"), format!("{writer}-{count}"), body.clone()).await?;
                count += 1;
            }
            anyhow::Ok(count)
        });
    }
    let mut count = 0;
    while let Some(done) = tasks.join_next().await {
        count += done??;
    }
    println!("durable creates, {writers:>2} writers   {:>9} /s", rate(count, start));
    Ok(())
}

async fn fill(store: &Arc<dyn Store>, objects: usize, len: usize) -> Result<()> {
    create_tenant(&**store, "big").await?;
    let mut tasks = JoinSet::new();
    for writer in 0..64 {
        let (store, body) = (store.clone(), body(len)?);
        tasks.spawn(async move {
            for count in (writer..objects).step_by(64) {
                create(&*store, "big", format!("{count:08}"), body.clone()).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = tasks.join_next().await {
        done??;
    }
    Ok(())
}

async fn lists(store: &dyn Store) -> Result<()> {
    let scope = Scope { namespace: None, ..scope("big") };
    let (start, mut count) = (Instant::now(), 0);
    while start.elapsed() < Duration::from_secs(1) {
        count += store.list(ListQuery { scope: scope.clone(), at: None, after: None, limit: 0 }).await?.entries.len();
    }
    println!("list all                      {:>9} objects/s", rate(count, start));
    let (start, mut count, mut query) = (Instant::now(), 0, ListQuery { scope, at: None, after: None, limit: 500 });
    while start.elapsed() < Duration::from_secs(1) {
        let page = store.list(query.clone()).await?;
        count += page.entries.len();
        query.at = Some(page.revision);
        let last = page.entries.last().filter(|_| page.remaining > 0);
        query.after = last.map(|last| (last.namespace.clone(), last.name.clone()));
    }
    println!("list pages of 500            {:>9} objects/s", rate(count, start));
    Ok(())
}

fn scope(tenant: &str) -> Scope {
    let key = key(tenant, String::new());
    Scope { tenant: key.tenant, resource: key.resource, namespace: None }
}

/// Measures 50 watchers of one collection with 16 concurrent writers.
async fn watches(store: &Embedded) -> Result<()> {
    const EVENTS: usize = 20_000;
    create_tenant(store, "watched").await?;
    let from = store.revision().await?;
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    for _ in 0..50 {
        let mut watch = store.watch(WatchScope::Scope(scope("watched")), from).await?;
        tasks.spawn(async move {
            for _ in 0..EVENTS {
                watch.next().await?;
            }
            anyhow::Ok(())
        });
    }
    for writer in 0..16 {
        let (store, body) = (store.clone(), body(1024)?);
        tasks.spawn(async move {
            for count in (writer..EVENTS).step_by(16) {
                create(&store, "watched", count.to_string(), body.clone()).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = tasks.join_next().await {
        done??;
    }
    println!("watch, 50 watchers           {:>9} events/s, from 16 durable writers", rate(EVENTS * 50, start));
    Ok(())
}

/// Measures 1,000 tenants created from a template the size of a cluster's bootstrap RBAC.
async fn tenants(store: &dyn Store, name: &str) -> Result<()> {
    const TENANTS: u64 = 1000;
    let entries = (0..70).map(|index| {
        let resource = Resource::new(["clusterroles", "clusterrolebindings", "roles", "namespaces"][index % 4], "");
        let (namespace, name) = ("".into(), format!("bootstrap-{index:02}").into());
        Ok(TemplateEntry { resource, namespace, name, body: body(1400)? })
    });
    let template = Arc::new(Template { id: "bootstrap".into(), entries: entries.collect::<Result<_>>()? });
    let (before, start) = (resident()?, Instant::now());
    for index in 0..TENANTS {
        let tenant = Tenant::logical(&format!("{index:08}-0000-4000-8000-000000000000"));
        store.commit(Write::Instantiate { tenant, template: template.clone() }).await?;
    }
    let (each, elapsed) = ((resident()? - before) / TENANTS, start.elapsed() / TENANTS as u32);
    println!("tenant of 70 objects, {name}  {each:>6} bytes each, created in {} µs", elapsed.as_micros());
    for index in 0..TENANTS {
        let tenant = Tenant::logical(&format!("{index:08}-0000-4000-8000-000000000000"));
        store.commit(Write::DropTenant { tenant }).await?;
    }
    println!("    after dropping them      {:>9} bytes more than before", resident()?.saturating_sub(before));
    Ok(())
}

async fn opening(dir: &Path, objects: usize, len: usize) -> Result<()> {
    let (mut fresh, mut reopened) = (Vec::new(), Vec::new());
    for round in 0..21 {
        let path = dir.join(format!("empty-{round}"));
        for elapsed in [&mut fresh, &mut reopened] {
            let start = Instant::now();
            let store = Embedded::open(&path, Options::default()).await?;
            elapsed.push(start.elapsed());
            store.close().await;
        }
    }
    for (name, elapsed) in [("new store  ", &mut fresh), ("empty store", &mut reopened)] {
        elapsed.sort();
        println!(
            "open, {name}            {:>9} µs (median of {})",
            elapsed[elapsed.len() / 2].as_micros(),
            elapsed.len()
        );
    }
    let path = dir.join("big");
    let store = Embedded::open(&path, Options::default()).await?;
    let shared: Arc<dyn Store> = Arc::new(store.clone());
    let start = Instant::now();
    fill(&shared, objects, len).await?;
    println!("create {objects} of {len} bytes, 64 writers {:>9} /s", rate(objects, start));
    println!("    {:>9} bytes resident", resident()?);
    lists(&store).await?;
    let start = Instant::now();
    store.close().await;
    drop((store, shared));
    println!("close                        {:>9} ms", start.elapsed().as_millis());
    let (before, start) = (resident()?, Instant::now());
    let store = Embedded::open(&path, Options::default()).await?;
    let (elapsed, count) = (start.elapsed(), store.report().objects);
    println!("open, {count:>7} objects         {:>9} ms", elapsed.as_millis());
    println!("    {:>9} bytes resident, {before} of them before", resident()?);
    store.close().await;
    Ok(())
}

#[tokio::main]
pub(crate) async fn run() -> Result<()> {
    let parent = std::env::args_os().nth(2).map_or_else(std::env::temp_dir, PathBuf::from);
    std::fs::create_dir_all(&parent)?;
    let temp = tempfile::tempdir_in(parent)?;
    let dir = temp.path().join("stores");
    if let Some(objects) = std::env::args().nth(3) {
        opening(&dir, objects.parse().context("OBJECTS must be a number")?, SMALL_OBJECT_BYTES).await?;
        return Ok(temp.close()?);
    }
    tenants(&Memory::default(), "in memory").await?;
    let store = Embedded::open(&dir.join("tenants"), Options::default()).await?;
    tenants(&store, "embedded ").await?;
    store.close().await;
    let store = Embedded::open(&dir.join("writes"), Options::default()).await?;
    for writers in [1, 16, 64] {
        durable_creates(&store, writers, 3).await?;
    }
    watches(&store).await?;
    store.close().await;
    drop(store);
    opening(&dir, 100_000, 1024).await?;
    temp.close()?;
    Ok(())
}
