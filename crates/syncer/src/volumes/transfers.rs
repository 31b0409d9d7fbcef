//! The transfers of one leader term. A reconcile asks for a transfer again and again, and gets its state each time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_framework::Tasks;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_volumes::{Failure, Place, Status, Transfer, Turns};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

use super::Volumes;
use super::attempt::Attempt;
use super::trials::Trials;

/// The shortest and the longest time between two notifications.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(1);
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);
/// The time after which a transfer ends if no reconcile asks for it.
const UNWANTED_TIMEOUT: Duration = Duration::from_secs(300);
const MAX_ATTEMPTS: u32 = 3;
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The running and the recently ended transfers, by their ID.
pub(crate) struct Transfers {
    pub(crate) volumes: Volumes,
    pub(crate) turns: Turns,
    pub(crate) trials: Trials,
    tasks: Tasks,
    known: Mutex<BTreeMap<String, Known>>,
}

struct Known {
    transfer: Transfer,
    shared: Arc<Shared>,
    _stop: DropGuard,
}

/// The state that a transfer's task shares with the reconciles.
struct Shared {
    status: Mutex<Status>,
    /// When a reconcile last asked for the transfer, unless it is cancelled.
    asked_at: Mutex<Option<Instant>>,
    /// Cancelled once the task can write no more.
    ended: CancellationToken,
}

impl Transfers {
    pub(crate) fn new(volumes: Volumes, tasks: Tasks) -> Self {
        let trials = Trials::new(volumes.clone(), tasks.clone());
        Transfers { volumes, turns: Turns::default(), trials, tasks, known: Mutex::default() }
    }

    /// Starts a transfer unless it is known, and returns its state. After a crash, it skips the claims that are filled.
    ///
    /// `notify` must cause the next call. It runs when the transfer ends, and before that at most once a second. A
    /// transient failure is retried twice. A result stays until [`Self::forget`], or until its claims differ.
    pub(crate) fn drive(&self, transfer: &Transfer, notify: impl Fn() + Send + Sync + 'static) -> Status {
        let mut known = self.known.lock().ignore_poison();
        let previous = known.remove(&transfer.id);
        known.retain(|_, it| it.shared.is_wanted());
        let entry = match previous {
            Some(entry) if entry.transfer.has_same_claims(transfer) && entry.shared.is_wanted() => entry,
            outdated => self.start(transfer, outdated.map(|it| it.shared.ended.clone()), notify),
        };
        *entry.shared.asked_at.lock().ignore_poison() = Some(Instant::now());
        let status = entry.shared.status();
        known.insert(transfer.id.clone(), entry);
        status
    }

    /// Stops a transfer and drops its result, so that [`Self::drive`] starts it again. Its claims stay.
    pub(crate) async fn forget(&self, id: &str) {
        let ended = self.known.lock().ignore_poison().remove(id).map(|it| it.shared.ended.clone());
        if let Some(ended) = ended {
            ended.cancelled().await;
        }
    }

    /// Like [`Self::forget`], without waiting. The transfer stops within a second.
    pub(crate) fn cancel(&self, id: &str) {
        if let Some(known) = self.known.lock().ignore_poison().get(id) {
            known.shared.asked_at.lock().ignore_poison().take();
        }
    }

    /// Stops a transfer, and deletes its target claims with their Pods, including the filled ones. No tenant's Pod
    /// may have used them. It also works for a transfer of an earlier term, and for a namespace that is gone.
    pub(crate) async fn discard(&self, id: &str, target: &Place) -> Result<(), Failure> {
        self.forget(id).await;
        self.volumes.site(target).await?.delete_targets(id).await
    }

    /// Spawns the task of a transfer. It starts once the task of an outdated version has ended.
    fn start(
        &self,
        transfer: &Transfer,
        previous: Option<CancellationToken>,
        notify: impl Fn() + Send + Sync + 'static,
    ) -> Known {
        let shared = Arc::new(Shared {
            status: Mutex::new(Status::Waiting("the transfer to start".to_owned())),
            asked_at: Mutex::new(Some(Instant::now())),
            ended: CancellationToken::new(),
        });
        let stop = CancellationToken::new();
        let known = Known { transfer: transfer.clone(), shared: shared.clone(), _stop: stop.clone().drop_guard() };
        let volumes = self.volumes.clone();
        let transfer = transfer.clone();
        let ended = shared.ended.clone().drop_guard();
        self.tasks.spawn(async move {
            let _ended = ended;
            if let Some(previous) = previous {
                previous.cancelled().await;
            }
            let report = |status| *shared.status.lock().ignore_poison() = status;
            let attempt = Attempt { volumes: &volumes, transfer: &transfer, report: &report };
            let result = tokio::select! {
                biased;
                () = stop.cancelled() => None,
                status = Box::pin(run(&attempt)) => Some(status),
                () = shared.notify_while_wanted(&notify) => None,
            };
            attempt.stop_pods().await;
            if let Some(status) = result {
                report(status);
                notify();
            }
        });
        known
    }
}

impl Shared {
    fn status(&self) -> Status {
        self.status.lock().ignore_poison().clone()
    }

    fn is_wanted(&self) -> bool {
        self.asked_at.lock().ignore_poison().is_some_and(|time| time.elapsed() < UNWANTED_TIMEOUT)
    }

    async fn notify_while_wanted(&self, notify: &(dyn Fn() + Sync)) {
        let mut reported = self.status();
        let mut reported_at = Instant::now();
        while self.is_wanted() {
            tokio::time::sleep(NOTIFY_INTERVAL).await;
            let status = self.status();
            if status != reported || reported_at.elapsed() >= REMINDER_INTERVAL {
                reported = status;
                reported_at = Instant::now();
                notify();
            }
        }
    }
}

/// Makes attempts until one has a final result.
async fn run(attempt: &Attempt<'_>) -> Status {
    let mut attempts = 1;
    loop {
        let failure = match attempt.run().await {
            Ok(sizes) => return Status::Done(sizes),
            Err(failure) => failure,
        };
        warn!(transfer = attempt.transfer.id, attempts, %failure, "failed to copy volumes");
        if !failure.is_transient || attempts == MAX_ATTEMPTS {
            return Status::Failed(failure);
        }
        (attempt.report)(Status::Waiting(format!("another attempt, after this failure: {failure}")));
        tokio::time::sleep(RETRY_INTERVAL * attempts).await;
        attempts += 1;
    }
}
