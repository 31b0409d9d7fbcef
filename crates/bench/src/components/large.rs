//! Benchmarks durable writes of large, repetitive objects that resemble CloudProfiles with 500 machine types and 400
//! image versions. Each object is created once and then replaced twice.
//!
//! Run `cargo run --release -p allotment-bench -- large [DIR [OBJECTS]]`. Results depend on the disk that holds
//! `DIR`, which defaults to the system's temporary directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::object::Encoded;
use allotment_store::{
    Embedded, Expect, Key, ListQuery, Options, Resource, Scope, Store, StoreError, Template, Tenant, Watch, WatchScope,
    Write,
};
use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Number of concurrent writers.
const WRITERS: usize = 16;

/// Flag that makes a child process measure opening an existing directory.
const OPEN: &str = "--open";

/// Returns the status that all profiles share in `round`.
fn status(round: usize) -> String {
    let machine = |number: usize| {
        let (cpu, family) = (2 << (number % 6), ["general", "compute", "memory", "storage", "accelerated"][number % 5]);
        format!(
            r#"{{"cpu":"{cpu}","gpu":"{}","memory":"{}Gi","name":"{family}-{}.x{cpu}.{number}","storage":{{"class":"standard","size":"{}Gi","type":"default"}},"usable":true}}"#,
            number % 5 / 4,
            cpu * [4, 2, 8][number % 3],
            number / 30 + 1,
            20 + number % 7 * 10,
        )
    };
    let version = |image: usize, number: usize| {
        let (month, day) = (1 + (number + round) % 12, 1 + (number * 7 + image) % 28);
        format!(
            r#"{{"architectures":["amd64","arm64"],"expirationDate":"2027-{month:02}-{day:02}T23:59:59Z","version":"{}.{}.{image}"}}"#,
            1 + number / 10,
            number % 10,
        )
    };
    let image = |image: usize| {
        let versions: Vec<_> = (0..40).map(|number| version(image, number)).collect();
        format!(r#"{{"name":"image-{image}","updateStrategy":"minor","versions":[{}]}}"#, versions.join(","))
    };
    let machines: Vec<_> = (0..500).map(machine).collect();
    let images: Vec<_> = (0..10).map(image).collect();
    format!(
        r#"{{"cloudProfileSpec":{{"machineImages":[{}],"machineTypes":[{}]}},"observedGeneration":{round}}}"#,
        images.join(","),
        machines.join(",")
    )
}

fn profile(number: usize, status: &str) -> Encoded {
    let metadata = format!(r#"{{"metadata":{{"name":"profile-{number:05}","namespace":"team-{}","#, number % 500);
    let rest = format!(
        r#""uid":"8f14e45f-ceea-467f-a830-{number:012}"}},"spec":{{"parent":"everybodys"}},"status":{status}}}"#
    );
    Encoded { splice: metadata.len(), bytes: [metadata, rest].concat().into() }
}

fn key(number: usize) -> Key {
    let (namespace, name) = (format!("team-{}", number % 500), format!("profile-{number:05}"));
    Key { tenant: Tenant::platform(), resource: profiles(), namespace: namespace.into(), name: name.into() }
}

fn profiles() -> Resource {
    Resource::new("privatecloudprofiles", "example.org")
}

/// Reads a memory statistic of this process from procfs, in bytes.
fn memory(field: &str) -> Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line =
        status.lines().find_map(|line| line.strip_prefix(field)).context("field not found in /proc/self/status")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? * 1024)
}

/// Returns the total size of the files in `dir`, in bytes.
fn size(dir: &Path) -> Result<u64> {
    dir.read_dir()?.map(|entry| Ok(entry?.metadata()?.len())).sum()
}

fn print_result(label: &str, elapsed: Duration, dir: &Path) -> Result<()> {
    let mega = |bytes: u64| bytes / 1_000_000;
    println!(
        "{label:<28} {:>7} ms, {:>5} MB resident, {:>5} MB peak, {:>5} MB on disk",
        elapsed.as_millis(),
        mega(memory("VmRSS:")?),
        mega(memory("VmHWM:")?),
        mega(size(dir)?),
    );
    Ok(())
}

