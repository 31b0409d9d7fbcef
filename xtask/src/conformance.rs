//! `cargo xtask conformance`: runs Kubernetes' conformance tests against a virtual cluster, and against its host.
//!
//! For each target, the task starts a new test node and runs itself in it.

mod images;
mod results;
mod suite;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use self::results::{Results, Summary};
use self::suite::Suite;
use crate::checks::task;
use crate::run::{executable, output, run, step, target_dir};
use crate::runner::{Plan, Weight};
use crate::server::{self, Server};
use crate::{artifacts, assets, node};

/// The name of the job in `verify`.
pub(crate) const JOB: &str = "conformance";
/// The share of the tests that pass on the host which a full run must pass in the virtual cluster.
const MIN_PERCENT: usize = 95;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only the tests whose name contains this text. All of them must pass.
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// Run the tests in tests/conformance/short.txt, in the virtual cluster only
    #[arg(long, conflicts_with_all = ["filters", "only", "resume"])]
    short: bool,
    /// Keep the results in target/conformance, and run the tests that have none
    #[arg(long)]
    resume: bool,
    /// Run against one target, and keep the results of the other
    #[arg(long)]
    only: Option<Target>,
    /// Test this allot binary instead of a debug build
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The number of tests that run at a time
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// The target of the test node in which this process runs
    #[arg(long, hide = true)]
    in_node: Option<Target>,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Target {
    Host,
    Virtual,
}

impl Target {
    fn name(self) -> &'static str {
        match self {
            Target::Host => "host",
            Target::Virtual => "virtual",
        }
    }
}

/// Runs the selected tests, and fails if the virtual cluster passes too few.
pub(crate) fn check(options: &Options) -> Result<()> {
    let suite = Suite::at(&install_dir()?);
    let dir = std::path::absolute(target_dir())?.join(if options.short { "conformance-short" } else { "conformance" });
    if options.in_node.is_none() && !artifacts::is_prebuilt() {
        node::check_machine().context("this machine cannot run the test node")?;
        step("conformance tests and their images", install_if_supported)?;
    }
    let filters = if options.short { suite::read_list("short.txt")? } else { options.filters.clone() };
    let (tests, excluded) = suite.select(&filters)?;
    if let Some(target) = options.in_node {
        return run_in_node(&suite, &tests, &Results::open(&dir, target)?, target, options);
    }

    let only = if options.short { Some(Target::Virtual) } else { options.only };
    for target in [Target::Virtual, Target::Host].into_iter().filter(|target| only.is_none_or(|only| only == *target)) {
        let results = Results::open(&dir, target)?;
        if !options.resume {
            results.forget(&tests)?;
        }
        if results.missing(&tests)?.is_empty() {
            continue;
        }
        let mut command = node::command()?;
        command.arg(executable()?).args(std::env::args_os().skip(1)).args(["--in-node", target.name()]);
        if options.binary.is_none() && target == Target::Virtual {
            command.arg("--binary").arg(server::build()?);
        }
        step(&format!("conformance tests on the {} cluster", target.name()), || run(&mut command))?;
    }

    let outcomes = |target| Results::open(&dir, target)?.read();
    let summary = Summary::new(&tests, &outcomes(Target::Host)?, &outcomes(Target::Virtual)?);
    summary.print(excluded, &dir);
    let required = if filters.is_empty() { MIN_PERCENT } else { 100 };
    ensure!(only == Some(Target::Host) || summary.reaches(required), "fewer than {required}% of the tests passed");
    Ok(())
}

/// Builds the tests and their images, if this machine can run them.
pub(crate) fn install_if_supported() -> Result<()> {
    if node::check_machine().is_err() {
        return Ok(());
    }
    let dir = install_dir()?;
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let source = assets::go::build_conformance(&dir)?;
    images::ensure(&dir, &source, &Suite::at(&dir).images()?)
}

/// Adds a job that runs this task with `arguments`, or skips it if this machine cannot.
pub(crate) fn add_job(plan: &mut Plan, arguments: &[&str]) -> Result<()> {
    match node::check_machine() {
        Ok(()) => plan.jobs.push(task(JOB, Weight::Core, &[&["conformance"], arguments].concat())?.lock("node")),
        Err(reason) => plan.skipped.push((JOB.to_owned(), format!("no kubelet can run here: {reason:#}"))),
    }
    Ok(())
}

fn install_dir() -> Result<PathBuf> {
    Ok(std::path::absolute(assets::assets_dir()?)?.join("conformance"))
}

fn run_in_node(suite: &Suite, tests: &[String], results: &Results, target: Target, options: &Options) -> Result<()> {
    ensure!(std::env::var_os("ALLOTMENT_NODE").is_some(), "--in-node works only in the test node");
    let host = PathBuf::from(std::env::var_os("KUBECONFIG").context("KUBECONFIG is not set")?);
    images::import(&install_dir()?)?;
    let tests = results.missing(tests)?;
    if target == Target::Host {
        return suite.run(&tests, &host, options.jobs, results);
    }
    let binary = options.binary.as_deref().context("--in-node virtual needs --binary")?;
    let platform = Server::start(binary, JOB)?;
    let outcome = create_cluster(binary, &platform, &host).and_then(|it| suite.run(&tests, &it, options.jobs, results));
    fs::write(results.dir().join("platform.log"), platform.log())?;
    outcome
}

/// Makes the test node a host, creates a virtual cluster and returns its kubeconfig.
fn create_cluster(binary: &Path, platform: &Server, host: &Path) -> Result<PathBuf> {
    let kubeconfig = platform.dir.path().join("virtual");
    let command = |program: &Path, arguments: &str| {
        let mut command = Command::new(program);
        command.env("KUBECONFIG", &platform.kubeconfig).env("HOME", platform.dir.path()).args(arguments.split(' '));
        command
    };
    output(command(binary, "host add node --storage-class= --host-kubeconfig").arg(host))?;
    // Some tests fill the node with Pods, create hundreds of Services and ConfigMaps, or need opt-in resources.
    let quota = json!({
        "pods": 110, "count/pods": 1000, "secrets": 1000, "configmaps": 1000, "services": 500, "services.nodeports": 50,
        "services.loadbalancers": 10, "requests.example.com/dongle": 10, "limits.memory": "1Ti", "limits.ephemeral-storage": "10Ti",
    });
    let patch = "patch providerconfigs.virtual.cluster.openmcp.cloud node --type=merge --patch";
    output(command(Path::new("kubectl"), patch).arg(json!({"spec": {"quota": quota}}).to_string()))?;
    output(
        command(binary, "create cluster conformance --pods --static --ttl=12h --write-kubeconfig").arg(&kubeconfig),
    )?;
    Ok(kubeconfig)
}
