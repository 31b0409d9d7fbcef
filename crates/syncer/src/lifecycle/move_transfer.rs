//! Copies the volumes of a moving cluster to its new host (docs/adr/volumes.md#moves).
//!
//! # Guarantees
//! - The Cluster names the new host only after all claims were verified there, under the hold that still lasts.
//! - The hold lasts until no syncer has the cluster on the old host, so no Pod writes to a volume after its copy.
//! - Until then, the end of the transfer lets the Pods return to volumes that nothing has changed.

use std::time::Duration;

use allotment_core::requests::{Move, MoveOrder, MoveTransfer};
use allotment_core::sleep::{Holder, Record};
use allotment_volumes::{Failure, Place, Status, Transfer};
use allotment_workloads::Object;
use tracing::warn;

use super::hold::{HoldState, STALL_TIMEOUT, check_stop};
use super::move_checks::{Planned, Target};
use super::moves::Step;
use super::{Lifecycle, Result};
use crate::names::SOURCE_UID;
use crate::translate::incoming::{is_filled_by, is_incoming};
use crate::volumes::Requester;

/// The clusters of one host whose volumes a drain copies at a time. The Pods of the others keep running.
const MAX_DRAIN_TRANSFERS: usize = 4;
const BUSY: &str = "waiting until the volumes of other clusters are copied";
/// The shortest time between two writes of the progress. Each write causes a reconcile.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a transfer after one reconcile.
enum Stage {
    /// The hold has not stopped all Pods yet.
    Stopping(String),
    Copying {
        attempt: String,
        progress: String,
    },
    Copied {
        attempt: String,
    },
}

