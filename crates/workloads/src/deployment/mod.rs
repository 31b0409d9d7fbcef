//! The Deployment controller. It keeps one ReplicaSet for each template, and moves the replicas to the current one.
//!
//! A decision edits copies of the ReplicaSets. The differences from the stored ones become its writes.

mod progress;
mod revisions;
mod scaling;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use jiff::SignedDuration;

use crate::{Action, Controller, Event, Failure, Kind, Object, Observed, Plan, Related, Write};
use crate::{int_or_percent, ownership, pods};
use progress::Progress;

pub(crate) const DEPLOYMENT: Controller = Controller {
    name: "deployment-controller",
    kind: Kind::Deployment,
    related: &[Related::Owned(Kind::ReplicaSet), Related::ReadIf(Kind::Pod, recreates)],
    decide,
};

const ANNOTATIONS: &str = "metadata.annotations";
/// The annotations of a ReplicaSet with the Deployment's limits at the time of its last resize.
const DESIRED_REPLICAS: &str = "deployment.kubernetes.io/desired-replicas";
const MAX_REPLICAS: &str = "deployment.kubernetes.io/max-replicas";
/// How often a Deployment checks for terminating Pods whose ReplicaSet cannot report them.
const TERMINATION_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(2);

/// A Deployment and its ReplicaSets during one decision.
struct Rollout<'a> {
    deployment: &'a Object,
    limits: Limits,
    /// The ReplicaSets, oldest first.
    sets: Vec<Set<'a>>,
    /// The index of the ReplicaSet with the Deployment's template.
    new: Option<usize>,
    progress: Progress<'a>,
    awaits_visit: bool,
}

/// The replica counts that a Deployment's spec allows.
#[derive(Clone, Copy)]
struct Limits {
    is_rolling: bool,
    desired: i64,
    max_total: i64,
    min_available: i64,
}

/// An editable copy of a ReplicaSet.
struct Set<'a> {
    /// `None` if this decision creates it.
    stored: Option<&'a Object>,
    value: Value,
    is_expired: bool,
}

fn decide(observed: &Observed<'_>) -> Plan {
    let deployment = observed.object;
    if let Some(failure) = observed.failure {
        return report_failure(observed, failure);
    }
    let selector = ownership::selector(deployment);
    let all = ownership::candidates(observed, Kind::ReplicaSet, &selector);
    let matches = |set: &Object| selector.matches(set.labels());
    let claim = ownership::claim((Kind::Deployment, deployment), Kind::ReplicaSet, all, matches);
    if !claim.writes.is_empty() {
        return Plan { writes: claim.writes, ..Plan::default() };
    }
    let mut rollout = Rollout::new(observed, claim.owned);
    if deployment.is_terminating() {
        return rollout.into_plan(false);
    }
    rollout.progress.record_pause();
    rollout.update_new_set();
    if deployment.flag("spec.paused") {
        rollout.scale();
        rollout.expire_history();
        return rollout.into_plan(false);
    }
    if let Some(write) = rollout.roll_back() {
        return Plan { writes: vec![write], ..Plan::default() };
    }
    if rollout.was_scaled() {
        rollout.scale();
        return rollout.into_plan(false);
    }
    if rollout.limits.is_rolling || rollout.stop_old_sets() {
        if !rollout.limits.is_rolling && rollout.has_unreported_pods(observed) {
            let requeue_at = observed.now.checked_add(TERMINATION_POLL_INTERVAL).ok();
            return Plan { requeue_at, ..rollout.into_plan(true) };
        }
        let Some(new) = rollout.new.or_else(|| rollout.create_new_set(observed)) else {
            return Plan { status: Some(rollout.progress.into_collision_status()), ..Plan::default() };
        };
        rollout.advance(new);
        // No rollout completes during a sleep, which can see many of them.
        if observed.awaits_visit || progress::is_complete(deployment, deployment.field("status")) {
            rollout.expire_history();
        }
    }
    rollout.into_plan(true)
}

fn recreates(deployment: &Object) -> bool {
    deployment.text("spec.strategy.type") == "Recreate"
}

fn report_failure(observed: &Observed<'_>, failure: &Failure) -> Plan {
    let Action::Create(set) = &failure.write.action else {
        return Plan { events: vec![pods::failure_event(failure)], ..Plan::default() };
    };
    let message = format!("Failed to create new replica set {:?}: {}", set.text("metadata.name"), failure.message);
    let status = Progress::new(observed).into_creation_failure_status(&message);
    Plan { status: Some(status), events: vec![Event::warning(progress::CREATE_ERROR, message)], ..Plan::default() }
}

