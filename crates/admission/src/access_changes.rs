//! Says whose access a write changes, for the audit log.

use std::collections::BTreeMap;

use allotment_api::tenancy::{InvitationState, ProjectSpec, Role};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

/// Describes the creation, change or deletion of an AccessRequest. The missing side is null.
pub fn describe_access(old: &Value, new: &Value) -> String {
    let (verb, access) = match (old.is_null(), new.is_null()) {
        (true, _) => ("requested", new),
        (_, true) => ("revoked", old),
        _ => ("changed", new),
    };
    match access.at(&["spec", "subject"]) {
        Some(subject) => format!("{verb} the access of {} {}", subject.text("kind"), subject.text("name")),
        None => format!("{verb} the token {}", access.text("metadata.name")),
    }
}

/// A ProjectGroup has the same fields for its members.
fn spec_of(team: &Value) -> ProjectSpec {
    team.get("spec").and_then(|spec| serde_json::from_slice(&spec.to_vec()).ok()).unwrap_or_default()
}

/// Describes each change of the members and invitations of a Project or a ProjectGroup.
pub fn describe_members(old: &Value, new: &Value) -> Vec<String> {
    let old = spec_of(old);
    let new = spec_of(new);
    let before = roles_by_member(&old);
    let after = roles_by_member(&new);

    let mut changes = Vec::new();
    for (member, roles) in &after {
        match before.get(member) {
            None => changes.push(format!("added {member} as {roles}")),
            Some(earlier) if earlier != roles => changes.push(format!("changed {member} from {earlier} to {roles}")),
            Some(_) => {}
        }
    }
    for (member, roles) in before.iter().filter(|(member, _)| !after.contains_key(*member)) {
        changes.push(format!("removed {member} as {roles}"));
    }
    for invitation in new.invitations.iter().filter(|it| it.state == InvitationState::Pending) {
        if !old.invitations.contains(invitation) {
            changes.push(format!("invited User {}", invitation.user));
        }
    }
    changes
}

fn roles_by_member(spec: &ProjectSpec) -> BTreeMap<String, String> {
    let listed = spec.members.iter().flat_map(|member| member.role_names().map(|role| (&member.subject, role)));
    let owner = spec.owner.iter().map(|owner| (owner, Role::Owner.as_str()));
    let mut roles = BTreeMap::<String, Vec<&str>>::new();
    for (subject, role) in listed.chain(owner) {
        let namespace = subject.namespace.as_ref().map(|namespace| format!("{namespace}/")).unwrap_or_default();
        roles.entry(format!("{} {namespace}{}", subject.kind, subject.name)).or_default().push(role);
    }
    let join = |(member, mut names): (String, Vec<&str>)| {
        names.sort_unstable();
        names.dedup();
        (member, names.join(","))
    };
    roles.into_iter().map(join).collect()
}
