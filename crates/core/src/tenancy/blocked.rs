//! Keeps blocked users out of a team's bindings, also if they belong to one of its groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::api::rbac::v1::Subject;
use k8s_openapi::jiff::Timestamp;

use super::known_people::KnownPerson;
use super::{RbacObject, Snapshot, Team};

/// Returns the bindings in `desired` without the blocked users, and with known people in place of their groups.
pub(super) fn without_blocked(
    snapshot: &Snapshot,
    team: &Team<'_>,
    desired: Vec<RbacObject>,
    now: Timestamp,
) -> Vec<RbacObject> {
    let mut reduced = Vec::new();
    for mut object in desired {
        let subjects = match &mut object {
            RbacObject::ClusterRole(_) => None,
            RbacObject::ClusterRoleBinding(binding) => Arc::make_mut(binding).subjects.as_mut(),
            RbacObject::RoleBinding(binding) => Arc::make_mut(binding).subjects.as_mut(),
        };
        if let Some(subjects) = subjects {
            replace_groups(snapshot, team, subjects, now);
            subjects.retain(|subject| !is_blocked(snapshot, team, subject));
            if subjects.is_empty() {
                continue;
            }
        }
        reduced.push(object);
    }
    reduced
}

/// Returns the times after `now` at which a person who replaces a group loses its roles.
pub(super) fn expiries(snapshot: &Snapshot, team: &Team<'_>, now: Timestamp) -> BTreeSet<Timestamp> {
    let mut times = BTreeSet::new();
    for group in team.groups() {
        if is_replaced(snapshot, team, group) {
            times.extend(stand_ins(snapshot, team, group, now).map(|person| person.expiry(team.sign_in_timeout)));
        }
    }
    times
}

fn replace_groups(snapshot: &Snapshot, team: &Team<'_>, subjects: &mut Vec<Subject>, now: Timestamp) {
    let must_go = |subject: &mut Subject| subject.kind == "Group" && is_replaced(snapshot, team, &subject.name);
    let groups: Vec<Subject> = subjects.extract_if(.., must_go).collect();

    for group in groups {
        for person in stand_ins(snapshot, team, &group.name, now) {
            let user = Subject { kind: "User".to_owned(), name: person.user.clone(), ..group.clone() };
            if !subjects.contains(&user) {
                subjects.push(user);
            }
        }
    }
}

/// Returns the people who still count as members of a group. The issuer may have removed the others from it.
fn stand_ins<'a>(
    snapshot: &'a Snapshot,
    team: &Team<'_>,
    group: &'a str,
    now: Timestamp,
) -> impl Iterator<Item = &'a KnownPerson> {
    let timeout = team.sign_in_timeout;
    snapshot.known_people.in_group(group).filter(move |person| person.expiry(timeout) > now)
}

/// The embedded API server refuses a blocked user itself, so it can keep the group.
fn is_replaced(snapshot: &Snapshot, team: &Team<'_>, group: &str) -> bool {
    snapshot.is_external && snapshot.blocks.may_be_in_group(&team.namespace, group)
}

fn is_blocked(snapshot: &Snapshot, team: &Team<'_>, subject: &Subject) -> bool {
    subject.kind == "User" && snapshot.blocks.find(&team.namespace, &subject.name).is_some()
}
