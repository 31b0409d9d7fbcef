//! Computes an AccessRequest's desired objects in the target cluster, and the changes that produce them.
//!
//! Revocations are planned separately from grants and applied first. A role that both loses and gains permissions is
//! narrowed to the intersection, then widened in a later step. The identity therefore never has a permission that is in
//! neither the old nor the new spec, and a blocked grant never blocks a revocation.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names;
use allotment_api::requests::AccessRequest;
use allotment_fields::Fields as _;
use allotment_machinery::rbac::{PolicyRule, compact, uncovered};
use k8s_openapi::api::rbac::v1::PolicyRule as ApiRule;
use serde_json::{Value, json};

use super::authorize::{Allowed, rule, to_api_rule};
use super::method::OidcUser;
use super::plan::{Change, RemoteState};
use crate::requests::{owns, to_value};
use crate::write::ObjectKey;

const RBAC: &str = "rbac.authorization.k8s.io/v1";

/// The start of the names of AccessRequests' objects in a target cluster.
pub const OBJECT_PREFIX: &str = "access-";

/// The separator before the role in the name of a binding for `spec.roleRefs`. A UID does not contain it.
const ROLE_SEPARATOR: char = ':';

/// The end of a ServiceAccount's epoch while it loses permissions.
const LOWERING: &str = "-lowering";

/// Returns the name of an AccessRequest's objects in the target cluster. The bindings for `spec.roleRefs` add a suffix.
pub(crate) fn object_name(uid: &str) -> String {
    format!("{OBJECT_PREFIX}{uid}")
}

/// Returns the UID of the AccessRequest that an object in a target cluster is named after.
pub fn uid_in_object_name(name: &str) -> Option<&str> {
    name.strip_prefix(OBJECT_PREFIX)?.split(ROLE_SEPARATOR).next()
}

/// Returns the key of an AccessRequest's ServiceAccount.
pub(crate) fn service_account(uid: &str) -> ObjectKey {
    ObjectKey::new(names::ACCESS_NAMESPACE, object_name(uid))
}

/// The subject of the role bindings.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject<'a> {
    /// A ServiceAccount created for the AccessRequest.
    ServiceAccount,
    /// The group of the personal tokens of such a ServiceAccount.
    Personal(&'a allotment_api::requests::AccessSubject),
    /// An OIDC user, which needs no object in the cluster.
    User(&'a OidcUser),
}

/// Returns the namespaces to observe: the requested ones and the ServiceAccount's.
pub(crate) fn namespaces(request: &AccessRequest) -> BTreeSet<String> {
    requested_namespaces(request).chain([names::ACCESS_NAMESPACE.to_owned()]).collect()
}

fn requested_namespaces(request: &AccessRequest) -> impl Iterator<Item = String> {
    let of_rules = request.spec.permissions.iter().filter_map(|permission| permission.namespace.clone());
    let of_roles = request.spec.role_refs.iter().filter_map(|role| role.namespace.clone());
    of_rules.chain(of_roles)
}

/// Returns whether the request asks for any rules or roles.
pub(crate) fn needs_bindings(request: &AccessRequest) -> bool {
    !request.spec.permissions.is_empty() || !request.spec.role_refs.is_empty()
}

/// Returns a requested namespace that does not exist and must not be created.
pub(crate) fn missing_namespace(request: &AccessRequest, allowed: &Allowed, state: &RemoteState) -> Option<String> {
    let can_create = |namespace: &str| allowed.dedicated || owns(&allowed.prefix, namespace);
    requested_namespaces(request).find(|name| !state.namespaces.contains(name) && !can_create(name))
}

/// Returns the desired objects, excluding namespaces.
pub(crate) fn desired(request: &AccessRequest, uid: &str, subject: Subject<'_>) -> Vec<Value> {
    let name = object_name(uid);
    let labels = json!({ names::ACCESS_REQUEST: uid });
    let metadata = |namespace: Option<&str>| match namespace {
        Some(namespace) => json!({ "name": name, "namespace": namespace, "labels": labels }),
        None => json!({ "name": name, "labels": labels }),
    };
    let mut account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata(Some(names::ACCESS_NAMESPACE)),
    });
    if request.spec.wakes_on_write() {
        account.set_entry("metadata.annotations", names::ACCESS_WAKES, "true");
    }
    let mut objects = match subject {
        Subject::ServiceAccount | Subject::Personal(_) => vec![account],
        Subject::User(_) => Vec::new(),
    };
    let subject = match subject {
        Subject::ServiceAccount => {
            json!({ "kind": "ServiceAccount", "name": name, "namespace": names::ACCESS_NAMESPACE })
        }
        Subject::Personal(_) => {
            json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": super::personal::group(uid) })
        }
        Subject::User(user) => json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user.name }),
    };
    let mut by_namespace: BTreeMap<Option<&str>, Vec<&ApiRule>> = BTreeMap::new();
    for permission in &request.spec.permissions {
        by_namespace.entry(permission.namespace.as_deref()).or_default().extend(&permission.rules);
    }
    for (namespace, rules) in by_namespace {
        let (role, binding) = match namespace {
            Some(_) => ("Role", "RoleBinding"),
            None => ("ClusterRole", "ClusterRoleBinding"),
        };
        objects.push(json!({ "apiVersion": RBAC, "kind": role, "metadata": metadata(namespace), "rules": rules }));
        objects.push(json!({
            "apiVersion": RBAC, "kind": binding, "metadata": metadata(namespace),
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": role, "name": name },
            "subjects": [subject],
        }));
    }
    for role in request.spec.role_refs.clone() {
        let binding = if role.namespace.is_some() { "RoleBinding" } else { "ClusterRoleBinding" };
        let kind = role.kind.as_str();
        let mut metadata = metadata(role.namespace.as_deref());
        // The name does not depend on the position in the list, so that an edit leaves the other bindings alone.
        metadata.set("name", format!("{name}{ROLE_SEPARATOR}{kind}{ROLE_SEPARATOR}{}", role.name));
        objects.push(json!({
            "apiVersion": RBAC, "kind": binding, "metadata": metadata,
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role.name },
            "subjects": [subject],
        }));
    }
    objects
}

