//! The StatefulSet controller. It keeps one Pod with a stable name and stable claims for each ordinal.

mod claims;

use std::collections::BTreeMap;
use std::ops::Range;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use jiff::SignedDuration;

use crate::history::{self, History, REVISION_LABEL};
use crate::pods::{self, Availability};
use crate::{Action, Controller, Event, Failure, Kind, Object, Observed, Plan, Related, Write};
use crate::{ownership, sleep, status};
use claims::{Claims, Obstacle};

pub(crate) const STATEFUL_SET: Controller = Controller {
    name: "statefulset-controller",
    kind: Kind::StatefulSet,
    related: &[
        Related::Owned(Kind::Pod),
        Related::Owned(Kind::ControllerRevision),
        Related::Any(Kind::PersistentVolumeClaim),
    ],
    decide,
};

const NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
const INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";
/// How often a Pod name that another owner uses is checked. The deletion of that Pod causes no reconcile.
const TAKEN_NAME_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// A StatefulSet and its Pods during one decision.
struct Members<'a> {
    observed: &'a Observed<'a>,
    pods: BTreeMap<i64, &'a Object>,
    ordinals: Range<i64>,
    /// Whether each Pod waits for the one before it.
    is_ordered: bool,
    availability: Availability,
    /// The revision from before the rollout, and its target.
    current: &'a Object,
    update: &'a Object,
    /// The writes of claims. They precede those of Pods, which mount the claims or take them along when deleted.
    claim_writes: Vec<Write>,
    plan: Plan,
}

fn decide(observed: &Observed<'_>) -> Plan {
    let set = observed.object;
    let selector = ownership::selector(set);
    let is_member = |pod: &Object| selector.matches(pod.labels()) && ordinal(set, pod).is_some();
    let all = ownership::candidates(observed, Kind::Pod, &selector);
    let claim = ownership::claim((Kind::StatefulSet, set), Kind::Pod, all, is_member);
    let events = observed.failure.map(|failure| failure_event(set, failure)).into_iter().collect();
    if !claim.writes.is_empty() {
        return Plan { writes: claim.writes, events, ..Plan::default() };
    }
    let history = match History::observe(observed, Kind::StatefulSet, "controller.kubernetes.io/hash") {
        Ok(history) => history,
        Err(plan) => return *plan,
    };
    let current = history.earlier.iter().find(|revision| revision.name() == set.text("status.currentRevision"));
    let start = set.int("spec.ordinals.start").unwrap_or_default();
    let availability = Availability::new(set, observed.now);
    let mut members = Members {
        observed,
        pods: claim.owned.iter().filter_map(|&pod| Some((ordinal(set, pod)?, pod))).collect(),
        ordinals: start..start + set.int("spec.replicas").unwrap_or(1),
        is_ordered: set.text("spec.podManagementPolicy") != "Parallel",
        availability,
        current: current.copied().unwrap_or(history.latest),
        update: history.latest,
        claim_writes: Vec::new(),
        plan: Plan { events, requeue_at: availability.next_change(&claim.owned), ..Plan::default() },
    };
    if !set.is_terminating() {
        if observed.awaits_visit {
            // The deletions come first, because a rejected creation skips the later writes.
            members.remove_surplus();
            members.remove_outdated();
            members.ensure_replicas();
        } else if members.ensure_replicas() && members.remove_surplus() {
            members.update_next();
        }
        let mut used = history::in_use(&claim.owned);
        used.insert(members.current.name());
        let is_used = |revision: &Object| used.contains(revision.name());
        let unused = history.earlier.iter().filter(|revision| !is_used(revision)).count();
        members.plan.writes.extend(history.expire(unused, is_used));
    }
    let status = Some(members.status());
    members.claim_writes.append(&mut members.plan.writes);
    Plan { writes: members.claim_writes, status, ..members.plan }
}

/// Returns the ordinal of a Pod whose name belongs to the set.
fn ordinal(set: &Object, pod: &Object) -> Option<i64> {
    let digits = pod.name().strip_prefix(set.name())?.strip_prefix('-')?;
    let ordinal: u32 = digits.parse().ok()?;
    // Names such as `web-01` and `web-+1` parse too, but the controller never creates them.
    (ordinal.to_string() == digits).then_some(i64::from(ordinal))
}

impl<'a> Members<'a> {
    /// Creates and repairs the Pods of all ordinals. Returns whether the later steps may run.
    fn ensure_replicas(&mut self) -> bool {
        let max_writes = pods::max_creations(self.observed.object.field("spec"))
            .min(pods::max_creations(history::template_of(self.current)));
        let mut is_waiting = false;
        for ordinal in self.ordinals.clone() {
            if self.plan.writes.len() + self.claim_writes.len() >= max_writes {
                return false;
            }
            let is_settled = match self.pods.get(&ordinal).copied() {
                Some(pod) => self.repair(ordinal, pod),
                // Any wake starts the existing members together, and some need each other to become ready. So only a
                // member without data waits for its turn.
                None if is_waiting && !self.claims(ordinal).exist() => return false,
                None => {
                    self.create(ordinal);
                    false
                }
            };
            is_waiting |= self.is_ordered && !is_settled;
            if is_waiting && !self.observed.awaits_visit {
                return false;
            }
        }
        !is_waiting
    }

