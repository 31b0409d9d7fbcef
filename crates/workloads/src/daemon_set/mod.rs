//! The DaemonSet controller. It keeps one Pod for each suitable Node, which a scheduler then binds to that Node.

mod placement;

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use jiff::{SignedDuration, Timestamp};

use crate::history::{self, History, REVISION_LABEL};
use crate::pods::{self, Availability};
use crate::{Controller, Event, Kind, Object, Observed, Plan, Related, int_or_percent, ownership, sleep, status};
use placement::Fit;

pub(crate) const DAEMON_SET: Controller = Controller {
    name: "daemon-set-controller",
    kind: Kind::DaemonSet,
    related: &[Related::Owned(Kind::Pod), Related::Owned(Kind::ControllerRevision), Related::Any(Kind::Node)],
    decide,
};

/// The annotation that counts a DaemonSet's templates, and its copy on a Pod.
const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";
const GENERATION_LABEL: &str = "pod-template-generation";
/// The age below which a failed Pod is kept. A Node that rejects the Pod would otherwise cause a tight loop.
const MIN_FAILED_AGE: SignedDuration = SignedDuration::from_secs(10);

/// A DaemonSet and its Pods during one decision.
struct Daemons<'a> {
    set: &'a Object,
    hash: &'a str,
    now: Timestamp,
    availability: Availability,
    nodes: BTreeMap<&'a str, Slot<'a>>,
}

/// A Node and the DaemonSet's Pods for it, bound and older ones first.
#[derive(Default)]
struct Slot<'a> {
    /// `None` if the Node does not exist.
    fit: Option<Fit>,
    pods: Vec<&'a Object>,
}

#[derive(Default)]
struct Changes<'a> {
    /// The Nodes that get a Pod.
    create: Vec<&'a str>,
    delete: Vec<&'a Object>,
    events: Vec<Event>,
    deadlines: Vec<Timestamp>,
}

fn decide(observed: &Observed<'_>) -> Plan {
    let set = observed.object;
    if set.is_terminating() {
        return Plan::default();
    }
    let history = match History::observe(observed, Kind::DaemonSet, REVISION_LABEL) {
        Ok(history) => history,
        Err(plan) => return *plan,
    };
    let selector = ownership::selector(set);
    let all = ownership::candidates(observed, Kind::Pod, &selector);
    let claim = ownership::claim((Kind::DaemonSet, set), Kind::Pod, all, |pod| selector.matches(pod.labels()));
    let hash = history.latest.label(REVISION_LABEL).unwrap_or(history.latest.name());
    let mut template = placement::with_tolerations(set.field("spec.template"));
    template.set_entry("metadata.labels", REVISION_LABEL, hash);
    if let Some(generation) = set.annotation(TEMPLATE_GENERATION) {
        template.set_entry("metadata.labels", GENERATION_LABEL, generation);
    }
    let now = observed.now;
    let nodes = slots(&template, &observed.select(Kind::Node, |_| true), &claim.owned);
    let daemons = Daemons { set, hash, now, availability: Availability::new(set, now), nodes };

    let mut changes = Changes::default();
    for (node, slot) in &daemons.nodes {
        daemons.repair(node, slot, &mut changes);
    }
    if changes.create.is_empty() && changes.delete.is_empty() && set.text("spec.updateStrategy.type") != "OnDelete" {
        match daemons.limit("maxSurge") {
            0 => daemons.replace(&mut changes),
            surge => daemons.surge(surge, &mut changes),
        }
    }
    let mut writes = claim.writes;
    writes.extend(changes.delete.into_iter().take(pods::MAX_BURST).map(pods::delete));
    writes.extend(changes.create.into_iter().take(pods::max_creations(&template)).map(|node| {
        let mut pod = pods::from_template(Kind::DaemonSet, set, &template);
        placement::assign(&mut pod, node);
        pods::create(pod)
    }));
    let used = history::in_use(&claim.owned);
    let is_used = |revision: &Object| revision.label(REVISION_LABEL).is_some_and(|hash| used.contains(hash));
    writes.extend(history.expire(history.earlier.len(), is_used));
    changes.events.extend(observed.failure.map(pods::failure_event));
    let requeue_at = changes.deadlines.into_iter().chain(daemons.availability.next_change(&claim.owned)).min();
    Plan { writes, status: Some(daemons.status()), events: changes.events, requeue_at }
}

