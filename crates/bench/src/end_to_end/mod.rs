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
mod neighbor;
mod nodes;
mod operators;
mod payload;
mod placement;
mod pod_usage;
mod pods;
mod process;
mod requests;
mod rest;
mod shared_console;
mod sizing;
mod snapshots;
mod spare;
mod steady;
mod versions;
mod virtual_clusters;
mod watches;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, ListParams, PostParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::GroupVersionKind;
use kube::runtime::watcher;
use kube::{Client, Config};
use serde_json::json;
use tempfile::tempdir;

const STARTS: usize = 20;
const REQUESTS: usize = 300;
const SAMPLES: usize = 20;
const TENANTS: usize = 1000;
const CRDS: usize = 1000;
const CLUSTERS_WITH_CRD: usize = 200;
const ROUNDS: usize = 3;
const OBJECTS: usize = 100;
const STORED_OBJECTS: usize = 100_000;
const MAX_CONCURRENCY: usize = 64;
const OBJECT_BYTES: usize = 600;
/// Clock ticks per second in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;
const NAMESPACE: &str = "figures";
const AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

#[tokio::main]
pub(crate) async fn run(name: &str, binary: &Path) -> Result<()> {
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    match name {
        "ready" => ready(binary).await,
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
        "many" => many(binary).await,
        "neighbor" => neighbor::run(binary).await,
        "nodes" => nodes::run(binary).await,
        "request" => request(binary).await,
        "spare" => spare::run(binary).await,
        "tenants" => tenants(binary).await,
        "payload" => payload::run(binary),
        "placement" => placement::run(binary).await,
        "pods" => pods::run(binary).await,
        "versions" => versions::run(binary).await,
        "virtual" => virtual_clusters::idle::run(binary).await,
        "first-pod" => virtual_clusters::first_pod::run(binary).await,
        "rollout" => virtual_clusters::rollout::run(binary).await,
        "pod-memory-100" => virtual_clusters::pod_memory::run(binary, 100, 9).await,
        "pod-memory-1000" => virtual_clusters::pod_memory::run(binary, 1000, 1).await,
        "memory" => memory(binary).await,
        "definitions" => crds(binary).await,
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

/// Returns a size, reduced to the percentage in `ALLOT_BENCH_PERCENT`. A short run shows whether a benchmark works.
fn scaled(size: usize) -> usize {
    let percent = std::env::var("ALLOT_BENCH_PERCENT").ok().and_then(|percent| percent.parse().ok());
    (size * percent.unwrap_or(100)).div_ceil(100).max(1)
}

struct Server {
    child: Child,
    kubeconfig: PathBuf,
}

impl Server {
    async fn start(binary: &Path, dir: &Path) -> Result<Server> {
        Server::start_with(binary, dir, &[]).await
    }

    async fn start_with(binary: &Path, dir: &Path, flags: &[&str]) -> Result<Server> {
        Server::start_as(Command::new(binary), dir, flags).await
    }

    async fn start_as(mut command: Command, dir: &Path, flags: &[&str]) -> Result<Server> {
        let kubeconfig = dir.join("kubeconfig");
        let _ = std::fs::remove_file(&kubeconfig);
        let mut child = command
            .args(["up", "--listen", "127.0.0.1:0", "--data-dir"])
            .arg(dir.join("data"))
            .arg("--kubeconfig")
            .arg(&kubeconfig)
            .args(flags)
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(dir.join("log"))?)
            .spawn()?;
        while !kubeconfig.exists() {
            if let Some(status) = child.try_wait()? {
                bail!("allot up exited with {status}: {}", std::fs::read_to_string(dir.join("log"))?);
            }
            tokio::time::sleep(Duration::from_micros(500)).await;
        }
        Ok(Server { child, kubeconfig })
    }

    async fn client(&self) -> Result<Client> {
        client(Kubeconfig::read_from(&self.kubeconfig)?).await
    }

    /// Returns the resident memory in KiB.
    fn resident(&self) -> Result<u64> {
        resident(self.child.id())
    }

    /// Returns the resident memory in KiB without the mapped binary, whose share depends on the page cache.
    fn anonymous(&self) -> Result<u64> {
        status_field(self.child.id(), "RssAnon:")
    }
}

/// Returns a process's resident memory in KiB.
fn resident(pid: u32) -> Result<u64> {
    status_field(pid, "VmRSS:")
}

fn status_field(pid: u32, field: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok());
    value.with_context(|| format!("the process status has no number for {field}"))
}