/// Ordered changes to a target cluster.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Changes that never add a permission.
    pub(crate) revocations: Vec<Change>,
    /// Changes that can add permissions.
    pub(crate) grants: Vec<Change>,
}

/// Returns the next changes that move `state` toward the desired state. They are empty once it has converged.
///
/// `is_applied` says that the cluster has accepted the current spec before, so that any difference is drift.
/// `users` is the account's list of the people who use it.
pub(crate) fn changes(
    request: &AccessRequest,
    uid: &str,
    subject: Subject<'_>,
    users: Option<&str>,
    state: &RemoteState,
    is_applied: bool,
) -> Changes {
    let generation = request.metadata.generation.unwrap_or(1);
    let mut desired = desired(request, uid, subject);
    if let Some(users) = users
        && let Some(account) = desired.iter_mut().find(|object| is_account(object))
    {
        account.set_entry("metadata.annotations", names::ACCESS_USERS, users);
    }
    let current: BTreeMap<ObjectId<'_>, &Value> =
        state.objects.iter().map(|object| (object_id(object), object)).collect();
    let difference = Difference::between(&current, &desired, generation);

    let mut changes = Changes::default();
    if let Some(account) = desired.iter().find(|object| is_account(object))
        && let Some(existing) = current.get(&object_id(account))
    {
        let is_lowering = epoch(existing).is_some_and(|epoch| epoch.ends_with(LOWERING));
        let loses_rules = difference.loses_rules();
        let next_epoch = if loses_rules && !is_lowering && !is_applied {
            // This change precedes the loss, and records it across a crash.
            Some(format!("{generation}{LOWERING}"))
        } else if is_lowering && !loses_rules {
            // This change follows the loss, and ends what was obtained in between.
            Some(generation.to_string())
        } else {
            None
        };
        changes.revocations.extend(update_account(account, existing, next_epoch));
    }
    changes.revocations.extend(difference.obsolete.into_iter().map(delete));
    changes.revocations.extend(difference.narrowed.into_iter().map(Change::Apply));
    // Namespaces come before the objects in them.
    changes.grants.extend(new_namespaces(request, uid, subject, state).into_iter().map(Change::Create));
    changes.grants.extend(difference.widened.into_iter().map(Change::Apply));
    changes.grants.extend(difference.created.into_iter().map(Change::Create));
    changes
}

/// The objects that differ from the desired state, by their effect on the identity's permissions.
#[derive(Default)]
struct Difference<'a> {
    /// The objects to delete, bindings first.
    obsolete: Vec<&'a Value>,
    /// The roles that only lose permissions in this step.
    narrowed: Vec<Value>,
    /// The roles that only gain permissions.
    widened: Vec<Value>,
    created: Vec<Value>,
}

