//! The RBAC objects that give the members of a Project or ProjectGroup their roles.
//!
//! Each object is named `allotment:<kind>:<name>:<role>` and exists only while a subject has the role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::catalog::GROUP;
use allotment_api::tenancy::{Invitation, InvitationState, Role, Subject as TeamSubject, names};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{Action, Plan, Resource, Snapshot, Team, TeamKey, TeamKind};
use crate::metadata::annotation;
use crate::write::ObjectKey;

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
const NAME_PREFIX: &str = "allotment:";
/// Annotation with the time until which an RBAC object outlives its team.
const EXPIRES_AT: &str = "allotment.dev/expires-at";
/// How long owners can see that their object is gone. `kubectl delete` waits forever if it loses access first.
const DELETION_GRACE: SignedDuration = SignedDuration::from_secs(30);
/// Verbs that every member has on the object. `kubectl wait` and `kubectl delete` list and watch it by name.
const READ: [&str; 3] = ["get", "list", "watch"];

/// An RBAC object of any of the managed kinds.
#[derive(Clone, Debug)]
pub enum RbacObject {
    /// A role's permissions on the Project or ProjectGroup itself.
    ClusterRole(Arc<ClusterRole>),
    /// The subjects of such a ClusterRole.
    ClusterRoleBinding(Arc<ClusterRoleBinding>),
    /// The admins or viewers of the namespace.
    RoleBinding(Arc<RoleBinding>),
}

impl RbacObject {
    fn parts(&self) -> (Resource, &ObjectMeta, Option<&RoleRef>) {
        match self {
            Self::ClusterRole(role) => (Resource::ClusterRole, &role.metadata, None),
            Self::ClusterRoleBinding(it) => (Resource::ClusterRoleBinding, &it.metadata, Some(&it.role_ref)),
            Self::RoleBinding(it) => (Resource::RoleBinding, &it.metadata, Some(&it.role_ref)),
        }
    }

    fn to_json(&self) -> String {
        match self {
            Self::ClusterRole(role) => json!(**role).to_string(),
            Self::ClusterRoleBinding(binding) => json!(**binding).to_string(),
            Self::RoleBinding(binding) => json!(**binding).to_string(),
        }
    }

    fn id(&self) -> (Resource, ObjectKey) {
        let (resource, metadata, _) = self.parts();
        (resource, ObjectKey::of(metadata))
    }

    fn expiry(&self) -> Option<Timestamp> {
        annotation(self.parts().1, EXPIRES_AT)?.parse().ok()
    }

    /// Returns whether an update can turn this object into `other`. A binding's `roleRef` is immutable, and a new team
    /// must not add verbs to a role that the owners of its predecessor still have.
    fn can_become(&self, other: &Self) -> bool {
        self.parts().2 == other.parts().2
            && self.id() == other.id()
            && (self.expiry().is_none() || other.expiry().is_some())
    }

    fn grants_the_same(&self, other: &Self) -> bool {
        match (self, other) {
            _ if self.expiry().is_some() != other.expiry().is_some() => false,
            (Self::ClusterRole(left), Self::ClusterRole(right)) => left.rules == right.rules,
            (Self::ClusterRoleBinding(left), Self::ClusterRoleBinding(right)) => left.subjects == right.subjects,
            (Self::RoleBinding(left), Self::RoleBinding(right)) => left.subjects == right.subjects,
            _ => false,
        }
    }
}

/// Returns the team that an RBAC object's name refers to.
pub(super) fn team_of(object_name: &str) -> Option<TeamKey> {
    let mut parts = object_name.strip_prefix(NAME_PREFIX)?.split(':');
    let singular = parts.next()?;
    let name = parts.next()?;
    TeamKind::ALL.into_iter().find(|kind| kind.singular() == singular).map(|kind| kind.named(name))
}

/// Returns the name of the ClusterRoleBinding through which the owners of a deleted team can still read its name.
pub fn owner_binding_name(team: &TeamKey) -> String {
    object_name(team, Role::Owner.as_str())
}

/// Plans the next write towards `desired`. It revokes before it grants.
pub(super) fn decide_roles(snapshot: &Snapshot, team: &TeamKey, desired: &[RbacObject]) -> Option<Plan> {
    let existing = snapshot.rbac.get(team);
    let by_id: BTreeMap<_, _> = desired.iter().map(|wanted| (wanted.id(), wanted)).collect();
    for (id, object) in existing.into_iter().flatten() {
        let (resource, metadata, _) = object.parts();
        if metadata.deletion_timestamp.is_none() && !by_id.get(id).is_some_and(|wanted| object.can_become(wanted)) {
            return Some(Plan::delete(resource, metadata));
        }
    }
    let current = |wanted: &RbacObject| existing?.get(&wanted.id());
    let changed = desired.iter().find(|wanted| current(wanted).is_some_and(|it| !it.grants_the_same(wanted)));
    let next = changed.or_else(|| desired.iter().find(|wanted| current(wanted).is_none()))?;
    let (resource, metadata, _) = next.parts();
    Some(Plan::new(resource, metadata, Action::Apply(next.to_json())))
}