impl Lifecycle<'_> {
    /// Records a transfer, unless something refuses it. No Pod stops before that.
    pub(super) async fn start_transfer(&mut self, order: MoveOrder<'_>) -> Result<Step> {
        let transfer = match self.check_start(order).await {
            Ok(transfer) => transfer,
            Err(failure) if failure.is_transient => return Ok(Step::Waits(failure.message)),
            Err(failure) => return Ok(Step::Blocked(failure.message)),
        };
        let hold = self.hold_for_move(order.interrupts_jobs()).await?;
        // The hold must not start before the record exists.
        self.requested_hold = None;
        if let HoldState::Blocked(work) = hold {
            return Ok(Step::Blocked(running_work(&work)));
        }
        match self.check_trial(&transfer, order) {
            Ok(()) => {}
            Err(failure) if failure.is_transient => return Ok(Step::Prepares(failure.message)),
            Err(failure) => return Ok(Step::Blocked(failure.message)),
        }

        let to = transfer.target.host;
        let hosts = self.hosts;
        // Each choice must count the previous ones.
        let _selecting = hosts.selecting.lock().await;
        // A cluster that waits for its team's turn must not take one of the drain's slots.
        if !order.is_requested() && (self.is_drain_busy() || !self.take_turn()) {
            return Ok(Step::Waits(BUSY.to_owned()));
        }
        if self.select_host(order.host()).is_ok_and(|selected| selected.profile == to) {
            let state = Move { transfer: Some(MoveTransfer::new(&to, order)), ..Move::default() };
            self.record_move(&state).await?;
        }
        self.requeue(Duration::ZERO);
        Ok(Step::Continues)
    }

    /// Returns the transfer that can start.
    async fn check_start(&self, order: MoveOrder<'_>) -> std::result::Result<Transfer, Failure> {
        if !order.is_requested() && self.is_drain_busy() {
            return Err(Failure::transient(BUSY));
        }
        // A host that is still being checked has no profile yet.
        if let Some(to) = order.host() {
            self.hosts.listed_syncer(to)?;
        }
        let to = self.select_host(order.host()).map_err(Failure::permanent)?.profile;
        let target = self.find_target(&to)?;
        let planned = self.plan_transfer(&target, "").await?;
        self.check_transfer(&target, &planned.transfer).await?;
        Ok(planned.transfer)
    }

    fn check_trial(&self, transfer: &Transfer, order: MoveOrder<'_>) -> std::result::Result<(), Failure> {
        let hosts = format!("{}/{}", transfer.source.host, transfer.target.host);
        let id = match order {
            MoveOrder::Request(target) => format!("move/{hosts}/{}/{:?}", self.cluster.uid, target.requested_at),
            MoveOrder::Drain(_) => format!("drain/{hosts}"),
        };
        let leader = &self.hosts.leader;
        let requester = Requester { id, nonce: leader.env.entropy.uid(), notify: self.notifier() };
        leader.transfers.trials.check(transfer, requester)
    }

    /// Returns a function that causes the Cluster's next reconcile.
    fn notifier(&self) -> impl Fn() + Send + Sync + use<> {
        let controllers = self.hosts.leader.controllers.get().cloned().unwrap_or_default();
        let key = self.cluster.key.clone();
        move || {
            if let Some(controllers) = controllers.upgrade() {
                controllers.reconcile_cluster(&key, Duration::ZERO);
            }
        }
    }

    fn is_drain_busy(&self) -> bool {
        self.controllers.with_index(|it| it.count_drain_transfers(&self.cluster.host)) >= MAX_DRAIN_TRANSFERS
    }

    /// Takes the next step of a recorded transfer.
    pub(super) async fn continue_transfer(
        &mut self,
        state: &Move,
        recorded: &MoveTransfer,
        order: MoveOrder<'_>,
    ) -> Result<Step> {
        let hold = self.hold_for_move(order.interrupts_jobs()).await?;
        let now = self.hosts.leader.env.now();
        let mut transfer = recorded.clone();
        transfer.is_requested = order.is_requested();
        let progress = match self.advance(&recorded.to, hold).await {
            Ok(Stage::Copied { attempt }) => {
                transfer.attempt = Some(attempt);
                return self.commit_transfer(transfer, order).await;
            }
            Ok(Stage::Stopping(progress)) => {
                transfer.attempt = None;
                progress
            }
            Ok(Stage::Copying { attempt, progress }) => {
                transfer.attempt = Some(attempt);
                progress
            }
            Err(failure) => {
                let is_unchanged = state.progress.as_ref() == Some(&failure.message);
                let is_stalled = is_unchanged && recorded.reported_at.is_some_and(|since| since + STALL_TIMEOUT < now);
                if !failure.is_transient || is_stalled {
                    return Ok(Step::Blocked(failure.message));
                }
                self.requeue(REPORT_INTERVAL);
                failure.message
            }
        };
        if transfer == *recorded && state.progress.as_ref() == Some(&progress) {
            return Ok(Step::Continues);
        }
        let is_recent = |time| now.duration_since(time).unsigned_abs() < REPORT_INTERVAL;
        if transfer == *recorded && recorded.reported_at.is_some_and(is_recent) {
            self.requeue(REPORT_INTERVAL);
            return Ok(Step::Continues);
        }
        transfer.reported_at = Some(now);
        let next = Move { transfer: Some(transfer), progress: Some(progress), ..Move::default() };
        self.record_move(&next).await?;
        Ok(Step::Continues)
    }

    async fn advance(&self, to: &str, hold: HoldState) -> std::result::Result<Stage, Failure> {
        let target = self.find_target(to)?;
        self.select_host(Some(to)).map_err(Failure::permanent)?;
        let attempt = match hold {
            HoldState::Blocked(work) => return Err(Failure::permanent(running_work(&work))),
            HoldState::Waiting(progress) => {
                let record = Record::of(&self.object).map_err(|damage| Failure::permanent(damage.to_string()))?;
                check_stop(&record, &Holder::Move, self.hosts.leader.env.now())?;
                return Ok(Stage::Stopping(progress));
            }
            // Pods may have run between two holds, so each hold copies everything.
            HoldState::Held { id } => format!("{id}-{to}"),
        };
        let Planned { transfer, outdated } = self.plan_transfer(&target, &attempt).await?;
        let transfers = &self.hosts.leader.transfers;
        if outdated.iter().any(|claim| !claim.is_terminating()) {
            transfers.forget(&attempt).await;
            target.syncer.delete_claims(&outdated).await.map_err(|error| self.unwritable(to, &error))?;
        }
        if transfer.groups.is_empty() {
            return Ok(Stage::Copied { attempt });
        }
        target.syncer.prepare_arrival(&target.cluster).await.map_err(|error| self.unwritable(to, &error))?;
        let progress = match transfers.drive(&transfer, self.notifier()) {
            Status::Waiting(cause) => format!("waiting for {cause}"),
            Status::Running(progress) => format!("copied {progress}"),
            // The engine has made its own further attempts.
            Status::Failed(failure) => return Err(Failure::permanent(failure.message)),
            Status::Done(_) => {
                self.verify_arrival(&target, &transfer).await?;
                return Ok(Stage::Copied { attempt });
            }
        };
        Ok(Stage::Copying { attempt, progress })
    }

    /// Checks that the new host still has every claim that a finished transfer has filled.
    async fn verify_arrival(&self, target: &Target, transfer: &Transfer) -> std::result::Result<(), Failure> {
        let on_target = self.claims_on(target).await?;
        for claim in transfer.claims() {
            if !on_target.iter().any(|copy| copy.name() == claim.name && is_filled_by(copy, &transfer.id)) {
                let cause = format!("its copy was deleted on host {}", transfer.target.host);
                return Err(Failure::permanent(cause).of_claim(claim));
            }
        }
        Ok(())
    }

    async fn commit_transfer(&mut self, transfer: MoveTransfer, order: MoveOrder<'_>) -> Result<Step> {
        let hosts = self.hosts;
        let _selecting = hosts.selecting.lock().await;
        match self.select_host(Some(&transfer.to)) {
            Ok(to) => self.commit_move(to, Some(transfer), order).await,
            Err(obstacle) => Ok(Step::Blocked(obstacle)),
        }
    }

    /// Returns whether a move has begun to stop the cluster's Pods.
    pub(super) fn is_held_for_move(&self) -> bool {
        Record::of(&self.object).is_ok_and(|record| record.hold.is_some_and(|hold| hold.holder == Holder::Move))
    }

    /// Stops a transfer whose record is gone, and deletes its copies. The new host's sweep repairs a failure.
    pub(super) async fn discard_transfer(&self, transfer: &MoveTransfer) {
        let syncer = self.hosts.syncer(&transfer.to);
        if let Some(attempt) = &transfer.attempt {
            self.hosts.leader.transfers.forget(attempt).await;
            let place = Place { host: transfer.to.clone(), namespace: self.cluster.namespace.clone() };
            // The Pods must not wait for a host that is down.
            if self.hosts.listed_syncer(&transfer.to).is_ok()
                && let Err(failure) = self.hosts.leader.transfers.discard(attempt, &place).await
            {
                warn!(cluster = %self.cluster.key, host = place.host, %failure, "failed to delete the copies of a move");
            }
        }
        if let Some(syncer) = syncer {
            syncer.enqueue_sweep(&self.cluster.namespace);
        }
    }

    /// Gives the copies to a cluster that names their host. Returns the obstacle if that host cannot be asked.
    pub(super) async fn receive_volumes(&self, transfer: &MoveTransfer) -> Result<Option<Failure>> {
        let attempt = transfer.attempt.as_deref().unwrap_or_default();
        self.hosts.leader.transfers.forget(attempt).await;
        let host = &self.cluster.host;
        // The next drain decides about the volumes of a lost host.
        if self.hosts.is_declared_lost(host) {
            return Ok(None);
        }
        let syncer = match self.hosts.listed_syncer(host) {
            Ok(syncer) => syncer,
            Err(failure) => return Ok(Some(failure)),
        };
        let claims = self.claims().await?;
        let has_source = |copy: &Object| claims.iter().any(|claim| copy.annotation(SOURCE_UID) == Some(claim.uid()));
        for copy in syncer.list_claims(&self.cluster.namespace).await?.into_iter().filter(|copy| is_incoming(copy)) {
            if is_filled_by(&copy, attempt) && has_source(&copy) {
                syncer.receive_claim(self.cluster, &copy).await?;
            } else {
                syncer.delete_claims(&[copy]).await?;
            }
        }
        Ok(None)
    }

    fn unwritable(&self, host: &str, error: &kube::Error) -> Failure {
        warn!(cluster = %self.cluster.key, host, %error, "failed to prepare a host for a move");
        Failure::transient(format!(
            "host {host} does not accept the cluster's namespace; the platform's log has details"
        ))
    }
}

fn running_work(work: &str) -> String {
    format!("{work} has not finished, and would fail; wait for it, or pass --interrupt-jobs")
}
