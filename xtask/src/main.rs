//! Build and check tasks. CI runs `cargo xtask verify`.

mod artifacts;
mod assets;
mod baseline;
mod bench;
mod book;
mod cgroup_v2;
mod checks;
mod clients;
mod conformance;
mod console;
mod edges;
mod envtest;
mod faults;
mod generate;
mod go_suite;
mod golden;
mod guides;
mod keycloak;
mod live;
mod markers;
mod node;
mod npm;
mod openapi;
mod other_machines;
mod pins;
mod python;
mod release;
mod release_run;
mod requirements;
mod run;
mod runner;
mod rust_tests;
mod server;
mod soak;
mod supervisor;
mod tidy;
mod verify;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Build and check Allotment")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run all CI checks without changing the working tree
    Verify(verify::Options),
    /// Run some of the tests and checks of `verify`, with the same build and environment
    Test {
        /// Run those whose name contains this text, such as `store etcd::` or `golden`
        #[arg(required = true, value_name = "FILTER")]
        filters: Vec<String>,
        /// Install no programs, and skip the tests that need them
        #[arg(long)]
        quick: bool,
    },
    /// Run one job of `verify`
    #[command(hide = true)]
    Check { check: checks::Check },
    /// Build a release and run the benchmarks. A full run writes docs/reference/benchmarks.md
    Bench(bench::Bench),
    /// Build the manual into target/book, and check its links
    Book(book::Options),
    /// Format the code and update generated files
    Fix,
    /// Install test tools (kubectl, helm, Python packages, kube-apiserver and etcd) under target/assets
    Assets,
    /// Replay recorded kube-apiserver responses against `allot up`
    Golden {
        /// Replay only this area or area/scenario and print the differences, ignoring the pending list; repeatable
        #[arg(long)]
        only: Vec<String>,
        /// Replay the scenarios from --only against a logical cluster
        #[arg(long, requires = "only")]
        tenant: bool,
        /// Remove passing scenarios from the pending list; fails if there are new failures
        #[arg(long)]
        update: bool,
    },
    /// Test `allot up` with real clients (kubectl, helm, Python and kopf)
    Clients {
        /// Run only this script from tests/clients; repeatable
        #[arg(long)]
        only: Vec<String>,
    },
    /// Run the commands in the guides, and compare their output with the pages
    Guides {
        /// Run only these groups of tests/clients/documents.py, or pages such as `use-manifests`
        #[arg(value_name = "GROUP|PAGE")]
        names: Vec<String>,
    },
    /// Lint the console's script and test the console in Chromium
    Console {
        /// Save every view under target/screenshots, and update the README's screenshot
        #[arg(long)]
        screenshots: bool,
    },
    /// Follow the guides to sign-in with a real Keycloak behind nginx (needs Maven and Java)
    Keycloak,
    /// Run a controller-runtime test suite against `allot envtest`
    Envtest {
        /// Run it against kube-apiserver and etcd instead
        #[arg(long)]
        reference: bool,
    },
    /// Inject faults into three replicas on etcd, and check the recorded history
    Faults {
        /// Repeat the faults for several minutes
        #[arg(long)]
        soak: bool,
    },
    /// Run kube-apiserver (`live serve`), or compare Allotment with it (`live compare --count 1000`)
    #[command(disable_help_flag = true)]
    Live {
        /// Arguments for `live`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
    /// Run the end-to-end tests and guides in external mode, with `allot controllers` and kube-apiserver
    External,
    /// Start a Kubernetes cluster with a real kubelet, and run a command in it or keep it up
    Node {
        /// Run the tests that need a kubelet
        #[arg(long, conflicts_with = "command")]
        test: bool,
        /// Run the command in a sandbox with the programs of a node, but without a cluster
        #[arg(long, requires = "command")]
        empty: bool,
        /// The command to run with KUBECONFIG set; the cluster is removed when it exits
        #[arg(trailing_var_arg = true)]
        command: Vec<std::ffi::OsString>,
    },
    /// Test local nodes and the test node on cgroup v2, in a virtual machine (needs root)
    CgroupV2(cgroup_v2::Options),
    /// Check the code for macOS, and run the demo of a build for arm64 Linux under qemu-user
    OtherMachines {
        /// The targets to check
        #[arg(value_parser = other_machines::TARGETS, default_values = other_machines::TARGETS)]
        targets: Vec<String>,
    },
    /// Run the Kubernetes conformance tests against a virtual cluster, local nodes, and the test node as the reference
    Conformance(conformance::Options),
    #[command(flatten)]
    Release(release::Task),
    /// Regenerate committed files from the Kubernetes sources
    #[command(subcommand)]
    Generate(Generate),
    /// Compare the OpenAPI documents of `allot up` with those that Kubernetes publishes
    Openapi,
    /// Print the pinned version of a program, for the scripts of the test node
    #[command(hide = true)]
    Pin {
        name: String,
        /// Print the name of its image instead
        #[arg(long)]
        image: bool,
    },
    /// Check the dependency rules between crates
    Edges,
    /// Check module comments, file lengths, forbidden strings and documentation links
    #[command(alias = "house")]
    Tidy,
}

