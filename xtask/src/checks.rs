//! The jobs of `cargo xtask verify` that are not Rust tests: lints, and scripts that drive real programs.

use anyhow::Result;

use crate::artifacts::{Build, programs_of, xtask};
use crate::go_suite::GoSuite;
use crate::node::add_ons;
use crate::npm::{OIDC, Package};
use crate::requirements::Requirement::{
    self, Browser, Clients, Go, Kubernetes, Mdbook, Nodejs, ReleaseLinters, Shellcheck,
};
use crate::run::{all, cargo};
use crate::runner::{Job, Weight};
use crate::rust_tests::EXTERNAL;
use crate::{clients, console, envtest, faults, guides, node, python, release};

/// A check that has no task of its own.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Check {
    Browser,
    PackagedFiles,
    GoLints,
    JavascriptLints,
    LaptopPrograms,
    PythonLints,
    ShellLints,
}

impl Check {
    pub(crate) fn run(self) -> Result<()> {
        match self {
            Check::Browser => console::test(false),
            Check::PackagedFiles => release::contents::check(),
            Check::GoLints => {
                let provider = GoSuite("../examples/providers/scratch");
                all([envtest::SUITE, faults::SUITE, node::add_ons::PREVIEW, provider].map(|it| it.lint()))
            }
            Check::JavascriptLints => all([console::lint(), Package::install(OIDC)?.lint()]),
            Check::LaptopPrograms => add_ons::install(add_ons::LAPTOP.as_ref()),
            Check::PythonLints => python::check(),
            Check::ShellLints => node::lint_scripts(),
        }
    }
}

/// The name, weight, xtask arguments and requirements of a single check.
type Task = (&'static str, Weight, &'static [&'static str], &'static [Requirement]);

/// The checks that lint or build, or that download into Go's module cache.
const BUILD_TASKS: [Task; 9] = [
    ("Go lints", Weight::Background, &["check", "go-lints"], &[Go]),
    ("JavaScript lints", Weight::Background, &["check", "javascript-lints"], &[Nodejs]),
    ("Python lints", Weight::Background, &["check", "python-lints"], &[Clients]),
    ("shell lints", Weight::Normal, &["check", "shell-lints"], &[Shellcheck]),
    ("workflow lints", Weight::Normal, &["actionlint"], &[ReleaseLinters]),
    ("licenses and sources", Weight::Normal, &["deny"], &[ReleaseLinters]),
    ("book", Weight::Normal, &["book"], &[Mdbook]),
    ("generated files", Weight::Normal, &["generate", "types", "--check"], &[Go]),
    ("openapi", Weight::Normal, &["openapi"], &[Clients, Go]),
];

/// The checks that only run programs that are already built and installed.
const TEST_TASKS: [Task; 5] = [
    ("faults", Weight::Core, &["faults"], &[Kubernetes]),
    ("browser", Weight::Heavy, &["check", "browser"], &[Browser]),
    ("CEL comparison", Weight::Heavy, &["live", "cel"], &[Kubernetes]),
    ("golden", Weight::Normal, &["golden"], &[Clients]),
    ("envtest", Weight::Normal, &["envtest"], &[Go]),
];

/// Returns the checks of every run.
pub(crate) fn regular() -> Result<Vec<Job>> {
    let build = Build::selected();
    let mut doc_tests = cargo_job("doc tests", &["test", "--doc", "--quiet", "--locked", "--workspace"]);
    build.configure(&mut doc_tests.command);
    let mut jobs = vec![doc_tests];

    // The other build has run Clippy already.
    if build == Build::Debug {
        let clippy = ["clippy", "--all-targets", "--quiet", "--locked", "--workspace", "--", "-D", "warnings"];
        jobs.push(cargo_job("clippy", &clippy));
    }

    for (name, weight, arguments, requirements) in BUILD_TASKS {
        jobs.push(task(name, weight, arguments)?.needs(requirements).keep_user());
    }
    for (name, weight, arguments, requirements) in TEST_TASKS {
        jobs.push(task(name, weight, arguments)?.needs(requirements));
    }
    for script in clients::scripts() {
        jobs.push(
            task(&format!("clients {script}"), Weight::Normal, &["clients", "--only", script])?.needs(&[Clients]),
        );
    }
    let embedded = guides::EMBEDDED.map(|group| (group, "", Weight::Normal));
    let external = guides::EXTERNAL.map(|group| (group, EXTERNAL, Weight::Heavy));
    for (group, mode, weight) in embedded.into_iter().chain(external) {
        jobs.push(task(&format!("guides {group}{mode}"), weight, &["guides", group])?.needs(&[Clients, Kubernetes]));
    }
    Ok(jobs)
}

/// Returns a job that builds the documentation of all crates.
pub(crate) fn rustdoc() -> Job {
    // This also checks that the libraries compile without the features that only tests enable.
    let mut rustdoc =
        cargo_job("rustdoc", &["doc", "--quiet", "--locked", "--workspace", "--no-deps", "--document-private-items"]);
    rustdoc.command.env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links");
    rustdoc
}

/// Returns a job that runs an xtask task.
pub(crate) fn task(name: &str, weight: Weight, arguments: &[&str]) -> Result<Job> {
    let mut job = Job::new(name, weight, xtask(arguments)?);
    job.inputs.programs = programs_of(None);
    Ok(if weight == Weight::Background { in_background(job) } else { job.timeout_minutes(20) })
}

/// Returns a job that runs an xtask task, which holds Cargo's lock.
pub(crate) fn compiling_task(name: &str, arguments: &[&str]) -> Result<Job> {
    Ok(task(name, Weight::Background, arguments)?.lock("cargo").compiling())
}

/// Returns a job that runs Cargo at low priority.
pub(crate) fn cargo_job(name: &str, arguments: &[&str]) -> Job {
    let mut command = cargo();
    command.args(arguments);
    in_background(Job::new(name, Weight::Background, command)).lock("cargo").compiling()
}

/// A job at low priority may get no CPU time until all others have finished.
fn in_background(job: Job) -> Job {
    job.timeout_minutes(90)
}