/// Reduces the bindings in `desired` to the subjects that they already have.
pub(super) fn without_new_subjects(snapshot: &Snapshot, team: &TeamKey, desired: Vec<RbacObject>) -> Vec<RbacObject> {
    let reduce = |mut object: RbacObject| {
        let current = snapshot.rbac.get(team).and_then(|objects| objects.get(&object.id()));
        let (subjects, current) = match (&mut object, current) {
            (RbacObject::ClusterRole(_), _) => return Some(object),
            (RbacObject::ClusterRoleBinding(new), Some(RbacObject::ClusterRoleBinding(old))) => {
                (Arc::make_mut(new).subjects.as_mut()?, old.subjects.as_ref()?)
            }
            (RbacObject::RoleBinding(new), Some(RbacObject::RoleBinding(old))) => {
                (Arc::make_mut(new).subjects.as_mut()?, old.subjects.as_ref()?)
            }
            _ => return None,
        };
        subjects.retain(|subject| current.contains(subject));
        (!subjects.is_empty()).then_some(object)
    };
    desired.into_iter().filter_map(reduce).collect()
}

/// Returns whether a plan gives a role in a team's namespace to another person than the team's creator.
pub(super) fn adds_other_person(snapshot: &Snapshot, team: &Team<'_>, plan: &Plan) -> bool {
    let (Resource::RoleBinding, Action::Apply(body)) = (plan.resource, &plan.action) else { return false };
    // Without such a member, no host opens, so the write would wait for ever.
    if team.other_person().is_none() {
        return false;
    }
    let current = snapshot.rbac.get(&team.key).and_then(|objects| objects.get(&(plan.resource, plan.key.clone())));
    let known = match current {
        Some(RbacObject::RoleBinding(binding)) => binding.subjects.as_deref().unwrap_or_default(),
        _ => &[],
    };
    let desired = serde_json::from_str::<RoleBinding>(body).ok().and_then(|binding| binding.subjects);
    desired.iter().flatten().any(|it| !known.contains(it) && team.is_other_person(&it.kind, &it.name))
}

/// Plans the removal of the roles of a team that no longer exists.
pub(super) fn decide_leftover_roles(snapshot: &Snapshot, team: &TeamKey) -> Option<Plan> {
    let objects = snapshot.rbac.get(team)?.values().filter(|object| object.parts().1.deletion_timestamp.is_none());
    let next = objects.min_by_key(|object| object.expiry())?;
    let (resource, metadata, _) = next.parts();
    Some(Plan { not_before: next.expiry(), ..Plan::delete(resource, metadata) })
}

/// Returns the only role that outlives a team: read access for its owners, which expires.
pub(super) fn render_expiring_role(team: &Team<'_>, now: Timestamp) -> Vec<RbacObject> {
    let Some(owners) = subjects(team, &[Role::Owner]) else { return Vec::new() };
    let annotations = Some([(EXPIRES_AT.to_owned(), (now + DELETION_GRACE).to_string())].into());
    render_role(team, ObjectMeta { annotations, ..metadata(team, Role::Owner.as_str()) }, &[], owners)
}

/// Returns the objects that give access to the Project or ProjectGroup itself.
pub(super) fn render_object_roles(team: &Team<'_>) -> Vec<RbacObject> {
    let mut objects = Vec::new();
    for &role in team.key.kind.roles() {
        let Some(subjects) = subjects(team, &[role]) else { continue };
        let verbs: &[&str] = match (role, team.key.kind) {
            (Role::Owner, _) => &["update", "patch", "delete"],
            (Role::Admin | Role::Viewer, _) => &[],
            (Role::UserAccessManager, _) => &["update", "patch"],
            (Role::Assigner, TeamKind::Project) => &[names::ASSIGN_PROJECTS],
            (Role::Assigner, TeamKind::Group) => &["update", "patch", names::ASSIGN_PROJECTS],
        };
        objects.extend(render_role(team, metadata(team, role.as_str()), verbs, subjects));
    }
    if let Some(creators) = stored_subjects(team.creators()) {
        objects.extend(render_role(team, metadata(team, names::CREATOR), &[], creators));
    }
    objects
}

fn render_role(team: &Team<'_>, metadata: ObjectMeta, verbs: &[&str], subjects: Vec<Subject>) -> Vec<RbacObject> {
    let rule = PolicyRule {
        api_groups: Some(vec![GROUP.to_owned()]),
        resources: Some(vec![team.key.kind.plural().to_owned()]),
        resource_names: Some(vec![team.key.name.clone()]),
        verbs: READ.iter().chain(verbs).map(|verb| (*verb).to_owned()).collect(),
        ..PolicyRule::default()
    };
    bind_rule(metadata, rule, subjects)
}

