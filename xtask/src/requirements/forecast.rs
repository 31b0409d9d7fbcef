//! Tells the user what a run will install, skip and run, and roughly what that costs.

use super::{Machine, Requirement};
use crate::assets::system::{self, is_installed};
use crate::console;
use crate::run::{info, root, target_dir};

/// More cores than this shorten neither the build nor the tests by much.
const MAX_USEFUL_CORES: usize = 8;
/// The first build of the tests, with its lints.
const FIRST_BUILD: Cost = Cost { core_minutes: 32.0, gigabytes: 10.0 };
/// A file in the target directory that shows that the first build is done.
const BUILT_PROGRAM: &str = "verify/examples/generate";
/// The tests that need only Rust.
const RUST_TESTS_CORE_MINUTES: f64 = 12.0;

/// An estimate from runs on a machine with two cores.
#[derive(Clone, Copy)]
struct Cost {
    core_minutes: f64,
    gigabytes: f64,
}

/// Prints the forecast for the regular tests.
pub(crate) fn print_forecast(machine: &Machine) {
    let met: Vec<Requirement> = Requirement::regular().filter(|it| machine.meets(*it)).collect();
    let missing: Vec<Requirement> = met.iter().copied().filter(|it| !seems_installed(*it)).collect();
    let print_list = |heading: &str, lines: Vec<String>| {
        info(&format!("{heading}:{}", if lines.is_empty() { " nothing" } else { "" }));
        lines.iter().for_each(|line| info(&format!("  - {line}")));
    };
    let note = |requirement| match requirement {
        Requirement::Browser => " (a system package, with apt-get)",
        Requirement::Nodejs => " (npm packages go into tests/*/node_modules)",
        Requirement::Kubernetes => " (built from source; Go keeps its caches in your home directory)",
        _ => "",
    };
    let heading = format!("Will install under {}", target_dir().join("assets").display());
    print_list(&heading, missing.iter().map(|it| format!("{}{}", it.description(), note(*it))).collect());
    let mut skips: Vec<String> = machine.unmet.values().cloned().collect();
    skips.sort();
    skips.dedup();
    if !skips.is_empty() {
        print_list("Will skip a test if", skips);
    }
    let with: Vec<&str> = met.iter().map(|it| it.description()).collect();
    let others = if with.is_empty() { String::new() } else { format!(", and those with {}", with.join("; ")) };
    info(&format!("Will run the lints and tests that need only Rust{others}."));

    let build = (!target_dir().join(BUILT_PROGRAM).exists()).then_some(FIRST_BUILD);
    let once: Vec<Cost> = missing.iter().map(|it| installation(*it)).chain(build).collect();
    let tests = RUST_TESTS_CORE_MINUTES + met.iter().copied().map(test_core_minutes).sum::<f64>();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let minutes = (tests + once.iter().map(|it| it.core_minutes).sum::<f64>()) / cores.min(MAX_USEFUL_CORES) as f64;
    let gigabytes = 1.0 + once.iter().map(|it| it.gigabytes).sum::<f64>();
    let free = rustix::fs::statvfs(target_dir()).map_or(0.0, |it| it.f_bavail as f64 * it.f_frsize as f64 / 1e9);
    info(&format!(
        "This takes about {minutes:.0} minutes on {cores} cores, and {gigabytes:.0} GB of the {free:.0} GB that are free."
    ));
}

/// Looks for the last file that the installation writes. The installation itself also compares versions.
fn seems_installed(requirement: Requirement) -> bool {
    let has = |path: &str| target_dir().join("assets").join(path).exists();
    let is_set = |name| std::env::var_os(name).is_some();
    match requirement {
        Requirement::Clients => has("helm-4"),
        Requirement::Utilities => is_installed("openssl") && is_installed("xz"),
        Requirement::Shellcheck => has("shellcheck/packages") || is_installed("shellcheck"),
        Requirement::Registry => has("registry/packages") || is_set("ALLOTMENT_REGISTRY"),
        Requirement::Promtool => has("promtool/packages") || is_set("PROMTOOL"),
        Requirement::TransferImage => has("transfer-image/packages"),
        Requirement::Nodejs => root().join(crate::npm::CONSOLE).join("node_modules").exists(),
        Requirement::Browser => console::find_chromium().is_some(),
        Requirement::ReleaseLinters => has("actionlint") || !is_installed("micromamba"),
        Requirement::Mdbook => has("mdbook/packages") || !is_installed("micromamba"),
        Requirement::PackagedKubernetes => has("packaged-kubernetes"),
        Requirement::Go => system::has_go(),
        Requirement::Kubernetes => has("kubernetes/konnectivity.sources") || is_set("ALLOTMENT_KUBERNETES"),
        Requirement::Gardener => has("kubernetes/gardener.sources"),
        Requirement::Root => true,
        Requirement::Kubelet => has("node/passt/packages"),
        // The forecast covers only a regular run.
        Requirement::Conformance
        | Requirement::PreviousKubernetes
        | Requirement::ClusterApi
        | Requirement::Flux
        | Requirement::CertManager
        | Requirement::ArgoCd
        | Requirement::Envoy => false,
    }
}

fn installation(requirement: Requirement) -> Cost {
    let (core_minutes, gigabytes) = match requirement {
        Requirement::Kubernetes => (10.0, 4.0),
        Requirement::Kubelet => (6.0, 3.0),
        Requirement::Gardener => (5.0, 1.0),
        Requirement::Clients | Requirement::PackagedKubernetes => (1.0, 1.0),
        Requirement::Browser | Requirement::Go | Requirement::Nodejs => (0.5, 0.4),
        _ => (0.2, 0.1),
    };
    Cost { core_minutes, gigabytes }
}

fn test_core_minutes(requirement: Requirement) -> f64 {
    match requirement {
        Requirement::Kubernetes => 20.0,
        Requirement::Kubelet => 12.0,
        Requirement::Clients => 5.0,
        Requirement::Browser => 2.0,
        _ => 0.2,
    }
}
