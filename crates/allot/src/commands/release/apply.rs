//! `allot release apply`, and the same step of `allot create cluster`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::reasons::UpdaterReason;
use allotment_client::connection::{self, Target};
use allotment_client::wait::{STARTUP_TIMEOUT, with_timeout};
use allotment_controllers::releases::{self, ApplyError, ApplyOptions, Report};
use allotment_core::releases::apply::release_name;
use allotment_core::releases::{Payload, ProfileOrigin};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_server::env::system_env;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::progress::Progress;
use allotment_system::signal::stop_signal;
use kube::Client;

use super::load;
use crate::cli::{ExplainFormat, InstallArgs, ReleaseApply, SelectorArgs};
use crate::output::{self, counted, note};

/// Applies a payload to the selected cluster.
pub(super) async fn run(target: &Target, arguments: &ReleaseApply) -> Outcome {
    let (selector, profile) = arguments.selector.resolve()?;
    let (timeout, started) = (arguments.timeout, tokio::time::Instant::now());
    let prepare =
        async { Ok((load(arguments.payload.reference()).await?, connection::connect_cluster(target).await?)) };
    let (payload, client) = with_timeout(timeout, Box::pin(prepare)).await?;
    let options = ApplyOptions {
        selector,
        origin: Some(profile.origin),
        no_wait: arguments.pass.no_wait,
        prune: arguments.pass.prune,
        allow_missing: arguments.allow_missing,
        force: arguments.force,
        is_fleet: false,
        // The pass ends itself, so that it can record its status.
        timeout: Some(timeout.saturating_sub(started.elapsed()).max(timeout.min(STARTUP_TIMEOUT))),
    };
    let report = apply(&client, &payload, &options).await?;
    output::data(&match arguments.output {
        ExplainFormat::Text => describe(&report),
        ExplainFormat::Json => output::json(&report)?,
        ExplainFormat::Yaml => output::yaml(&report)?,
    })
}

/// A release that was checked before its cluster is requested.
pub(crate) struct Installation {
    payload: Arc<Payload>,
    options: ApplyOptions,
}

impl Installation {
    /// Loads the payload, if the flags name one.
    pub(crate) async fn prepare(arguments: &InstallArgs) -> Result<Option<Self>, Failure> {
        let Some(reference) = &arguments.payload else {
            return match arguments.selector == SelectorArgs::default() {
                true => Ok(None),
                false => Err(Failure::new(Code::Usage, "--profile and the other release flags need --payload")),
            };
        };
        let (selector, profile) = arguments.selector.resolve_for_installer()?;
        let payload = load(reference).await?;
        payload.select(&selector)?;
        let options = ApplyOptions {
            selector,
            origin: Some(profile.origin),
            no_wait: arguments.no_wait,
            ..ApplyOptions::default()
        };
        Ok(Some(Installation { payload, options }))
    }

    /// Applies the release, and describes the result on stderr.
    pub(crate) async fn apply(self, client: &Client, timeout: Duration) -> Result<Report, Failure> {
        let report = apply(client, &self.payload, &ApplyOptions { timeout: Some(timeout), ..self.options }).await?;
        note(&describe(&report));
        Ok(report)
    }
}

async fn apply(client: &Client, payload: &Payload, options: &ApplyOptions) -> Result<Report, Failure> {
    let (env, stopped, bar) = (system_env(), stop_signal()?, Mutex::new(Progress::start_bar()));
    let on_progress = |progress: &releases::Progress| {
        bar.lock().ignore_poison().advance(progress.done, progress.total, &progress.detailed());
    };
    let on_warning = |warning: &str| note(&format!("warning: {warning}"));
    let applied = Box::pin(releases::apply_exclusively(client, &env, payload, options, &on_progress, &on_warning));
    let result = tokio::select! {
        biased;
        result = applied => result.map_err(with_hint),
        () = stopped => Err(Failure::new(Code::Interrupted, "interrupted; run the command again to resume")),
    };
    bar.into_inner().ignore_poison().end();
    let report = result?;
    if let Some(mismatch) = &report.mismatch {
        note(&format!("warning: {mismatch}"));
    }
    Ok(report)
}

fn with_hint(error: ApplyError) -> Failure {
    let hint = match error.reason {
        UpdaterReason::TimedOut => {
            "\nhint: run the command again to keep waiting, or pass --no-wait if the cluster runs no Pods"
        }
        UpdaterReason::PrerequisiteMissing => {
            "\nhint: if the release's operators create them, repeat `allot release apply --allow-missing` until it succeeds"
        }
        _ => "",
    };
    Failure::new(Code::Failed, format!("{error}{hint}"))
}

fn describe(report: &Report) -> String {
    let (name, profile, total) =
        (release_name(&report.version), &report.profile.value, counted(report.total, "manifest"));
    let recorded = if report.profile.origin == ProfileOrigin::Record { "recorded " } else { "" };
    let mut lines =
        vec![format!("Applied {name} with the {recorded}profile {profile}: {total}, {} written.", report.written)];
    let deleting: Vec<_> = report.deleting.iter().filter(|id| !report.pruned.contains(id)).cloned().collect();
    for (state, objects) in [("Pruned", &report.pruned), ("Deleting", &deleting), ("Orphaned", &report.orphaned)] {
        lines.extend(objects.iter().map(|id| format!("{state}: {id}")));
    }
    output::lines(&lines)
}
