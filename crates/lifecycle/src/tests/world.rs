//! The possible values of each fact, and a cluster that follows its plans.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::{Cluster, ClusterProviderRef, MoveTarget};
use jiff::Timestamp;

use crate::{
    Backend, Backends, Custody, Drain, Effect, Facts, HostHealth, Intent, Need, OtherHosts, Outcome, Plan, Question,
    Record, RequestedMove, Selection, SleepPolicy, SnapshotId, SnapshotRequest, Task, decide,
};

pub(super) const OLD_HOST: &str = "old";
pub(super) const NEW_HOST: &str = "new";
pub(super) const IDLE_TIME: Duration = Duration::from_secs(100);
/// More transitions than this at one time are a loop.
const MAX_TRANSITIONS: usize = 10;

/// One value of a fact.
#[derive(Clone, Debug)]
pub(super) enum Fact {
    Flag(bool),
    Text(Option<String>),
    Outcome(Outcome),
    Health(HostHealth),
    Selection(Selection),
    Time(Option<Timestamp>),
    Backend(Backend),
    Custody(Custody),
    OtherHosts(OtherHosts),
}

/// Returns the values that a fact can have. The first one is no obstacle.
pub(super) fn values_of(need: &Need) -> Vec<Fact> {
    let text = || "cause".to_owned();
    match need {
        Need::Answer(question) => {
            let is_helpful =
                matches!(question, Question::HasCopiedRoutes | Question::HasStopped { .. } | Question::IsHostEmpty);
            vec![Fact::Flag(is_helpful), Fact::Flag(!is_helpful)]
        }
        Need::Finding(_) | Need::Takeover => vec![Fact::Text(None), Fact::Text(Some(text()))],
        Need::SelectedHost(_) => {
            let host = ClusterProviderRef { name: "virtual".to_owned(), profile: NEW_HOST.to_owned() };
            [Selection::Host(host), Selection::Unpublished(text()), Selection::Refused(text())]
                .map(Fact::Selection)
                .into()
        }
        Need::Outcome(Task::TakeTurn) => [Outcome::Done, Outcome::Running(text())].map(Fact::Outcome).into(),
        Need::Outcome(Task::Copy { .. }) => {
            let outcomes = [Outcome::Done, Outcome::Running(text()), Outcome::Stalled(text()), Outcome::Failed(text())];
            outcomes.map(Fact::Outcome).into()
        }
        Need::Outcome(_) => {
            [Outcome::Done, Outcome::Stalled(text()), Outcome::Failed(text())].map(Fact::Outcome).into()
        }
        Need::HostHealth(_) => {
            [HostHealth::Ready, HostHealth::Connecting, HostHealth::Down, HostHealth::Lost].map(Fact::Health).into()
        }
        Need::SyncedSince => vec![Fact::Time(Some(Timestamp::UNIX_EPOCH)), Fact::Time(None)],
        Need::Backends { .. } => {
            [Backend::Ready, Backend::Starting, Backend::Failing, Backend::WithoutRoom].map(Fact::Backend).into()
        }
        Need::HoldId | Need::ContentId { .. } => vec![Fact::Text(Some("id".to_owned()))],
        Need::Custody => [Custody::Synced, Custody::AwaitingHandover, Custody::Taken].map(Fact::Custody).into(),
        Need::OtherHosts => {
            let found = [OtherHosts::Clear, OtherHosts::Checking, OtherHosts::Running(NEW_HOST.to_owned())];
            found.map(Fact::OtherHosts).into()
        }
    }
}

pub(super) fn learn(facts: &mut Facts, need: Need, fact: Fact) {
    match (need, fact) {
        (Need::Answer(question), Fact::Flag(answer)) => facts.answers.insert(question, answer),
        (Need::Finding(search), Fact::Text(finding)) => facts.findings.insert(search, finding),
        (Need::Outcome(task), Fact::Outcome(outcome)) => facts.outcomes.insert(task, outcome),
        (Need::HostHealth(host), Fact::Health(health)) => facts.host_health.insert(host, health),
        (Need::SelectedHost(search), Fact::Selection(selection)) => facts.selected_hosts.insert(search, selection),
        (Need::SyncedSince, Fact::Time(time)) => facts.synced_since = Some(time),
        (Need::Backends { .. }, Fact::Backend(state)) => {
            let cause = (state != Backend::Ready).then(|| "cause".to_owned());
            let are_all_ready = state != Backend::Starting;
            facts.backends = Some(Backends { states: vec![state], are_all_ready, awaits_dependency: false, cause });
        }
        (Need::HoldId, Fact::Text(id)) => facts.hold_id = id,
        (Need::ContentId { .. }, Fact::Text(id)) => facts.content_id = id,
        (Need::Custody, Fact::Custody(custody)) => facts.custody = Some(custody),
        (Need::Takeover, Fact::Text(takeover)) => facts.takeover = Some(takeover),
        (Need::OtherHosts, Fact::OtherHosts(found)) => facts.other_hosts = Some(found),
        (need, fact) => panic!("{fact:?} does not answer {need:?}"),
    }
}

