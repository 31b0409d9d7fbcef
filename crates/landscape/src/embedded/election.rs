//! Leader election among the embedded replicas of one shared store.
//!
//! Every replica serves the API. A standby runs only the caches that admission reads, and the revocation of access. A
//! new leader keeps both until its controllers have synced, so it stays ready throughout a failover.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use allotment_api::names::{DATA_DIR_ID, SYSTEM_NAMESPACE};
use allotment_controllers::{ControllersBuilder, Settings};
use allotment_framework::{
    Acquired, LeaderElector, LeaseTiming, LogThrottle, RestartBackoff, Tasks, Term, log_failure, supervise,
};
use kube::Client;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use super::FIELD_MANAGER;
use super::repair::repair_crds;
use super::{Landscape, wait_for_providers};
use crate::external::LEASE;
use crate::migrations;

const MIGRATION_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// One replica in the election.
struct Candidate {
    landscape: Landscape,
    settings: Settings,
    /// Cancelled once the replica has first become ready, as the leader or as a standby.
    started: CancellationToken,
}

/// The reason that a term ended.
enum TermEnd {
    Lost(String),
    Panicked(String),
    Stopped,
}

impl Landscape {
    /// Takes part in leader election, and runs the controllers while this replica leads. Returns when it is ready as
    /// the leader or as a standby. `identity` must be unique and never reused. The replica does not lead before
    /// `may_lead` is cancelled.
    ///
    /// Stopping `tasks` releases the Lease, so stop them before the API server.
    pub async fn run_replica(
        self,
        tasks: &Tasks,
        settings: Settings,
        identity: String,
        timing: LeaseTiming,
        may_lead: CancellationToken,
    ) {
        let client = self.client.clone();
        let env = self.clusters.env().clone();
        let elector = LeaderElector::new(client, SYSTEM_NAMESPACE, LEASE, identity, env, timing).only_after(may_lead);
        self.clusters.serve_pods(tasks, &self.optional);
        let started = CancellationToken::new();
        let candidate = Arc::new(Candidate { landscape: self, settings, started: started.clone() });
        tasks.spawn_draining(candidate.run(tasks.clone(), elector));
        started.cancelled().await;
    }
}

impl Candidate {
    async fn run(self: Arc<Self>, tasks: Tasks, elector: LeaderElector) {
        let stop = tasks.stopping();
        let mut backoff = RestartBackoff::default();
        // After a panic, this elector waits before it competes again.
        let mut next = elector.clone();
        loop {
            self.landscape.admission.is_standby.store(true, Ordering::Relaxed);
            let standby = tasks.child();
            let other_leader = CancellationToken::new();
            standby.spawn(self.clone().stand_by(standby.clone(), other_leader.clone()));
            let mut term = match next.acquire(&stop, &other_leader).await {
                Acquired::Term(term) => *term,
                Acquired::Stopped => return standby.stop().await,
                Acquired::Elsewhere { .. } => {
                    let cause = format!("Lease {SYSTEM_NAMESPACE}/{LEASE} has the annotation {DATA_DIR_ID}; remove it");
                    tasks.failure_signal().trigger(cause);
                    self.started.cancel();
                    return;
                }
            };
            info!("acquired the leader Lease");
            let since = Instant::now();
            let end = self.lead(&mut term, &tasks, &standby).await;
            next = elector.clone();
            match end {
                TermEnd::Lost(cause) => warn!(%cause, "lost the leader Lease: controllers stopped"),
                TermEnd::Panicked(cause) => {
                    term.release().await;
                    let wait = backoff.next_delay(since.elapsed());
                    next = elector.not_before(Instant::now() + wait);
                    self.started.cancel();
                    error!(
                        ?wait,
                        "internal error: {cause}; released the leader Lease and backing off. Please report this bug \
                         with the log above"
                    );
                }
                TermEnd::Stopped => return term.release().await,
            }
        }
    }

    /// Keeps the caches in `tasks` current.
    async fn stand_by(self: Arc<Self>, tasks: Tasks, other_leader: CancellationToken) {
        let landscape = &self.landscape;
        let start = |group: Tasks| {
            let builder = ControllersBuilder::watch_only(&group, &landscape.client);
            let controllers = landscape.optional.watch_only(builder, &self.settings);
            landscape.clusters.revoke_as_standby(&group, &landscape.client, &controllers);
            let other_leader = other_leader.clone();
            let started = self.started.clone();
            async move {
                controllers.synced().await;
                landscape.use_caches(&controllers);
                // A replica that wins the Lease becomes ready only with its controllers.
                other_leader.cancelled().await;
                info!("standing by: another replica is the leader");
                wait_for_providers(&controllers).await;
                started.cancel();
                pending::<()>().await;
            }
        };
        supervise(&tasks, start, || landscape.clear_caches()).await;
    }

    /// Runs the controllers until the term ends. Afterwards, neither they nor the `standby` tasks are running.
    async fn lead(&self, term: &mut Term, parent: &Tasks, standby: &Tasks) -> TermEnd {
        let tasks = parent.child();
        let stop = parent.stopping();
        let client = term.fenced_client(self.landscape.client.clone());
        self.landscape.clusters.begin_term(term);
        let end = tokio::select! {
            biased;
            () = stop.cancelled() => TermEnd::Stopped,
            cause = term.keep_renewing() => TermEnd::Lost(cause),
            cause = tasks.failure_signal().triggered() => TermEnd::Panicked(cause),
            never = self.run_controllers(&tasks, &client, standby) => match never {},
        };
        tokio::join!(standby.stop(), tasks.stop());
        self.landscape.clear_caches();
        end
    }

    async fn run_controllers(&self, tasks: &Tasks, client: &Client, standby: &Tasks) -> Infallible {
        let throttle = LogThrottle::default();
        while let Err(error) = migrations::run(client, FIELD_MANAGER).await {
            log_failure(&throttle, "failed to migrate the stored objects, retrying", &error);
            sleep(MIGRATION_RETRY_INTERVAL).await;
        }

        let controllers = self.landscape.spawn_controllers(tasks, client, client, &self.settings);
        // Admission keeps using the standby caches until these have synced.
        controllers.synced().await;
        standby.stop().await;
        self.landscape.use_caches(&controllers);
        self.landscape.admission.is_standby.store(false, Ordering::Relaxed);
        wait_for_providers(&controllers).await;
        self.started.cancel();
        tasks.spawn(repair_crds(client.clone(), self.landscape.clusters.env().clone(), false));
        pending().await
    }
}
