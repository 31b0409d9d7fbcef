//! Compares the workload controllers with kube-controller-manager.
//!
//! Each random sequence runs in its own namespace on both sides, with the same simulated kubelet. All sequences take
//! their steps together, and the settled states must be equal after each step. Kubernetes has races, so a sequence
//! fails only if it differs in every attempt. `ALLOTMENT_SOAK` selects a longer run, and
//! `ALLOTMENT_WORKLOAD_SEEDS=97,395` the seeds.

mod sequence;
mod side;
mod summary;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use allotment_apiserver::server::{PodHost, ServerOptions};
use allotment_store::Tenant;
use anyhow::{Context as _, Result, ensure};

use crate::embedded::EmbeddedServer;
use crate::kubernetes::{Kubernetes, Options};
use sequence::Sequence;
use side::{Side, State};

const CONTROLLERS: &[&str] = &[
    "replicaset-controller",
    "replicationcontroller-controller",
    "deployment-controller",
    "statefulset-controller",
    "daemonset-controller",
    "job-controller",
    "endpoints-controller",
    "endpointslice-controller",
];
const SEQUENCES_PER_ROUND: usize = 16;
const MAX_ATTEMPTS: usize = 3;
/// The time without a write after which a side has settled. It is over a second, so that objects of different steps
/// have different creation times.
const QUIET_PERIOD: Duration = Duration::from_millis(1200);
/// The time without a write after which different states count as a difference.
const DIFFERENCE_TIMEOUT: Duration = Duration::from_secs(8);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(150);

#[derive(Debug)]
struct Host;

impl PodHost for Host {
    fn runs_pods(&self, _: &Tenant) -> bool {
        true
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver and kube-controller-manager"]
#[expect(clippy::print_stderr, reason = "the output of a failed test shows each attempt")]
async fn settled_states_match_kube_controller_manager() -> Result<()> {
    let (count, steps) = if std::env::var_os("ALLOTMENT_SOAK").is_some() { (400, 20) } else { (8, 10) };
    let all_seeds: Vec<u64> = match std::env::var("ALLOTMENT_WORKLOAD_SEEDS") {
        Ok(list) => list.split(',').map(str::parse).collect::<Result<_, _>>().context("ALLOTMENT_WORKLOAD_SEEDS")?,
        Err(_) => (0..count).collect(),
    };
    let programs = PathBuf::from(std::env::var_os("ALLOTMENT_KUBERNETES").context("ALLOTMENT_KUBERNETES is not set")?);
    let dir = |name: &str| std::env::temp_dir().join(format!("allotment-workloads-{}-{name}", std::process::id()));
    let options = Options {
        programs,
        dir: dir("kubernetes"),
        controllers: false,
        quotas: false,
        durable: false,
        flags: Vec::new(),
    };
    let mut kubernetes = Kubernetes::start(&options).await?;
    kubernetes.start_controllers(&options.programs, CONTROLLERS).await?;
    let server_options = ServerOptions { pod_host: Some(Arc::new(Host)), ..ServerOptions::default() };
    let server = EmbeddedServer::start_with(&dir("allotment"), server_options).await?;
    let mut sides = [Side::new(kubernetes.target()).await?, Side::new(server.target()).await?];

    let mut failed = Vec::new();
    for round in all_seeds.chunks(SEQUENCES_PER_ROUND) {
        let mut seeds = round.to_vec();
        for attempt in 1..=MAX_ATTEMPTS {
            let sequences = seeds.iter().map(|seed| Sequence::new(*seed, attempt, steps)).collect();
            let differences = run(&mut sides, sequences).await?;
            seeds = differences.iter().map(|(seed, _)| *seed).collect();
            differences.iter().for_each(|(_, report)| eprintln!("attempt {attempt}, {report}"));
        }
        failed.extend(seeds);
    }
    ensure!(failed.is_empty(), "these seeds differ in every attempt: {failed:?}");
    Ok(())
}

/// Returns the seed and a report of each sequence that differs.
async fn run(sides: &mut [Side; 2], mut sequences: Vec<Sequence>) -> Result<Vec<(u64, String)>> {
    let mut differences = Vec::new();
    let mut step = 0;
    let namespaces: Vec<String> = sequences.iter().map(|sequence| sequence.namespace.clone()).collect();
    while sequences.first().is_some_and(|sequence| step < sequence.steps.len()) {
        for side in sides.iter_mut() {
            for sequence in &sequences {
                side.apply(sequence, &sequence.steps[step]).await?;
            }
        }
        let states = settle(sides, &sequences).await?;
        sequences.retain(|sequence| {
            let Some(difference) = compare(&states, sequence) else { return true };
            let steps: Vec<String> = sequence.steps[..=step].iter().map(ToString::to_string).collect();
            let report =
                format!("seed {}, {:?}:\n  {}\n{difference}", sequence.seed, sequence.kind, steps.join("\n  "));
            differences.push((sequence.seed, report));
            false
        });
        step += 1;
    }
    for side in sides {
        side.retire(&namespaces).await?;
    }
    Ok(differences)
}

/// Runs the kubelets until both sides are quiet and equal, or have been quiet for long.
async fn settle(sides: &mut [Side; 2], sequences: &[Sequence]) -> Result<[State; 2]> {
    let started = Instant::now();
    let mut changed = Instant::now();
    let mut previous = None;
    loop {
        ensure!(started.elapsed() < SETTLE_TIMEOUT, "the controllers keep writing");
        let mut has_acted = false;
        for side in sides.iter_mut() {
            has_acted |= side.run_kubelet().await?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        if has_acted {
            previous = None;
            continue;
        }
        let states = [sides[0].state().await?, sides[1].state().await?];
        if previous.as_ref() != Some(&states) {
            changed = Instant::now();
        }
        let is_equal = sequences.iter().all(|sequence| compare(&states, sequence).is_none());
        if changed.elapsed() >= if is_equal { QUIET_PERIOD } else { DIFFERENCE_TIMEOUT } {
            return Ok(states);
        }
        previous = Some(states);
        tokio::time::sleep(if is_equal { QUIET_PERIOD } else { 2 * POLL_INTERVAL }).await;
    }
}

/// Returns the lines that only one side has.
fn compare(states: &[State; 2], sequence: &Sequence) -> Option<String> {
    let [theirs, ours]: [BTreeSet<String>; 2] =
        states.each_ref().map(|state| summary::lines(state, &sequence.namespace));
    let missing = theirs.difference(&ours).map(|line| format!("Kubernetes: {line}\n"));
    let report: String = missing.chain(ours.difference(&theirs).map(|line| format!("Allotment:  {line}\n"))).collect();
    Some(report).filter(|report| !report.is_empty())
}
