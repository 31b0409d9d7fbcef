//! `allot run`: runs a command with a temporary cluster.
//!
//! The cluster has a short lifetime, which this process renews. If the process is killed, the platform deletes it.

use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use allotment_api::requests::ExtendedClusterRequest;
use allotment_client::connection::Target;
use allotment_client::creation::wait_with_hint;
use allotment_client::lifetime::{Extension, extend, limits};
use allotment_client::request_spec::DEFAULT_PURPOSE;
use allotment_client::scope::Scope;
use allotment_client::wait::with_timeout;
use allotment_client::{deletion, errors};
use allotment_core::lifetime;
use allotment_core::requests::SKIP_IDLE_GRACE;
use allotment_machinery::env::Entropy as _;
use allotment_system::duration;
use allotment_system::env::RandomBytes;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::files::{private_temp_dir, write_private};
use anyhow::{Context as _, anyhow};
use tokio::process::Command;

use super::child::{self, StopSignals};
use super::create;
use crate::cli::Run;
use crate::commands::hosts::local_host;
use crate::commands::release::Installation;
use crate::commands::request_spec;
use crate::output::note;

/// Maximum time between two renewals. It is below the minute for which a restarted platform deletes nothing.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(20);
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that the cleanup still gets after a signal.
const INTERRUPTED_CLEANUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Length of the random part of a cluster's name. Two runs must never pick the same name.
const SUFFIX_LENGTH: usize = 10;

/// The cluster of one run.
struct TemporaryCluster {
    scope: Scope,
    name: String,
    arguments: Run,
    /// The maximum lifetime, and the Purpose that sets it.
    max: Option<(Duration, String)>,
}

/// Runs the command, and exits with its code.
pub(crate) async fn run(target: &Target, arguments: Run) -> Outcome {
    let prepare = async {
        let (scope, installation) = create::prepare(target, arguments.namespace.as_deref(), &arguments.flags).await?;
        let mut purposes = request_spec::spec(&arguments.flags.spec_args).purposes;
        if purposes.is_empty() {
            purposes.push(DEFAULT_PURPOSE.to_owned());
        }
        let max = limits(&scope, &purposes).await.max;
        Ok::<_, Failure>((scope, installation, max))
    };
    let (scope, installation, max) = with_timeout(arguments.flags.timeout, Box::pin(prepare)).await?;
    let cluster =
        TemporaryCluster { scope, name: format!("run-{}", RandomBytes.suffix(SUFFIX_LENGTH)), arguments, max };
    let mut signals = StopSignals::listen()?;
    let result = tokio::select! {
        biased;
        result = cluster.run_command(installation, &mut signals) => result,
        never = cluster.renew() => match never {},
    };
    if let Err(error) = cluster.delete(&mut signals).await {
        let (name, cause) = (&cluster.name, errors::describe(&error));
        note(&format!(
            "warning: cannot delete cluster {name}: {cause}; the platform deletes it when its lifetime ends"
        ));
    }
    // An `Outcome` can hold only the exit codes of allot itself.
    std::process::exit(result?)
}

impl TemporaryCluster {
    /// Creates the cluster, runs the command and returns its exit code.
    async fn run_command(&self, installation: Option<Installation>, signals: &mut StopSignals) -> Result<i32, Failure> {
        let (program, arguments) = self.arguments.command.split_first().context("the command is missing")?;
        let directory = private_temp_dir("allot-run-").context("cannot create a directory for the kubeconfig")?;
        let kubeconfig = directory.path().join("kubeconfig");
        let creation = with_timeout(self.arguments.flags.timeout, Box::pin(self.create(installation, &kubeconfig)));
        tokio::select! {
            biased;
            signal = signals.receive() => return Ok(child::exit_code(signal)),
            result = creation => result?,
        }
        let mut command = Command::new(program);
        command.args(arguments).env("KUBECONFIG", &kubeconfig).env("ALLOT_CLUSTER", &self.name);
        Ok(child::run(&mut command, signals).await?)
    }

