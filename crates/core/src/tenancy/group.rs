//! Reconciles a ProjectGroup: its list of projects, its status and the order of its deletion.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::reasons::{ConditionType, LifecycleReason, MembershipState, TenancyReason};
use allotment_api::state;
use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_api::tenancy::{GroupProject, Membership, Project, ProjectGroup, ProjectGroupStatus};
use allotment_machinery::text::join_truncated;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::copies::observe_copies;
use super::lifecycle::Lifecycle;
use super::plan::{MAX_MESSAGE_NAMES, problem, ready};
use super::roles::decide_leftover_roles;
use super::snapshot::Group;
use super::taints::decide_tolerations;
use super::{Plan, Precondition, Resource, Snapshot, TeamKind, decide_taints};
use crate::conditions::DesiredCondition;
use crate::write::ObjectKey;

/// Plans the next write for a ProjectGroup. If it does not exist, plans the removal of any roles that it left.
pub fn decide_group(snapshot: &Snapshot, key: &ObjectKey, now: Timestamp) -> Option<Plan> {
    let Some(group) = snapshot.groups.get(&key.name) else {
        return decide_leftover_roles(snapshot, &TeamKind::Group.named(&key.name));
    };
    let lifecycle = Lifecycle::observe(snapshot, group.object.as_ref().into());
    let survey = Survey::of(snapshot, group);
    let blocker = deletion_blocker(snapshot, &lifecycle, &survey);
    let write = if lifecycle.team.is_terminating() && blocker.is_none() {
        lifecycle.decide_teardown(now)
    } else {
        lifecycle.decide_setup(now).or_else(|| remove_deleted_projects(group, &survey))
    };
    if write.is_some() {
        return write;
    }
    let old = group.object.status.as_ref();
    let generation = group.object.metadata.generation;
    let previous = old.map_or(&[][..], |status| &status.conditions);
    let obstacle = blocker.or_else(|| damaged_records(group));
    let mut conditions = vec![obstacle.unwrap_or_else(|| lifecycle.readiness())];
    conditions.extend(survey.problems());
    let status = ProjectGroupStatus {
        phase: Some(lifecycle.phase().to_string()),
        observed_generation: generation,
        conditions: conditions.iter().map(|it| it.to_condition(previous, generation, now)).collect(),
        projects: survey.projects,
    };
    Plan::status(Resource::ProjectGroup, &group.object.metadata, old, &status).or_else(|| lifecycle.decide_expiry(now))
}

/// Returns whether the records of a group's projects do not parse. `ProjectGroup::memberships` reads those as empty.
pub(crate) fn has_damaged_memberships(group: &ProjectGroup) -> bool {
    state::read::<BTreeMap<String, Membership>>(&group.metadata, PROJECT_UIDS).is_err()
}

fn damaged_records(group: &Group) -> Option<DesiredCondition> {
    if !has_damaged_memberships(&group.object) {
        return None;
    }
    let message = format!(
        "annotation {PROJECT_UIDS} is damaged, so the group shares nothing, and its SeedBindings permit no further Seed; \
         to record the projects again, remove the annotation"
    );
    Some(DesiredCondition::new(ConditionType::Ready, false, LifecycleReason::StateDamaged.as_str(), message))
}

/// The state of a group's projects.
#[derive(Default)]
struct Survey {
    projects: Vec<GroupProject>,
    /// The names and UIDs of listed projects that no longer exist.
    deleted: Vec<(String, String)>,
    /// Whether any project's copies or tolerations are out of date.
    is_syncing: bool,
    name_conflicts: Vec<ObjectKey>,
    membership_conflicts: Vec<String>,
}

