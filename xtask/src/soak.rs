//! The parts of `cargo xtask verify --soak`.
//!
//! A Rust test joins a part with `#[ignore = "soak(PART): reason"]`. Every part sets `ALLOTMENT_SOAK`.

use std::process::Command;

use anyhow::{Result, ensure};
use clap::ValueEnum;

use crate::checks::{cargo_job, compiling_task, task};
use crate::requirements::Requirement::{Browser, Clients, Go, Kubelet, Kubernetes, PackagedKubernetes};
use crate::runner::{Job, Weight};
use crate::rust_tests::{self, Mode, Test, node_jobs};
use crate::{artifacts, assets, baseline, bench, conformance};

const MODES: [Mode; 2] = [Mode::Embedded, Mode::External];
const JOB_TIMEOUT_MINUTES: u64 = 180;
const SEEDS: usize = 2_000;
const SEEDS_PER_JOB: usize = 200;
/// The scenarios of the simulation, and the distance between their seeds. The last five are slow.
const SCENARIOS: [(&str, usize); 8] = [
    ("requests", 1),
    ("catalog", 1),
    ("placement", 1),
    ("chain", 10),
    ("virtual", 5),
    ("lifecycle", 4),
    ("volumes", 4),
    ("visits", 4),
];
/// The names that a test can give in its `#[ignore]` attribute.
const TEST_PARTS: [&str; 7] = ["slow", "scale", "bootstrap", "bugs", "node", "versions", "upgrade"];

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Part {
    /// The ordinary Rust tests, with more random cases and crashes
    Cases,
    /// The tests that take minutes, or need Cluster API, Flux, Kubernetes 1.35 or Java
    Slow,
    /// The tests that need the whole machine
    Scale,
    /// Kills `allot bootstrap` at every write
    Bootstrap,
    /// Searches 1,000 simulation seeds for each injected bug
    Bugs,
    /// 2,000 simulation seeds, in a release build
    Seeds,
    /// All tests on a real kubelet, worker nodes in both modes, and the chart with Helm 3 and on etcd
    Node,
    /// All conformance tests, in a virtual cluster, on local nodes and on the test node
    Conformance,
    /// Local nodes and the test node on cgroup v2, in a virtual machine
    CgroupV2,
    /// Checks the code for macOS, and runs the demo on an emulated arm64 Linux
    OtherMachines,
    /// Injects each fault 20 times into three replicas on etcd
    Faults,
    /// Signs in at a real Keycloak behind nginx, with the console and with `allot login`
    Keycloak,
    /// Compares 10,000 request sequences and 4,000 CEL rules with kube-apiserver
    Comparison,
    /// Compares the API of each minor version with that of its kube-apiserver, and runs each kubectl
    Versions,
    /// Builds the last release, and upgrades its platforms to this build
    Upgrade,
    /// Deeply nested input on small stacks, in a release build
    Stacks,
    /// Lets Cargo verify each package, and installs from a git URL
    Packages,
    /// Each benchmark at a hundredth of its size, in a release build
    Benchmarks,
}

/// Fails if a test names a part that would never run it.
pub(crate) fn check_parts(tests: &[Test]) -> Result<()> {
    for (test, part) in tests.iter().filter_map(|test| Some((test, test.soak_part()?))) {
        ensure!(TEST_PARTS.contains(&part), "{} must name one of the soak parts {TEST_PARTS:?}", test.id());
        ensure!(test.needs_node() == (part == "node"), "{}: the soak part `node` is for the node's tests", test.id());
    }
    Ok(())
}

