//! Runs the conformance suite on every backend.

use std::sync::Arc;
use std::time::Duration;

use crate::embedded::simulated::Disk;
use crate::{Embedded, Faults, HistoryLimits, Memory, Options, conformance};

/// Returns options that snapshot often, seal immediately and preallocate space for about two writes.
pub(super) fn stress_options(history: HistoryLimits) -> Options {
    let rest_after = std::time::Duration::ZERO;
    Options { history, snapshot_after_bytes: 2000, log_reserve_bytes: 500, rest_after }
}

#[tokio::test]
async fn memory_conforms() {
    conformance::run(async |limits| Memory::new(1, limits)).await;
}

#[tokio::test(start_paused = true)]
async fn memory_conforms_with_latency() {
    conformance::run(async |limits| {
        let store = Memory::new(2, limits);
        store.set_faults(Faults { delay: Duration::from_micros(300), ..Faults::default() });
        store
    })
    .await;
}

#[tokio::test]
async fn embedded_conforms_on_a_simulated_disk() {
    conformance::run(async |history| {
        Embedded::open_on(Arc::new(Disk::default()), stress_options(history)).await.expect("opens")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_conforms_on_a_real_directory() {
    let dir = super::directory::private_temp_dir();
    let count = std::sync::atomic::AtomicU32::new(0);
    conformance::run(async |history| {
        let count = count.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        Embedded::open(&dir.path().join(count.to_string()), stress_options(history)).await.expect("opens")
    })
    .await;
}
