//! The time from a request to a Ready node with working DNS, beside the script that starts the test node.
//!
//! It runs in an empty sandbox. The script starts the same programs, but CoreDNS and kube-proxy are not Pods there.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use kube::config::Kubeconfig;

use super::platform::start_platform_with;
use super::rest::get;
use super::server::{Server, client};
use crate::figure::p50;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const ROUNDS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(600);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let channels = std::env::var("NODE_CHANNELS").context("run this under `cargo xtask node --empty`")?;
    // After a failure, the sandbox ends the nodes and removes their files.
    let dir = tempfile::tempdir()?.keep();
    let (server, _) = start_platform_with(binary, &dir, &["--local-nodes", "--channels", &channels]).await?;
    let (mut requested, mut scripted) = (Vec::new(), Vec::new());
    for round in 0..scaled(ROUNDS) {
        scripted.push(measure_script()?);
        requested.push(measure_request(binary, &server, &format!("nodes-{round}")).await?);
    }
    Row::new(format!("Request to a Ready node with working DNS, p50 of {}", requested.len()), p50(&requested))
        .versus("a script", p50(&scripted), Ratio::AtMost(1.25))
        .headline("From no cluster to a Ready local node with DNS")
        .report()
}

async fn measure_request(binary: &Path, server: &Server, name: &str) -> Result<Duration> {
    let allot = |line: String| output(Command::new(binary).env("KUBECONFIG", &server.kubeconfig), &line);
    let started = Instant::now();
    let kubeconfig = allot(format!("create cluster {name} --nodes=1 --static --timeout=10m --write-kubeconfig -"))?;
    let cluster = client(Kubeconfig::from_yaml(&kubeconfig)?).await?;
    // A query from the node to the Service needs both CoreDNS and kube-proxy.
    retry(async || {
        let service = get(&cluster, "/api/v1/namespaces/kube-system/services/kube-dns").await?;
        let address = service["spec"]["clusterIP"].as_str().context("the DNS Service has no address")?;
        let query = format!("timeout 0.5 busybox nslookup -type=a kubernetes.default.svc.cluster.local {address}");
        output(&mut Command::new("nsenter"), &format!("--net --target {} {query}", pids("kubelet")?)).map(drop)
    })
    .await?;
    let elapsed = started.elapsed();

    allot(format!("delete cluster {name}"))?;
    retry(async || pids("kubelet kube-apiserver etcd").err().map(drop).context("the cluster still runs")).await?;
    Ok(elapsed)
}

fn measure_script() -> Result<Duration> {
    let logs = tempfile::tempdir_in("/var/log")?.keep();
    let mut script = Command::new("tests/node/run.sh");
    script.args(["init.sh", "echo"]).env("NODE_LOGS", logs).env("NODE_WITHOUT_VOLUMES", "1");
    script.env("NODE_POLL_SECONDS", POLL_INTERVAL.as_secs_f64().to_string());
    let (started, mut child) = (Instant::now(), script.stdout(Stdio::piped()).spawn()?);
    BufReader::new(child.stdout.take().context("the script has no output")?).read_line(&mut String::new())?;
    let elapsed = started.elapsed();
    ensure!(child.wait()?.success(), "the test node did not start");
    Ok(elapsed)
}

/// Returns the PIDs of these programs in the sandbox, or fails if none of them runs.
fn pids(programs: &str) -> Result<String> {
    output(Command::new("busybox").arg("pidof"), programs)
}

fn output(command: &mut Command, arguments: &str) -> Result<String> {
    let output = command.args(arguments.split(' ')).output()?;
    ensure!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

async fn retry(check: impl AsyncFn() -> Result<()>) -> Result<()> {
    let started = Instant::now();
    loop {
        match check().await {
            Err(_) if started.elapsed() < TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
