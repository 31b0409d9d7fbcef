//! The time of `allot release apply`, including loading, on a logical cluster and on kube-apiserver.
//!
//! It needs `ALLOTMENT_KUBERNETES` and `KUBECTL`. `DOCUMENTS` changes the size of the payload.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use allotment_testkit::kubernetes::{Kubernetes, Options};
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::tempdir;

use super::platform::start_platform;

const DOCUMENTS: usize = 1200;

pub(super) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let payload = dir.path().join("payload");
    let documents = std::env::var("DOCUMENTS").map_or(Ok(DOCUMENTS), |text| text.parse())?;
    let bytes = allotment_testkit::payload::generate(&payload, "1.0.0", documents)?;
    println!("{documents} documents, {:.1} MB", bytes as f64 / 1e6);

    let (server, _) = start_platform(binary, dir.path()).await?;
    let logical = dir.path().join("logical.kubeconfig");
    let create = ["create", "cluster", "release", "--static", "--write-kubeconfig"];
    timed(Command::new(binary).args(create).arg(&logical).env("HOME", dir.path()), &server.kubeconfig)?;
    apply_twice("logical cluster", binary, &payload, &logical)?;
    drop(server);

    // Each tool gets an empty server. kubectl waits for nothing, so neither does allot.
    let kubernetes = start_kubernetes(dir.path()).await?;
    let own = apply_twice("kube-apiserver", binary, &payload, &kubernetes.kubeconfig())?;
    drop(kubernetes);
    let kubernetes = start_kubernetes(dir.path()).await?;
    let mut kubectl = Command::new(std::env::var_os("KUBECTL").context("KUBECTL is not set")?);
    kubectl.args(["apply", "--server-side", "-f"]).arg(payload.join("release-manifests")).env("HOME", dir.path());
    for (pass, own) in ["first", "second"].into_iter().zip(own) {
        let (time, _) = timed(&mut kubectl, &kubernetes.kubeconfig())?;
        println!(
            "kubectl apply --server-side, {pass} pass: {time:.2?}, {:.2} times as long",
            time.div_duration_f64(own)
        );
    }
    Ok(())
}

fn apply_twice(name: &str, binary: &Path, payload: &Path, kubeconfig: &Path) -> Result<[Duration; 2]> {
    let apply = |pass: &str| -> Result<Duration> {
        let arguments = ["release", "apply", "--no-wait", "-o", "json"];
        let (time, report) = timed(Command::new(binary).args(arguments).arg(payload), kubeconfig)?;
        println!("{name}, {pass} pass: {time:.2?}, {} written", serde_json::from_slice::<Value>(&report)?["written"]);
        Ok(time)
    };
    Ok([apply("first")?, apply("second")?])
}

fn timed(command: &mut Command, kubeconfig: &Path) -> Result<(Duration, Vec<u8>)> {
    let started = Instant::now();
    let output = command.env("KUBECONFIG", kubeconfig).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok((started.elapsed(), output.stdout))
}

async fn start_kubernetes(dir: &Path) -> Result<Kubernetes> {
    let programs = std::env::var_os("ALLOTMENT_KUBERNETES").context("ALLOTMENT_KUBERNETES is not set")?.into();
    let dir = dir.join("kubernetes");
    Kubernetes::start(&Options { programs, dir, controllers: false, quotas: false, durable: true, flags: Vec::new() })
        .await
}