fn slots<'a>(template: &Value, nodes: &[&'a Object], owned: &[&'a Object]) -> BTreeMap<&'a str, Slot<'a>> {
    let slot = |node| Slot { fit: Some(placement::fit(template, node)), pods: Vec::new() };
    let mut slots: BTreeMap<&str, Slot<'_>> = nodes.iter().map(|&node| (node.name(), slot(node))).collect();
    for &pod in owned.iter().filter(|pod| !(pod.is_terminating() && pods::is_finished(pod))) {
        if let Some(node) = placement::node_of(pod) {
            slots.entry(node).or_default().pods.push(pod);
        }
    }
    for slot in slots.values_mut() {
        slot.pods.sort_by_key(|&pod| (!pod.has("spec.nodeName"), pod.text("metadata.creationTimestamp")));
    }
    slots
}

impl<'a> Daemons<'a> {
    /// Gives a Node its missing Pod, and removes the Pods that it must not have.
    fn repair(&self, node: &'a str, slot: &Slot<'a>, changes: &mut Changes<'a>) {
        let live = slot.pods.iter().copied().filter(|pod| !pod.is_terminating());
        match slot.fit {
            None => return changes.delete.extend(live.filter(|pod| !pod.has("spec.nodeName"))),
            Some(Fit::Remove) => return changes.delete.extend(live),
            Some(Fit::Run | Fit::Keep) => {}
        }
        let (finished, running): (Vec<&Object>, Vec<&Object>) = live.partition(|pod| pods::is_finished(pod));
        for pod in &finished {
            self.remove_finished(node, pod, changes);
        }
        let may_surge = int_or_percent::ceil(self.set.field("spec.updateStrategy.rollingUpdate.maxSurge"), 1) > 0
            && self.set.text("spec.updateStrategy.type") != "OnDelete";
        let is_vacant = slot.pods.is_empty() || may_surge && running.is_empty() && finished.is_empty();
        if is_vacant && slot.fit == Some(Fit::Run) {
            changes.create.push(node);
        }
        if !may_surge {
            return changes.delete.extend(running.iter().skip(1));
        }
        let (new, old): (Vec<&Object>, Vec<&Object>) = running.into_iter().partition(|pod| self.is_updated(pod));
        changes.delete.extend(new.iter().skip(1).chain(old.iter().skip(1)));
        if let (Some(new), Some(old)) = (new.first(), old.first())
            && (!pods::is_ready(old) || self.availability.includes(new))
        {
            changes.delete.push(old);
        }
    }

    fn remove_finished(&self, node: &str, pod: &'a Object, changes: &mut Changes<'a>) {
        let subject = format!("daemon pod {}/{} on node {node}", pod.namespace(), pod.name());
        let kept_until = pod.time("metadata.creationTimestamp").and_then(|time| time.checked_add(MIN_FAILED_AGE).ok());
        changes.events.push(match (pod.text("status.phase"), kept_until) {
            ("Failed", Some(time)) if time > self.now => return changes.deadlines.push(time),
            ("Failed", _) => Event::warning("FailedDaemonPod", format!("Found failed {subject}, will try to kill it")),
            _ => Event::normal("SucceededDaemonPod", format!("Found succeeded {subject}, will try to delete it")),
        });
        changes.delete.push(pod);
    }

