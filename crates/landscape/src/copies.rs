//! Renders the copies of objects for another API server, which gives each a new UID. `allot bootstrap` and a restore
//! both use it.
//!
//! References are replaced by value, which needs no list of fields. Labels and the data of Secrets keep their UIDs,
//! because the records of providers carry the ID of their Cluster, which does not change.

use std::collections::BTreeMap;
use std::fmt;

use allotment_api::names::EXPIRED;
use kube::ResourceExt;
use kube::api::{DynamicObject, ObjectMeta};
use serde_json::{Value, json};

/// The identity of an object on either API server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub group: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

/// The UID of each copy, by the UID of its original.
#[derive(Debug, Default)]
pub struct Uids {
    all: BTreeMap<String, Copy>,
}

#[derive(Debug)]
struct Copy {
    uid: String,
    /// Whether the original's UID is an ID wherever it is not an owner.
    keeps_id: bool,
}

impl Key {
    pub fn of(object: &DynamicObject) -> Self {
        let (group, kind) = kind_of(object);
        let namespace = object.namespace().unwrap_or_default();
        let name = object.name_any();
        Key { group: group.to_owned(), kind: kind.to_owned(), namespace, name }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.namespace.is_empty() { "" } else { "/" };
        write!(formatter, "{} {}{separator}{}", self.kind, self.namespace, self.name)
    }
}

/// Returns an object's API group and kind.
pub fn kind_of(object: &DynamicObject) -> (&str, &str) {
    let Some(types) = &object.types else { return ("", "") };
    (types.api_version.split_once('/').map_or("", |(group, _)| group), &types.kind)
}

impl Uids {
    /// Records a copy to which all references lead.
    pub fn insert(&mut self, original: String, copy: String) {
        self.all.insert(original, Copy { uid: copy, keeps_id: false });
    }

    /// Records a copy to which only owner references lead.
    pub(crate) fn insert_owner(&mut self, original: String, copy: String) {
        self.all.insert(original, Copy { uid: copy, keeps_id: true });
    }

    /// Returns the UID of an object's copy.
    pub fn copy_of(&self, original: &DynamicObject) -> Option<&str> {
        self.owner(original.metadata.uid.as_ref()?)
    }

    pub(crate) fn owner(&self, uid: &str) -> Option<&str> {
        self.all.get(uid).map(|copy| copy.uid.as_str())
    }

    fn reference(&self, uid: &str) -> Option<&str> {
        self.all.get(uid).filter(|copy| !copy.keeps_id).map(|copy| copy.uid.as_str())
    }

    /// Replaces each word of `text` that is the UID of an original, such as those in a JSON record.
    fn remap_words(&self, text: &str) -> String {
        let is_separator = |character: char| !character.is_ascii_alphanumeric() && character != '-';
        let mut remapped = String::with_capacity(text.len());
        for piece in text.split_inclusive(is_separator) {
            let word = piece.trim_end_matches(is_separator);
            remapped.push_str(self.reference(word).unwrap_or(word));
            remapped.push_str(&piece[word.len()..]);
        }
        remapped
    }
}

/// Replaces every string for which `find` has a new UID.
fn remap<'a>(value: &Value, find: &impl Fn(&str) -> Option<&'a str>) -> Value {
    match value {
        Value::String(text) => find(text).map_or_else(|| value.clone(), Value::from),
        Value::Array(items) => items.iter().map(|item| remap(item, find)).collect(),
        Value::Object(fields) => fields.iter().map(|(key, it)| (remap_key(key, find), remap(it, find))).collect(),
        other => other.clone(),
    }
}

/// Replaces the UIDs in a key of `managedFields`, such as `k:{"uid":"…"}`.
fn remap_key<'a>(key: &str, find: &impl Fn(&str) -> Option<&'a str>) -> String {
    let item = key.strip_prefix("k:").and_then(|item| serde_json::from_str::<Value>(item).ok());
    item.map_or_else(|| key.to_owned(), |item| format!("k:{}", remap(&item, find)))
}

/// Returns the object to create. It has no status and no owners yet.
pub fn render_content(original: &DynamicObject, uids: &Uids) -> DynamicObject {
    let remapped = original.annotations().iter().map(|(key, value)| (key.clone(), uids.remap_words(value)));
    let mut annotations: BTreeMap<_, _> = remapped.collect();

    // The copy starts at generation 1. Expired access must stay expired, and renewed access must not expire.
    let expired = annotations.remove(EXPIRED).and_then(|generation| generation.parse::<i64>().ok());
    if expired.is_some() && expired == original.metadata.generation {
        annotations.insert(EXPIRED.to_owned(), "1".to_owned());
    }

    let ObjectMeta { name, namespace, labels, finalizers, .. } = original.metadata.clone();
    let annotations = Some(annotations);
    let metadata = ObjectMeta { name, namespace, labels, annotations, finalizers, ..ObjectMeta::default() };
    let data = remap(&without_status(original), &|uid| uids.reference(uid));
    DynamicObject { types: original.types.clone(), metadata, data }
}

/// Returns all fields of an object but its type, metadata and status.
pub fn without_status(object: &DynamicObject) -> Value {
    let fields = object.data.as_object().into_iter().flatten().filter(|(key, _)| *key != "status");
    fields.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Returns the status for a copy with this generation. `Provisioned` in it keeps providers from replacing a cluster.
pub fn render_status(original: &DynamicObject, generation: i64, uids: &Uids) -> Option<Value> {
    let status = original.data.get("status").filter(|status| status.is_object())?;
    let mut status = remap(status, &|uid| uids.reference(uid));

    let restart = |observer: &mut Value| {
        if let Some(observed) = observer.get_mut("observedGeneration") {
            let is_current = observed.as_i64() == original.metadata.generation;
            *observed = json!(if is_current { generation } else { generation - 1 });
        }
    };
    restart(&mut status);
    status.get_mut("conditions").and_then(Value::as_array_mut).into_iter().flatten().for_each(restart);
    Some(status)
}

/// Returns the metadata that gives a copy its owners and field managers.
///
/// An owner without a copy is dropped, because the garbage collector would otherwise delete the object. With the original
/// field managers, a later server-side apply can remove the fields that it had set.
pub fn render_ownership(original: &DynamicObject, has_status: bool, uids: &Uids) -> Value {
    let owners: Vec<_> = original.owner_references().iter().filter(|owner| uids.owner(&owner.uid).is_some()).collect();
    let managers = original.managed_fields().iter();
    let managers: Vec<_> = managers.filter(|it| has_status || it.subresource.as_deref() != Some("status")).collect();
    remap(&json!({"ownerReferences": owners, "managedFields": managers}), &|uid| uids.owner(uid))
}