impl<'a> Rollout<'a> {
    fn new(observed: &Observed<'a>, mut owned: Vec<&'a Object>) -> Self {
        let deployment = observed.object;
        owned.sort_by_key(|&set| (set.text("metadata.creationTimestamp"), set.name()));
        let template = revisions::template(deployment);
        let new = owned.iter().position(|set| revisions::template(set) == template);
        let sets = owned.into_iter().map(|set| Set { stored: Some(set), value: set.to_value(), is_expired: false });
        let limits = Limits::new(deployment);
        let progress = Progress::new(observed);
        Rollout { deployment, limits, sets: sets.collect(), new, progress, awaits_visit: observed.awaits_visit }
    }

    /// Returns the indexes of the ReplicaSets of earlier templates, oldest first.
    fn old(&self) -> Vec<usize> {
        (0..self.sets.len()).filter(|index| Some(*index) != self.new).collect()
    }

    /// Adds up a counter of all ReplicaSets.
    fn sum(&self, path: &str) -> i64 {
        self.sets.iter().map(|set| set.count(path)).sum()
    }

    /// `tracks_progress` is false while the Deployment only scales, which the progress deadline does not cover.
    fn into_plan(mut self, tracks_progress: bool) -> Plan {
        let new = self.new.map(|index| &self.sets[index]);
        self.progress.record_counts(&self.sets, new, self.limits.min_available);
        let requeue_at = if tracks_progress { self.progress.record_rollout(&self.sets, new) } else { None };
        let status = self.progress.into_status();
        let revision = new.and_then(|new| new.annotation(revisions::REVISION));
        let revision = revision.filter(|it| Some(*it) != self.deployment.annotation(revisions::REVISION));
        // An annotation that changes through the status does not increase the generation.
        let annotate = revision.map(|revision| {
            let mut deployment = self.deployment.to_value();
            deployment.set_entry(ANNOTATIONS, revisions::REVISION, revision);
            deployment.set("status", status.clone());
            Write::new(Kind::Deployment, Action::UpdateStatus(deployment))
        });
        let writes = self.sets.into_iter().filter_map(Set::into_write).chain(annotate).collect();
        Plan { writes, status: Some(status), events: Vec::new(), requeue_at }
    }
}

impl Limits {
    fn new(deployment: &Object) -> Self {
        let desired = deployment.int("spec.replicas").unwrap_or(1);
        let is_rolling = !recreates(deployment);
        let strategy = deployment.field("spec.strategy.rollingUpdate");
        let surge = int_or_percent::ceil(strategy.field("maxSurge"), desired);
        // Rounding must not leave a rolling update without any room.
        let least = i64::from(is_rolling && surge == 0);
        let unavailable = int_or_percent::floor(strategy.field("maxUnavailable"), desired).max(least);
        Limits { is_rolling, desired, max_total: desired + surge, min_available: (desired - unavailable).max(0) }
    }
}

impl Set<'_> {
    fn name(&self) -> &str {
        self.value.text("metadata.name")
    }

    fn count(&self, path: &str) -> i64 {
        self.value.int(path).unwrap_or_default()
    }

    fn replicas(&self) -> i64 {
        self.count("spec.replicas")
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self.value.entry(ANNOTATIONS, key)
    }

    fn number(&self, annotation: &str) -> Option<i64> {
        self.annotation(annotation)?.parse().ok()
    }

    /// Returns whether the ReplicaSet has no active Pods and will create none.
    fn is_empty(&self) -> bool {
        let is_observed = self.count("status.observedGeneration") >= self.count("metadata.generation");
        let stored_replicas = self.stored.and_then(|stored| stored.int("spec.replicas"));
        is_observed && stored_replicas == Some(0) && self.replicas() == 0 && self.count("status.replicas") == 0
    }

    fn into_write(self) -> Option<Write> {
        let from = self.stored.and_then(|stored| stored.int("spec.replicas")).unwrap_or_default();
        let to = self.replicas();
        let event = (from != to).then(|| {
            let direction = if from < to { "up" } else { "down" };
            let message = format!("Scaled {direction} replica set {} from {from} to {to}", self.name());
            Event::normal("ScalingReplicaSet", message)
        });
        let action = match self.stored {
            None => Action::Create(self.value),
            Some(stored) if self.is_expired => Action::Delete(stored.clone()),
            Some(stored) if **stored != self.value => Action::Update(self.value),
            Some(_) => return None,
        };
        Some(Write { kind: Kind::ReplicaSet, action, event })
    }
}
