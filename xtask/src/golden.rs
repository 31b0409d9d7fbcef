//! Replays recorded kube-apiserver responses against `allot up`. A subset also runs against a logical cluster under
//! `/clusters/<id>`.
//!
//! `tests/golden/pending.txt` lists the expected failures with their reasons. The check fails if an unlisted scenario
//! fails or a listed one passes, so the list can only shrink.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde::Deserialize;

use crate::run::{info, root, run};
use crate::server::{Server, Tenant, build};
use crate::{assets, assets::Assets};

/// The implemented areas. Other recorded areas need features that the server lacks.
const AREAS: &[&str] = &[
    "admissionpolicy",
    "apply",
    "cel",
    "config",
    "create",
    "crd",
    "delete",
    "discovery",
    "dryrun",
    "errors",
    "events",
    "fieldvalidation",
    "found",
    "generation",
    "leases",
    "limits",
    "listwatch",
    "namespaces",
    "openapi",
    "patch",
    "quota",
    "rbac",
    "reviews",
    "serviceaccounts",
    "subresources",
    "update",
    "workloads",
];

/// Areas that also run against a logical cluster, because they depend on its own storage, RBAC, CRDs or keys.
const TENANT_AREAS: &[&str] = &[
    "cel",
    "crd",
    "delete",
    "discovery",
    "errors",
    "listwatch",
    "namespaces",
    "openapi",
    "quota",
    "rbac",
    "reviews",
    "serviceaccounts",
];

/// The API that a replay runs against.
enum Target<'a> {
    Platform,
    Tenant(&'a Tenant),
}

#[derive(Deserialize)]
struct Report {
    scenarios: Vec<Scenario>,
}

#[derive(Deserialize)]
struct Scenario {
    area: String,
    name: String,
    passed: bool,
}

fn pending_file() -> PathBuf {
    root().join("tests/golden/pending.txt")
}

/// Returns the reason for each pending scenario, by `area/scenario`.
fn pending() -> Result<BTreeMap<String, String>> {
    let text = std::fs::read_to_string(pending_file()).context("cannot read tests/golden/pending.txt")?;
    parse_pending(&text)
}

fn parse_pending(text: &str) -> Result<BTreeMap<String, String>> {
    let mut pending = BTreeMap::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, reason) = line.split_once('#').unwrap_or((line, ""));
        let (name, reason) = (name.trim(), reason.trim());
        if reason.is_empty() {
            bail!("tests/golden/pending.txt has no reason for {name}: write `{name} # reason`");
        }
        pending.insert(name.to_owned(), reason.to_owned());
    }
    Ok(pending)
}

/// Replays the selected scenarios and prints the differences.
pub(crate) fn show(only: &[String], in_tenant: bool) -> Result<()> {
    let assets = assets::install()?;
    let server = Server::start(&build()?, "golden")?;
    let tenant = if in_tenant { Some(server.tenant(kubectl(&assets)?)?) } else { None };
    let target = tenant.as_ref().map_or(Target::Platform, Target::Tenant);
    run(&mut replay(&assets, &server, &target, only)?)
}

fn kubectl(assets: &Assets) -> Result<&Path> {
    let (_, kubectl) = assets.kubectl.first().context("no kubectl is installed")?;
    Ok(kubectl)
}

/// Names of the scenarios that passed and failed.
struct Outcome {
    passed: BTreeSet<String>,
    failed: BTreeSet<String>,
    /// Output of the replay script.
    log: String,
}

fn outcome(assets: &Assets, server: &Server, target: &Target<'_>, areas: &[&str]) -> Result<Outcome> {
    let report = server.dir.path().join("report.json");
    let areas: Vec<String> = areas.iter().map(|area| (*area).to_owned()).collect();
    let log = std::fs::File::create(server.dir.path().join("replay.log"))?;
    let mut command = replay(assets, server, target, &areas)?;
    let status = command.arg("--json").arg(&report).stdout(log).status()?;
    let text = std::fs::read_to_string(&report).with_context(|| {
        format!("the replay exited with {status} and wrote no report; server log:\n{}", server.log())
    })?;
    std::fs::remove_file(&report)?;
    let report: Report = serde_json::from_str(&text)?;
    let names = |passed: bool| -> BTreeSet<String> {
        let scenarios = report.scenarios.iter().filter(|scenario| scenario.passed == passed);
        scenarios.map(|scenario| format!("{}/{}", scenario.area, scenario.name)).collect()
    };
    let log = std::fs::read_to_string(server.dir.path().join("replay.log")).unwrap_or_default();
    let outcome = Outcome { passed: names(true), failed: names(false), log };
    if outcome.passed.len() + outcome.failed.len() == 0 {
        bail!("the replay ran no scenario");
    }
    Ok(outcome)
}

