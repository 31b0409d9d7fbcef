//! The parts of `cargo xtask verify --release`, which depend mostly on pins, packaging and outside programs.
//!
//! A Rust test joins a part with `#[ignore = "release(PART): reason"]`.

use anyhow::Result;
use clap::ValueEnum;

use crate::checks::{self, compiling_task, task};
use crate::requirements::Requirement::{Browser, Clients, Go, Kubelet, PackagedKubernetes};
use crate::runner::{Job, Weight};
use crate::rust_tests::Test;
use crate::soak::{JOB_TIMEOUT_MINUTES, lengthen, marked, separate_jobs};
use crate::{assets, baseline, bench};

/// The names that a test can give in its `#[ignore]` attribute.
pub(crate) const TEST_PARTS: [&str; 2] = ["versions", "upgrade"];
/// The timeout of the jobs that compile the workspace or emulate a machine.
const BUILD_TIMEOUT_MINUTES: u64 = 180;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Part {
    /// Builds the last release, and upgrades its platforms to this build
    Upgrade,
    /// Compares the API of each minor version with that of its kube-apiserver, and runs each kubectl
    Versions,
    /// Signs in at a real Keycloak behind nginx, with the console and with `allot login`
    Keycloak,
    /// Each benchmark at a hundredth of its size, in a release build
    Benchmarks,
    /// Runs rustdoc, checks the files of each package, lets Cargo verify it, and installs from a git URL
    Packages,
    /// Local nodes and the test node on cgroup v2, in a virtual machine
    CgroupV2,
    /// Checks the code for macOS, and runs the demo on an emulated arm64 Linux
    OtherMachines,
}

/// Returns the jobs of a part.
pub(crate) fn jobs(part: Part, tests: &[Test]) -> Result<Vec<Job>> {
    let jobs = match part {
        Part::Upgrade => upgrade_jobs(tests)?,
        Part::Versions => version_jobs(tests)?,
        Part::Keycloak => vec![task("keycloak", Weight::Core, &["keycloak"])?.needs(&[Browser]).keep_user()],
        Part::Benchmarks => bench::trial_jobs()?,
        Part::Packages => vec![
            checks::rustdoc(),
            compiling_task("packaged files", &["check", "packaged-files"])?,
            compiling_task("package", &["package", "--thorough"])?,
        ],
        Part::CgroupV2 => vec![task("cgroup-v2", Weight::Core, &["cgroup-v2"])?.lock("node").needs(&[Kubelet])],
        Part::OtherMachines => {
            let job = task("other machines", Weight::Core, &["other-machines"])?;
            vec![job.needs(&[Clients, PackagedKubernetes]).compiling()]
        }
    };

    let builds = matches!(part, Part::Packages | Part::CgroupV2 | Part::OtherMachines);
    let minutes = if builds { BUILD_TIMEOUT_MINUTES } else { JOB_TIMEOUT_MINUTES };
    Ok(jobs.into_iter().map(|job| lengthen(job).timeout_minutes(minutes)).collect())
}

fn upgrade_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let binary = baseline::ensure_debug_binary()?;
    let mut jobs = separate_jobs(marked(tests, "release", "upgrade"));
    for job in &mut jobs {
        job.command.env("ALLOTMENT_PREVIOUS_RELEASE", &binary);
    }
    Ok(jobs)
}

fn version_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let mut jobs = separate_jobs(marked(tests, "release", "versions"));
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