pub(super) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).expect("a time")
}

pub(super) fn cluster_with(annotations: BTreeMap<&str, Option<String>>) -> Cluster {
    let mut cluster = Cluster::new("c", Default::default());
    let present = annotations.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    cluster.metadata.annotations = Some(present.collect());
    cluster
}

/// Returns the record that the next leader reads.
pub(super) fn after_crash(record: &Record) -> Record {
    Record::of(&cluster_with(record.annotations())).expect("an intact record")
}

/// Returns the intent of a request without settings.
pub(super) fn plain() -> Intent {
    let sleep = SleepPolicy { has_request: true, ..SleepPolicy::default() };
    Intent { host: OLD_HOST.to_owned(), sleep, requested_move: RequestedMove::Unset, ..Intent::default() }
}

pub(super) fn idle() -> Intent {
    let mut intent = plain();
    intent.sleep.idle_time = Some(IDLE_TIME);
    intent
}

pub(super) fn preview() -> Intent {
    let mut intent = idle();
    intent.sleep.on_visit = true;
    intent
}

pub(super) fn snapshot() -> SnapshotRequest {
    SnapshotRequest { snapshot: SnapshotId { name: "golden".to_owned(), id: "1".to_owned() }, interrupts_jobs: false }
}

pub(super) fn target() -> MoveTarget {
    MoveTarget { host: NEW_HOST.to_owned(), ..MoveTarget::default() }
}

pub(super) fn drain(with_volumes: bool) -> Drain {
    Drain::Set(HostDrain { with_volumes, ..HostDrain::default() })
}

/// A cluster whose facts are no obstacle, unless a test says otherwise.
pub(super) struct World {
    pub(super) record: Record,
    pub(super) intent: Intent,
    pub(super) now: Timestamp,
    /// The effects of all plans so far.
    pub(super) effects: Vec<Effect>,
    facts: Vec<(Need, Fact)>,
}

impl World {
    pub(super) fn new(intent: Intent) -> Self {
        World { record: Record::default(), intent, now: at(0), effects: Vec::new(), facts: Vec::new() }
    }

    pub(super) fn set(&mut self, need: Need, fact: Fact) {
        self.clear(&need);
        self.facts.push((need, fact));
    }

    pub(super) fn clear(&mut self, need: &Need) {
        self.facts.retain(|(known, _)| known != need);
    }

    pub(super) fn record_activity(&mut self, second: i64) {
        self.record.active_at = Some(at(second));
    }

    pub(super) fn settle_at(&mut self, second: i64) -> Plan {
        self.now = at(second);
        self.settle()
    }

    /// Makes every transition that is due, and returns the plan of the state that stays.
    pub(super) fn settle(&mut self) -> Plan {
        for _ in 0..MAX_TRANSITIONS {
            let before = self.record.clone();
            let plan = self.step();
            if plan.next == before {
                return plan;
            }
        }
        panic!("{:?} does not settle under {:?}", self.record, self.intent);
    }

    /// Makes one decision, and stores its record.
    pub(super) fn step(&mut self) -> Plan {
        let mut facts = Facts::default();
        let plan = loop {
            match decide(&self.record, &self.intent, &facts, self.now) {
                Ok(plan) => break plan,
                Err(need) => {
                    let chosen = self.facts.iter().find(|(known, _)| *known == need).map(|(_, fact)| fact.clone());
                    let fact = chosen.unwrap_or_else(|| values_of(&need).remove(0));
                    learn(&mut facts, need, fact);
                }
            }
        };

        self.record = after_crash(&plan.next);
        self.effects.extend(plan.effects.clone());
        if let Some(host) = &plan.new_host {
            self.intent.host.clone_from(&host.profile);
            self.intent.drain = Drain::Unset;
        }
        plan
    }
}