/// Replays the implemented areas and compares the failures with the pending list.
pub(crate) fn check(update: bool) -> Result<()> {
    let reasons = pending()?;
    let assets = assets::install()?;
    let server = Server::start(&build()?, "golden")?;
    check_tenant(&assets, &server, &reasons)?;
    let Outcome { passed, failed, log } = outcome(&assets, &server, &Target::Platform, AREAS)?;
    info(&format!("platform: {} scenarios pass, {} are pending", passed.len(), failed.len()));
    let known: BTreeSet<String> = reasons.keys().cloned().collect();
    if update {
        let added: Vec<&String> = failed.difference(&known).collect();
        if !added.is_empty() {
            bail!("--update cannot add pending scenarios; fix these failures: {added:?}");
        }
        return rewrite(&reasons, &failed);
    }
    let unexpected: Vec<&String> = failed.difference(&known).collect();
    if !unexpected.is_empty() {
        bail!("golden scenarios failed: {unexpected:?}\n{}", excerpt(&log, &unexpected));
    }
    let fixed: Vec<&String> = known.difference(&failed).collect();
    if !fixed.is_empty() {
        bail!("pending scenarios now pass; run `cargo xtask golden --update`: {fixed:?}");
    }
    Ok(())
}

/// Checks that the scenarios in [`TENANT_AREAS`] also pass on a logical cluster.
fn check_tenant(assets: &Assets, server: &Server, pending: &BTreeMap<String, String>) -> Result<()> {
    let tenant = server.tenant(kubectl(assets)?)?;
    let outcome = outcome(assets, server, &Target::Tenant(&tenant), TENANT_AREAS)?;
    info(&format!("{}: {} scenarios pass, {} are pending", tenant.prefix, outcome.passed.len(), outcome.failed.len()));
    let unexpected: Vec<&String> = outcome.failed.iter().filter(|name| !pending.contains_key(*name)).collect();
    if !unexpected.is_empty() {
        let details = excerpt(&outcome.log, &unexpected);
        bail!("golden scenarios failed on a logical cluster: {unexpected:?}\n{details}");
    }
    Ok(())
}

/// Extracts the output of the named scenarios.
fn excerpt(replay: &str, names: &[&String]) -> String {
    let mut details = String::new();
    let mut selected = false;
    for line in replay.lines() {
        if let Some(rest) = line.strip_prefix("FAIL ") {
            selected =
                rest.split_whitespace().next().is_some_and(|name| names.iter().any(|candidate| *candidate == name));
        }
        if selected {
            details.extend([line, "\n"]);
        }
    }
    details
}

fn rewrite(reasons: &BTreeMap<String, String>, failed: &BTreeSet<String>) -> Result<()> {
    let mut text = String::from(
        "# Expected failures in the implemented areas, as `area/scenario # reason`. This list only shrinks:\n\
         # `cargo xtask golden --update` removes scenarios that pass. The reason is a missing feature or a\n\
         # decision in docs/adr/api-server.md#differences-from-kube-apiserver.\n",
    );
    for (name, reason) in reasons.iter().filter(|(name, _)| failed.contains(*name)) {
        text.extend([name, " # ", reason, "\n"]);
    }
    Ok(std::fs::write(pending_file(), text)?)
}

fn replay(assets: &Assets, server: &Server, target: &Target<'_>, only: &[String]) -> Result<Command> {
    let mut access = server.access(kubectl(assets)?)?;
    let mut command = Command::new(&assets.python);
    command
        .current_dir(root())
        .arg("tests/golden/replay.py")
        .arg("--server")
        .arg(&access.server)
        .arg("--ca")
        .arg(&access.ca);
    if let Target::Tenant(tenant) = target {
        command.arg("--prefix").arg(&tenant.prefix);
        access.client = Some(tenant.client.clone());
    }
    if let Some((certificate, key)) = &access.client {
        command.arg("--cert").arg(certificate).arg("--key").arg(key);
    }
    if let Some(token) = &access.token {
        command.arg("--token-file").arg(token);
    }
    for name in only {
        command.args(["--only", name]);
    }
    command.arg("tests/golden");
    Ok(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_scenario_requires_reason() {
        let pending = parse_pending("# about the list\n\na/b # needs kind c\n").expect("every line has a reason");
        assert_eq!(pending, BTreeMap::from([("a/b".to_owned(), "needs kind c".to_owned())]));
        for text in ["a/b\n", "a/b #\n", "a/b # \n"] {
            let error = parse_pending(text).expect_err(text).to_string();
            assert!(error.contains("a/b # reason"), "{error}");
        }
    }
}