/// Creates or replaces every profile with its content for `round`.
async fn write_all(store: &Embedded, objects: usize, round: usize) -> Result<()> {
    let status: Arc<str> = status(round).into();
    let mut tasks = JoinSet::new();
    for writer in 0..WRITERS {
        let (store, status) = (store.clone(), status.clone());
        tasks.spawn(async move {
            for number in (writer..objects).step_by(WRITERS) {
                let key = key(number);
                let current = store.get(&key).await?;
                let expect = current.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
                store.commit(Write::Put { key, expect, body: profile(number, &status) }).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = tasks.join_next().await {
        done??;
    }
    Ok(())
}

fn all() -> Scope {
    Scope { tenant: Tenant::platform(), resource: profiles(), namespace: None }
}

/// Reads the full body of every profile.
async fn read_all(store: &Embedded, objects: usize) -> Result<()> {
    let start = Instant::now();
    let page = store.list(ListQuery { scope: all(), at: None, after: None, limit: 0 }).await?;
    ensure!(page.entries.len() == objects, "listed {} of {objects} objects", page.entries.len());
    let bytes: usize = page.entries.iter().map(|entry| entry.body().len()).sum();
    println!("{:<28} {:>7} ms, {} MB", "all bodies read", start.elapsed().as_millis(), bytes / 1_000_000);
    Ok(())
}

/// Reads the full body of `events` events, as a client's watch does.
async fn consume_events(mut watch: Box<dyn Watch>, events: usize) -> Result<usize, StoreError> {
    let mut bytes = 0;
    for _ in 0..events {
        bytes += watch.next().await?.entry.body().len();
    }
    Ok(bytes)
}

async fn open(dir: &Path) -> Result<()> {
    let start = Instant::now();
    let store = Embedded::open(dir, Options::default()).await?;
    print_result(&format!("open with {} objects", store.report().objects), start.elapsed(), dir)?;
    store.close().await;
    Ok(())
}

async fn measure(dir: &Path, objects: usize) -> Result<()> {
    let store = Embedded::open(dir, Options::default()).await?;
    let template = Arc::new(Template { id: "nothing".into(), entries: Vec::new() });
    store.commit(Write::Instantiate { tenant: Tenant::platform(), template }).await?;
    let len = profile(0, &status(0)).bytes.len();
    println!("{objects} objects of {len} bytes, {} MB together", objects * len / 1_000_000);
    for (round, label) in ["created", "all replaced", "all replaced again"].into_iter().enumerate() {
        let watch = store.watch(WatchScope::Scope(all()), store.revision().await?).await?;
        let mut watcher = JoinSet::new();
        watcher.spawn(consume_events(watch, objects));
        let start = Instant::now();
        write_all(&store, objects, round).await?;
        print_result(label, start.elapsed(), dir)?;
        match watcher.join_next().await.context("watcher task is missing")?? {
            Ok(bytes) => {
                println!("{:<28} {:>7} ms, {} MB", "    and watched", start.elapsed().as_millis(), bytes / 1_000_000)
            }
            Err(error) => println!("    and watched: {error}"),
        }
    }
    read_all(&store, objects).await?;
    let start = Instant::now();
    store.close().await;
    print_result("close", start.elapsed(), dir)
}

#[tokio::main]
pub(crate) async fn run() -> Result<()> {
    let mut arguments = std::env::args_os().skip(2);
    let first = arguments.next();
    if first.as_deref().is_some_and(|first| first == OPEN) {
        return open(Path::new(&arguments.next().context("missing directory argument")?)).await;
    }
    let objects = arguments.next().and_then(|objects| objects.into_string().ok());
    let objects = objects.map_or(Ok(5_000), |objects| objects.parse()).context("OBJECTS must be a number")?;
    let parent = first.map_or_else(std::env::temp_dir, PathBuf::from);
    std::fs::create_dir_all(&parent)?;
    let temp = tempfile::tempdir_in(parent)?;
    let dir = temp.path().join("store");
    measure(&dir, objects).await?;
    // A separate process measures the memory used by opening alone.
    let opened = std::process::Command::new(std::env::current_exe()?).args(["large", OPEN]).arg(&dir).status()?;
    temp.close()?;
    ensure!(opened.success(), "failed to reopen the store");
    Ok(())
}
