//! Ends the copy of a Pod for a sleep or a move, without losing the result of its work.
//!
//! A kubelet removes a deleted Pod right after it has reported the result, which a platform that is down would miss. A Pod
//! that has passed its deadline stops in the same way, but stays. A finalizer would keep it too, but could block the
//! deletion of its namespace.

use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};
use jiff::{SignedDuration, Timestamp};

use super::{Scope, Syncer};
use crate::api::code;
use crate::host_namespace::FINAL_GRACE_SECONDS;
use crate::translate::stop::runs_to_completion;
use crate::views::Pod;

const DEADLINE: &str = "spec.activeDeadlineSeconds";
/// The time after a Pod's grace period from which on its node counts as unresponsive.
pub(crate) const STOP_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

#[derive(Debug, PartialEq)]
enum Step {
    SetDeadline(i64),
    WaitUntil(Timestamp),
    Delete,
}

impl Scope<'_> {
    /// Deletes a copy at once if its own grace period would outlast its cluster. Returns whether it has.
    ///
    /// Such a Pod would only use up the quota of its team. A kubelet never shortens a stop that it has begun, so the
    /// first deletion must have the limit.
    pub(super) async fn end_copy_with_cluster(&self, copy: &Object) -> kube::Result<bool> {
        let now = self.syncer.leader.env.now();
        let Some(controllers) = self.syncer.leader.controllers() else { return Ok(false) };
        let destruction = controllers.try_with_index(|index| index.destruction_time(&self.cluster.key, now)).flatten();
        let Some(seconds) = destruction.and_then(|time| limit_grace(copy, time.duration_since(now))) else {
            return Ok(false);
        };

        if !copy.is_terminating() {
            self.host.api.delete(Kind::Pod, copy, Some(seconds)).await?;
        }
        Ok(true)
    }
}

impl Syncer {
    /// Takes the next step to end a copy that has not finished. Returns until when its result is worth waiting for.
    pub(super) async fn end_copy(&self, copy: &Object) -> kube::Result<Option<Timestamp>> {
        let api = &self.connection.api;
        let now = self.leader.env.now();
        match decide(copy, now) {
            Step::WaitUntil(limit) => return Ok(Some(limit)),
            Step::SetDeadline(seconds) => {
                let mut expiring = copy.to_value();
                expiring.set(DEADLINE, seconds);
                match api.update(Kind::Pod, "", expiring).await {
                    // The host's admission forbids the change.
                    Err(error) if matches!(code(&error), Some(400 | 403 | 422)) => {}
                    result => return result.map(|_| Some(now + STOP_TIMEOUT)),
                }
            }
            Step::Delete => {}
        }
        if !copy.is_terminating() {
            api.delete(Kind::Pod, copy, None).await?;
        }
        Ok(None)
    }
}

/// Returns the grace period in seconds for a copy whose cluster has this much time left, or `None` if its own fits.
fn limit_grace(copy: &Object, left: SignedDuration) -> Option<i64> {
    let limit = left.as_secs().max(FINAL_GRACE_SECONDS);
    (Pod(copy).grace_seconds()? > limit).then_some(limit)
}

fn decide(copy: &Object, now: Timestamp) -> Step {
    if !runs_to_completion(copy) || !Pod(copy).has_node() || copy.is_terminating() {
        return Step::Delete;
    }
    let started = copy.time("status.startTime").or(copy.time("metadata.creationTimestamp")).unwrap_or(now);
    let age = now.duration_since(started).as_secs().max(1);
    let Some(deadline) = copy.int(DEADLINE).filter(|deadline| *deadline <= age) else { return Step::SetDeadline(age) };
    let grace = copy.int("spec.terminationGracePeriodSeconds").unwrap_or(0);
    let limit = started + SignedDuration::from_secs(deadline + grace) + STOP_TIMEOUT;
    if now < limit { Step::WaitUntil(limit) } else { Step::Delete }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn grace_period_ends_with_the_cluster() {
        for (own, left, expected) in
            [(3600, 0, Some(30)), (3600, -5, Some(30)), (3600, 300, Some(300)), (3600, 86400, None), (30, 0, None)]
        {
            let copy = object(Kind::Pod, &format!("spec: {{terminationGracePeriodSeconds: {own}}}"));
            assert_eq!(limit_grace(&copy, SignedDuration::from_secs(left)), expected, "{own}, {left}");
        }
    }

    #[test]
    fn work_gets_a_deadline_and_is_deleted_only_if_its_node_ignores_that() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (spec, now, expected) in [
            ("restartPolicy: Always, nodeName: a", 100, Step::Delete),
            ("restartPolicy: Never", 100, Step::Delete),
            ("restartPolicy: Never, nodeName: a", 100, Step::SetDeadline(100)),
            ("restartPolicy: Never, nodeName: a, activeDeadlineSeconds: 600", 100, Step::SetDeadline(100)),
            ("restartPolicy: Never, nodeName: a, activeDeadlineSeconds: 100", 139, Step::WaitUntil(at(140))),
            ("restartPolicy: Never, nodeName: a, activeDeadlineSeconds: 100", 140, Step::Delete),
        ] {
            let text =
                format!("spec: {{terminationGracePeriodSeconds: 10, {spec}}}, status: {{startTime: '{}'}}", at(0));
            assert_eq!(decide(&object(Kind::Pod, &text), at(now)), expected, "{spec}");
        }
    }
}
