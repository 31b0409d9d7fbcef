//! Ends a rolling upgrade on etcd (docs/adr/storage.md#formats-and-upgrades).
//!
//! The replicas of an earlier release stop working when etcd gets this release's format. Until the last one is gone, a
//! new replica therefore serves requests, but leaves the format alone, and neither leads nor migrates.

use std::time::Duration;

use allotment_framework::{LogThrottle, Tasks, log_failure};
use allotment_store::{Etcd, StoreError};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::storage::Storage;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A running replica has no session for about two seconds after a failed write, so a shorter absence proves nothing.
const MIN_ABSENCE: Duration = Duration::from_secs(5);

/// Returns a token that is cancelled once earlier releases refuse the store, so that this replica may lead.
pub(crate) fn finish(tasks: &Tasks, storage: &Storage) -> CancellationToken {
    let finished = CancellationToken::new();
    match storage {
        Storage::Etcd { store, .. } if !store.has_current_format() => {
            let store = store.clone();
            let finished = finished.clone();
            tasks.spawn(async move {
                raise_format(&store).await;
                finished.cancel();
            });
        }
        Storage::Etcd { .. } | Storage::Embedded(_) => finished.cancel(),
    }
    finished
}

async fn raise_format(store: &Etcd) {
    info!(
        "etcd has the format of an earlier release; this replica can lead once the last replica of that release has stopped"
    );

    let throttle = LogThrottle::default();
    while let Err(error) = raise_when_alone(store).await {
        log_failure(&throttle, "failed to raise the format in etcd, retrying", &error);
        sleep(POLL_INTERVAL).await;
    }

    info!("etcd has the format of this release, which earlier releases refuse");
}

async fn raise_when_alone(store: &Etcd) -> Result<(), StoreError> {
    let mut last_seen = Instant::now();
    while !store.has_current_format() {
        if store.outdated_servers().await? > 0 {
            last_seen = Instant::now();
        } else if last_seen.elapsed() >= MIN_ABSENCE {
            return store.raise_format().await;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