/// Returns the jobs of a part.
pub(crate) fn jobs(part: Part, tests: &[Test]) -> Result<Vec<Job>> {
    // Long tests get a process each, so that they run in parallel.
    let jobs_of = |part: Option<&str>| -> Vec<Job> {
        let tests = tests.iter().filter(|test| test.soak_part() == part && !test.needs_node());
        tests.flat_map(|test| rust_tests::jobs(&[test], &MODES)).collect()
    };
    let jobs = match part {
        Part::Cases => jobs_of(None),
        Part::Slow => {
            let java = task("clients fabric8.sh", Weight::Normal, &["clients", "--only", crate::clients::SOAK_SCRIPT])?;
            let guides = task("guides beside", Weight::Heavy, &["guides", "beside"])?;
            let browser = task("browser", Weight::Heavy, &["check", "browser"])?;
            // Maven downloads into the cache of the runner's user.
            let java = java.keep_user();
            let scripts = [java.needs(&[Clients]), guides.needs(&[Clients, Kubernetes]), browser.needs(&[Browser])];
            jobs_of(Some("slow")).into_iter().chain(scripts).collect()
        }
        Part::Scale => jobs_of(Some("scale")).into_iter().map(|job| Job { weight: Weight::Machine, ..job }).collect(),
        Part::Bootstrap => jobs_of(Some("bootstrap")),
        Part::Bugs => jobs_of(Some("bugs")),
        Part::Seeds => seed_jobs()?,
        Part::Node => kubelet_jobs(tests)?,
        Part::Conformance => vec![conformance::job()?],
        Part::CgroupV2 => vec![task("cgroup-v2", Weight::Core, &["cgroup-v2"])?.lock("node").needs(&[Kubelet])],
        Part::OtherMachines => {
            let job = task("other machines", Weight::Core, &["other-machines"])?;
            vec![job.needs(&[Clients, PackagedKubernetes]).keep_user()]
        }
        Part::Faults => vec![task("faults", Weight::Core, &["faults", "--soak"])?.needs(&[Kubernetes])],
        Part::Keycloak => vec![task("keycloak", Weight::Core, &["keycloak"])?.needs(&[Browser]).keep_user()],
        Part::Comparison => comparison_jobs()?,
        Part::Versions => version_jobs(jobs_of(Some("versions")))?,
        Part::Upgrade => upgrade_jobs(jobs_of(Some("upgrade")))?,
        Part::Stacks => vec![stack_job()],
        Part::Packages => vec![compiling_task("package", &["package", "--soak"])?],
        Part::Benchmarks => bench::trial_jobs()?,
    };
    let jobs = jobs.into_iter().map(|mut job| {
        job.name += " (soak)";
        job.command.env("ALLOTMENT_SOAK", "1").env_remove("PROPTEST_RNG_SEED");
        job.timeout_minutes(JOB_TIMEOUT_MINUTES)
    });
    Ok(jobs.collect())
}

/// A debug build would need more than ten CPU hours for these seeds.
fn seed_jobs() -> Result<Vec<Job>> {
    let mut jobs = Vec::new();
    let simulation = artifacts::release_programs()?.join("allotment-sim");
    for first in (1..=SEEDS).step_by(SEEDS_PER_JOB) {
        for (scenario, step) in SCENARIOS {
            let (last, mut command) = (first + SEEDS_PER_JOB - 1, Command::new(&simulation));
            command.args(["check", scenario, &first.to_string(), &last.to_string(), &format!("--step={step}")]);
            jobs.push(Job::new(format!("simulation {scenario}, seeds {first} to {last}"), Weight::Core, command));
        }
    }
    Ok(jobs)
}

fn kubelet_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let mut tests: Vec<&Test> = tests.iter().filter(|test| test.needs_node()).collect();
    let mut jobs = node_jobs(&tests, None)?;
    let workers: Vec<&Test> = tests.iter().copied().filter(|test| test.needs_empty_sandbox()).collect();
    jobs.extend(node_jobs(&workers, Some(("ALLOTMENT_BESIDE", "1")))?);
    tests.retain(|test| test.id().contains(" chart::"));
    ensure!(!tests.is_empty(), "the node has no tests of the chart");
    jobs.extend(node_jobs(&tests, Some(("NODE_HELM", "3")))?);
    jobs.extend(node_jobs(&tests, Some(("NODE_STORAGE", "etcd")))?);
    Ok(jobs)
}

fn comparison_jobs() -> Result<Vec<Job>> {
    let compare =
        ["live", "compare", "--managed-fields", "--pending=tests/live/pending.txt", "--seed=2", "--count=10000"];
    Ok(vec![
        task("request comparison", Weight::Core, &compare)?.needs(&[Kubernetes]),
        task("CEL comparison", Weight::Heavy, &["live", "cel", "--seed=2", "--count=4000"])?.needs(&[Kubernetes]),
    ])
}

fn version_jobs(mut jobs: Vec<Job>) -> Result<Vec<Job>> {
    if assets::node::has_packaged_kubernetes() {
        let programs = std::env::join_paths(assets::node::earlier_kubernetes()?)?;
        for job in &mut jobs {
            job.command.env("ALLOTMENT_EARLIER_KUBERNETES", &programs);
        }
    }
    let generate = task("generated versions", Weight::Normal, &["generate", "versions", "--check"])?;
    jobs.push(generate.needs(&[Go]).keep_user());
    jobs.push(task("clients kubectl.sh", Weight::Normal, &["clients", "--only", "kubectl.sh"])?.needs(&[Clients]));
    Ok(jobs)
}

fn upgrade_jobs(mut jobs: Vec<Job>) -> Result<Vec<Job>> {
    let binary = baseline::ensure_debug_binary()?;
    for job in &mut jobs {
        job.command.env("ALLOTMENT_PREVIOUS_RELEASE", &binary);
    }
    Ok(jobs)
}

/// Only optimized builds fit the stack sizes that these tests set. One command compiles their dependencies once.
fn stack_job() -> Job {
    let mut job = cargo_job("small stacks", &["test", "--release", "--locked", "--no-fail-fast"]);
    job.command.args(artifacts::ALL_FEATURES);
    for (package, target) in
        [("allotment-machinery", "hostile"), ("allotment-cel", "cel"), ("allotment-apiserver", "api")]
    {
        job.command.args(["--package", package, "--test", target]);
    }
    Job { weight: Weight::Core, ..job }
}
