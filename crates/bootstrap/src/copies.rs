//! Renders the copies of objects, and compares them with their originals.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::LIVE_IN;
use allotment_controllers::MOVED_FROM;
use allotment_landscape::copies::{self, Key, Uids, kind_of, without_status};
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use crate::plan::{ACCESS, CLUSTER, GRANT, REQUEST};

/// The schema's limit on a Cluster's `status.leftovers`. One entry already makes the controllers remove all of them.
const MAX_LEFTOVERS: usize = 1000;

/// Returns the UIDs of these copies.
pub(crate) fn uids_of(copies: &[DynamicObject]) -> Uids {
    let mut uids = Uids::default();
    for copy in copies {
        if let Some((original, uid)) = moved_from(copy).zip(copy.uid()) {
            uids.insert(original.to_owned(), uid);
        }
    }
    uids
}

/// Returns the UID of the object that this one is a copy of.
pub(crate) fn moved_from(object: &DynamicObject) -> Option<&str> {
    object.annotations().get(MOVED_FROM).map(String::as_str)
}

/// Returns the object to create. It has no status and no owners yet.
pub(crate) fn render_copy(original: &DynamicObject, uids: &Uids) -> DynamicObject {
    let mut copy = copies::render_content(original, uids);
    copy.annotations_mut().insert(MOVED_FROM.to_owned(), original.uid().unwrap_or_default());
    copy
}

/// Returns the copy's status, if it needs one.
///
/// An AccessRequest gets none, because its credentials are issued again. Its Cluster lists the old identity as a
/// leftover, which the controllers then remove.
pub(crate) fn render_status(original: &DynamicObject, all: &[DynamicObject], uids: &Uids) -> Option<Value> {
    if kind_of(original) == ACCESS {
        return None;
    }

    let mut status = copies::render_status(original, 1, uids)?;
    if kind_of(original) == CLUSTER {
        let is_live = |access: &&DynamicObject| {
            kind_of(access) == ACCESS && access.annotations().get(LIVE_IN) == original.metadata.uid.as_ref()
        };
        let replaced = all.iter().filter(is_live).map(|access| {
            let Key { namespace, name, .. } = Key::of(access);
            json!({"accessRequest": format!("{namespace}/{name}"), "uid": access.uid()})
        });
        let listed = status["leftovers"].as_array().into_iter().flatten().cloned();
        let leftovers: Vec<Value> = listed.chain(replaced).take(MAX_LEFTOVERS).collect();
        if !leftovers.is_empty() {
            status["leftovers"] = json!(leftovers);
        }
    }
    Some(status)
}

/// Returns the merge patch that gives a copy its owners and field managers.
pub(crate) fn render_ownership(original: &DynamicObject, uids: &Uids) -> Value {
    json!({"metadata": copies::render_ownership(original, kind_of(original) != ACCESS, uids)})
}

/// A reason not to complete the move.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Difference {
    #[error("{0} has no copy")]
    Missing(Key),
    #[error("{0} exists only on the platform Cluster; delete it there")]
    Extra(Key),
    #[error("the copy of {0} differs from it; check whether a webhook on the platform Cluster modifies it")]
    Modified(Key),
    #[error("{0} is bound to another Cluster or prefix")]
    Binding(Key),
}

/// Compares the objects of the bootstrap server with those of the platform Cluster.
pub(crate) fn compare(originals: &[DynamicObject], copies: &[DynamicObject]) -> Vec<Difference> {
    let uids = uids_of(copies);
    let mut unmatched = by_key(copies);
    let mut differences = Vec::new();
    for original in originals {
        let key = Key::of(original);
        let expected = render_copy(original, &uids);
        match unmatched.remove(&key).filter(|copy| moved_from(copy) == moved_from(&expected)) {
            None => differences.push(Difference::Missing(key)),
            Some(copy) if !is_intact(copy, &expected) => differences.push(Difference::Modified(key)),
            Some(_) => {}
        }
    }
    differences.extend(unmatched.into_keys().map(Difference::Extra));
    let before = bindings(originals);
    let after = bindings(copies);
    let changed: BTreeSet<&Key> = before.symmetric_difference(&after).map(|(request, ..)| request).collect();
    differences.extend(changed.into_iter().cloned().map(Difference::Binding));
    differences
}

fn is_intact(copy: &DynamicObject, expected: &DynamicObject) -> bool {
    let contains = |all: &BTreeMap<String, String>, part: &BTreeMap<String, String>| {
        part.iter().all(|(key, value)| all.get(key) == Some(value))
    };
    without_status(copy) == expected.data
        && copy.metadata.deletion_timestamp.is_none()
        && copy.finalizers() == expected.finalizers()
        && contains(copy.labels(), expected.labels())
        && contains(copy.annotations(), expected.annotations())
}

fn by_key(objects: &[DynamicObject]) -> BTreeMap<Key, &DynamicObject> {
    objects.iter().map(|object| (Key::of(object), object)).collect()
}

/// Returns the request, Cluster and prefix of each valid Grant: its UIDs resolve, and the Cluster lists the tenant.
fn bindings(objects: &[DynamicObject]) -> BTreeSet<(Key, Key, &str)> {
    let by_uid: BTreeMap<_, _> = objects.iter().filter_map(|it| Some((it.metadata.uid.as_deref()?, it))).collect();
    let find = |uid: &Value, kind| by_uid.get(uid.as_str()?).copied().filter(|object| kind_of(object) == kind);
    let grants = objects.iter().filter(|object| kind_of(object) == GRANT).map(|grant| &grant.data["spec"]);
    let valid = grants.filter_map(|grant| {
        let request = find(&grant["requestUID"], REQUEST)?;
        let cluster = find(&grant["clusterRef"]["uid"], CLUSTER)?;
        let tenants = cluster.data["spec"]["tenants"].as_array()?;
        let tenant = tenants.iter().find(|tenant| tenant["requestUID"] == grant["requestUID"])?;
        Some((Key::of(request), Key::of(cluster), tenant["prefix"].as_str().unwrap_or_default()))
    });
    valid.collect()
}
