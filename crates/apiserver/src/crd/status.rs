//! Computes a CRD's status: accepted names and the Established and Terminating conditions.
//!
//! Kubernetes sets these asynchronously from controllers. This server sets them in the CRD's own write, so the kind is
//! served as soon as the write returns.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::metadata_mut;
use allotment_store::Entry;

use super::spec;
use crate::registry::Kind;
use crate::server::Context;

/// The finalizer that blocks a CRD's deletion until its instances are deleted.
pub(crate) const CLEANUP_FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

/// The annotation that records API approval for a CRD in a protected Kubernetes group.
pub(super) const APPROVAL_ANNOTATION: &str = "api-approved.kubernetes.io";

/// The names used by the other kinds in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamesInUse {
    /// Plurals, singulars and short names.
    pub resources: BTreeSet<String>,
    /// Kinds and list kinds.
    pub kinds: BTreeSet<String>,
}

impl NamesInUse {
    /// Collects the names in `group` from built-in kinds and from the accepted names of the CRDs in `entries`, whether
    /// served or not. Skips the CRD named `exclude`.
    pub(crate) async fn in_group(cx: &Context, group: &str, exclude: &str, entries: &[Arc<Entry>]) -> Self {
        let mut names = NamesInUse::default();
        let registry = cx.tenant.registry();
        for kind in registry.kinds().filter(|kind| !kind.custom && kind.group == group) {
            names.add_kind(kind);
        }
        // CRDs are named PLURAL.GROUP, so those of other groups need no parsing.
        for entry in entries {
            let in_group = entry.name.split_once('.').is_some_and(|(_, own)| own == group);
            if !in_group || *entry.name == *exclude {
                continue;
            }
            if let Some(kind) = cx.tenant.compiled_kind(entry) {
                names.add_kind(&kind);
                continue;
            }
            cx.meter.spend(entry.body_len()).await;
            let crd = json::parse(&entry.body()).unwrap_or_default();
            if let Some(accepted) = crd.at(&["status", "acceptedNames"]).and_then(Value::as_object) {
                names.add_accepted(accepted);
            }
        }
        names
    }

    pub(crate) fn add_kind(&mut self, kind: &Kind) {
        self.resources.extend([kind.plural.clone(), kind.singular.clone()]);
        self.resources.extend(kind.short_names.iter().cloned());
        self.kinds.extend([kind.kind.clone(), kind.list_kind.clone()]);
    }

    fn add_accepted(&mut self, accepted: &Map) {
        let text = |name: &str| Some(spec::text(accepted, name)).filter(|text| !text.is_empty()).map(str::to_owned);
        self.resources.extend(["plural", "singular"].into_iter().filter_map(text));
        self.resources.extend(spec::strings(accepted, "shortNames").map(str::to_owned));
        self.kinds.extend(["kind", "listKind"].into_iter().filter_map(text));
    }
}

/// Returns whether the CRD's NamesAccepted condition is false.
pub(crate) fn has_name_conflict(crd: &Map) -> bool {
    spec::list(spec::map(crd, "status"), "conditions").iter().any(|condition| {
        let is = |name: &str, value: &str| condition.get(name).and_then(Value::as_str) == Some(value);
        is("type", "NamesAccepted") && is("status", "False")
    })
}

/// A CRD condition.
struct Condition {
    kind: &'static str,
    status: &'static str,
    reason: &'static str,
    message: String,
}

impl Condition {
    fn new(kind: &'static str, status: &'static str, reason: &'static str, message: impl Into<String>) -> Self {
        Condition { kind, status, reason, message: message.into() }
    }
}

/// Sets the accepted names and conditions of a CRD before it is stored. `now` is an RFC 3339 timestamp in whole
/// seconds. Returns whether the CRD is established.
pub fn establish(crd: &mut Map, others: &NamesInUse, now: &str) -> bool {
    let established_before = is_established(crd);
    let approval = Approval::from_crd(crd).condition();
    let requested = spec::names(crd).clone();
    let accepted = spec::map(spec::map(crd, "status"), "acceptedNames").clone();
    let (accepted, conflict) = accept(&requested, accepted, others);
    let accepted_all = conflict.is_none();
    let Some(status) = crd.object_mut("status") else { return false };
    status.insert("acceptedNames", accepted);
    let names = match conflict {
        Some((reason, message)) => Condition::new("NamesAccepted", "False", reason, message),
        None => Condition::new("NamesAccepted", "True", "NoConflicts", "no conflicts found"),
    };
    set_condition(status, names, now);
    if !established_before {
        let established = if accepted_all {
            let message = "the initial names have been accepted";
            Condition::new("Established", "True", "InitialNamesAccepted", message)
        } else {
            Condition::new("Established", "False", "NotAccepted", "not all names are accepted")
        };
        set_condition(status, established, now);
    }
    if let Some(condition) = approval {
        set_condition(status, condition, now);
    }
    established_before || accepted_all
}