fn bind_rule(metadata: ObjectMeta, rule: PolicyRule, subjects: Vec<Subject>) -> Vec<RbacObject> {
    let role_ref = role_ref(metadata.name.as_deref().unwrap_or_default());
    let cluster_role = ClusterRole { metadata: metadata.clone(), rules: Some(vec![rule]), aggregation_rule: None };
    let binding = ClusterRoleBinding { metadata, role_ref, subjects: Some(subjects) };
    vec![RbacObject::ClusterRole(Arc::new(cluster_role)), RbacObject::ClusterRoleBinding(Arc::new(binding))]
}

/// Returns the objects that let the ServiceAccount of each login act as its invited user.
pub(super) fn render_login_roles(team: &Team<'_>, invitations: &[Invitation]) -> Vec<RbacObject> {
    let render = |invitation: &Invitation| {
        let rule = PolicyRule {
            api_groups: Some(vec![String::new()]),
            resources: Some(vec!["users".to_owned()]),
            resource_names: Some(vec![invitation.user.clone()]),
            verbs: vec!["impersonate".to_owned()],
            ..PolicyRule::default()
        };
        let account = Subject {
            api_group: None,
            kind: "ServiceAccount".to_owned(),
            name: invitation.account(&team.key.name),
            namespace: Some(names::LOGIN_NAMESPACE.to_owned()),
        };
        let name = Some(login_binding_name(&team.key.name, invitation));
        bind_rule(ObjectMeta { name, ..metadata(team, Role::Owner.as_str()) }, rule, vec![account])
    };
    // A team must not get the permission to impersonate any user but its own invited ones.
    let is_own = |it: &&Invitation| names::team_of_invited(&it.user) == Some(&team.key.name);
    invitations.iter().filter(|it| it.state == InvitationState::Accepted).filter(is_own).flat_map(render).collect()
}

/// Returns the name of the ClusterRoleBinding that exists while an invitation's login is valid.
pub fn login_binding_name(project: &str, invitation: &Invitation) -> String {
    format!("{NAME_PREFIX}project:{project}:login{}", invitation.account(""))
}

/// Returns the RoleBindings that give access to the team's namespace.
pub(super) fn render_namespace_roles(team: &Team<'_>) -> Vec<RbacObject> {
    let bindings = [
        render_binding(team, "admin", names::ADMIN_ROLE, team.subjects(&[Role::Admin, Role::Owner])),
        render_binding(team, "viewer", names::VIEWER_ROLE, team.subjects(&[Role::Viewer])),
    ];
    bindings.into_iter().flatten().collect()
}

/// Returns the RoleBindings with which members request clusters. A group gets none, because any user can create one.
pub(super) fn render_request_roles(team: &Team<'_>) -> Vec<RbacObject> {
    if team.key.kind == TeamKind::Group {
        return Vec::new();
    }
    let bindings = [
        render_binding(team, "admin-requests", names::REQUESTER_ROLE, team.subjects(&[Role::Admin, Role::Owner])),
        render_binding(team, "viewer-requests", names::REQUEST_VIEWER_ROLE, team.subjects(&[Role::Viewer])),
        render_binding(team, "creator-requests", names::CREATOR_ROLE, team.creators()),
        render_binding(team, "blocks", names::BLOCKER_ROLE, team.subjects(&[Role::Owner, Role::UserAccessManager])),
    ];
    bindings.into_iter().flatten().collect()
}

fn render_binding(
    team: &Team<'_>,
    name: &str,
    cluster_role: &str,
    members: BTreeSet<&TeamSubject>,
) -> Option<RbacObject> {
    let subjects = Some(stored_subjects(members)?);
    let metadata = ObjectMeta { namespace: Some(team.namespace.clone()), ..metadata(team, name) };
    Some(RbacObject::RoleBinding(Arc::new(RoleBinding { metadata, role_ref: role_ref(cluster_role), subjects })))
}

fn subjects(team: &Team<'_>, roles: &[Role]) -> Option<Vec<Subject>> {
    stored_subjects(team.subjects(roles))
}

/// Returns the subjects as the API server stores them, or `None` if there are none.
fn stored_subjects(members: BTreeSet<&TeamSubject>) -> Option<Vec<Subject>> {
    let mut subjects = Vec::new();
    for subject in members {
        let is_account = subject.kind == "ServiceAccount";
        subjects.push(Subject {
            api_group: (!is_account).then(|| RBAC_GROUP.to_owned()),
            kind: subject.kind.clone(),
            name: subject.name.clone(),
            namespace: if is_account { subject.namespace.clone() } else { None },
        });
    }
    (!subjects.is_empty()).then_some(subjects)
}

fn metadata(team: &Team<'_>, role: &str) -> ObjectMeta {
    ObjectMeta {
        name: Some(object_name(&team.key, role)),
        labels: Some([(names::MEMBER_RBAC.to_owned(), "true".to_owned())].into()),
        ..ObjectMeta::default()
    }
}

fn object_name(team: &TeamKey, role: &str) -> String {
    format!("{NAME_PREFIX}{}:{}:{role}", team.kind.singular(), team.name)
}

fn role_ref(name: &str) -> RoleRef {
    RoleRef { api_group: Some(RBAC_GROUP.to_owned()), kind: "ClusterRole".to_owned(), name: name.to_owned() }
}
