//! `cargo xtask conformance`: runs Kubernetes' conformance tests against a virtual cluster and a cluster with local nodes.
//!
//! The test node is the reference for both. For each target, the task starts a new sandbox and runs itself in it.

mod images;
mod pages;
mod results;
mod suite;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use self::pages::Run;
use self::results::{Results, Summary};
use self::suite::{Selection, Suite};
use crate::checks::task;
use crate::requirements::Requirement;
use crate::run::{all, executable, info, output, root, run, step, target_dir};
use crate::runner::{Inputs, Job, Shard, Weight};
use crate::server::{self, Server};
use crate::{artifacts, assets, markers, node};

/// The number of jobs for each target in a soak run, and the start of their names.
const SHARDS: usize = 3;
const SHARD_JOBS: &str = "conformance tests";
/// The test node runs no part of Allotment, so its results last until these files change.
const HOST_INPUTS: &[&[&str]] = &[&["tests/conformance", "tests/kube", "tests/node"]];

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
    /// Run against these targets, and keep the results of the others
    #[arg(long, value_delimiter = ',')]
    only: Vec<Target>,
    /// Only record the outcomes of one of several equal parts of the tests, such as 2/3
    #[arg(long, value_name = "NUMBER/COUNT")]
    shard: Option<Shard>,
    /// Test this allot binary instead of a debug build
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The number of tests that run at a time
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// The target of the sandbox in which this process runs
    #[arg(long, hide = true)]
    in_node: Option<Target>,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Target {
    /// The test node, which is the reference
    Host,
    /// A virtual cluster on the test node
    Virtual,
    /// A control plane with two local nodes
    Nodes,
}

impl Target {
    fn name(self) -> &'static str {
        match self {
            Target::Host => "host",
            Target::Virtual => "virtual",
            Target::Nodes => "nodes",
        }
    }

    /// Returns the share of the tests that pass on the host which a full run must pass.
    fn min_percent(self) -> Option<usize> {
        match self {
            Target::Host => None,
            Target::Virtual => Some(95),
            Target::Nodes => Some(98),
        }
    }
}

/// Runs the selected tests, and fails if a cluster passes too few. A complete run also writes its counts to the documentation.
pub(crate) fn check(options: &Options) -> Result<()> {
    let suite = Suite::at(&install_dir()?);
    let dir = std::path::absolute(target_dir())?.join(if options.short { "conformance-short" } else { "conformance" });
    if options.in_node.is_none() && !artifacts::is_prebuilt() {
        node::check_machine().context("this machine cannot run the test node")?;
        step("conformance tests and their images", install)?;
    }
    let filters = if options.short { suite::read_list("short.txt")? } else { options.filters.clone() };
    let selection = suite.select(&filters)?;
    let tests_of = |target| match options.shard {
        Some(shard) => shard.select(selection.tests(target)).cloned().collect(),
        None => selection.tests(target).to_vec(),
    };
    if let Some(target) = options.in_node {
        return run_in_node(&suite, &tests_of(target), &Results::open(&dir, target)?, target, options);
    }

    let targets: &[Target] = match &options.only[..] {
        _ if options.short => &[Target::Virtual],
        [] => &[Target::Virtual, Target::Nodes, Target::Host],
        only => only,
    };
    for &target in targets {
        let results = Results::open(&dir, target)?;
        let tests = &tests_of(target);
        if !options.resume {
            results.forget(tests)?;
        }
        if results.missing(tests)?.is_empty() {
            continue;
        }
        let mut command = if target == Target::Nodes { node::empty_command()? } else { node::command()? };
        command.arg(executable()?).args(std::env::args_os().skip(1)).args(["--in-node", target.name()]);
        if options.binary.is_none() && target != Target::Host {
            command.arg("--binary").arg(server::build()?);
        }
        step(&format!("conformance tests: {}", target.name()), || run(&mut command))?;
    }

    if options.shard.is_some() {
        return Ok(());
    }
    // The pages are inputs of the other jobs of a soak run, so such a run must not change them.
    if filters.is_empty() && !artifacts::is_prebuilt() {
        publish(&selection, &dir)?;
    }
    let outcomes = |target| Results::open(&dir, target)?.read();
    all(targets.iter().filter(|target| !selection.tests(**target).is_empty()).map(|&target| {
        let Some(min_percent) = target.min_percent() else { return Ok(()) };
        let tests = selection.tests(target);
        let summary = Summary::new(tests, &outcomes(Target::Host)?, &outcomes(target)?);
        summary.print(target.name(), selection.tests(Target::Host).len() - tests.len(), &dir);
        let required = if filters.is_empty() { min_percent } else { 100 };
        ensure!(summary.reaches(required), "{}: fewer than {required}% of the tests passed", target.name());
        Ok(())
    }))
}

/// Builds the tests and their images.
pub(crate) fn install() -> Result<()> {
    let dir = install_dir()?;
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let source = assets::go::build_conformance(&dir)?;
    images::ensure(&dir, &source, &Suite::at(&dir).images()?)
}

