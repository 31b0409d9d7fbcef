//! Renders the copies of objects, and compares them with their originals.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{EXPIRED, LIVE_IN};
use allotment_controllers::MOVED_FROM;
use kube::ResourceExt;
use kube::api::{DynamicObject, ObjectMeta};
use serde_json::{Value, json};

use crate::plan::{ACCESS, CLUSTER, GRANT, Key, REQUEST, kind_of};

/// The schema's limit on a Cluster's `status.leftovers`. One entry already makes the controllers remove all of them.
const MAX_LEFTOVERS: usize = 1000;

/// The UID of each copy, by the UID of its original.
#[derive(Debug, Default)]
pub(crate) struct Uids(BTreeMap<String, String>);

impl Uids {
    pub(crate) fn of(copies: &[DynamicObject]) -> Self {
        Uids(copies.iter().filter_map(|copy| Some((moved_from(copy)?.to_owned(), copy.uid()?))).collect())
    }

    pub(crate) fn insert(&mut self, original: &DynamicObject, copy: &DynamicObject) {
        self.0.extend(original.uid().zip(copy.uid()));
    }

    /// Returns the UID of an object's copy.
    pub(crate) fn copy_of(&self, original: &DynamicObject) -> Option<&str> {
        self.0.get(original.metadata.uid.as_ref()?).map(String::as_str)
    }

    /// Replaces every string that is the UID of an original.
    fn remap(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => json!(self.0.get(text).unwrap_or(text)),
            Value::Array(items) => items.iter().map(|item| self.remap(item)).collect(),
            Value::Object(fields) => fields.iter().map(|(key, it)| (self.remap_key(key), self.remap(it))).collect(),
            other => other.clone(),
        }
    }

    /// Replaces the UIDs in a key of `managedFields`, such as `k:{"uid":"…"}`.
    fn remap_key(&self, key: &str) -> String {
        let item = key.strip_prefix("k:").and_then(|item| serde_json::from_str::<Value>(item).ok());
        item.map_or_else(|| key.to_owned(), |item| format!("k:{}", self.remap(&item)))
    }
}

/// Returns the UID of the object that this one is a copy of.
pub(crate) fn moved_from(object: &DynamicObject) -> Option<&str> {
    object.annotations().get(MOVED_FROM).map(String::as_str)
}

/// Returns the object to create. It has no status and no owners yet.
///
/// Labels keep their UIDs: providers' records carry the ID of their Cluster, which does not change.
pub(crate) fn render_copy(original: &DynamicObject, uids: &Uids) -> DynamicObject {
    let remapped = |(key, value): (&String, &String)| (key.clone(), uids.0.get(value).unwrap_or(value).clone());
    let mut annotations: BTreeMap<_, _> = original.annotations().iter().map(remapped).collect();
    annotations.insert(MOVED_FROM.to_owned(), original.uid().unwrap_or_default());
    // The copy starts at generation 1. Expired access must stay expired, and renewed access must not expire.
    let expired = annotations.remove(EXPIRED).and_then(|generation| generation.parse::<i64>().ok());
    if expired.is_some() && expired == original.metadata.generation {
        annotations.insert(EXPIRED.to_owned(), "1".to_owned());
    }
    let ObjectMeta { name, namespace, labels, finalizers, .. } = original.metadata.clone();
    let annotations = Some(annotations);
    let metadata = ObjectMeta { name, namespace, labels, annotations, finalizers, ..ObjectMeta::default() };
    DynamicObject { types: original.types.clone(), metadata, data: uids.remap(&without_status(original)) }
}

fn without_status(object: &DynamicObject) -> Value {
    let fields = object.data.as_object().into_iter().flatten().filter(|(key, _)| *key != "status");
    fields.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Returns the copy's status, if it needs one. `Provisioned` in it keeps providers from replacing a cluster.
///
/// An AccessRequest gets none, because its credentials are issued again. Its Cluster lists the old identity as a
/// leftover, which the controllers then remove.
pub(crate) fn render_status(original: &DynamicObject, all: &[DynamicObject], uids: &Uids) -> Option<Value> {
    let status = original.data.get("status").filter(|status| status.is_object() && kind_of(original) != ACCESS)?;
    let mut status = uids.remap(status);
    let restart_generation = |observed: &mut Value| {
        if let Some(generation) = observed.get_mut("observedGeneration") {
            *generation = json!(i64::from(generation.as_i64() == original.metadata.generation));
        }
    };
    restart_generation(&mut status);
    status.get_mut("conditions").and_then(Value::as_array_mut).into_iter().flatten().for_each(restart_generation);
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
///
/// An owner that does not move is dropped, because the garbage collector would otherwise delete the copy. With the
/// original field managers, a later server-side apply can remove the fields that it set before the move.
pub(crate) fn render_ownership(original: &DynamicObject, uids: &Uids) -> Value {
    let owners: Vec<_> = original.owner_references().iter().filter(|owner| uids.0.contains_key(&owner.uid)).collect();
    let has_status = kind_of(original) != ACCESS;
    let managers = original.managed_fields().iter();
    let managers: Vec<_> = managers.filter(|it| has_status || it.subresource.as_deref() != Some("status")).collect();
    json!({"metadata": uids.remap(&json!({"ownerReferences": owners, "managedFields": managers}))})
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
    let uids = Uids::of(copies);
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
