//! Starts each reconcile in its own task, once its cluster has a worker and CPU time
//! (docs/adr/virtual-clusters.md#shares-of-a-host).

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::shares::Priority;
use allotment_framework::{Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;
use allotment_workloads::Kind;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::state::ClusterState;
use super::{Result, Syncer, Work};

/// The reconciles of all clusters that can start at once, as after a restart.
const MAX_SEATS: usize = 64;
/// The time after which a reconcile gives up its seat, because it waits for its cluster's share or for the host.
const SEAT_TIMEOUT: Duration = Duration::from_millis(100);

pub(super) struct Dispatcher {
    syncer: Arc<Syncer>,
    seats: Semaphore,
}

#[async_impl]
impl Reconcile for Dispatcher {
    fn name(&self) -> &'static str {
        "syncer"
    }

    /// Every queued key waits here, so this future is kept small.
    async fn reconcile(&self, key: &ObjectKey) -> Result<Next> {
        let Some(work) = Work::of(key) else { return Ok(Next::Change) };
        let Some(state) = self.syncer.state(&key.namespace) else {
            if work != Work::Namespace {
                return Ok(Next::Change);
            }
            let _seat = self.seats.acquire().await;
            return Box::pin(self.syncer.sweep(&key.namespace)).await;
        };
        let is_event = matches!(&work, Work::Object(source) if source.kind == Kind::Event);
        let Some((_worker, priority)) = state.lanes.enter(&key.name, is_event).await else { return Ok(Next::Change) };
        let result = Box::pin(self.run(&state, work.clone(), priority)).await;
        if result.as_ref().is_err_and(|error| !error.is_race())
            && let Some(controllers) = self.syncer.leader.controllers()
        {
            controllers.count_sync_error();
        }
        // While its cluster is not served, the work does not run, and asks for a retry without a delay.
        if result.as_ref().is_ok_and(|next| *next != Next::After(Duration::ZERO)) {
            state.first_pass.complete(key);
        }
        match (&result, work) {
            (Ok(Next::Change), Work::Object(source)) => state.memory().settle(&source),
            // The retry is a deletion too.
            (Err(_), _) if priority == Priority::Deletion => _ = state.lanes.add(&key.name, true),
            _ => {}
        }
        self.syncer.account(&state);
        result
    }
}

impl Dispatcher {
    pub(super) fn new(syncer: Arc<Syncer>) -> Self {
        Dispatcher { syncer, seats: Semaphore::new(MAX_SEATS) }
    }

    async fn run(&self, state: &Arc<ClusterState>, work: Work, priority: Priority) -> Result<Next> {
        let Some(share) = self.syncer.account(state) else { return Ok(Next::After(Duration::ZERO)) };
        let turn = Arc::new(share.start_work(priority).await);
        let seat = self.seats.acquire().await;
        let syncer = self.syncer.clone();
        let state = state.clone();
        let mut task = JoinSet::new();
        task.spawn(async move { turn.run(Box::pin(syncer.reconcile(&state, work, &turn))).await });
        let mut finished = pin!(task.join_next());
        let early = tokio::time::timeout(SEAT_TIMEOUT, finished.as_mut()).await;
        drop(seat);
        let joined = match early {
            Ok(joined) => joined,
            Err(_) => finished.await,
        };
        match joined {
            Some(Ok(result)) => result.map_err(ReconcileError::other)?,
            Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            _ => Ok(Next::Change),
        }
    }
}
