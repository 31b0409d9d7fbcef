//! Tests `allot up` with real clients: several versions of kubectl and helm, the Python clients, a kopf operator and
//! the fabric8 Java client.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::assets::{self, Assets};
use crate::run::{info, root, run, server_dir};
use crate::server::{Server, build};

/// The clients that a script runs with.
enum ClientSet {
    /// Every version in a release run. Otherwise, the oldest and the newest.
    EveryKubectl,
    OldestAndNewestKubectl,
    NewestKubectl,
    /// Every helm version, with the newest kubectl.
    EveryHelm,
}

/// Scripts in `tests/clients`. The file extension selects Python or bash.
const SCRIPTS: &[(&str, ClientSet)] = &[
    ("kubectl.sh", ClientSet::EveryKubectl),
    ("tour.sh", ClientSet::OldestAndNewestKubectl),
    ("day.sh", ClientSet::NewestKubectl),
    ("prefixes.sh", ClientSet::OldestAndNewestKubectl),
    ("helm.sh", ClientSet::EveryHelm),
    ("rollouts.sh", ClientSet::EveryHelm),
    ("python_client.py", ClientSet::NewestKubectl),
    ("python_dynamic.py", ClientSet::NewestKubectl),
    ("kopf_operator.py", ClientSet::NewestKubectl),
    (EXPIRY_SCRIPT, ClientSet::NewestKubectl),
    (SOAK_SCRIPT, ClientSet::NewestKubectl),
];
/// The script whose server issues short-lived tokens.
const EXPIRY_SCRIPT: &str = "kopf_expiry.sh";
/// The script that runs only on request, because it downloads from Maven Central.
pub(crate) const SOAK_SCRIPT: &str = "fabric8.sh";

/// A client's display name, and the environment variables that point to its binaries.
type Client = (String, Vec<(&'static str, PathBuf)>);

/// Returns the names of the scripts that every run includes.
pub(crate) fn scripts() -> impl Iterator<Item = &'static str> {
    SCRIPTS.iter().map(|(script, _)| *script).filter(|script| *script != SOAK_SCRIPT)
}

/// Runs each script with each of its clients, on a fresh server every time. A non-empty `only` selects scripts.
pub(crate) fn check(only: &[String]) -> Result<()> {
    for name in only {
        ensure!(SCRIPTS.iter().any(|(script, _)| script == name), "--only {name}: no such script in tests/clients");
    }
    let assets = assets::install()?;
    let binary = build()?;
    for (script, client_set) in SCRIPTS
        .iter()
        .filter(|(script, _)| (only.is_empty() && *script != SOAK_SCRIPT) || only.iter().any(|name| name == script))
    {
        for (client, variables) in client_set.clients(&assets)? {
            info(&format!("{script} with {client}"));
            let flags: &[&str] = if *script == EXPIRY_SCRIPT { &["--access-token-lifetime=10s"] } else { &[] };
            let server = Server::start_in(&binary, server_dir("clients")?, flags)?;
            let program = if script.ends_with(".py") { assets.python.clone() } else { PathBuf::from("bash") };
            let mut command = Command::new(program);
            command.arg(root().join("tests/clients").join(script)).arg(root());
            command.envs(variables).env("ALLOT", &binary).env("PYTHON", &assets.python);
            command.current_dir(server.dir.path()).env("KUBECONFIG", &server.kubeconfig).env("HOME", server.dir.path());
            run(&mut command).with_context(|| format!("failed with {client}; server log:\n{}", server.log()))?;
        }
    }
    Ok(())
}

impl ClientSet {
    fn clients(&self, assets: &Assets) -> Result<Vec<Client>> {
        let kubectl =
            |(version, path): &(&str, PathBuf)| (format!("kubectl {version}"), vec![("KUBECTL", path.clone())]);
        let oldest = assets.kubectl.first().context("no kubectl is installed")?;
        let newest = assets.kubectl.last().context("no kubectl is installed")?;
        Ok(match self {
            ClientSet::EveryKubectl if std::env::var_os("ALLOTMENT_SOAK").is_some() => {
                assets.kubectl.iter().map(kubectl).collect()
            }
            ClientSet::EveryKubectl | ClientSet::OldestAndNewestKubectl => vec![kubectl(oldest), kubectl(newest)],
            ClientSet::NewestKubectl => vec![kubectl(newest)],
            ClientSet::EveryHelm => {
                let helm = |(version, path): &(&str, PathBuf)| {
                    (format!("helm {version}"), vec![("HELM", path.clone()), ("KUBECTL", newest.1.clone())])
                };
                assets.helm.iter().map(helm).collect()
            }
        })
    }
}
