//! Decides the next change to an etcd cluster's membership.
//!
//! Members are identified by their ordinal, as in a StatefulSet. A cluster of size `n` has the ordinals `0..n`. Every
//! decision derives from etcd's own member list, so scaling resumes after a crash at any point.
//!
//! A runtime runs exactly the listed members. It starts one that has no data with
//! `--initial-cluster-state=existing`, and deletes a member's data only once the member is no longer listed.

/// The largest supported cluster size.
pub const MAX_MEMBERS: u32 = 5;
/// The share of the storage quota, in percent, at which a cluster reports `QuotaExceeded`.
const QUOTA_THRESHOLD_PERCENT: u64 = 95;

/// An entry of a linearizable member list, with what the runtime observed about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// The ID that etcd assigned.
    pub id: u64,
    /// The member's ordinal.
    pub ordinal: u32,
    /// The member's role in Raft.
    pub role: Role,
    /// The member's health.
    pub health: Health,
}

/// A member's role in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The current leader.
    Leader,
    /// A voting member that is not the leader.
    Follower,
    /// A member that replicates the log but does not vote.
    Learner,
}

/// A member's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The member responds and knows a leader.
    Healthy,
    /// The member is starting or does not respond.
    Unhealthy,
    /// The member has started before, and its data is gone. It cannot rejoin under the same ID.
    Lost,
}

/// The next step towards the desired cluster size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipStep {
    /// The cluster has the desired members, and all are healthy.
    Done,
    /// No change is safe until this member is healthy.
    WaitFor(Member),
    /// Add a learner with this ordinal, after deleting any data of a former member with that ordinal.
    AddLearner(u32),
    /// Promote this learner. Etcd refuses until the learner has caught up.
    Promote(Member),
    /// Ask the leader to hand over to this member, so that removing the leader causes no election.
    MoveLeaderTo(Member),
    /// Remove this member.
    Remove(Member),
}

/// Returns the next step towards `replicas` members. The last member is never removed: sleeping keeps the membership.
pub fn decide_membership(replicas: u32, members: &[Member]) -> MembershipStep {
    if replicas == 0 {
        return MembershipStep::Done;
    }
    let last = |matches: &dyn Fn(&Member) -> bool| members.iter().copied().filter(matches).max_by_key(|m| m.ordinal);
    let is_surplus = |member: &Member| member.ordinal >= replicas;
    let is_voting = |member: &Member| member.health == Health::Healthy && member.role != Role::Learner;

    // These members contribute nothing to the quorum, so removing them cannot break it.
    if let Some(member) = last(&|m| m.health == Health::Lost || (is_surplus(m) && !is_voting(m)))
        && members.iter().any(is_voting)
    {
        return MembershipStep::Remove(member);
    }
    if let Some(member) = last(&|m| m.health != Health::Healthy) {
        return MembershipStep::WaitFor(member);
    }
    if let Some(learner) = last(&|m| m.role == Role::Learner) {
        return MembershipStep::Promote(learner);
    }
    // Fill gaps before shrinking, because the surplus members may hold the only copies of the data.
    if let Some(ordinal) = (0..replicas).find(|ordinal| members.iter().all(|m| m.ordinal != *ordinal)) {
        return MembershipStep::AddLearner(ordinal);
    }
    match (last(&is_surplus), last(&|m| m.ordinal == 0)) {
        (Some(Member { role: Role::Leader, .. }), Some(first)) => MembershipStep::MoveLeaderTo(first),
        (Some(surplus), _) => MembershipStep::Remove(surplus),
        (None, _) => MembershipStep::Done,
    }
}

/// Returns whether a database of `size` bytes has reached 95 % of `quota`.
pub fn is_near_quota(size: u64, quota: u64) -> bool {
    quota > 0 && size.saturating_mul(100) >= quota.saturating_mul(QUOTA_THRESHOLD_PERCENT)
}

#[cfg(test)]
mod tests {
    use super::Health::{Healthy, Lost, Unhealthy};
    use super::MembershipStep::{AddLearner, Done, MoveLeaderTo, Promote, Remove, WaitFor};
    use super::Role::{Follower, Leader, Learner};
    use super::*;

    fn member(ordinal: u32, role: Role, health: Health) -> Member {
        Member { id: 100 + u64::from(ordinal), ordinal, role, health }
    }

    #[test]
    fn grows_by_one_learner_at_a_time() {
        let first = member(0, Leader, Healthy);
        let (added, started) = (member(1, Learner, Unhealthy), member(1, Learner, Healthy));
        assert_eq!(decide_membership(3, &[first]), AddLearner(1));
        assert_eq!(decide_membership(3, &[first, added]), WaitFor(added));
        assert_eq!(decide_membership(3, &[first, started]), Promote(started));
        assert_eq!(decide_membership(3, &[first, member(1, Follower, Healthy)]), AddLearner(2));
        assert_eq!(decide_membership(1, &[first, started]), Remove(started));
    }

    #[test]
    fn shrinks_only_while_the_remaining_members_are_healthy() {
        let [first, second, third] = [0, 1, 2].map(|ordinal| member(ordinal, Follower, Healthy));
        let down = member(0, Follower, Unhealthy);
        assert_eq!(decide_membership(1, &[first, member(1, Leader, Healthy), third]), Remove(third));
        assert_eq!(decide_membership(1, &[first, second, member(2, Leader, Healthy)]), MoveLeaderTo(first));
        assert_eq!(decide_membership(1, &[down, second, third]), WaitFor(down));
        assert_eq!(decide_membership(0, &[first, second, third]), Done);
    }

    #[test]
    fn replaces_a_lost_member_before_shrinking() {
        let (lost, second, third) =
            (member(0, Follower, Lost), member(1, Leader, Healthy), member(2, Follower, Healthy));
        assert_eq!(decide_membership(1, &[lost, second, third]), Remove(lost));
        assert_eq!(decide_membership(1, &[second, third]), AddLearner(0));
        assert_eq!(decide_membership(1, &[lost]), WaitFor(lost));
    }

    #[test]
    fn quota_threshold_is_95_percent() {
        assert_eq!([94, 95, 200].map(|size| is_near_quota(size, 100)), [false, true, true]);
        assert!(!is_near_quota(1, 0));
    }
}