impl Server {
    /// Returns the user and system CPU time in seconds.
    fn cpu_time(&self) -> Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id()))?;
        let (_, fields) = stat.rsplit_once(')').context("no command")?;
        let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
        Ok(ticks.sum::<Result<u64, _>>()? as f64 / TICKS_PER_SECOND)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn client(kubeconfig: Kubeconfig) -> Result<Client> {
    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    Ok(Client::try_from(config)?)
}

fn api(client: &Client, version: &str, kind: &str) -> Api<DynamicObject> {
    api_in(client, NAMESPACE, version, kind)
}

fn api_in(client: &Client, namespace: &str, version: &str, kind: &str) -> Api<DynamicObject> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", version, kind));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

fn object(version: &str, kind: &str, name: &str, spec: serde_json::Value) -> Result<DynamicObject> {
    Ok(serde_json::from_value(json!({
        "apiVersion": format!("cluster.openmcp.cloud/{version}"), "kind": kind, "metadata": {"name": name}, "spec": spec
    }))?)
}

async fn ready(binary: &Path) -> Result<()> {
    let (mut fresh, mut again) = (Vec::new(), Vec::new());
    for _ in 0..STARTS {
        let dir = tempdir()?;
        fresh.push(start_to_accepted(binary, dir.path(), "first").await?);
        again.push(start_to_accepted(binary, dir.path(), "second").await?);
    }
    report("ready with a new data directory", &mut fresh);
    report("ready after a restart", &mut again);
    Ok(())
}

/// Measures startup after SIGKILL with many stored objects.
async fn many(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let server = Server::start(binary, dir.path()).await?;
    let config_maps: Api<ConfigMap> = Api::namespaced(server.client().await?, "default");
    let create = async |number: usize| {
        let name = format!("object-{number}");
        let body = json!({"metadata": {"name": name}, "data": {"text": "x".repeat(OBJECT_BYTES)}});
        config_maps.create(&PostParams::default(), &serde_json::from_value(body)?).await?;
        Ok::<_, anyhow::Error>(())
    };
    futures::stream::iter(0..STORED_OBJECTS)
        .map(create)
        .buffer_unordered(MAX_CONCURRENCY)
        .try_collect::<Vec<()>>()
        .await?;
    drop(server);
    let mut times = Vec::new();
    for number in 0..SAMPLES {
        times.push(start_to_accepted(binary, dir.path(), &format!("request-{number}")).await?);
    }
    report("ready with 100,000 stored objects", &mut times);
    Ok(())
}

