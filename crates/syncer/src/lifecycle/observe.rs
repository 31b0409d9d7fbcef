//! Gives the state machine the users' requests, and the facts that it asks for.

use allotment_api::hosts::URLS;
use allotment_api::reasons::HostCondition;
use allotment_core::requests::Filling;
use allotment_lifecycle::{
    Drain, Facts, HostHealth, Intent, Need, Outcome, Plan, Question, Record, Search, Selection, StoppedPods, Task,
    decide,
};
use allotment_volumes::{Failure, Transfer};
use kube::ResourceExt as _;
use tokio::sync::MutexGuard;

use super::hold::{find_running_work, read_content_id};
use super::visits::ObservedBackend;
use super::{Lifecycle, Result, failed};
use crate::connections::has_passed;

/// A plan, and the lock that must last until it is written.
pub(super) struct Decided<'a> {
    pub(super) plan: Plan,
    /// Each selection of a host must count the previous ones toward `maxClusters`.
    pub(super) selection: Option<MutexGuard<'a, ()>>,
}

/// The objects that one observation leaves for a later one of the same decision.
#[derive(Default)]
struct Observed {
    backends: Vec<ObservedBackend>,
    transfer: Option<Transfer>,
}

impl<'a> Lifecycle<'a> {
    /// Returns `None` while the cache is incomplete, in which a request would pass for a deleted one.
    pub(super) fn observe_intent(&self) -> Option<Intent> {
        let host = &self.cluster.host;
        let drain = match self.hosts.config(host).and_then(|config| config.spec.drain) {
            Some(drain) => Drain::Set(drain),
            None if self.hosts.configs("").is_some() => Drain::Unset,
            None => Drain::Unknown,
        };

        self.controllers.try_with_index(|index| Intent {
            host: host.clone(),
            sleep: index.sleep_policy(&self.object),
            snapshots: index.snapshot_holds(&self.object),
            requested_move: index.requested_move(&self.object),
            drain,
            is_terminating: self.context.going,
        })
    }

    /// Observes one fact after the other, until the machine has all that its decision needs.
    pub(super) async fn decide(&self, record: &Record, intent: &Intent) -> Result<Decided<'a>> {
        let hosts = self.hosts;
        let now = hosts.leader.env.now();
        let mut facts = Facts::default();
        let mut observed = Observed::default();
        let mut selection = None;

