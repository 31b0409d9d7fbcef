//! An in-memory index of one tenant's owner references.
//!
//! It contains only objects that have owners. The garbage collector asks the store whether an owner exists.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use allotment_machinery::json::{Map, Value};
use allotment_store::{Entry, Resource};

/// The key of an object within a tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectKey {
    pub(super) resource: Resource,
    pub(super) namespace: Arc<str>,
    pub(super) name: Arc<str>,
}

impl ObjectKey {
    pub(super) fn from_entry(entry: &Entry) -> Self {
        ObjectKey {
            resource: entry.resource.clone(),
            namespace: Arc::clone(&entry.namespace),
            name: Arc::clone(&entry.name),
        }
    }
}

/// An owner reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) api_version: String,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) uid: Arc<str>,
    /// The value of `blockOwnerDeletion`.
    pub(super) blocks: bool,
}

/// Parses `ownerReferences` from an object's metadata.
pub(super) fn owners(metadata: &Map) -> Vec<Owner> {
    let list = metadata.get("ownerReferences").and_then(Value::as_array).unwrap_or_default();
    let text = |owner: &Value, field: &str| owner.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    list.iter()
        .map(|owner| Owner {
            api_version: text(owner, "apiVersion"),
            kind: text(owner, "kind"),
            name: text(owner, "name"),
            uid: Arc::from(text(owner, "uid")),
            blocks: owner.get("blockOwnerDeletion").and_then(Value::as_bool) == Some(true),
        })
        .collect()
}

/// Owner references, indexed by dependent and by owner UID. A reference takes about as much memory as its stored JSON,
/// so the shares of storage limit the index too.
#[derive(Debug, Default)]
pub(super) struct Graph {
    /// The owners of each dependent, from [`pack`].
    owners: BTreeMap<ObjectKey, Box<[u8]>>,
    /// Whether a dependent blocks an owner, by the hash of that owner's UID. `None` only marks the start of a range.
    /// A collision deletes nothing, because the garbage collector reads each dependent.
    dependents: BTreeMap<(u64, Option<Arc<ObjectKey>>), bool>,
}

impl Graph {
    pub(super) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    pub(super) fn has_owners(&self, key: &ObjectKey) -> bool {
        self.owners.contains_key(key)
    }

    /// Replaces an object's owners and returns the previous ones. An empty list removes the object.
    pub(super) fn set(&mut self, key: &ObjectKey, owners: Vec<Owner>) -> Vec<Owner> {
        let before = self.owners.remove(key).as_deref().map(unpack).unwrap_or_default();
        let dependent = Arc::new(key.clone());
        let link = |owner: &Owner| (hash(&owner.uid), Some(Arc::clone(&dependent)));
        for owner in &before {
            self.dependents.remove(&link(owner));
        }
        for owner in &owners {
            *self.dependents.entry(link(owner)).or_default() |= owner.blocks;
        }
        if !owners.is_empty() {
            self.owners.insert(key.clone(), pack(&owners));
        }
        before
    }

    /// Returns the dependents of the owner with this UID, in key order.
    pub(super) fn dependents(&self, uid: &str) -> Vec<ObjectKey> {
        self.links(uid).map(|(key, _)| key.clone()).collect()
    }

    /// Returns the references to the owners in an API version, each with its dependent.
    pub(super) fn references(&self, api_version: &str) -> Vec<(ObjectKey, Owner)> {
        let all =
            self.owners.iter().flat_map(|(key, owners)| unpack(owners).into_iter().map(move |owner| (key, owner)));
        let selected = all.filter(|(_, owner)| owner.api_version == api_version);
        selected.map(|(key, owner)| (key.clone(), owner)).collect()
    }

    /// Returns the dependents that block this owner's foreground deletion.
    pub(super) fn blocking(&self, uid: &str) -> Vec<ObjectKey> {
        self.links(uid).filter(|(_, blocks)| *blocks).map(|(key, _)| key.clone()).collect()
    }

    fn links(&self, uid: &str) -> impl Iterator<Item = (&ObjectKey, bool)> {
        let owner = hash(uid);
        let own = self.dependents.range((owner, None)..).take_while(move |((found, _), _)| *found == owner);
        own.filter_map(|((_, key), blocks)| Some((key.as_deref()?, *blocks)))
    }
}

fn hash(uid: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(uid)
}

/// Encodes owners as JSON without field names.
fn pack(owners: &[Owner]) -> Box<[u8]> {
    let rows: Vec<_> = owners.iter().map(|it| (&it.api_version, &it.kind, &it.name, &*it.uid, it.blocks)).collect();
    serde_json::to_vec(&rows).unwrap_or_default().into()
}

fn unpack(packed: &[u8]) -> Vec<Owner> {
    let rows: Vec<(String, String, String, String, bool)> = serde_json::from_slice(packed).unwrap_or_default();
    rows.into_iter()
        .map(|(api_version, kind, name, uid, blocks)| Owner { api_version, kind, name, uid: uid.into(), blocks })
        .collect()
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    fn key(name: &str) -> ObjectKey {
        ObjectKey { resource: Resource::new("configmaps", ""), namespace: Arc::from("n"), name: Arc::from(name) }
    }

    fn owned_by(owners: &[(&str, bool)]) -> Vec<Owner> {
        let list = owners.iter().map(|(uid, blocks)| json!({"uid": (*uid), "blockOwnerDeletion": (*blocks)}));
        let metadata = json!({"ownerReferences": (list.collect::<Vec<_>>())});
        super::owners(metadata.as_object().expect("an object"))
    }

    #[test]
    fn finds_dependents_by_owner_uid() {
        let mut graph = Graph::default();
        graph.set(&key("a"), owned_by(&[("1", true), ("2", false)]));
        graph.set(&key("b"), owned_by(&[("1", false)]));
        assert_eq!(graph.dependents("1"), [key("a"), key("b")]);
        assert_eq!(graph.blocking("1"), [key("a")]);
        let before = graph.set(&key("a"), owned_by(&[("2", true)]));
        assert_eq!(before.len(), 2);
        assert_eq!(graph.dependents("1"), [key("b")]);
        assert_eq!(graph.blocking("2"), [key("a")]);
        graph.set(&key("a"), Vec::new());
        graph.set(&key("b"), Vec::new());
        assert!(graph.is_empty() && graph.dependents.is_empty());
    }
}