impl<'a> Difference<'a> {
    fn between(current: &BTreeMap<ObjectId<'_>, &'a Value>, desired: &[Value], generation: i64) -> Self {
        let mut difference = Difference::default();
        let desired_ids: BTreeSet<ObjectId<'_>> = desired.iter().map(object_id).collect();
        for (id, &object) in current {
            if !desired_ids.contains(id) {
                difference.obsolete.push(object);
            }
        }
        for object in desired {
            match current.get(&object_id(object)).copied() {
                // A recreated account must not return to an epoch that has ended.
                None if is_account(object) && generation > 1 => {
                    difference.created.push(with_epoch(object, generation.to_string()));
                }
                None => difference.created.push(object.clone()),
                Some(existing) if is_up_to_date(existing, object) => {}
                // A binding's `roleRef` is immutable, so re-create the binding.
                Some(existing) if is_binding(object) => {
                    difference.obsolete.push(existing);
                    difference.created.push(object.clone());
                }
                Some(existing) => difference.change_role(existing, object),
            }
        }
        difference.obsolete.sort_by_key(|object| !is_binding(object));
        difference
    }

    fn change_role(&mut self, existing: &Value, desired: &Value) {
        let mut applied = desired.clone();
        // The comparison below holds only for the version that was read.
        for precondition in ["metadata.uid", "metadata.resourceVersion"] {
            *applied.field_mut(precondition) = existing.field(precondition).clone();
        }
        let old_rules = rules(existing);
        let new_rules = rules(desired);
        if is_within(&old_rules, &new_rules) {
            self.widened.push(applied);
            return;
        }
        // A role that also gains permissions keeps only the common ones for now. A later step widens it.
        if !is_within(&new_rules, &old_rules) {
            let common = intersection(&old_rules, &new_rules);
            *applied.field_mut("rules") = common.iter().map(|rule| to_value(&to_api_rule(rule))).collect();
        }
        self.narrowed.push(applied);
    }

    fn loses_rules(&self) -> bool {
        // The rules of a role that is bound by name are unknown, so the loss of its binding always counts.
        let gives_rules = |object: &&Value| binds_named_role(object) || !rules(object).is_empty();
        !self.narrowed.is_empty() || self.obsolete.iter().any(gives_rules)
    }
}

/// Returns the Namespaces that the desired objects need, and that do not exist.
fn new_namespaces(request: &AccessRequest, uid: &str, subject: Subject<'_>, state: &RemoteState) -> Vec<Value> {
    let mut missing = Vec::new();
    for name in namespaces(request) {
        let is_needed = match subject {
            Subject::ServiceAccount | Subject::Personal(_) => true,
            // An OIDC user needs no namespace for a ServiceAccount.
            Subject::User(_) => requested_namespaces(request).any(|requested| requested == name),
        };
        if !is_needed || state.namespaces.contains(&name) {
            continue;
        }
        // All AccessRequests share the namespace of the ServiceAccounts, so it belongs to none of them.
        let labels = if name == names::ACCESS_NAMESPACE { json!({}) } else { json!({ names::ACCESS_REQUEST: uid }) };
        let metadata = json!({ "name": name, "labels": labels });
        missing.push(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }));
    }
    missing
}

/// Returns the write that gives an account a new epoch, or its desired annotations.
fn update_account(desired: &Value, existing: &Value, next_epoch: Option<String>) -> Option<Change> {
    let mut changed = vec![names::ACCESS_USERS, names::ACCESS_WAKES];
    changed.retain(|key| annotation_of(desired, key) != annotation_of(existing, key));
    if next_epoch.is_none() && changed.is_empty() {
        return None;
    }

    // An apply removes the epoch if it omits it, but not an annotation that the account was created with.
    let mut account = match next_epoch.or(epoch(existing).map(str::to_owned)) {
        Some(epoch) => with_epoch(desired, epoch),
        None => desired.clone(),
    };
    for key in changed {
        account.set_entry("metadata.annotations", key, annotation_of(desired, key));
    }
    *account.field_mut("metadata.uid") = existing.field("metadata.uid").clone();
    Some(Change::Apply(account))
}

fn annotation_of<'a>(account: &'a Value, key: &str) -> &'a str {
    account.entry("metadata.annotations", key).unwrap_or_default()
}

pub(super) fn users_of(account: &Value) -> &str {
    annotation_of(account, names::ACCESS_USERS)
}

/// Returns the deletions for all objects. The ServiceAccount comes first, which invalidates its tokens immediately.
pub(crate) fn removal(state: &RemoteState) -> Vec<Change> {
    let mut objects: Vec<&Value> = state.objects.iter().collect();
    objects.sort_by_key(|object| (!is_account(object), !is_binding(object)));
    objects.into_iter().map(delete).collect()
}

