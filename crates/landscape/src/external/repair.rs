//! Repairs the installation while a replica leads, and audits the objects that may have bypassed admission.

use std::time::Duration;

use allotment_framework::log_failure;
use allotment_machinery::backoff::exponential;
use futures::future::join;
use kube::Client;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::retry::with_timeout;
use super::{ExternalLandscape, FIELD_MANAGER};
use crate::admission::bypass_audit::BypassAudit;
use crate::areas::Area;
use crate::install::{conflicts, watch};

/// Interval for reconciling the installation when no watch event arrives.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Delay between a watch event and reconciliation.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Number of changes without a quiet minute after which the debounce delay starts to double.
const BACKOFF_THRESHOLD: u32 = 16;
const MAX_DEBOUNCE: Duration = Duration::from_millis(25_600);
/// Delay between a change of the installation and the audit, in which the API server loads the webhooks again.
const AUDIT_DELAY: Duration = Duration::from_secs(2);
/// Timeout for one audit. The objects that it has signed by then stay signed.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(300);

impl ExternalLandscape {
    /// Repairs the webhook configurations and CRDs after every change, and periodically. This also rotates the
    /// webhooks' tokens, and reports the objects that bypassed admission. Runs until dropped.
    pub async fn reconcile_installation(&self, client: &Client) {
        let repaired = Notify::new();
        join(self.repair_installation(client, &repaired), self.audit(client, &repaired)).await;
    }

    /// Audits the signatures now, and after every change of the installation. The hourly rotation is such a change.
    async fn audit(&self, client: &Client, repaired: &Notify) {
        let audit = self.bypass_audit(client);
        let mut repeats = 0_u32;
        loop {
            if self.run_audit(&audit).await {
                repeats = 0;
                repaired.notified().await;
            } else {
                repeats = repeats.saturating_add(1);
            }
            sleep(exponential(AUDIT_DELAY, RESYNC_INTERVAL, repeats.saturating_sub(1))).await;
        }
    }

    pub(super) fn bypass_audit<'a>(&'a self, client: &'a Client) -> BypassAudit<'a> {
        let resources = self.areas.iter().flat_map(Area::resources).flat_map(|(_, plurals)| plurals).collect();
        BypassAudit { client, env: &self.env, manager: FIELD_MANAGER, resources }
    }

    /// Runs one audit. Returns whether nothing is left to check.
    async fn run_audit(&self, audit: &BypassAudit<'_>) -> bool {
        if self.authenticator.required_key().is_none() {
            return true;
        }
        match timeout(AUDIT_TIMEOUT, audit.run()).await {
            Ok(Ok(is_done)) => is_done,
            Ok(Err(error)) => {
                log_failure(&self.throttle, "failed to check the admission signatures, retrying", &error);
                false
            }
            // The next audit continues, because the signed objects stay signed.
            Err(_) => false,
        }
    }

    async fn repair_installation(&self, client: &Client, repaired: &Notify) {
        let installer = self.installer(client).reporting_repairs(self.env.clone());
        let mut changes = watch::changes(client, &self.areas);
        let mut changed = 0_u32;
        loop {
            tokio::select! {
                biased;
                () = changes.next() => {
                    // Back off if another controller keeps reverting the repairs.
                    let delay = exponential(DEBOUNCE, MAX_DEBOUNCE, changed.saturating_sub(BACKOFF_THRESHOLD));
                    changes.skip_for(delay).await;
                    changed = changed.saturating_add(1);
                }
                () = sleep(RESYNC_INTERVAL) => changed = 0,
            }
            if let Err(error) = with_timeout(self.ensure_webhooks(client, false)).await {
                log_failure(&self.throttle, "failed to reconcile webhooks, retrying", &error);
            }
            // Objects can have bypassed admission while the webhooks were changed.
            if changed > 0 {
                repaired.notify_one();
            }
            if let Err(error) = with_timeout(installer.crds()).await {
                log_failure(&self.throttle, "failed to reconcile CRDs, retrying", &error);
            }
            if let Err(error) = with_timeout(conflicts::check_api_services(client, &self.areas)).await {
                log_failure(
                    &self.throttle,
                    "the check for conflicting APIServices failed, retrying in a minute",
                    &error,
                );
            }
        }
    }
}