impl Survey {
    fn of(snapshot: &Snapshot, group: &Group) -> Self {
        let mut survey = Survey::default();
        let listed: BTreeSet<_> = group.object.spec.projects.iter().collect();
        for (name, record) in &group.records {
            let state = match snapshot.projects.get(name).filter(|project| group.has_record_of(project)) {
                _ if !listed.contains(name) => MembershipState::Gone,
                Some(project) => survey.add_member(snapshot, group, project),
                None => {
                    survey.deleted.push((name.clone(), record.uid.clone()));
                    MembershipState::Gone
                }
            };
            survey.projects.push(GroupProject {
                name: name.clone(),
                uid: record.uid.clone(),
                state: state.to_string(),
            });
        }
        survey
    }

    fn add_member(&mut self, snapshot: &Snapshot, group: &Group, project: &Project) -> MembershipState {
        let lifecycle = Lifecycle::observe(snapshot, project.into());
        let name = &lifecycle.team.key.name;
        let winner = snapshot.policy.group_of(name);
        let rival = snapshot.groups_listing(name).find(|it| it.name != group.name && it.has_record_of(project));
        if let (Some(_), Some(winner)) = (rival, winner) {
            // This group's members may not be able to read the other one.
            let applies = if winner == group.name { "this one applies" } else { "that one applies" };
            self.membership_conflicts.push(format!("{name} (also in another group; {applies})"));
        }
        let copies = observe_copies(snapshot, &lifecycle);
        let is_syncing = copies.next_write.is_some() || decide_tolerations(snapshot, project).is_some();
        self.is_syncing |= is_syncing;
        if winner != Some(group.name.as_str()) {
            return MembershipState::Pending;
        }
        let is_ready = lifecycle.has_namespace() && !is_syncing && copies.conflicts.is_empty();
        self.name_conflicts.extend(copies.conflicts);
        if is_ready { MembershipState::Ready } else { MembershipState::Pending }
    }

    fn problems(&self) -> Vec<DesiredCondition> {
        let mut problems = Vec::new();
        if !self.name_conflicts.is_empty() {
            let names = join_truncated(&self.name_conflicts, MAX_MESSAGE_NAMES);
            let message = format!("delete or rename these objects, which have the names of shared ones: {names}");
            problems.push(problem(ConditionType::NameConflict, TenancyReason::NameTaken, message));
        }
        if !self.membership_conflicts.is_empty() {
            let names = join_truncated(&self.membership_conflicts, MAX_MESSAGE_NAMES);
            let message = format!("remove these projects from one of their groups: {names}");
            problems.push(problem(ConditionType::MembershipConflict, TenancyReason::ProjectInTwoGroups, message));
        }
        problems
    }
}

/// Removes deleted projects from `spec.projects`. Their records stay, so that admission recognizes their names.
fn remove_deleted_projects(group: &Group, survey: &Survey) -> Option<Plan> {
    if survey.deleted.is_empty() {
        return None;
    }
    let deleted: BTreeSet<_> = survey.deleted.iter().map(|(name, _)| name).collect();
    let projects: Vec<_> = group.object.spec.projects.iter().filter(|name| !deleted.contains(name)).collect();
    let plan = Plan::patch(Resource::ProjectGroup, &group.object.metadata, json!({"spec": {"projects": projects}}));
    Some(Plan { precondition: Some(Precondition::ProjectsGone(survey.deleted.clone())), ..plan })
}

fn deletion_blocker(snapshot: &Snapshot, lifecycle: &Lifecycle<'_>, survey: &Survey) -> Option<DesiredCondition> {
    if !lifecycle.team.is_terminating() || !lifecycle.has_namespace() {
        return None;
    }
    if let Some(blocker) = lifecycle.blocking_bindings(|binding| binding.is_tainting() || binding.is_locked()) {
        return Some(blocker);
    }
    // A deleted binding's taint does not name its group, so the deletion waits for all outdated taints.
    let is_busy = survey.is_syncing || snapshot.policy.seeds().any(|(seed, _)| decide_taints(snapshot, seed).is_some());
    is_busy.then(|| ready(TenancyReason::Unsharing, "removing the group's copies, tolerations and taints"))
}