/// Returns the ServiceAccount's UID, if it exists.
pub(crate) fn identity<'a>(uid: &str, state: &'a RemoteState) -> Option<&'a str> {
    let desired = service_account(uid);
    let account = state.objects.iter().find(|object| is_account(object) && key(object) == desired)?;
    account.field("metadata.uid").as_str()
}

/// Returns the user that is the only subject of every binding, if there is one.
pub(crate) fn sole_user(state: &RemoteState) -> Option<String> {
    let mut user = None;
    for binding in state.objects.iter().filter(|object| is_binding(object)) {
        let [subject] = binding.list("subjects") else { return None };
        if subject.text("kind") != "User" {
            return None;
        }
        let name = subject.field("name").as_str()?;
        if user.is_some_and(|other| other != name) {
            return None;
        }
        user = Some(name);
    }
    user.map(str::to_owned)
}

type ObjectId<'a> = (&'a str, ObjectKey);

fn key(object: &Value) -> ObjectKey {
    ObjectKey::new(object.text("metadata.namespace"), object.text("metadata.name"))
}

fn object_id(object: &Value) -> ObjectId<'_> {
    (object.text("kind"), key(object))
}

pub(super) fn is_account(object: &Value) -> bool {
    object.text("kind") == "ServiceAccount"
}

fn epoch(account: &Value) -> Option<&str> {
    account.entry("metadata.annotations", names::ACCESS_EPOCH)
}

fn with_epoch(account: &Value, epoch: String) -> Value {
    let mut account = account.clone();
    account.set_entry("metadata.annotations", names::ACCESS_EPOCH, epoch);
    account
}

fn is_binding(object: &Value) -> bool {
    matches!(object.text("kind"), "RoleBinding" | "ClusterRoleBinding")
}

/// Returns whether the object is a binding for an entry of `spec.roleRefs`.
fn binds_named_role(object: &Value) -> bool {
    is_binding(object) && object.text("metadata.name").contains(ROLE_SEPARATOR)
}

fn rules(object: &Value) -> Vec<PolicyRule> {
    let rules: Vec<ApiRule> = serde_json::from_value(object.field("rules").clone()).unwrap_or_default();
    rules.iter().map(rule).collect()
}

fn is_up_to_date(existing: &Value, desired: &Value) -> bool {
    match desired.text("kind") {
        "Role" | "ClusterRole" => rules(existing) == rules(desired),
        "RoleBinding" | "ClusterRoleBinding" => {
            existing.field("roleRef") == desired.field("roleRef") && subjects(existing) == subjects(desired)
        }
        _ => true,
    }
}

/// The fields that identify a subject of a binding. The API server fills in the others.
#[derive(PartialEq)]
struct BoundSubject<'a> {
    kind: &'a str,
    namespace: &'a str,
    name: &'a str,
}

fn subjects(binding: &Value) -> Vec<BoundSubject<'_>> {
    let subjects = binding.list("subjects").iter();
    subjects
        .map(|subject| BoundSubject {
            kind: subject.text("kind"),
            namespace: subject.text("namespace"),
            name: subject.text("name"),
        })
        .collect()
}

/// Returns whether `permitted` covers all rules. Each is checked separately to stay within the comparison limit.
fn is_within(rules: &[PolicyRule], permitted: &[PolicyRule]) -> bool {
    rules.iter().all(|rule| uncovered(permitted, std::slice::from_ref(rule)).is_empty())
}

/// Returns the intersection of two rule sets. Rules that expand to too many permissions to compare are omitted.
fn intersection(current: &[PolicyRule], desired: &[PolicyRule]) -> Vec<PolicyRule> {
    // Check both directions: a wildcard rule covers narrower rules but is not covered by them.
    [(current, desired), (desired, current)]
        .into_iter()
        .flat_map(|(rules, other)| rules.iter().flat_map(|rule| covered_part(rule, other)))
        .collect()
}

/// Returns the part of a rule that `permitted` covers.
fn covered_part(rule: &PolicyRule, permitted: &[PolicyRule]) -> Vec<PolicyRule> {
    let missing = uncovered(permitted, std::slice::from_ref(rule));
    match missing.as_slice() {
        [] => vec![rule.clone()],
        [whole] if whole == rule => Vec::new(),
        _ => compact(&rule.break_down().filter(|single| !missing.contains(single)).collect::<Vec<_>>()),
    }
}

fn delete(object: &Value) -> Change {
    Change::Delete {
        api_version: object.text("apiVersion").to_owned(),
        kind: object.text("kind").to_owned(),
        key: key(object),
        uid: object.text("metadata.uid").to_owned(),
    }
}
