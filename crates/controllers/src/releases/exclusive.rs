//! Applies a payload once while holding the updater's Lease, so that two releases are never written at the same time.

use std::time::Duration;

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::names::{CLUSTER_VERSION, NAMESPACE};
use allotment_core::releases::Payload;
use allotment_core::releases::apply::{ApplyError, Progress};
use allotment_framework::{Env, LeaderElector, LeaseTiming};
use kube::Client;
use tokio::time::{Instant, timeout};

use super::engine::{ApplyOptions, Engine, Report, apply};
use super::objects::{cannot, has_code};
use super::record::{ensure_namespace, observe_record};

/// The start of the identity of a single pass. Unlike an updater, such a holder releases the Lease soon.
const IDENTITY_PREFIX: &str = "allot-release-apply_";
/// The time for which a killed pass blocks others. It equals the updater's default.
const LEASE_DURATION: Duration = Duration::from_secs(15);

/// Works like [`apply`], but holds the Lease if the payload changes the cluster's release.
///
/// Two writers of the same release do not conflict, so repeating or resuming a release needs no Lease. Neither does
/// `force`. A caller who may not use the Lease gets a message through `on_warning`, and proceeds without it.
///
/// # Errors
/// Also fails if an updater is running, or if the Lease is lost.
pub async fn apply_exclusively(
    client: &Client,
    env: &Env,
    payload: &Payload,
    options: &ApplyOptions,
    on_progress: &(dyn Fn(&Progress) + Send + Sync),
    on_warning: &(dyn Fn(&str) + Send + Sync),
) -> Result<Report, ApplyError> {
    let engine = Engine::one_shot(client, env, options, on_progress);
    if options.force || !Box::pin(engine.changes_release(&observe_record(client).await?, payload)).await? {
        return apply(client, env, payload, options, on_progress).await;
    }
    ensure_namespace(client).await?;
    let identity = format!("{IDENTITY_PREFIX}{}", env.entropy.uid());
    let timing = LeaseTiming::new(LEASE_DURATION);
    let elector = LeaderElector::new(client.clone(), NAMESPACE, CLUSTER_VERSION, identity, env.clone(), timing);
    let lease = format!("the Lease {NAMESPACE}/{CLUSTER_VERSION}");
    let started = Instant::now();
    let acquired = elector.acquire_unless_held(|holder| !holder.starts_with(IDENTITY_PREFIX));
    // Even a short timeout must outlast the Lease of a killed holder.
    let limit = options.timeout.unwrap_or(Duration::MAX).max(LEASE_DURATION * 2);
    let mut term = match timeout(limit, acquired).await {
        Ok(Ok(Ok(term))) => term,
        Ok(Ok(Err(holder))) => {
            return Err(conflict(format!(
                "the updater {holder:?} holds {lease}; change the ClusterVersion's spec.desiredUpdate, stop the \
                 updater, or run `allot release apply --force`"
            )));
        }
        Ok(Err(error)) if has_code(&error, 403) => {
            on_warning(&format!(
                "cannot check for a running updater, because you may not get, create and update {lease}"
            ));
            return apply(client, env, payload, options, on_progress).await;
        }
        Ok(Err(error)) => return Err(cannot("acquire the updater's Lease")(error)),
        Err(_) => return Err(conflict(format!("another `allot release apply` holds {lease}; let it finish"))),
    };
    // The tasks keep at least half of their time, however long the wait was.
    let remaining = options.timeout.map(|limit| limit.saturating_sub(started.elapsed()).max(limit / 2));
    let fenced = term.fenced_client(client.clone());
    let options = ApplyOptions { timeout: remaining, ..options.clone() };
    let result = tokio::select! {
        biased;
        result = apply(&fenced, env, payload, &options, on_progress) => result,
        cause = term.keep_renewing() => Err(conflict(format!("lost {lease}: {cause}; apply again to resume"))),
    };
    term.release().await;
    result
}

fn conflict(message: String) -> ApplyError {
    ApplyError::new(UpdaterReason::InventoryConflict, message)
}
