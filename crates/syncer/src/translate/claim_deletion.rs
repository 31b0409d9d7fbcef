//! Decides which Pods keep the volume of a deleted claim (docs/adr/volumes.md#deleted-claims).
//!
//! In Kubernetes, a Pod protects its claims while it has a Node. A Pod that the platform stops has none, on either side,
//! so the syncer's finalizer protects them instead.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_volumes::is_unfilled;
use allotment_workloads::{Kind, Object, is_finished, names_claim};

use super::pod::References;
use super::remove_annotation;
use super::stop::{is_stopped, runs_to_completion};
use super::volume_history::{has_left_a_volume, holds_data};
use crate::views::{Claim, Pod};

/// Finalizer on a tenant's claim. It stays until the syncer has released the claim's volume.
pub(crate) const FINALIZER: &str = "virtual.allotment.dev/host-claim";
/// Annotation on a Pod with claims: it had a Node before the platform stopped it.
const WAS_SCHEDULED: &str = "virtual.allotment.dev/was-scheduled";

/// What the deletion of a claim would erase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stake {
    Nothing,
    /// The host has not bound its claim yet, and may wait for a Pod to do so.
    FutureVolume,
    Data,
}

impl Stake {
    /// Returns the stake of a tenant's claim, whose copy on its present host is `copy`.
    pub(crate) fn of(claim: &Object, copy: Option<&Object>) -> Stake {
        match copy {
            Some(copy) if copy.is_terminating() || is_unfilled(copy) => Stake::Nothing,
            Some(copy) if holds_data(copy) => Stake::Data,
            // The former host keeps the data.
            _ if has_left_a_volume(claim) => Stake::Data,
            Some(_) => Stake::FutureVolume,
            None => Stake::Nothing,
        }
    }
}

/// Returns whether a Pod postpones the deletion of a terminating claim, and may still mount it.
///
/// A Pod that is created after the deletion does neither, or else a Deployment would keep the claim for ever.
pub(crate) fn is_holder(pod: &Object, claim: &Object, stake: Stake) -> bool {
    if !names_claim(pod, claim) {
        return false;
    }

    let was_scheduled = Pod(pod).has_node() || pod.annotation(WAS_SCHEDULED).is_some();
    // Times have whole seconds, so they cannot tell a Pod from the replacement that follows a deletion at once.
    let is_older = pod.time("metadata.creationTimestamp") < claim.time("metadata.deletionTimestamp");
    match stake {
        Stake::Nothing => false,
        Stake::FutureVolume => was_scheduled,
        Stake::Data => was_scheduled || is_older,
    }
}

/// Returns whether the syncer has let go of a tenant's terminating claim, so that its data is no longer wanted.
pub(crate) fn is_released(claim: &Value) -> bool {
    claim.has("metadata.deletionTimestamp") && !has_finalizer(claim)
}

/// Returns whether a tenant's claim is bound to a volume whose data is wanted.
pub(crate) fn has_wanted_data(claim: &Value) -> bool {
    !Claim(claim).volume_name().is_empty() && !is_released(claim)
}

/// Like [`has_wanted_data`], and includes a claim that is between the volumes of two hosts.
pub(crate) fn has_data(claim: &Object) -> bool {
    has_wanted_data(claim) || (has_left_a_volume(claim) && !is_released(claim))
}

/// Ends the deletion of a claim in a snapshot, unless it is released. A copy is how its user gets the data back.
pub(super) fn cancel(claim: &mut Value) {
    if has_finalizer(claim) {
        claim.take_field("metadata.deletionTimestamp");
        claim.take_field("metadata.deletionGracePeriodSeconds");
    }
}

fn has_finalizer(claim: &Value) -> bool {
    claim.list("metadata.finalizers").iter().any(|finalizer| finalizer.as_str() == Some(FINALIZER))
}

/// Lets a Pod that is about to lose its Node go on protecting its claims.
pub(super) fn remember_scheduling(pod: &mut Value) {
    if Pod(pod).mounts_claim() && Pod(pod).has_node() {
        pod.set_entry("metadata.annotations", WAS_SCHEDULED, "true");
    }
}

/// Removes that record from the Pod of a copied cluster, which has had no Node.
pub(super) fn forget_scheduling(pod: &mut Value) {
    remove_annotation(pod, WAS_SCHEDULED);
}