        loop {
            let need = match decide(record, intent, &facts, now) {
                Ok(plan) => return Ok(Decided { plan, selection }),
                Err(need) => need,
            };

            let takes_place = matches!(&need, Need::SelectedHost(search) if search.takes_place);
            if takes_place && selection.is_none() {
                selection = Some(hosts.selecting.lock().await);
                // The previous holder of the lock can have filled the drain's last slot.
                facts.answers = Default::default();
            }
            self.observe(need, &mut facts, &mut observed).await?;
        }
    }

    async fn observe(&self, need: Need, facts: &mut Facts, observed: &mut Observed) -> Result<()> {
        match need {
            Need::Answer(question) => facts.answers.insert(question, self.answer(question, observed).await?),
            Need::Finding(search) => facts.findings.insert(search, self.search(search).await?),
            Need::Outcome(task) => {
                let outcome = Box::pin(self.perform(&task, observed)).await?;
                facts.outcomes.insert(task, outcome);
            }
            Need::HostHealth(host) => {
                let health = self.health_of(&host);
                facts.host_health.insert(host, health);
            }
            Need::SelectedHost(search) => {
                let selected = self.select_host(search.to.as_deref());
                facts.selected_hosts.insert(search, selected);
            }
            Need::SyncedSince => facts.synced_since = Some(self.synced_since()),
            Need::Backends { since_wake } => {
                observed.backends = self.read_backends().await?;
                facts.backends = Some(self.observe_backends(&mut observed.backends, since_wake).await?);
            }
            Need::HoldId => facts.hold_id = Some(self.hosts.leader.env.entropy.uid()),
            Need::ContentId { hold } => facts.content_id = Some(read_content_id(self.hosts, &hold).await?),
            Need::Custody => facts.custody = Some(self.observe_custody()),
            Need::Takeover => facts.takeover = Some(self.describe_takeover().await?),
            Need::OtherHosts => facts.other_hosts = Some(Box::pin(self.check_other_hosts()).await?),
        }
        Ok(())
    }

    async fn answer(&self, question: Question, observed: &Observed) -> Result<bool> {
        Ok(match question {
            Question::HasUrls => self.object.annotations().contains_key(URLS),
            Question::IsFilling => matches!(Filling::of(&self.object), Ok(Some(Filling::Progress(_)))),
            Question::IsRollingOut => self.is_rolling_out().await?,
            Question::HasStartingPods { awaits_readiness } => self.has_starting_pods(awaits_readiness).await?,
            Question::HasCopiedRoutes => self.has_copied_routes(),
            Question::LacksEndpoints => self.awaits_endpoints(&observed.backends).await,
            Question::HasClosedPort => self.has_closed_port(&observed.backends).await?,
            Question::HasStopped { pods, keeps_room } => self.has_stopped(pods, keeps_room).await?,
            Question::IsHostEmpty => self.has_left_host(StoppedPods::All),
            Question::IsDrainBusy => self.is_drain_busy(),
        })
    }

    async fn search(&self, search: Search) -> Result<Option<String>> {
        match search {
            Search::Loss => self.find_loss().await,
            Search::Outage => Ok(self.outage()),
            Search::RunningWork(pods) => find_running_work(self.hosts, self.cluster, pods).await.map_err(failed),
            Search::UnfinishedWork => self.find_unfinished_work().await,
            Search::ActiveCronJob => self.find_active_cron_job().await,
            Search::PublishedService => self.find_published_service().await,
            Search::RouteObstacle => self.find_route_obstacle().await,
            Search::ListenerObstacle => Ok(self.find_host_obstacle()),
            Search::RouteToPods => Ok(self.find_route_to_pods()),
            Search::PodWithoutRoom => self.find_pod_without_room().await,
        }
    }

    async fn perform(&self, task: &Task, observed: &mut Observed) -> Result<Outcome> {
        Ok(match task {
            Task::TakeTurn if self.take_turn() => Outcome::Done,
            Task::TakeTurn => Outcome::Running("waiting for other transfers to end".to_owned()),
            Task::CheckHost { host } => outcome_of_check(self.hosts.listed_syncer(host)),
            Task::CheckHosts { to } => outcome_of_check(self.find_target(to)),
            Task::CheckTransfer { to } => {
                let checked = self.check_start(to).await;
                outcome_of_check(checked.map(|transfer| observed.transfer = Some(transfer)))
            }
            Task::Trial { to, order } => {
                let planned = match observed.transfer.take() {
                    Some(transfer) => Ok(transfer),
                    None => self.check_start(to).await,
                };
                outcome_of_check(planned.and_then(|transfer| self.check_trial(&transfer, order)))
            }
            Task::AcceptVolumes { to, drain } => {
                self.prepare_volumes(drain, to).await?.map_or(Outcome::Done, Outcome::Failed)
            }
            Task::Copy { to, attempt } => self.copy_volumes(to, attempt).await.unwrap_or_else(outcome_of_failure),
            Task::Receive { attempt } => self.receive_volumes(attempt).await?.map_or(Outcome::Done, outcome_of_failure),
            Task::Vacate { from, asks_host } => self.vacate(from, *asks_host).await?,
            Task::Forget { from } => self.forget_host(from).await.map(|()| Outcome::Done)?,
        })
    }

    fn health_of(&self, host: &str) -> HostHealth {
        let Some(config) = self.hosts.config(host) else {
            // Only a forced deletion removes the ProviderConfig of a host that has a part of a cluster.
            return if self.hosts.configs("").is_some() { HostHealth::Lost } else { HostHealth::Connecting };
        };

        if config.spec.drain.as_ref().is_some_and(|drain| drain.host_is_lost) {
            return HostHealth::Lost;
        }
        if !has_passed(&config, HostCondition::Connected) {
            return HostHealth::Down;
        }
        let is_listed = self.hosts.syncer(host).is_some_and(|syncer| syncer.is_listed());
        if is_listed { HostHealth::Ready } else { HostHealth::Connecting }
    }

    /// Selects the host `to`, or else the best one.
    fn select_host(&self, to: Option<&str>) -> Selection {
        let same = self.hosts.names_of_same_cluster(&self.cluster.host);
        let is_same = |name: &str| same.iter().any(|same| same == name);
        self.controllers.with_index(|index| match index.select_host(&self.object, to, &is_same) {
            Ok(host) => Selection::Host(host),
            Err(cause) if to.is_some_and(|to| index.awaits_profile(to)) => Selection::Unpublished(cause),
            Err(cause) => Selection::Refused(cause),
        })
    }
}

fn outcome_of_check<T>(result: std::result::Result<T, Failure>) -> Outcome {
    result.map_or_else(outcome_of_failure, |_| Outcome::Done)
}

fn outcome_of_failure(failure: Failure) -> Outcome {
    if failure.is_transient { Outcome::Stalled(failure.message) } else { Outcome::Failed(failure.message) }
}