#[derive(Subcommand)]
enum Generate {
    /// Generate the built-in type table and its descriptions from the Kubernetes Go modules
    Types {
        /// Only check that the committed tables are up to date
        #[arg(long)]
        check: bool,
    },
    /// Generate the table of the resources and fields that each minor version of Kubernetes added
    Versions {
        /// Only check that the committed table is up to date
        #[arg(long)]
        check: bool,
    },
}

fn main() -> Result<ExitCode> {
    let task = Cli::parse().task;
    if let Some(code) = supervisor::supervise(assets::system::extend_search_paths)? {
        return Ok(code.into());
    }
    match task {
        Task::Verify(options) => return verify::verify(&options).map(exit_code),
        Task::Test { filters, quick } => return verify::test(&filters, quick).map(exit_code),
        Task::Check { check } => check.run(),
        Task::Bench(arguments) => bench::run_all(&arguments),
        Task::Book(options) => book::build(&options),
        Task::Fix => verify::fix(),
        Task::Assets => assets::show(),
        Task::Golden { only, tenant, update: false } if !only.is_empty() => golden::show(&only, tenant),
        Task::Golden { update, .. } => golden::check(update),
        Task::Clients { only } => clients::check(&only),
        Task::Guides { names } => guides::check(&names),
        Task::Console { screenshots } => console::lint().and_then(|()| console::test(screenshots)),
        Task::Keycloak => keycloak::check(),
        Task::Envtest { reference } => envtest::check(reference),
        Task::Faults { soak } => faults::check(soak),
        Task::Live { arguments } => live::run_live(arguments),
        Task::External => return verify::external().map(exit_code),
        Task::Node { test: true, .. } => return verify::test(&["allot/node ".to_owned()], false).map(exit_code),
        Task::Node { command, empty: true, .. } => node::exec(node::empty_command()?, &command),
        Task::Node { command, .. } => node::exec(node::command()?, &command),
        Task::CgroupV2(options) => cgroup_v2::check(&options),
        Task::OtherMachines { targets } => other_machines::check(&targets),
        Task::Conformance(options) => conformance::check(&options),
        Task::Release(task) => task.run(),
        Task::Generate(Generate::Types { check }) => generate::types(check),
        Task::Generate(Generate::Versions { check }) => generate::versions(check),
        Task::Openapi => openapi::check(),
        Task::Pin { name, image } => pins::print(&name, image),
        Task::Edges => edges::check(),
        Task::Tidy => tidy::check(),
    }
    .map(|()| ExitCode::SUCCESS)
}

/// A test run has already printed its failures, and its totals must stay the last line.
fn exit_code(has_passed: bool) -> ExitCode {
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