    /// Deletes old Pods within `maxUnavailable`. An unavailable one is always deleted.
    fn replace(&self, changes: &mut Changes<'a>) {
        let mut unavailable = 0;
        let mut candidates = Vec::new();
        for slot in self.nodes.values().filter(|slot| slot.fit == Some(Fit::Run) || !slot.pods.is_empty()) {
            match self.versions(slot) {
                (Some(new), None) => unavailable += usize::from(!self.availability.includes(new)),
                (None, Some(old)) if self.availability.includes(old) => candidates.push(old),
                (None, Some(old)) => {
                    changes.delete.push(old);
                    unavailable += 1;
                }
                _ => unavailable += 1,
            }
        }
        let room = self.limit("maxUnavailable").max(1).saturating_sub(unavailable);
        changes.delete.extend(candidates.into_iter().take(room));
    }

    /// Creates new Pods beside old ones within `maxSurge`. [`Daemons::repair`] deletes the old ones later.
    fn surge(&self, limit: usize, changes: &mut Changes<'a>) {
        let mut surging = 0;
        let mut available = 0_usize;
        let mut candidates = Vec::new();
        // The available old Pods on Nodes that can get no new one.
        let mut stranded = Vec::new();
        for (&node, slot) in &self.nodes {
            let (new, old) = self.versions(slot);
            let is_available = old.or(new).is_some_and(|pod| self.availability.includes(pod));
            available += usize::from(is_available);
            let Some(old) = old else { continue };
            let accepts_new = slot.fit == Some(Fit::Run);
            if new.is_some() {
                surging += 1;
            } else if accepts_new && is_available {
                candidates.push(node);
            } else if accepts_new {
                // The Node has no available Pod to lose, so the limit does not apply.
                changes.create.push(node);
            } else if is_available {
                stranded.push(old);
            } else {
                changes.delete.push(old);
            }
        }
        changes.create.extend(candidates.into_iter().take(limit.saturating_sub(surging)));
        changes.delete.extend(stranded.into_iter().take(available.saturating_sub(self.desired())));
    }

    /// Returns a Node's active Pod with the current template, and the one with an earlier template.
    fn versions(&self, slot: &Slot<'a>) -> (Option<&'a Object>, Option<&'a Object>) {
        let find =
            |is_new| slot.pods.iter().copied().find(|pod| pods::is_active(pod) && self.is_updated(pod) == is_new);
        (find(true), find(false))
    }

    fn is_updated(&self, pod: &Object) -> bool {
        let generation = self.set.annotation(TEMPLATE_GENERATION);
        pod.label(REVISION_LABEL) == Some(self.hash)
            || generation.is_some() && pod.label(GENERATION_LABEL) == generation
    }

    fn desired(&self) -> usize {
        self.nodes.values().filter(|slot| slot.fit == Some(Fit::Run)).count()
    }

    fn limit(&self, field: &str) -> usize {
        let value = self.set.field("spec.updateStrategy.rollingUpdate").field(field);
        usize::try_from(int_or_percent::ceil(value, self.desired() as i64)).unwrap_or_default()
    }

    fn status(&self) -> Value {
        let count = |fits: &[Fit], test: &dyn Fn(&Object) -> bool| {
            let slots = self.nodes.values().filter(|slot| slot.fit.is_some_and(|fit| fits.contains(&fit)));
            slots.filter(|slot| slot.pods.first().is_some_and(|pod| test(pod))).count() as i64
        };
        let desired = self.desired() as i64;
        let available = count(&[Fit::Run], &|pod| self.availability.includes(pod));
        let mut status = self.set.field("status").clone();
        status.set("observedGeneration", self.set.field("metadata.generation").clone());
        status.set("desiredNumberScheduled", desired);
        status.set("currentNumberScheduled", count(&[Fit::Run], &|_| true));
        status.set("numberMisscheduled", count(&[Fit::Keep, Fit::Remove], &|_| true));
        status.set("numberReady", count(&[Fit::Run], &pods::is_ready));
        status::set_count(&mut status, "updatedNumberScheduled", count(&[Fit::Run], &|pod| self.is_updated(pod)));
        status::set_count(&mut status, "numberAvailable", available);
        status::set_count(&mut status, "numberUnavailable", desired - available);
        let pods = self.nodes.values().flat_map(|slot| slot.pods.iter().copied());
        sleep::record_pods(&mut status, pods, self.now);
        status
    }
}