/// Clears the fields that [`establish`] set, so a create response matches kube-apiserver's.
pub(crate) fn clear_observed_status(crd: &mut Map) {
    if let Some(status) = crd.object_mut("status") {
        status.insert("conditions", Value::Null);
        status
            .insert("acceptedNames", Map::from_iter(["plural", "kind"].map(|name| (name.to_owned(), Value::from("")))));
    }
}

/// Returns the accepted names and the last conflict, if any.
fn accept(requested: &Map, mut accepted: Map, others: &NamesInUse) -> (Map, Option<(&'static str, String)>) {
    let mut conflict = None;
    let single = [
        ("plural", "PluralConflict", &others.resources),
        ("singular", "SingularConflict", &others.resources),
        ("kind", "KindConflict", &others.kinds),
        ("listKind", "ListKindConflict", &others.kinds),
    ];
    for (index, (name, reason, used)) in single.into_iter().enumerate() {
        if index == 2 {
            conflict = accept_short_names(requested, &mut accepted, others).or(conflict);
        }
        let value = spec::text(requested, name);
        if value != spec::text(&accepted, name) && used.contains(value) {
            conflict = Some((reason, format!("\"{value}\" is already in use")));
        } else if !value.is_empty() {
            accepted.insert(name, value);
        }
    }
    copy_list(requested, &mut accepted, "categories");
    // These two fields are serialized even when empty.
    for name in ["plural", "kind"] {
        accepted.get_or_insert_with(name, || Value::from(""));
    }
    (accepted, conflict)
}

fn accept_short_names(requested: &Map, accepted: &mut Map, others: &NamesInUse) -> Option<(&'static str, String)> {
    let own: BTreeSet<&str> = spec::strings(accepted, "shortNames").collect();
    let taken: Vec<String> = spec::strings(requested, "shortNames")
        .filter(|name| !own.contains(name) && others.resources.contains(*name))
        .map(|name| format!("\"{name}\" is already in use"))
        .collect();
    match taken.len() {
        0 => {
            copy_list(requested, accepted, "shortNames");
            None
        }
        1 => Some(("ShortNamesConflict", taken.concat())),
        _ => Some(("ShortNamesConflict", format!("[{}]", taken.join(", ")))),
    }
}

fn copy_list(from: &Map, to: &mut Map, name: &str) {
    match from.get(name).filter(|_| !spec::list(from, name).is_empty()) {
        Some(list) => to.insert(name, list.clone()),
        None => to.remove(name),
    };
}

/// Returns whether the CRD is established, which means that its kind is served.
pub fn is_established(crd: &Map) -> bool {
    has_condition(crd, "Established")
}

/// Returns whether the CRD is terminating, which forbids new instances.
pub fn is_terminating(crd: &Map) -> bool {
    has_condition(crd, "Terminating")
}

fn has_condition(crd: &Map, kind: &str) -> bool {
    spec::list(spec::map(crd, "status"), "conditions").iter().any(|condition| {
        let is = |name: &str, value: &str| condition.get(name).and_then(Value::as_str) == Some(value);
        is("type", kind) && is("status", "True")
    })
}

/// Adds the cleanup finalizer and the Terminating condition. The caller sets `metadata.deletionTimestamp`.
pub(crate) fn begin_deletion(crd: &mut Map, now: &str) {
    if let Some(metadata) = metadata_mut(crd) {
        let finalizers = metadata.get_or_insert_with("finalizers", || Value::Array(Vec::new()));
        if let Value::Array(finalizers) = finalizers
            && !finalizers.iter().any(|name| name.as_str() == Some(CLEANUP_FINALIZER))
        {
            finalizers.push(CLEANUP_FINALIZER.into());
        }
    }
    let message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon";
    let condition = Condition::new("Terminating", "True", "InstanceDeletionPending", message);
    if let Some(status) = crd.object_mut("status") {
        set_condition(status, condition, now);
    }
}

/// Records in the Terminating condition that the CRD's instances are being deleted.
pub(crate) fn mark_deletion_in_progress(crd: &mut Map, now: &str) {
    let message = "CustomResource deletion is in progress";
    let condition = Condition::new("Terminating", "True", "InstanceDeletionInProgress", message);
    if let Some(status) = crd.object_mut("status") {
        set_condition(status, condition, now);
    }
}

/// Removes the cleanup finalizer after all instances are deleted.
pub fn finish_deletion(crd: &mut Map, now: &str) {
    if let Some(metadata) = metadata_mut(crd)
        && let Some(Value::Array(finalizers)) = metadata.get_mut("finalizers")
    {
        finalizers.retain(|name| name.as_str() != Some(CLEANUP_FINALIZER));
        if finalizers.is_empty() {
            metadata.remove("finalizers");
        }
    }
    let condition = Condition::new("Terminating", "False", "InstanceDeletionCompleted", "removed all instances");
    if let Some(status) = crd.object_mut("status") {
        set_condition(status, condition, now);
    }
}

/// Sets a condition. `lastTransitionTime` changes only if the status does.
fn set_condition(status: &mut Map, condition: Condition, now: &str) {
    let list = status.get_or_insert_with("conditions", || Value::Array(Vec::new()));
    if !matches!(list, Value::Array(_)) {
        *list = Value::Array(Vec::new());
    }
    let Value::Array(list) = list else { return };
    let same_kind = |value: &&mut Value| value.get("type").and_then(Value::as_str) == Some(condition.kind);
    let existing = list.iter_mut().find(same_kind);
    let since = existing
        .as_ref()
        .filter(|value| value.get("status").and_then(Value::as_str) == Some(condition.status))
        .and_then(|value| value.get("lastTransitionTime"))
        .map_or_else(|| Value::from(now), Value::clone);
    let mut value = Map::new();
    value.insert("type", condition.kind);
    value.insert("status", condition.status);
    value.insert("reason", condition.reason);
    value.insert("message", condition.message);
    value.insert("lastTransitionTime", since);
    match existing {
        Some(slot) => *slot = value.into(),
        None => list.push(value.into()),
    }
}

/// The API approval state of a CRD.
pub(super) enum Approval<'a> {
    /// The group is not protected.
    NotNeeded,
    /// The annotation is missing. Holds the error message.
    Missing(String),
    /// The annotation is the URL of the approval.
    Approved(&'a str),
    /// The annotation starts with `unapproved`.
    Bypassed(&'a str),
    /// The annotation is invalid. Holds its value and the error message.
    Malformed(&'a str, String),
}

impl<'a> Approval<'a> {
    /// Reads the state from the CRD's group and annotations.
    pub(super) fn from_crd(crd: &'a Map) -> Self {
        let group = spec::group(crd);
        let protected = ["k8s.io", "kubernetes.io"]
            .into_iter()
            .any(|domain| group == domain || group.strip_suffix(domain).is_some_and(|prefix| prefix.ends_with('.')));
        if !protected {
            return Approval::NotNeeded;
        }
        let annotations = spec::map(spec::map(crd, "metadata"), "annotations");
        let annotation = spec::text(annotations, APPROVAL_ANNOTATION);
        let needed = format!("protected groups must have approval annotation \"{APPROVAL_ANNOTATION}\"");
        let see = "see https://github.com/kubernetes/enhancements/pull/1111";
        if annotation.is_empty() {
            Approval::Missing(format!("{needed}, {see}"))
        } else if annotation.starts_with("unapproved") {
            Approval::Bypassed(annotation)
        } else if is_url(annotation) {
            Approval::Approved(annotation)
        } else {
            let detail = format!("{needed} with either a URL or a reason starting with \"unapproved\", {see}");
            Approval::Malformed(annotation, detail)
        }
    }

    /// Returns whether both are the same variant, ignoring their contents.
    pub(super) fn same_state(&self, other: &Approval<'_>) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }

    fn condition(&self) -> Option<Condition> {
        let kind = "KubernetesAPIApprovalPolicyConformant";
        match self {
            Approval::NotNeeded => None,
            Approval::Missing(reason) => Some(Condition::new(kind, "False", "MissingAnnotation", reason)),
            Approval::Approved(url) => {
                Some(Condition::new(kind, "True", "ApprovedAnnotation", format!("approved in {url}")))
            }
            Approval::Bypassed(reason) => {
                Some(Condition::new(kind, "False", "UnapprovedAnnotation", format!("not approved: \"{reason}\"")))
            }
            Approval::Malformed(_, reason) => Some(Condition::new(kind, "False", "InvalidAnnotation", reason)),
        }
    }
}

/// Returns whether `text` has a scheme and a host.
fn is_url(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once("://") else { return false };
    let host = rest.split(['/', '?', '#']).next().unwrap_or("");
    let plain = |character: char| character.is_ascii_alphanumeric() || "+-.".contains(character);
    scheme.starts_with(|first: char| first.is_ascii_alphabetic()) && scheme.chars().all(plain) && !host.is_empty()
}
