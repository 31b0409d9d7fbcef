//! Reads from a Project who its members are, and which roles they have.

use std::collections::BTreeSet;

use allotment_api::requests::{AccessSubject, SubjectKind};
use allotment_api::tenancy::{Member, Project, ProjectSpec, Role, Subject};

pub(crate) fn member_names(project: &Project, kind: SubjectKind) -> BTreeSet<String> {
    let all = project.spec.members.iter().map(|member| &member.subject).chain(&project.spec.owner);
    all.filter(|it| it.kind == kind.as_str()).map(|it| it.name.clone()).collect()
}

/// Returns whether a role manages all clusters of a team, and reads its Secrets.
pub fn is_admin(role: &str) -> bool {
    role == Role::Owner.as_str() || role == Role::Admin.as_str()
}

/// Returns the roles that a Project gives to exactly this user or group.
pub fn roles_of<'a>(spec: &'a ProjectSpec, subject: &AccessSubject) -> Vec<&'a str> {
    let listed = spec.members.iter().filter(|member| is(&member.subject, subject)).flat_map(Member::role_names);
    let owner = spec.owner.iter().filter(|owner| is(owner, subject)).map(|_| "owner");
    listed.chain(owner).collect::<BTreeSet<_>>().into_iter().collect()
}

/// A ServiceAccount goes by its user name.
pub(super) fn is(member: &Subject, subject: &AccessSubject) -> bool {
    match subject.kind {
        SubjectKind::User => member.includes(&subject.name, &[]),
        _ => member.kind == subject.kind.as_str() && member.name == subject.name,
    }
}