/// Returns whether a host deletes the volume of one of its claims as soon as no Pod mounts it there. Release 0.5 has
/// left such claims, and a host's administrator can cause one. No deletion can be undone, and no new Pod can mount it.
pub(crate) fn is_doomed(copy: &Object) -> bool {
    copy.is_terminating() && !Claim(copy).volume_name().is_empty()
}

/// Describes the data that the stop of a tenant's Pod would erase. `doomed` are claims on its host.
pub(crate) fn describe_loss(pod: &Object, doomed: &[Object]) -> Option<String> {
    if !Pod(pod).has_node() || is_stopped(pod) || pod.is_terminating() {
        return None;
    }

    let sources = References::of(pod).sources;
    let mut claims = sources.iter().filter(|source| source.kind == Kind::PersistentVolumeClaim);
    let claim = claims.find(|claim| doomed.iter().any(|copy| copy.name() == claim.copy_name()))?;
    let namespace = pod.namespace();
    Some(format!(
        "claim {namespace}/{} is already being deleted on the host, which erases its data when Pod {namespace}/{} \
         stops; save the files with `kubectl cp`, and then delete the Pod",
        claim.name,
        pod.name()
    ))
}

/// Returns whether a stop would fail a Pod whose controller can then delete it, as a Job with a time to live does.
pub(crate) fn may_vanish_when_stopped(pod: &Object) -> bool {
    let is_running = Pod(pod).has_node() && !is_finished(pod) && !is_stopped(pod) && !pod.is_terminating();
    is_running && runs_to_completion(pod) && pod.controller().is_some()
}

