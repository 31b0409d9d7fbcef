//! Computes an AccessRequest's desired objects in the target cluster, and the changes that produce them.
//!
//! Revocations are planned separately from grants and applied first. A role that both loses and gains permissions is
//! narrowed to the intersection, then widened in a later step. The identity therefore never has a permission that is in
//! neither the old nor the new spec, and a blocked grant never blocks a revocation.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names;
use allotment_api::requests::AccessRequest;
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
#[doc(hidden)]
pub const OBJECT_PREFIX: &str = "access-";

/// The end of a ServiceAccount's epoch while it loses permissions.
const LOWERING: &str = "-lowering";

/// Returns the name shared by all of an AccessRequest's objects in the target cluster.
pub(crate) fn object_name(uid: &str) -> String {
    format!("{OBJECT_PREFIX}{uid}")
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
    let requested = request.spec.permissions.iter().filter_map(|permission| permission.namespace.clone());
    requested.chain([names::ACCESS_NAMESPACE.to_owned()]).collect()
}

/// Returns a requested namespace that does not exist and must not be created.
pub(crate) fn missing_namespace(request: &AccessRequest, allowed: &Allowed, state: &RemoteState) -> Option<String> {
    let can_create = |namespace: &str| allowed.dedicated || owns(&allowed.prefix, namespace);
    let requested = request.spec.permissions.iter().filter_map(|permission| permission.namespace.as_ref());
    requested.filter(|name| !state.namespaces.contains(*name)).find(|name| !can_create(name)).cloned()
}

/// Returns the desired objects, excluding namespaces.
pub(crate) fn desired(request: &AccessRequest, uid: &str, subject: Subject<'_>) -> Vec<Value> {
    let name = object_name(uid);
    let labels = json!({ names::ACCESS_REQUEST: uid });
    let metadata = |namespace: Option<&str>| match namespace {
        Some(namespace) => json!({ "name": name, "namespace": namespace, "labels": labels }),
        None => json!({ "name": name, "labels": labels }),
    };
    let account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata(Some(names::ACCESS_NAMESPACE)),
    });
    let (mut objects, subject) = match subject {
        Subject::ServiceAccount => {
            (vec![account], json!({ "kind": "ServiceAccount", "name": name, "namespace": names::ACCESS_NAMESPACE }))
        }
        Subject::Personal(_) => {
            let group = super::personal::group(uid);
            (vec![account], json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": group }))
        }
        Subject::User(user) => {
            (Vec::new(), json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user.name }))
        }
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
        account["metadata"]["annotations"][names::ACCESS_USERS] = users.into();
    }
    let current: BTreeMap<ObjectId<'_>, &Value> =
        state.objects.iter().map(|object| (object_id(object), object)).collect();
    let desired_ids: BTreeSet<ObjectId<'_>> = desired.iter().map(object_id).collect();

    let mut obsolete: Vec<&Value> =
        current.iter().filter(|(key, _)| !desired_ids.contains(*key)).map(|(_, object)| *object).collect();
    let (mut narrowed, mut widened, mut created) = (Vec::new(), Vec::new(), Vec::new());
    for object in &desired {
        match current.get(&object_id(object)) {
            // A recreated account must not return to an epoch that has ended.
            None if is_account(object) && generation > 1 => created.push(with_epoch(object, generation.to_string())),
            None => created.push(object.clone()),
            Some(existing) if is_up_to_date(existing, object) => {}
            // A binding's `roleRef` is immutable, so re-create the binding.
            Some(existing) if is_binding(object) => {
                obsolete.push(existing);
                created.push(object.clone());
            }
            Some(existing) => {
                let mut applied = object.clone();
                for field in ["uid", "resourceVersion"] {
                    applied["metadata"][field] = existing["metadata"][field].clone();
                }
                let (old_rules, new_rules) = (rules(existing), rules(object));
                if is_within(&old_rules, &new_rules) {
                    widened.push(applied);
                } else {
                    if !is_within(&new_rules, &old_rules) {
                        applied["rules"] = intersection(&old_rules, &new_rules)
                            .iter()
                            .map(to_api_rule)
                            .map(|rule| to_value(&rule))
                            .collect();
                    }
                    narrowed.push(applied);
                }
            }
        }
    }
    obsolete.sort_by_key(|object| !is_binding(object));
    let loses_rules = !narrowed.is_empty() || obsolete.iter().any(|object| !rules(object).is_empty());
    let account = desired.iter().find(|object| is_account(object));
    let account = account.and_then(|account| Some((account, *current.get(&object_id(account))?)));
    let account_change = account.and_then(|(account, existing)| {
        let is_lowering = epoch(existing).is_some_and(|epoch| epoch.ends_with(LOWERING));
        // The first change records the loss across a crash. The second ends what was obtained in between.
        let next_epoch = match (is_lowering, loses_rules) {
            (false, true) if !is_applied => Some(format!("{generation}{LOWERING}")),
            (true, false) => Some(generation.to_string()),
            _ => None,
        };
        update_account(account, existing, next_epoch)
    });
    let losses = obsolete.into_iter().map(delete).chain(narrowed.into_iter().map(Change::Apply));
    let needed = |name: &String| match subject {
        Subject::ServiceAccount | Subject::Personal(_) => true,
        Subject::User(_) => request.spec.permissions.iter().any(|requested| requested.namespace.as_ref() == Some(name)),
    };
    let namespaces = namespaces(request).into_iter().filter(|name| !state.namespaces.contains(name)).filter(needed);
    let new_namespaces = namespaces.map(|name| {
        let labels = match name.as_str() {
            names::ACCESS_NAMESPACE => json!({}),
            _ => json!({ names::ACCESS_REQUEST: uid }),
        };
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } })
    });
    let additions = new_namespaces.map(Change::Create).chain(widened.into_iter().map(Change::Apply));
    Changes {
        revocations: account_change.into_iter().chain(losses).collect(),
        grants: additions.chain(created.into_iter().map(Change::Create)).collect(),
    }
}

