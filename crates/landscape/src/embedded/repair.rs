//! Restores the platform's CRDs after they are changed or deleted.

use std::time::Duration;

use allotment_framework::{Env, LogThrottle, log_failure};
use futures::StreamExt;
use kube::Client;
use tokio::time::sleep;

use super::FIELD_MANAGER;
use crate::areas;
use crate::install::manifests::Installer;
use crate::install::watch::crd_changes;

/// The pause after a repair, which limits the cost of failures and of a client that reverts it.
const REPAIR_INTERVAL: Duration = Duration::from_secs(5);
/// The number of waiting changes that one repair covers. It exceeds the events of deleting every CRD.
const MAX_BATCH: usize = 1024;

/// Repairs the CRDs until the future is dropped. If they were `just_installed`, the first check waits, to spare the startup.
pub(super) async fn repair_crds(client: Client, env: Env, just_installed: bool) {
    if just_installed {
        sleep(REPAIR_INTERVAL).await;
    }
    let throttle = LogThrottle::default();
    let mut changes = crd_changes(&client, areas::ALL, &throttle).ready_chunks(MAX_BATCH);
    let installer = Installer::new(client, FIELD_MANAGER, areas::ALL).reporting_repairs(env);
    while changes.next().await.is_some() {
        while let Err(error) = installer.crds().await {
            log_failure(&throttle, "failed to reconcile CRDs, retrying", &error);
            sleep(REPAIR_INTERVAL).await;
        }
        sleep(REPAIR_INTERVAL).await;
    }
}
