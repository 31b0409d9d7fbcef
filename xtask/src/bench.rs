//! Builds a release and runs the benchmarks of `docs/reference/benchmarks.md`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::run::{all, cargo, root, run, step, target_dir};
use crate::{assets, node};

/// The benchmarks in `crates/bench/src/end_to_end`.
const END_TO_END: &[&str] = &[
    "ready",
    "many",
    "request",
    "grants",
    "arrivals",
    "quota",
    "watches",
    "neighbor",
    "memory",
    "definitions",
    "tenants",
    "versions",
    "catalog",
    "api",
    "etcd",
    "failover",
    "sizing",
    "backup",
    "create",
    "completion",
    "process",
    "pods",
    "virtual",
    "first-pod",
    "nodes",
    "rollout",
    "pod-memory-100",
    "pod-memory-1000",
    "spare",
    "logical",
    "steady",
    "placement",
    "groups",
    "payload",
    "apply",
    "fleet",
    "envtest",
    "routes",
    "operators",
    "snapshots",
    "files",
    "landscape",
    "console",
    "shared-console",
];

/// The benchmarks in `crates/bench/src/components`, with their arguments.
const COMPONENTS: &[(&str, &[&str])] =
    &[("decisions", &[]), ("empty-tenants", &["3000"]), ("admissions", &[]), ("throughput", &[]), ("large", &[])];

/// `cargo xtask bench`
#[derive(Args)]
pub(crate) struct Bench {
    /// The benchmarks to run [default: all]
    #[arg(value_parser = PossibleValuesParser::new(names()))]
    names: Vec<String>,
    /// Measure this allot binary instead of the one that is built
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

fn names() -> impl Iterator<Item = &'static str> {
    END_TO_END.iter().copied().chain(COMPONENTS.iter().map(|(name, ..)| *name))
}

/// Runs the selected benchmarks one after another. A failure does not stop the others.
pub(crate) fn run_all(arguments: &Bench) -> Result<()> {
    let is_selected = |name: &&str| arguments.names.is_empty() || arguments.names.iter().any(|other| other == name);
    step("release build", || run(cargo().args(["build", "--locked", "--release", "--workspace", "--bins"])))?;
    let release = target_dir().join("release");
    let binary = std::path::absolute(arguments.binary.clone().unwrap_or_else(|| release.join("allot")))?;
    let programs = assets::kubernetes()?;
    let (_, kubectl) = assets::install()?.kubectl.pop().context("no kubectl is installed")?;
    let bench = release.join("allotment-bench");
    let run_one = |name: &str| {
        if let Some((_, arguments)) = COMPONENTS.iter().find(|(component, ..)| *component == name) {
            return run(Command::new(&bench).arg(name).args(*arguments).current_dir(root()));
        }
        let line: [OsString; 3] = [bench.clone().into(), name.into(), binary.clone().into()];
        if ["pods", "virtual", "first-pod"].contains(&name) {
            return run(node::command()?.args(&line));
        }
        if name == "nodes" {
            return run(node::empty_command()?.args(&line).current_dir(root()));
        }
        if name == "rollout" || name.starts_with("pod-memory-") {
            let limits = (name == "rollout").then_some(("NODE_DEFAULT_RATE_LIMITS", "1"));
            return run(node::command()?.env("KWOK", assets::kwok()?.canonicalize()?).envs(limits).args(&line));
        }
        let mut command = Command::new(&line[0]);
        command.args(&line[1..]).current_dir(root()).env("KUBECTL", &kubectl).env("KUBELOAD", release.join("kubeload"));
        // With these programs in its search path, a platform's first start also runs them to learn their versions.
        if ["process", "spare", "steady"].contains(&name) {
            command.env("KUBEBUILDER_ASSETS", &programs);
        }
        run(command.env("ALLOTMENT_KUBERNETES", &programs))
    };
    all(names().filter(is_selected).map(|name| step(name, || run_one(name))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_every_published_benchmark() {
        let page = std::fs::read_to_string(root().join("docs/reference/benchmarks.md")).unwrap();
        let (page, _) = page.split_once("## Build").unwrap();
        let published: Vec<&str> = page.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
        assert!(published.contains(&"ready"));
        let unknown: Vec<_> =
            published.iter().filter(|row| **row != "NAME" && names().all(|name| name != **row)).collect();
        assert!(unknown.is_empty(), "no benchmark is named {unknown:?}");
    }
}