    fn create(&mut self, ordinal: i64) {
        let set = self.observed.object;
        let claims = self.claims(ordinal);
        let name = format!("{}-{ordinal}", set.name());
        if self.observed.get(Kind::Pod, &name).is_some() {
            let retry_at = self.observed.now.checked_add(TAKEN_NAME_INTERVAL).ok();
            self.plan.requeue_at = self.plan.requeue_at.into_iter().chain(retry_at).min();
            return;
        }
        match claims.obstacle() {
            Some(Obstacle::AwaitsCollection) => return,
            Some(Obstacle::Terminating(claim)) => {
                let message = format!(
                    "Create Pod {name} in StatefulSet {} failed error: pvc {claim} is being deleted",
                    set.name()
                );
                return self.plan.events.push(Event::warning("FailedCreate", message));
            }
            None => {}
        }
        self.claim_writes.extend(claims.create_missing().chain(claims.update_owners()));
        let revision = if ordinal < self.first_updated() { self.current } else { self.update };
        let mut pod = pods::from_template(Kind::StatefulSet, set, history::template_of(revision));
        pod.set("metadata.name", name.as_str());
        pod.set_entry("metadata.labels", REVISION_LABEL, revision.name());
        set_identity(&mut pod, &name, ordinal);
        pod.set("spec.hostname", name);
        pod.set("spec.subdomain", set.text("spec.serviceName"));
        claims.add_volumes(&mut pod);
        self.write(Action::Create(pod), "SuccessfulCreate", "Create");
    }

    /// Returns whether the Pod lets the next ordinal proceed.
    fn repair(&mut self, ordinal: i64, pod: &'a Object) -> bool {
        if pods::is_finished(pod) {
            self.delete(pod);
            return false;
        }
        let claims = self.claims(ordinal);
        let is_pending = pod.text("status.phase") == "Pending";
        let may_proceed = !self.is_ordered || self.is_available(pod);
        if is_pending {
            self.claim_writes.extend(claims.create_missing());
        }
        if is_pending || may_proceed {
            self.claim_writes.extend(claims.update_owners());
        }
        if may_proceed && pod.label(NAME_LABEL) != Some(pod.name()) {
            let mut value = pod.to_value();
            set_identity(&mut value, pod.name(), ordinal);
            self.write(Action::Update(value), "SuccessfulUpdate", "Update");
        }
        may_proceed
    }

    /// Deletes the Pods outside the ordinals, highest first. Returns whether an update may run.
    fn remove_surplus(&mut self) -> bool {
        let surplus = self.pods.iter().filter(|(ordinal, _)| !self.ordinals.contains(ordinal));
        let surplus: Vec<(i64, &Object)> = surplus.map(|(ordinal, pod)| (*ordinal, *pod)).collect();
        for (ordinal, _) in &surplus {
            self.claim_writes.extend(self.claims(*ordinal).update_owners());
        }
        // A sleep stops all Pods at once, so there is no order to keep.
        if !self.is_ordered || self.observed.awaits_visit {
            for (_, pod) in surplus.iter().rev().take(pods::MAX_BURST) {
                self.delete(pod);
            }
            return true;
        }
        let Some(((_, last), others)) = surplus.split_last() else { return true };
        // An unavailable Pod is deleted only if it is the only one.
        if self.is_available(last) || others.iter().all(|(_, pod)| self.is_available(pod)) {
            self.delete(last);
        }
        false
    }

    /// Deletes the highest Pod of another revision, once all Pods above it are available.
    fn update_next(&mut self) {
        for ordinal in self.rolled_ordinals().rev() {
            let Some(pod) = self.pods.get(&ordinal).copied().filter(|pod| pods::is_active(pod)) else { return };
            if pod.label(REVISION_LABEL) != Some(self.update.name()) {
                return self.delete(pod);
            }
            if !self.is_available(pod) {
                return;
            }
        }
    }

    /// Deletes all Pods that a rolling update replaces, so that a wake starts none of them.
    fn remove_outdated(&mut self) {
        let rolled = self.rolled_ordinals();
        let mut outdated = Vec::new();
        for (ordinal, &pod) in &self.pods {
            let is_updated = pod.label(REVISION_LABEL) == Some(self.update.name());
            if rolled.contains(ordinal) && pods::is_active(pod) && !is_updated {
                outdated.push(pod);
            }
        }
        for pod in outdated.into_iter().rev().take(pods::MAX_BURST) {
            self.delete(pod);
        }
    }