/// Returns the write that gives an account a new epoch, or the desired list of users.
fn update_account(desired: &Value, existing: &Value, next_epoch: Option<String>) -> Option<Change> {
    let users = users_of(desired);
    if next_epoch.is_none() && users == users_of(existing) {
        return None;
    }
    // An apply removes the epoch if it omits it, but not a list that the account was created with.
    let mut account = match next_epoch.or(epoch(existing).map(str::to_owned)) {
        Some(epoch) => with_epoch(desired, epoch),
        None => desired.clone(),
    };
    if users != users_of(existing) {
        account["metadata"]["annotations"][names::ACCESS_USERS] = users.into();
    }
    account["metadata"]["uid"] = existing["metadata"]["uid"].clone();
    Some(Change::Apply(account))
}

fn users_of(account: &Value) -> &str {
    account["metadata"]["annotations"][names::ACCESS_USERS].as_str().unwrap_or_default()
}

/// Returns the deletions for all objects. The ServiceAccount comes first, which invalidates its tokens immediately.
pub(crate) fn removal(state: &RemoteState) -> Vec<Change> {
    let mut objects: Vec<&Value> = state.objects.iter().collect();
    objects.sort_by_key(|object| (object["kind"] != "ServiceAccount", !is_binding(object)));
    objects.into_iter().map(delete).collect()
}

/// Returns the ServiceAccount's UID, if it exists.
pub(crate) fn identity<'a>(uid: &str, state: &'a RemoteState) -> Option<&'a str> {
    let desired = service_account(uid);
    let account = state.objects.iter().find(|object| object["kind"] == "ServiceAccount" && key(object) == desired)?;
    account["metadata"]["uid"].as_str()
}

/// Returns the user that is the only subject of every binding, if there is one.
pub(crate) fn sole_user(state: &RemoteState) -> Option<String> {
    let subjects = state.objects.iter().filter(|object| is_binding(object)).map(|binding| &binding["subjects"]);
    let names = subjects.map(|subjects| match subjects.as_array().map(Vec::as_slice) {
        Some([subject]) if subject["kind"] == "User" => subject["name"].as_str(),
        _ => None,
    });
    let names: BTreeSet<Option<&str>> = names.collect();
    match names.iter().collect::<Vec<_>>().as_slice() {
        [Some(name)] => Some((*name).to_owned()),
        _ => None,
    }
}

type ObjectId<'a> = (&'a str, ObjectKey);

fn key(object: &Value) -> ObjectKey {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    ObjectKey::new(text("namespace"), text("name"))
}

fn object_id(object: &Value) -> ObjectId<'_> {
    (object["kind"].as_str().unwrap_or_default(), key(object))
}

fn is_account(object: &Value) -> bool {
    object["kind"] == "ServiceAccount"
}

fn epoch(account: &Value) -> Option<&str> {
    account["metadata"]["annotations"][names::ACCESS_EPOCH].as_str()
}

fn with_epoch(account: &Value, epoch: String) -> Value {
    let mut account = account.clone();
    account["metadata"]["annotations"][names::ACCESS_EPOCH] = epoch.into();
    account
}

fn is_binding(object: &Value) -> bool {
    matches!(object["kind"].as_str(), Some("RoleBinding" | "ClusterRoleBinding"))
}

fn rules(object: &Value) -> Vec<PolicyRule> {
    let rules: Vec<ApiRule> = serde_json::from_value(object["rules"].clone()).unwrap_or_default();
    rules.iter().map(rule).collect()
}

fn is_up_to_date(existing: &Value, desired: &Value) -> bool {
    match desired["kind"].as_str() {
        Some("Role" | "ClusterRole") => rules(existing) == rules(desired),
        Some("RoleBinding" | "ClusterRoleBinding") => {
            let subject = |object: &Value| {
                let list = object["subjects"].as_array().cloned().unwrap_or_default();
                let string_field =
                    |subject: &Value, field: &str| subject[field].as_str().unwrap_or_default().to_owned();
                list.iter()
                    .map(|subject| {
                        (
                            string_field(subject, "kind"),
                            string_field(subject, "namespace"),
                            string_field(subject, "name"),
                        )
                    })
                    .collect::<Vec<_>>()
            };
            existing["roleRef"] == desired["roleRef"] && subject(existing) == subject(desired)
        }
        _ => true,
    }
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
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Change::Delete {
        api_version: text(&object["apiVersion"]),
        kind: text(&object["kind"]),
        key: key(object),
        uid: text(&object["metadata"]["uid"]),
    }
}