/// Returns a job for each shard of each target, and a last one that checks their results.
pub(crate) fn jobs() -> Result<Vec<Job>> {
    let mut jobs = Vec::new();
    for target in [Target::Virtual, Target::Nodes, Target::Host] {
        for number in 1..=SHARDS {
            let shard = format!("{number}/{SHARDS}");
            let name = format!("{SHARD_JOBS} {shard}: {}", target.name());
            let mut job = task(&name, Weight::Core, &["conformance", "--only", target.name(), "--shard", &shard])?;
            if target == Target::Host {
                job.inputs = Inputs { programs: Vec::new(), files: HOST_INPUTS };
            }
            jobs.push(job);
        }
    }

    let verdict = task("conformance results", Weight::Normal, &["conformance", "--resume"])?;
    jobs.push(Job { after: Some(SHARD_JOBS), ..verdict });
    Ok(jobs.into_iter().map(|job| job.lock("node").needs(&[Requirement::Conformance])).collect())
}

fn publish(selection: &Selection, dir: &Path) -> Result<()> {
    let results = Run {
        tests: selection.tests(Target::Host),
        unprivileged: selection.tests(Target::Virtual),
        on_host: Results::open(dir, Target::Host)?.read()?,
        on_nodes: Results::open(dir, Target::Nodes)?.read()?,
        in_virtual: Results::open(dir, Target::Virtual)?.read()?,
    };
    let pages = results.render(&root())?;
    if pages.is_empty() {
        info("the documentation keeps its counts until every target has run all of its tests");
        return Ok(());
    }
    markers::write(&pages)?;
    info("the documentation has the new counts; compare its lists of failures with those below");
    Ok(())
}

fn install_dir() -> Result<PathBuf> {
    Ok(std::path::absolute(assets::assets_dir()?)?.join("conformance"))
}

fn run_in_node(suite: &Suite, tests: &[String], results: &Results, target: Target, options: &Options) -> Result<()> {
    ensure!(std::env::var_os("ALLOTMENT_NODE").is_some(), "--in-node works only in the test node");
    let tests = results.missing(tests)?;
    let prepare_host = || {
        images::import(&install_dir()?)?;
        std::env::var_os("KUBECONFIG").map(PathBuf::from).context("KUBECONFIG is not set")
    };
    if target == Target::Host {
        return suite.run(&tests, &prepare_host()?, options.jobs, results);
    }
    let binary = options.binary.as_deref().context("--in-node needs --binary")?;
    let (platform, kubeconfig);
    if target == Target::Nodes {
        let channels = std::env::var("NODE_CHANNELS").context("NODE_CHANNELS is not set")?;
        // The nodes outlive the server. The sandbox ends them, and then removes this directory.
        let dir = tempfile::Builder::new().disable_cleanup(true).tempdir()?;
        platform = Server::start_in(binary, dir, &["--local-nodes", "--channels", &channels])?;
        kubeconfig = create_cluster_with_nodes(binary, &platform);
    } else {
        platform = Server::start(binary, "conformance")?;
        kubeconfig = create_virtual_cluster(binary, &platform, &prepare_host()?);
    }
    let outcome = kubeconfig.and_then(|it| suite.run(&tests, &it, options.jobs, results));
    fs::write(results.dir().join("platform.log"), platform.log())?;
    outcome
}

fn client(platform: &Server, program: &Path, arguments: &str) -> Command {
    let mut command = Command::new(program);
    command.env("KUBECONFIG", &platform.kubeconfig).env("HOME", platform.dir.path()).args(arguments.split(' '));
    command
}

/// Creates a cluster with two local nodes that have the tests' images, and returns its kubeconfig.
fn create_cluster_with_nodes(binary: &Path, platform: &Server) -> Result<PathBuf> {
    let [kubeconfig, data] = ["nodes", "data"].map(|name| platform.dir.path().join(name));
    let create = "create cluster conformance --nodes=2 --static --ttl=12h --timeout=10m --write-kubeconfig";
    output(client(platform, binary, create).arg(&kubeconfig))?;
    // The tests wait for every Pod in kube-system, and the sandbox has no images of the optional add-ons.
    let pool =
        output(&mut client(platform, Path::new("kubectl"), "get nodepools --namespace=allot-planes --output=name"))?;
    let patch =
        format!(r#"patch {} --namespace=allot-planes --type=merge --patch={{"spec":{{"addOns":null}}}}"#, pool.trim());
    output(&mut client(platform, Path::new("kubectl"), &patch))?;
    let archive = install_dir()?.join(images::ARCHIVE);
    output(client(platform, binary, "load image --cluster conformance --data-dir").arg(data).arg(archive))?;
    Ok(kubeconfig)
}

/// Makes the test node a host, creates a virtual cluster and returns its kubeconfig.
fn create_virtual_cluster(binary: &Path, platform: &Server, host: &Path) -> Result<PathBuf> {
    let kubeconfig = platform.dir.path().join("virtual");
    let command = |program: &Path, arguments: &str| client(platform, program, arguments);
    output(command(binary, "create host node --storage-class= --preloaded-image=* --host-kubeconfig").arg(host))?;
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