    /// Returns the ordinals whose Pods the controller replaces after a change of the template.
    fn rolled_ordinals(&self) -> Range<i64> {
        let strategy = self.observed.object.field("spec.updateStrategy");
        let first = match strategy.text("type") {
            "OnDelete" => self.ordinals.end,
            _ => self.ordinals.start + strategy.int("rollingUpdate.partition").unwrap_or_default(),
        };
        first..self.ordinals.end
    }

    /// Returns the lowest ordinal whose new Pods get the update revision.
    fn first_updated(&self) -> i64 {
        let set = self.observed.object;
        let kept = match set.text("spec.updateStrategy.type") {
            "OnDelete" => None,
            // The status can still count the Pods that were deleted together.
            _ if self.observed.awaits_visit => set.int("spec.updateStrategy.rollingUpdate.partition"),
            _ => set.int("spec.updateStrategy.rollingUpdate.partition").or(set.int("status.currentReplicas")),
        };
        self.ordinals.start + kept.unwrap_or_default()
    }

    fn status(&self) -> Value {
        let set = self.observed.object;
        let count = |test: &dyn Fn(&Object) -> bool| self.pods.values().filter(|pod| test(pod)).count() as i64;
        let with_revision = |revision: &Object| {
            count(&|pod| !pod.is_terminating() && pod.label(REVISION_LABEL) == Some(revision.name()))
        };
        let is_ready = |pod: &Object| pod.text("status.phase") == "Running" && pods::is_ready(pod);
        let replicas = self.pods.len() as i64;
        let ready = count(&is_ready);
        let updated = with_revision(self.update);
        let desired = self.ordinals.end - self.ordinals.start;
        let is_rolling = set.text("spec.updateStrategy.type") != "OnDelete";
        let is_complete = is_rolling && replicas == desired && ready == desired && updated == desired;
        let current = if is_complete { self.update } else { self.current };
        let mut status = set.field("status").clone();
        status.set("observedGeneration", set.field("metadata.generation").clone());
        status.set("replicas", replicas);
        status.set("availableReplicas", count(&|pod| is_ready(pod) && self.availability.includes(pod)));
        status::set_count(&mut status, "readyReplicas", ready);
        status::set_count(&mut status, "currentReplicas", with_revision(current));
        status::set_count(&mut status, "updatedReplicas", updated);
        status.set("currentRevision", current.name());
        status.set("updateRevision", self.update.name());
        status.set("collisionCount", set.int("status.collisionCount").unwrap_or_default());
        sleep::record_pods(&mut status, self.pods.values().copied(), self.observed.now);
        status
    }

    fn claims(&self, ordinal: i64) -> Claims<'a> {
        let pod = self.pods.get(&ordinal).copied();
        let is_surplus = !self.ordinals.contains(&ordinal);
        Claims { observed: self.observed, ordinal, pod, is_surplus }
    }

    fn is_available(&self, pod: &Object) -> bool {
        pods::is_active(pod) && self.availability.includes(pod)
    }

    fn delete(&mut self, pod: &Object) {
        if !pod.is_terminating() {
            self.write(Action::Delete(pod.clone()), "SuccessfulDelete", "Delete");
        }
    }

    fn write(&mut self, action: Action, reason: &'static str, verb: &str) {
        let message = format!("{verb} Pod {} in StatefulSet {} successful", Event::NAME, self.observed.object.name());
        self.plan.writes.push(Write::new(Kind::Pod, action).with_event(Event::normal(reason, message)));
    }
}

fn set_identity(pod: &mut Value, name: &str, ordinal: i64) {
    pod.set_entry("metadata.labels", NAME_LABEL, name);
    pod.set_entry("metadata.labels", INDEX_LABEL, ordinal.to_string());
}

fn failure_event(set: &Object, Failure { write, message }: &Failure) -> Event {
    let (reason, verb, object) = match &write.action {
        Action::Create(object) => ("FailedCreate", "Create", object),
        Action::Update(object) | Action::UpdateStatus(object) => ("FailedUpdate", "Update", object),
        Action::Delete(object) => ("FailedDelete", "Delete", &**object),
    };
    let name = object.text("metadata.name");
    let set = set.name();
    // The name of a claim ends with the ordinal of its Pod.
    let subject = if write.kind == Kind::PersistentVolumeClaim
        && let Some((_, ordinal)) = name.rsplit_once('-')
    {
        format!("Claim {name} for Pod {set}-{ordinal}")
    } else {
        format!("{} {name}", write.kind.name())
    };
    Event::warning(reason, format!("{verb} {subject} in StatefulSet {set} failed error: {message}"))
}
