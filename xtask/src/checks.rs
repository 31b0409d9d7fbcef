//! The jobs of `cargo xtask verify` that are not Rust tests: lints, and scripts that drive real programs.

use anyhow::Result;

use crate::artifacts::xtask;
use crate::go_suite::GoSuite;
use crate::npm::{OIDC, Package};
use crate::run::{all, cargo};
use crate::runner::{Job, Weight};
use crate::{clients, console, envtest, faults, guides, node, python, release};

/// A check that has no task of its own.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Check {
    Browser,
    PackagedFiles,
    ScriptLints,
}

impl Check {
    pub(crate) fn run(self) -> Result<()> {
        match self {
            Check::Browser => console::test(false),
            Check::PackagedFiles => release::contents::check(),
            Check::ScriptLints => all([
                node::lint_scripts(),
                python::check(),
                envtest::SUITE.lint(),
                faults::SUITE.lint(),
                GoSuite("../examples/providers/scratch").lint(),
                console::lint(),
                Package::install(OIDC)?.lint(),
            ]),
        }
    }
}

/// Returns the checks that need only a Rust toolchain.
pub(crate) fn quick() -> Vec<Job> {
    vec![
        cargo_job("clippy", &["clippy", "--quiet", "--locked", "--workspace", "--all-targets", "--", "-D", "warnings"]),
        cargo_job("doc tests", &["test", "--quiet", "--locked", "--workspace", "--doc"]),
    ]
}

/// Returns the other checks of every full run.
pub(crate) fn full() -> Result<Vec<Job>> {
    let mut jobs = vec![
        task("script lints", Weight::Background, &["check", "script-lints"])?,
        task("packaged files", Weight::Normal, &["check", "packaged-files"])?,
        task("generated files", Weight::Normal, &["generate", "types", "--check"])?,
        task("faults", Weight::Core, &["faults"])?,
        task("browser", Weight::Heavy, &["check", "browser"])?,
        task("CEL comparison", Weight::Heavy, &["live", "cel"])?,
        task("golden", Weight::Normal, &["golden"])?,
        task("envtest", Weight::Normal, &["envtest"])?,
        task("openapi", Weight::Normal, &["openapi"])?,
    ];
    for script in clients::scripts() {
        jobs.push(task(&format!("clients {script}"), Weight::Normal, &["clients", "--only", script])?);
    }
    for group in guides::EMBEDDED {
        jobs.push(task(&format!("guides {group}"), Weight::Normal, &["guides", group])?);
    }
    for group in guides::EXTERNAL {
        jobs.push(task(&format!("guides {group} (external)"), Weight::Heavy, &["guides", group])?);
    }
    Ok(jobs)
}

/// Returns the checks that `verify --release` adds.
pub(crate) fn release() -> Result<Vec<Job>> {
    // This also checks that the libraries compile without the features that only tests enable.
    let mut rustdoc =
        cargo_job("rustdoc", &["doc", "--quiet", "--locked", "--workspace", "--no-deps", "--document-private-items"]);
    rustdoc.command.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    Ok(vec![rustdoc, compiling_task("package", &["package"])?, compiling_task("semver", &["semver"])?])
}

/// Returns a job that runs an xtask task.
pub(crate) fn task(name: &str, weight: Weight, arguments: &[&str]) -> Result<Job> {
    let job = Job::new(name, weight, xtask(arguments)?);
    Ok(if weight == Weight::Background { in_background(job) } else { job.timeout_minutes(20) })
}

/// Returns a job that runs an xtask task, which holds Cargo's lock.
pub(crate) fn compiling_task(name: &str, arguments: &[&str]) -> Result<Job> {
    Ok(task(name, Weight::Background, arguments)?.lock("cargo"))
}

/// Returns a job that runs Cargo at low priority.
pub(crate) fn cargo_job(name: &str, arguments: &[&str]) -> Job {
    let mut command = cargo();
    command.args(arguments);
    in_background(Job::new(name, Weight::Background, command)).lock("cargo")
}

/// A job at low priority may get no CPU time until all others have finished.
fn in_background(job: Job) -> Job {
    job.timeout_minutes(90)
}