/// Describes the data that the stop of a Job's Pod would release. `deleted` are terminating claims of the tenant.
pub(crate) fn describe_release(pod: &Object, deleted: &[Object]) -> Option<String> {
    if !may_vanish_when_stopped(pod) {
        return None;
    }

    let namespace = pod.namespace();
    let is_held = |claim: &&Object| claim.namespace() == namespace && has_wanted_data(claim) && names_claim(pod, claim);
    let claim = deleted.iter().find(is_held)?.name();
    Some(format!(
        "claim {namespace}/{claim} is deleted, and loses its data if the Job of Pod {namespace}/{} fails and deletes that \
         Pod; undo the deletion by removing the claim's finalizers, or delete the Job",
        pod.name()
    ))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::names::Source;
    use crate::translate::reset::copy_rule;
    use crate::translate::stop::{Mark, stop_pod};
    use crate::translate::tests::object;

    const CLAIM: Kind = Kind::PersistentVolumeClaim;
    const PERSISTENT: &str = "persistentVolumeClaim: {claimName: web-data}";
    const EPHEMERAL: &str = "ephemeral: {volumeClaimTemplate: {spec: {volumeMode: Filesystem}}}";
    /// The second in which the claim is deleted.
    const DELETED: u8 = 5;

    fn deleted_claim(finalizer: &str) -> Object {
        let owner = "{apiVersion: v1, kind: Pod, name: web, uid: web-uid, controller: true}";
        let deletion = format!("deletionTimestamp: '2026-01-01T00:00:0{DELETED}Z', finalizers: [{finalizer}]");
        let text = format!("metadata: {{ownerReferences: [{owner}], {deletion}}}, spec: {{volumeName: v}}");
        edited(&object(CLAIM, &text), |claim| claim.set("metadata.name", "web-data"))
    }

    fn pod(created: u8, volume: &str, node: Option<&str>) -> Object {
        let metadata = format!("{{creationTimestamp: '2026-01-01T00:00:0{created}Z'}}");
        let spec = format!("{{restartPolicy: Always, volumes: [{{name: data, {volume}}}]}}");
        let mut pod = object(Kind::Pod, &format!("metadata: {metadata}, spec: {spec}")).to_value();
        node.inspect(|node| pod.set("spec.nodeName", *node));
        Object::new(pod)
    }

    fn edited(object: &Object, edit: impl Fn(&mut Value)) -> Object {
        let mut value = object.to_value();
        edit(&mut value);
        Object::new(value)
    }

    fn stopped(pod: &Object) -> Object {
        edited(pod, |pod| stop_pod(pod, Mark::Sleeping, None, Timestamp::UNIX_EPOCH))
    }

    #[test]
    fn pod_holds_a_claim_that_it_had_before_the_deletion() {
        let running = pod(DELETED, PERSISTENT, Some("node"));
        let finished = edited(&running, |pod| pod.set("status.phase", "Succeeded"));
        let copied = edited(&stopped(&running), |pod| _ = copy_rule("pods").unwrap()(pod));
        let older = pod(DELETED - 1, PERSISTENT, None);
        let replacement = pod(DELETED, PERSISTENT, None);
        for (case, pod, stake, expected) in [
            ("running", running.clone(), Stake::Data, true),
            ("stopped", stopped(&running), Stake::Data, true),
            ("stopped twice", stopped(&stopped(&running)), Stake::Data, true),
            ("finished and stopped", stopped(&finished), Stake::Data, true),
            ("ephemeral and stopped", stopped(&pod(DELETED, EPHEMERAL, Some("node"))), Stake::Data, true),
            ("moved to an empty volume", stopped(&running), Stake::FutureVolume, true),
            ("stopped by release 0.5", older.clone(), Stake::Data, true),
            ("waiting for its first volume", older, Stake::FutureVolume, false),
            ("in a copy", copied, Stake::FutureVolume, false),
            ("a replacement", replacement.clone(), Stake::Data, false),
            ("a sleeping replacement", stopped(&replacement), Stake::Data, false),
            ("a lost volume", running, Stake::Nothing, false),
            ("another claim", pod(0, "persistentVolumeClaim: {claimName: logs}", Some("node")), Stake::Data, false),
        ] {
            assert_eq!(is_holder(&pod, &deleted_claim(FINALIZER), stake), expected, "{case}");
        }
    }

    #[test]
    fn stake_is_the_data_on_this_host_or_the_last() {
        let bound = &object(CLAIM, "spec: {volumeName: v}");
        let pending = &object(CLAIM, "status: {phase: Pending}");
        let moved = &object(CLAIM, "metadata: {annotations: {virtual.allotment.dev/left-at: '2026-01-01T00:00:00Z'}}");
        let unfilled = &edited(bound, |copy| copy.set_entry("metadata.annotations", allotment_volumes::FILL, "{"));
        for (case, claim, copy, expected) in [
            ("bound", bound, Some(bound), Stake::Data),
            ("moved with its data", pending, Some(bound), Stake::Data),
            ("moved without it", moved, None, Stake::Data),
            ("pending", pending, Some(pending), Stake::FutureVolume),
            ("being filled", pending, Some(unfilled), Stake::Nothing),
            ("lost", bound, None, Stake::Nothing),
            ("doomed", bound, Some(&deleted_claim("")), Stake::Nothing),
        ] {
            assert_eq!(Stake::of(claim, copy), expected, "{case}");
        }
    }

    #[test]
    fn snapshot_cancels_a_deletion_unless_the_volume_is_released() {
        for (finalizer, is_wanted) in [(FINALIZER, true), ("example.com/other", false)] {
            let claim = deleted_claim(finalizer);
            assert_eq!(has_wanted_data(&claim), is_wanted, "{finalizer}");

            let copied = edited(&claim, |claim| _ = copy_rule("persistentvolumeclaims").unwrap()(claim));
            assert_eq!(copied.is_terminating(), !is_wanted, "{finalizer}");
        }
    }

    #[test]
    fn only_the_running_pod_of_a_job_can_release_a_claim_by_stopping() {
        let deleted = [deleted_claim(FINALIZER)];
        let server = pod(0, PERSISTENT, Some("node"));
        let bare = edited(&server, |pod| pod.set("spec.restartPolicy", "Never"));
        let owners = allotment_machinery::json!([{"kind": "Job", "name": "import", "uid": "job", "controller": true}]);
        let of_job = edited(&bare, |pod| pod.set("metadata.ownerReferences", owners.clone()));
        let finished = edited(&of_job, |pod| pod.set("status.phase", "Succeeded"));

        assert!(describe_release(&of_job, &deleted).unwrap().starts_with("claim shop/web-data is deleted"));
        for pod in [server, bare, finished] {
            assert_eq!(describe_release(&pod, &deleted), None);
        }
    }

    #[test]
    fn only_a_pod_on_the_host_keeps_a_doomed_volume() {
        let name = Source::new(CLAIM, "shop", "web-data").copy_name();
        let doomed = [edited(&deleted_claim(""), |copy| copy.set("metadata.name", name.as_str()))];
        for volume in [PERSISTENT, EPHEMERAL] {
            let running = pod(0, volume, Some("node"));
            assert!(describe_loss(&running, &doomed).unwrap().starts_with("claim shop/web-data "));
            assert_eq!(describe_loss(&running, &[]), None);
            assert_eq!(describe_loss(&stopped(&running), &doomed), None);
        }
    }
}
