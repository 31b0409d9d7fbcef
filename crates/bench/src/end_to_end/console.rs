//! Measures the console with 10,000 Clusters, each with a request and access: the time until a view and a change
//! arrive, and the process's memory. The times end when the HTML is received, before a browser displays it.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use kube::Client;
use kube::api::PostParams;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use super::platform::{MAX_CONCURRENCY, NAMESPACE, SAMPLES, api, api_in, object, start_platform, wait_for_clusters};
use super::report;
use crate::procfs::{resident, status_field};

const CLUSTERS: usize = 10_000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// Each view, and a text that only its complete rendering contains.
const VIEWS: [(&str, &str); 5] = [
    ("/", "Capacity per Purpose"),
    ("/clusters", "of 10000"),
    ("/requests", "of 10000"),
    ("/requests/figures/r0", "Conditions"),
    ("/search?q=r99", "/requests/figures/r99"),
];

pub(super) async fn run(binary: &Path) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    let creates = futures::stream::iter(0..CLUSTERS).map(|number| create(&client, NAMESPACE, number));
    creates.buffer_unordered(MAX_CONCURRENCY).try_collect::<Vec<()>>().await?;
    wait_for_clusters(&client, NAMESPACE, CLUSTERS).await?;

    let mut command = Command::new(binary);
    command.args(["console", "--kubeconfig"]).arg(&server.kubeconfig).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut console = command.kill_on_drop(true).spawn()?;
    let stdout = console.stdout.take().context("no stdout")?;
    let url = BufReader::new(stdout).lines().next_line().await?.context("allot console printed no URL")?;
    let (host, token) = url.trim_start_matches("http://").split_once("/#token=").context("no token")?;
    let header = format!("authorization: Bearer {token}");
    for (path, text) in VIEWS {
        let mut times = Vec::new();
        for _ in 0..=SAMPLES {
            let started = Instant::now();
            Events::open(host, path, &header).await?.wait_for(text).await?;
            times.push(started.elapsed());
        }
        report(&format!("view {path} (first time: {:.2?})", times.remove(0)), &mut times);
    }

    let mut events = Events::open(host, "/requests", &header).await?;
    events.wait_for("Requests").await?;
    let mut times = Vec::new();
    for number in 0..SAMPLES {
        // A denied request is listed first.
        let name = format!("denied-{number:02}");
        let request = object("v1alpha1", "ClusterRequest", &name, json!({"purposes": ["unknown"]}))?;
        let started = Instant::now();
        api(&client, "v1alpha1", "ClusterRequest").create(&PostParams::default(), &request).await?;
        events.wait_for(&name).await?;
        times.push(started.elapsed());
    }
    report("change to updated view", &mut times);
    let pid = console.id().context("the console has exited")?;
    println!("console: resident {} MiB, peak {} MiB", resident(pid)? / 1024, status_field(pid, "VmHWM:")? / 1024);
    Ok(())
}

pub(super) async fn create(client: &Client, namespace: &str, number: usize) -> Result<()> {
    let (name, params) = (format!("r{number}"), PostParams::default());
    let request = object("v1alpha1", "ClusterRequest", &name, json!({"purposes": ["figures"]}))?;
    api_in(client, namespace, "v1alpha1", "ClusterRequest").create(&params, &request).await?;
    let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
    let spec = json!({"requestRef": {"name": name}, "ttl": "8h", "permissions": [{"rules": rules}]});
    api_in(client, namespace, "v1", "AccessRequest")
        .create(&params, &object("v1", "AccessRequest", &name, spec)?)
        .await?;
    Ok(())
}

/// Sends a request with one further header. It uses HTTP/1.0, whose responses are not chunked.
pub(super) async fn get(host: &str, path: &str, header: &str) -> Result<TcpStream> {
    let mut socket = TcpStream::connect(host).await?;
    socket.write_all(format!("GET {path} HTTP/1.0\r\nhost: {host}\r\n{header}\r\n\r\n").as_bytes()).await?;
    Ok(socket)
}

/// The event stream of one view.
pub(super) struct Events(Lines<BufReader<TcpStream>>);

impl Events {
    pub(super) async fn open(host: &str, path: &str, header: &str) -> Result<Self> {
        Ok(Events(BufReader::new(get(host, &format!("/api/views{path}"), header).await?).lines()))
    }

    pub(super) async fn wait_for(&mut self, text: &str) -> Result<()> {
        let started = Instant::now();
        while !timeout(TIMEOUT, self.0.next_line()).await??.context("the stream ended")?.contains(text) {
            ensure!(started.elapsed() < TIMEOUT, "the view never contained {text:?}");
        }
        Ok(())
    }
}