    async fn create(&self, installation: Option<Installation>, kubeconfig: &Path) -> Outcome {
        let (scope, name, flags, started) = (&self.scope, &self.name, &self.arguments.flags, Instant::now());
        let is_new =
            create::submit(scope, name, flags, Some(self.lifetime_at(Duration::ZERO)), &[(SKIP_IDLE_GRACE, "true")])
                .await?;
        let wait = || wait_with_hint(scope, name, is_new, "to wait longer, raise --timeout");
        let request = match wait().await {
            Err(denial) if denial.code == Code::Denied => {
                Box::pin(local_host::offer(scope, name, flags.yes, flags.timeout)).await?.ok_or(denial)?;
                wait().await?
            }
            result => result?,
        };
        let (granted, notes) = create::ensure_access(scope, &request, flags).await?;
        write_private(kubeconfig, create::render_kubeconfig(scope, name, flags, &granted)?.as_bytes())?;
        note(&format!("Created cluster {name} in {} ({}).", duration::human(started.elapsed()), granted.describe()));
        notes.iter().for_each(|line| note(line));
        create::install(scope, installation, &request, &granted).await.map(drop)
    }

    /// Returns the `spec.lifetime` for a cluster of this age.
    fn lifetime_at(&self, age: Duration) -> Duration {
        let desired = Duration::from_secs(age.as_secs() + 1) + self.arguments.lifetime;
        self.max.as_ref().map_or(desired, |(max, _)| desired.min(*max))
    }

    /// Keeps the deadline ahead, and reports each problem once.
    async fn renew(&self) -> Infallible {
        let (monotonic, wall, name) = (Instant::now(), SystemTime::now(), &self.name);
        let mut reported = None;
        loop {
            tokio::time::sleep(MAX_RENEWAL_INTERVAL.min(self.lifetime_at(Duration::ZERO) / 4)).await;
            // Neither measure depends on the platform's clock. Only the wall clock runs while the machine is suspended.
            let desired = self.lifetime_at(monotonic.elapsed().max(wall.elapsed().unwrap_or_default()));
            let scope = self.scope_for(RENEWAL_TIMEOUT);
            let renewal = tokio::time::timeout(RENEWAL_TIMEOUT, extend(&scope, name, Extension::FromCreation(desired)));
            let problem = match renewal.await.unwrap_or_else(|_| Err(anyhow!("the platform does not respond"))) {
                Ok(_) => self.max.as_ref().filter(|(max, _)| *max == desired).map(|(max, purpose)| {
                    format!("Purpose {purpose} limits cluster {name} to {} from its creation", lifetime::format(*max))
                }),
                Err(error) => Some(format!("cannot renew the lifetime: {}", errors::describe(&error))),
            };
            if let Some(text) = problem.as_ref().filter(|_| problem != reported) {
                note(&format!("warning: {text}"));
            }
            reported = problem;
        }
    }

    /// Deletes the cluster. Signals often come in pairs, so one does not cancel this at once.
    async fn delete(&self, signals: &mut StopSignals) -> anyhow::Result<()> {
        let scope = self.scope_for(CLEANUP_TIMEOUT);
        let delete = async {
            if let Some(request) = scope.get::<ExtendedClusterRequest>(&self.name).await? {
                note(&deletion::delete(&scope, &request).await?);
            }
            anyhow::Ok(())
        };
        let interruption = async {
            signals.receive().await;
            tokio::time::sleep(INTERRUPTED_CLEANUP_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            result = delete => result,
            _ = tokio::time::timeout(CLEANUP_TIMEOUT, interruption) => Err(anyhow!("the deletion has not finished")),
        }
    }

    /// Returns a scope with its own timeout, because `--timeout` covers only the creation.
    fn scope_for(&self, timeout: Duration) -> Scope {
        Scope::new(self.scope.platform.clone(), Some(&self.scope.namespace), timeout)
    }
}
