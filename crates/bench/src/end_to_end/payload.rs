//! The time and peak memory to load a payload, filter it and build its task graph, at two sizes. The peer is
//! `$KUBECTL` reading the same files. `DOCUMENTS` overrides the smaller size.

use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use allotment_core::releases::graph::{Mode, task_graph};
use allotment_testkit::payload;
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::tempdir;

use super::report;

const DOCUMENTS: usize = 1200;
const SAMPLES: usize = 5;

pub(super) fn run(binary: &Path) -> Result<()> {
    let base = std::env::var("DOCUMENTS").map_or(Ok(DOCUMENTS), |text| text.parse())?;
    for documents in [base, 10 * base] {
        let dir = tempdir()?;
        let bytes = payload::generate(dir.path(), "1.0.0", documents)?;
        let samples = (0..SAMPLES).map(|_| sample(binary, dir.path(), documents));
        let (mut times, peaks): (Vec<_>, Vec<_>) = samples.collect::<Result<_>>()?;
        report(&format!("load, filter and graph, {documents} documents, {:.1} MB", bytes as f64 / 1e6), &mut times);
        if let Some(peak) = peaks.into_iter().flatten().max() {
            println!("peak memory: {peak} KiB");
        }
        if let Some(kubectl) = std::env::var_os("KUBECTL") {
            let started = Instant::now();
            let mut command = Command::new(kubectl);
            command.args(["label", "--local", "a=b", "-o", "name", "-f"]).arg(dir.path().join("release-manifests"));
            ensure!(command.stdout(Stdio::null()).status()?.success(), "kubectl failed");
            println!("kubectl label --local: {:.1?}", started.elapsed());
        }
    }
    Ok(())
}

/// Times a whole `allot release list` process and the graph of its output. Also returns the process's peak memory.
fn sample(binary: &Path, payload: &Path, documents: usize) -> Result<(Duration, Option<u64>)> {
    let started = Instant::now();
    let mut child =
        Command::new(binary).args(["release", "list", "-o", "json"]).arg(payload).stdout(Stdio::piped()).spawn()?;
    let (mut stdout, mut output) = (child.stdout.take().context("no stdout")?, vec![0]);
    stdout.read_exact(&mut output)?;
    // The work is done, and the full pipe keeps the process alive unless the payload is tiny.
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
    stdout.read_to_end(&mut output)?;
    ensure!(child.wait()?.success(), "allot release list failed");
    let loading = started.elapsed();

    let list: Value = serde_json::from_slice(&output)?;
    let items = list["items"].as_array().filter(|items| items.len() == documents).context("documents are missing")?;
    let tasks = items.iter().map(|item| (item["file"].as_str().unwrap_or_default(), item["kind"] == "Job"));
    let started = Instant::now();
    std::hint::black_box(task_graph(tasks, Mode::Updating));
    Ok((loading + started.elapsed(), peak))
}