async fn start_to_accepted(binary: &Path, dir: &Path, name: &str) -> Result<Duration> {
    let started = Instant::now();
    let server = Server::start(binary, dir).await?;
    let client = server.client().await?;
    loop {
        let response = client.request_text(http_get("/readyz?verbose")?).await;
        if response.is_ok_and(|text| text.contains("readyz check passed")) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", "ClusterRequest"));
    let requests: Api<DynamicObject> = Api::namespaced_with(client, "default", &resource);
    let body = object("v1alpha1", "ClusterRequest", name, json!({"purposes": ["workload"]}))?;
    requests.create(&PostParams::default(), &body).await?;
    Ok(started.elapsed())
}

fn http_get(path: &str) -> Result<http::Request<Vec<u8>>> {
    Ok(http::Request::get(path).body(Vec::new())?)
}

async fn start_platform(binary: &Path, dir: &Path) -> Result<(Server, Client)> {
    start_platform_with(binary, dir, &[]).await
}

/// Starts a server, and creates the benchmark's namespace and its Purpose for dedicated clusters.
async fn start_platform_with(binary: &Path, dir: &Path, flags: &[&str]) -> Result<(Server, Client)> {
    let server = Server::start_with(binary, dir, flags).await?;
    let client = server.client().await?;
    while !client.request_text(http_get("/readyz")?).await.is_ok_and(|text| text == "ok") {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let namespace: Namespace = serde_json::from_value(json!({"metadata": {"name": NAMESPACE}}))?;
    Api::all(client.clone()).create(&PostParams::default(), &namespace).await?;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", "Purpose"));
    let purposes: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
    let purpose = object("v1alpha1", "Purpose", "figures", json!({"dedicated": true, "idleGrace": "0s"}))?;
    purposes.create(&PostParams::default(), &purpose).await?;
    Ok((server, client))
}

/// A watch on the Secrets in the benchmark namespace.
type Secrets = BoxStream<'static, watcher::Result<watcher::Event<Secret>>>;

/// Starts the watch and waits for its initial list.
async fn watch_secrets(client: &Client) -> Result<Secrets> {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), NAMESPACE);
    let mut events = watcher(secrets, watcher::Config::default()).boxed();
    while !matches!(events.try_next().await?.context("the watch ended")?, watcher::Event::InitDone) {}
    Ok(events)
}

/// Requests a cluster and access concurrently. Returns the time to the cluster's first 200 response over a new
/// connection, and the client.
async fn request_once(client: &Client, events: &mut Secrets, name: &str) -> Result<(Duration, Client)> {
    let started = Instant::now();
    let granted = self::client(request_kubeconfig(client, events, name).await?).await?;
    granted.request_text(http_get("/api/v1/namespaces")?).await?;
    Ok((started.elapsed(), granted))
}

/// Creates a ClusterRequest and an AccessRequest concurrently.
async fn create_request_and_access(client: &Client, name: &str) -> Result<()> {
    create_request_with(client, name, json!({"purposes": ["figures"]})).await
}

