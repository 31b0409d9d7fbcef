//! `allot release run`: the updater of one cluster.

use std::time::Duration;

use allotment_client::connection::{self, Target};
use allotment_controllers::releases::{ApplyOptions, Updater};
use allotment_framework::{LeaseTiming, Tasks};
use allotment_payload::Loader;
use allotment_server::env::system_env;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::net::Listener;
use allotment_system::signal::stop_signal;
use anyhow::Context as _;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::load;
use super::metrics::Metrics;
use crate::cli::ReleaseRun;

use crate::commands::up::check_lease_duration;

const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the updater until it receives a stop signal.
pub(super) async fn run(target: &Target, arguments: &ReleaseRun) -> Outcome {
    let options = options(arguments)?;
    let payload = match &arguments.payload {
        Some(reference) => Some(load(reference).await?),
        None => None,
    };
    let client = connection::connect_external(target, Box::new(drop)).await?;
    let env = system_env();
    let tasks = Tasks::default();
    let metrics = Metrics::default();
    let stop = CancellationToken::new();
    if let Some(address) = arguments.metrics_listen {
        let listener =
            Listener::bind(address).await.with_context(|| format!("cannot use --metrics-listen {address}"))?;
        let scheme = if arguments.metrics_secure { "https" } else { "http" };
        info!("serving metrics on {scheme}://{}/metrics", listener.address);
        if !arguments.metrics_secure && !address.ip().is_loopback() {
            warn!("other machines can read the metrics without authentication; pass --metrics-secure");
        }
        metrics.serve(&tasks, listener.socket, &client, arguments.metrics_secure)?;
    }
    let stopped = stop_signal()?;
    let on_signal = stop.clone();
    tasks.spawn(async move {
        stopped.await;
        on_signal.cancel();
    });
    let identity = format!("{}_{}", std::env::var("HOSTNAME").unwrap_or_default(), env.entropy.uid());
    let updater = Updater {
        client,
        env,
        source: &Loader,
        payload,
        options,
        is_external: arguments.external_updater,
        interval: arguments.interval,
        on_progress: &|progress| metrics.set_progress(progress),
        on_error: &|_| metrics.count_error(),
    };
    let timing = LeaseTiming::new(arguments.lease_duration);
    let result = updater.run_inheriting(&arguments.selector.unset(), identity, timing, &stop).await;
    tasks.stop().await;
    Ok(result?)
}

fn options(arguments: &ReleaseRun) -> Result<ApplyOptions, Failure> {
    check_lease_duration(arguments.lease_duration)?;
    if arguments.interval.min(arguments.timeout) < MIN_INTERVAL {
        return Err(Failure::new(Code::Usage, "--interval and --timeout must be at least 1s"));
    }
    let (selector, profile) = arguments.selector.resolve()?;
    info!(profile = %profile.value, origin = %profile.origin, "starting the updater");
    Ok(ApplyOptions {
        selector,
        origin: Some(profile.origin),
        no_wait: arguments.pass.no_wait,
        prune: arguments.pass.prune,
        allow_missing: true,
        timeout: Some(arguments.timeout),
        ..ApplyOptions::default()
    })
}
