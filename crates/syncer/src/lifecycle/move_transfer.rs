//! Copies the volumes of a moving cluster to its new host (docs/adr/volumes.md#moves).

use std::time::Duration;

use allotment_lifecycle::{MoveOrder, Outcome};
use allotment_volumes::{Failure, Place, Status, Transfer};
use allotment_workloads::Object;
use tracing::warn;

use super::move_checks::{Planned, Target};
use super::{Lifecycle, Result};
use crate::names::SOURCE_UID;
use crate::translate::incoming::{is_filled_by, is_incoming};
use crate::volumes::Requester;

/// The clusters of one host whose volumes a drain copies at a time. The Pods of the others keep running.
const MAX_DRAIN_TRANSFERS: usize = 4;

impl Lifecycle<'_> {
    /// Returns the transfer to the host `to`, if it can start.
    pub(super) async fn check_start(&self, to: &str) -> std::result::Result<Transfer, Failure> {
        let target = self.find_target(to)?;
        let planned = self.plan_transfer(&target, "").await?;
        self.check_transfer(&target, &planned.transfer).await?;
        Ok(planned.transfer)
    }

    pub(super) fn check_trial(&self, transfer: &Transfer, order: &MoveOrder) -> std::result::Result<(), Failure> {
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

    pub(super) fn is_drain_busy(&self) -> bool {
        self.controllers.with_index(|it| it.count_drain_transfers(&self.cluster.host)) >= MAX_DRAIN_TRANSFERS
    }

    /// Takes the next step of the copy with this ID.
    pub(super) async fn copy_volumes(&self, to: &str, attempt: &str) -> std::result::Result<Outcome, Failure> {
        let target = self.find_target(to)?;
        let Planned { transfer, outdated } = self.plan_transfer(&target, attempt).await?;
        let transfers = &self.hosts.leader.transfers;
        if outdated.iter().any(|claim| !claim.is_terminating()) {
            transfers.forget(attempt).await;
            target.syncer.delete_claims(&outdated).await.map_err(|error| self.unwritable(to, &error))?;
        }
        if transfer.groups.is_empty() {
            return Ok(Outcome::Done);
        }

        target.syncer.prepare_arrival(&target.cluster).await.map_err(|error| self.unwritable(to, &error))?;
        match transfers.drive(&transfer, self.notifier()) {
            Status::Waiting(cause) => Ok(Outcome::Running(format!("waiting for {cause}"))),
            Status::Running(progress) => Ok(Outcome::Running(format!("copied {progress}"))),
            // The engine has made its own further attempts.
            Status::Failed(failure) => Ok(Outcome::Failed(failure.message)),
            Status::Done(_) => self.verify_arrival(&target, &transfer).await.map(|()| Outcome::Done),
        }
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

    /// Stops a transfer whose record is gone, and deletes its copies. The new host's sweep repairs a failure.
    pub(super) async fn discard_transfer(&self, to: &str, attempt: Option<&str>) {
        let syncer = self.hosts.syncer(to);
        if let Some(attempt) = attempt {
            self.hosts.leader.transfers.forget(attempt).await;
            let place = Place { host: to.to_owned(), namespace: self.cluster.namespace.clone() };
            // The Pods must not wait for a host that is down.
            if self.hosts.listed_syncer(to).is_ok()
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
    pub(super) async fn receive_volumes(&self, attempt: &str) -> Result<Option<Failure>> {
        self.withdraw();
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