async fn create_request_with(client: &Client, name: &str, spec: serde_json::Value) -> Result<()> {
    let request = object("v1alpha1", "ClusterRequest", name, spec)?;
    let access = object(
        "v1",
        "AccessRequest",
        name,
        json!({"requestRef": {"name": name}, "permissions": [{"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]}),
    )?;
    let (requests, accesses) = (api(client, "v1alpha1", "ClusterRequest"), api(client, "v1", "AccessRequest"));
    let params = PostParams::default();
    tokio::try_join!(requests.create(&params, &request), accesses.create(&params, &access))?;
    Ok(())
}

/// Requests a cluster and access, and waits for the kubeconfig.
async fn request_kubeconfig(client: &Client, events: &mut Secrets, name: &str) -> Result<Kubeconfig> {
    create_request_and_access(client, name).await?;
    wait_for_kubeconfig(events, name).await
}

async fn wait_for_kubeconfig(events: &mut Secrets, name: &str) -> Result<Kubeconfig> {
    loop {
        let watcher::Event::Apply(secret) = events.try_next().await?.context("the watch ended")? else { continue };
        let owner = secret.metadata.owner_references.iter().flatten().any(|owner| owner.name == name);
        if let (true, Some(bytes)) = (owner, secret.data.as_ref().and_then(|data| data.get("kubeconfig"))) {
            return Ok(Kubeconfig::from_yaml(std::str::from_utf8(&bytes.0)?)?);
        }
    }
}

async fn remove(client: &Client, name: &str) -> Result<()> {
    let params = DeleteParams::default();
    api(client, "v1", "AccessRequest").delete(name, &params).await.ok();
    api(client, "v1alpha1", "ClusterRequest").delete(name, &params).await.ok();
    Ok(())
}

async fn request(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (_server, client) = start_platform(binary, dir.path()).await?;
    let mut events = watch_secrets(&client).await?;
    let mut times = Vec::new();
    for index in 0..REQUESTS {
        let name = format!("r{index}");
        times.push(request_once(&client, &mut events, &name).await?.0);
        remove(&client, &name).await?;
    }
    report("request to 200 from the new cluster", &mut times);
    Ok(())
}

/// Requests a few clusters sequentially, reports the latency and deletes them.
async fn sample_latency(client: &Client, events: &mut Secrets, name: &str) -> Result<()> {
    let mut times = Vec::new();
    for index in 0..SAMPLES {
        times.push(request_once(client, events, &format!("{name}{index}")).await?.0);
    }
    report(&format!("the {name} clusters"), &mut times);
    for index in 0..SAMPLES {
        remove(client, &format!("{name}{index}")).await?;
    }
    Ok(())
}

async fn clusters(client: &Client, namespace: &str) -> Result<usize> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", "Cluster"));
    let clusters: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
    let list = clusters.list(&ListParams::default()).await?;
    Ok(list.items.iter().filter(|cluster| cluster.data["status"]["phase"] == "Succeeded").count())
}

async fn tenants(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    let mut events = watch_secrets(&client).await?;
    sample_latency(&client, &mut events, "first").await?;
    wait_for_clusters(&client, NAMESPACE, 0).await?;
    let before = server.resident()?;
    for round in 1..=ROUNDS {
        let requests = api(&client, "v1alpha1", "ClusterRequest");
        let started = Instant::now();
        for index in 0..TENANTS {
            let request = object("v1alpha1", "ClusterRequest", &format!("t{index}"), json!({"purposes": ["figures"]}))?;
            requests.create(&PostParams::default(), &request).await?;
        }
        wait_for_clusters(&client, NAMESPACE, TENANTS).await?;
        let loaded = server.resident()?;
        println!(
            "round {round}: {TENANTS} clusters in {:.1?}, resident {before} -> {loaded} KiB, {} KiB each",
            started.elapsed(),
            loaded.saturating_sub(before) / TENANTS as u64
        );
        if round == 1 {
            sample_latency(&client, &mut events, "later").await?;
        }
        for index in 0..TENANTS {
            remove(&client, &format!("t{index}")).await?;
        }
        wait_for_clusters(&client, NAMESPACE, 0).await?;
        println!("round {round}: all deleted after {:.1?}, resident {} KiB", started.elapsed(), server.resident()?);
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    let after = server.resident()?;
    println!("60 s later: resident {after} KiB, {:+.1} % of before", (after as f64 / before as f64 - 1.0) * 100.0);
    Ok(())
}

/// Measures memory after typical client activity: discovery, `kubectl explain`, one CRD and some custom resources.
async fn memory(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    println!("at the start: {} KiB anonymous, {} KiB resident", server.anonymous()?, server.resident()?);
    for path in ["/api", "/apis"] {
        let request = http::Request::get(path).header(http::header::ACCEPT, AGGREGATED);
        client.request_text(request.body(Vec::new())?).await?;
    }
    explain(&client, "api/v1").await?;
    client.request_text(http_get("/openapi/v2")?).await?;
    create_crd(&client, &small_crd(0)?).await?;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("figures.example", "v1", "Thing0"));
    let things: Api<DynamicObject> = Api::namespaced_with(client, NAMESPACE, &resource);
    for index in 0..OBJECTS {
        let thing = json!({
            "apiVersion": "figures.example/v1", "kind": "Thing0", "metadata": {"name": format!("t{index}")},
            "spec": {"size": index, "name": "x".repeat(60)}
        });
        things.create(&PostParams::default(), &serde_json::from_value(thing)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    println!("60 s after the exercise: {} KiB anonymous, {} KiB resident", server.anonymous()?, server.resident()?);
    Ok(())
}

/// Measures the memory cost of CRDs: many small ones, the same one in many logical clusters, and one large one.
async fn crds(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    tokio::time::sleep(Duration::from_secs(15)).await;
    let report_memory = |name: &str, count: usize, before: u64, after: u64| {
        println!("{name}: {:.1} KiB each, n={count}", after.saturating_sub(before) as f64 / count as f64);
    };
    let before = server.resident()?;
    for index in 0..CRDS {
        create_crd(&client, &small_crd(index)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    report_memory("small CRDs", CRDS, before, server.resident()?);

    let mut events = watch_secrets(&client).await?;
    let mut clients = Vec::new();
    for index in 0..CLUSTERS_WITH_CRD {
        let (_, granted) = request_once(&client, &mut events, &format!("d{index}")).await?;
        clients.push(granted);
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    let before = server.resident()?;
    for granted in &clients {
        create_crd(granted, &small_crd(0)?).await?;
    }
    tokio::time::sleep(Duration::from_secs(15)).await;
    report_memory("the same CRD in separate logical clusters", CLUSTERS_WITH_CRD, before, server.resident()?);

    let large = large_crd()?;
    let bytes = serde_json::to_vec(&large)?.len();
    let before = server.resident()?;
    let started = Instant::now();
    create_crd(&client, &large).await?;
    let created = started.elapsed();
    let started = Instant::now();
    let document = explain(&client, "apis/large.example/v1").await?;
    println!(
        "a CRD of {bytes} bytes: created in {created:.1?}, OpenAPI fetched in {:.1?} ({document} bytes)",
        started.elapsed()
    );
    tokio::time::sleep(Duration::from_secs(15)).await;
    println!("the large CRD uses {} KiB", server.resident()?.saturating_sub(before));
    Ok(())
}

/// Fetches the OpenAPI index and one document, as `kubectl explain` does. Returns the document's size in bytes.
async fn explain(client: &Client, document: &str) -> Result<usize> {
    let index: serde_json::Value = serde_json::from_str(&client.request_text(http_get("/openapi/v3")?).await?)?;
    let url = index["paths"][document]["serverRelativeURL"].as_str().context("no such document")?;
    Ok(client.request_text(http_get(url)?).await?.len())
}

/// Creates a CRD and checks that its resource is served.
async fn create_crd(client: &Client, crd: &CustomResourceDefinition) -> Result<()> {
    Api::all(client.clone()).create(&PostParams::default(), crd).await?;
    let (group, plural) = (&crd.spec.group, &crd.spec.names.plural);
    client.request_text(http_get(&format!("/apis/{group}/v1/{plural}"))?).await?;
    Ok(())
}

fn small_crd(index: usize) -> Result<CustomResourceDefinition> {
    let spec = json!({"type": "object", "properties": {
        "size": {"type": "integer", "minimum": 0},
        "name": {"type": "string", "maxLength": 63},
        format!("own{index}"): {"type": "string"}
    }});
    crd("figures.example", &format!("Thing{index}"), spec)
}

/// Builds a CRD as large as cert-manager's: about 300 KB, with thousands of documented fields.
fn large_crd() -> Result<CustomResourceDefinition> {
    fn level(depth: usize, path: &str) -> serde_json::Value {
        let mut properties = serde_json::Map::new();
        for index in 0..7 {
            let name = format!("field{index}");
            let description = format!("What {path}.{name} is for, in a sentence as long as they are in practice.");
            let property = if depth == 0 {
                json!({"type": "string", "description": description})
            } else {
                level(depth - 1, &format!("{path}.{name}"))
            };
            properties.insert(name, property);
        }
        json!({"type": "object", "description": format!("All of {path}."), "properties": properties})
    }
    crd("large.example", "Large", level(3, "spec"))
}

fn crd(group: &str, kind: &str, spec: serde_json::Value) -> Result<CustomResourceDefinition> {
    let plural = format!("{}s", kind.to_lowercase());
    Ok(serde_json::from_value(json!({
        "metadata": {"name": format!("{plural}.{group}")},
        "spec": {
            "group": group,
            "names": {"plural": plural, "kind": kind},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
                "type": "object", "properties": {"spec": spec}
            }}}]
        }
    }))?)
}

async fn wait_for_clusters(client: &Client, namespace: &str, expected: usize) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(300);
    loop {
        let ready = clusters(client, namespace).await?;
        if ready == expected {
            return Ok(());
        }
        if Instant::now() > deadline {
            bail!("found {ready} ready clusters, expected {expected}");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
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
