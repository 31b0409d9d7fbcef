//! Reads the inputs of a decision from the store, and parses each version of an object once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_machinery::json::{self, Value};
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Entry, Resource, Revision, Tenant};
use allotment_workloads::{Controller, Kind, Object, Related};

use crate::controllers::client::{Client, ReconcileError};
use crate::controllers::graph::ObjectKey;
use crate::lru::LruCache;

/// Maximum memory of the parsed objects of all tenants.
const MAX_CACHE_BYTES: usize = 64 << 20;
/// The cost of listing an object and considering it in a decision, for the CPU meter.
pub(super) const STEPS_PER_OBJECT: usize = 400;

/// The inputs of one decision.
pub(super) struct Inputs {
    pub(super) object: Object,
    pub(super) related: BTreeMap<Kind, Vec<Object>>,
}

/// The objects of one kind in one namespace, sorted by name.
type Collection = Arc<[Parsed]>;
type CollectionKey = (Tenant, Kind, Arc<str>);

/// The recently read collections.
#[derive(Debug)]
pub(super) struct ParseCache(Mutex<LruCache<CollectionKey, Collection>>);

#[derive(Clone, Debug)]
struct Parsed {
    name: Arc<str>,
    revision: Revision,
    object: Object,
    bytes: usize,
}

impl Default for ParseCache {
    fn default() -> Self {
        ParseCache(Mutex::new(LruCache::new(MAX_CACHE_BYTES)))
    }
}

pub(super) fn resource(kind: Kind) -> Resource {
    Resource::new(kind.plural(), kind.group())
}

impl ParseCache {
    /// Returns `None` if the object does not exist.
    pub(super) async fn read(
        &self,
        client: &Client,
        controller: &Controller,
        key: &ObjectKey,
    ) -> Result<Option<Inputs>, ReconcileError> {
        let Some(entry) = client.entry(key).await? else { return Ok(None) };
        let (object, mut related) = (parse(&entry), BTreeMap::new());
        for relation in controller.related {
            if matches!(relation, Related::ReadIf(_, is_needed) if !is_needed(&object)) {
                continue;
            }
            let kind = relation.kind();
            let namespace = if kind.is_namespaced() { key.namespace.clone() } else { "".into() };
            let objects = if let Related::SameName(_) = relation {
                let entry =
                    client.entry(&ObjectKey { resource: resource(kind), namespace, name: key.name.clone() }).await?;
                client.context().meter.spend(entry.as_ref().map_or(0, |entry| entry.body_len())).await;
                entry.iter().map(|entry| parse(entry)).collect()
            } else {
                self.list(client, kind, namespace).await?
            };
            related.insert(kind, objects);
        }
        // The object must hold for all the lists. A deleted owner could otherwise adopt the Pods that it has orphaned.
        match client.entry(key).await? {
            Some(current) if current.revision == entry.revision => Ok(Some(Inputs { object, related })),
            _ => Err(ReconcileError::Conflict),
        }
    }

    pub(super) fn evict_unused(&self) {
        self.0.lock().ignore_poison().evict_unused();
    }

    pub(super) async fn list(
        &self,
        client: &Client,
        kind: Kind,
        namespace: Arc<str>,
    ) -> Result<Vec<Object>, ReconcileError> {
        let (entries, _) = client.list(&resource(kind), Some(&namespace).filter(|it| !it.is_empty()), 0).await?;
        let key = (client.tenant().tenant.clone(), kind, namespace);
        let cached = self.0.lock().ignore_poison().get(&key).unwrap_or_default();
        let meter = &client.context().meter;
        meter.spend(entries.len() * STEPS_PER_OBJECT).await;
        let (mut collection, mut is_changed) = (Vec::with_capacity(entries.len()), cached.len() != entries.len());
        let mut known = cached.iter().peekable();
        for entry in &entries {
            while known.next_if(|parsed| parsed.name < entry.name).is_some() {}
            match known.next_if(|parsed| parsed.name == entry.name && parsed.revision == entry.revision) {
                Some(parsed) => collection.push(parsed.clone()),
                None => {
                    meter.spend(entry.body_len()).await;
                    let object = parse(entry);
                    let bytes = size_of::<Parsed>() + heap_size(&object);
                    collection.push(Parsed { name: entry.name.clone(), revision: entry.revision, object, bytes });
                    is_changed = true;
                }
            }
        }
        let objects = collection.iter().map(|parsed| parsed.object.clone()).collect();
        if is_changed {
            let bytes = size_of_val(&key) + collection.iter().map(|parsed| parsed.bytes).sum::<usize>();
            self.0.lock().ignore_poison().insert(key, collection.into(), bytes);
        }
        Ok(objects)
    }
}

pub(super) fn parse(entry: &Entry) -> Object {
    Object::new(json::parse(&entry.body()).unwrap_or_default())
}

fn heap_size(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(|item| size_of::<Value>() + heap_size(item)).sum(),
        Value::Object(map) => {
            map.iter().map(|(key, it)| size_of::<(String, Value)>() + key.len() + heap_size(it)).sum()
        }
        _ => 0,
    }
}
