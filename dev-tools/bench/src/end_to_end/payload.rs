//! The time and peak memory to load a payload, filter it and build its task graph, at two sizes. The peer is
//! `$KUBECTL` reading the same files.

use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use allotment_core::releases::graph::{Mode, task_graph};
use allotment_testkit::payload;
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::tempdir;

use crate::figure::{Figure, grouped, kibibytes, maximum, megabytes, millis, p50};
use crate::procfs::peak_resident;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const DOCUMENTS: usize = 1200;
/// The list of fewer documents can fit into a pipe, so that the process exits before its memory is read.
const MIN_DOCUMENTS: usize = 400;
const SAMPLES: usize = 3;

pub(crate) fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let documents = scaled(DOCUMENTS).max(MIN_DOCUMENTS);
    let [time, peak] = measure(binary, dir.path(), documents)?;
    let mut kubectl = Command::new(std::env::var_os("KUBECTL").context("KUBECTL is not set")?);
    kubectl.args(["label", "--local", "a=b", "-o", "name", "-f"]).arg(dir.path().join("release-manifests"));
    let started = Instant::now();
    ensure!(kubectl.stdout(Stdio::null()).status()?.success(), "kubectl failed");
    let size = format!("{} documents", grouped(documents));
    Row::new(format!("Load, filter and graph {size}, p50 of {SAMPLES}"), time)
        .under(millis(300))
        .beside("kubectl", Figure::from(started.elapsed()))
        .report()?;
    Row::new("Peak RSS", peak).under(megabytes(150)).report()?;
    let [large_time, large_peak] = measure(binary, tempdir()?.path(), 10 * documents)?;
    Row::new("The time at ten times the size", large_time).versus(&size, time, Ratio::Linear(10.0)).report()?;
    Row::new("Peak RSS at that size", large_peak).versus(&size, peak, Ratio::Linear(10.0)).report()
}

/// Writes a payload, and returns the median time and the peak memory of loading it.
fn measure(binary: &Path, dir: &Path, documents: usize) -> Result<[Figure; 2]> {
    payload::generate(dir, "1.0.0", documents)?;
    let samples = (0..SAMPLES).map(|_| sample(binary, dir, documents));
    let (times, peaks): (Vec<Duration>, Vec<u64>) = samples.collect::<Result<_>>()?;
    Ok([p50(&times), maximum(&peaks.into_iter().map(kibibytes).collect::<Vec<_>>())])
}

/// Times a whole `allot release list` process and the graph of its output. Also returns the process's peak memory.
fn sample(binary: &Path, payload: &Path, documents: usize) -> Result<(Duration, u64)> {
    let started = Instant::now();
    let mut child =
        Command::new(binary).args(["release", "list", "-o", "json"]).arg(payload).stdout(Stdio::piped()).spawn()?;
    let mut stdout = child.stdout.take().context("no stdout")?;
    let mut output = vec![0];
    stdout.read_exact(&mut output)?;
    // The work is done, and the full pipe keeps the process alive.
    let peak = peak_resident(child.id())?;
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
