//! Reads the inputs of a decision from the store. It parses only those that the decision asks for, within the cluster's
//! share of memory (docs/adr/shares.md#memory-of-controllers).

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_machinery::json;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Entry, Resource, Revision, Tenant};
use allotment_workloads::{Controller, Inputs, Kind, Object, Related, heap_size};

use crate::controllers::client::{Client, ReconcileError};
use crate::controllers::graph::ObjectKey;
use crate::lru::LruCache;
use crate::server::INLINE_STEPS;

/// Maximum memory of the parsed objects that stay between reconciles, for all tenants.
const MAX_CACHE_BYTES: usize = 64 << 20;
/// The bytes that a decision parses before it offers the CPU to others, and starts again.
const MAX_TURN_BYTES: usize = 4 << 20;
/// The cost of listing an object and considering it in a decision, for the CPU meter.
pub(super) const STEPS_PER_OBJECT: usize = 400;
/// An object counts this many times, because a reconcile edits a copy.
pub(super) const COPIES: usize = 2;

/// The recently parsed objects of each kind and namespace, sorted by name.
#[derive(Debug)]
pub(super) struct ParseCache(Mutex<LruCache<CacheKey, Arc<[Parsed]>>>);

type CacheKey = (Tenant, Kind, Arc<str>, Form);

/// The inputs of one decision.
pub(super) struct StoredInputs<'a> {
    client: &'a Client,
    cache: &'a ParseCache,
    collections: BTreeMap<Kind, Collection>,
    /// The memory of the inputs, and that which the current turn of the decision has reserved.
    bytes: Cell<usize>,
    reserved: Cell<usize>,
    /// The bytes that the current turn may still parse.
    allowance: Cell<usize>,
    interruption: Cell<Option<Interruption>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Summary,
    Whole,
}

#[derive(Clone, Copy)]
enum Interruption {
    TurnEnded,
    ExceededShare,
}

/// Objects of one kind, sorted by name.
struct Collection {
    /// The namespace, if these are all of its objects. Only then are they cached.
    namespace: Option<Arc<str>>,
    slots: Vec<Slot>,
    /// For each form, whether the cache lacked an object.
    has_misses: [Cell<bool>; 2],
}

struct Slot {
    entry: Arc<Entry>,
    forms: [OnceCell<Parsed>; 2],
}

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

impl ParseCache {
    pub(super) fn evict_unused(&self) {
        self.0.lock().ignore_poison().evict_unused();
    }
}

impl<'a> StoredInputs<'a> {
    pub(super) fn new(client: &'a Client, cache: &'a ParseCache) -> Self {
        let (collections, bytes, reserved, allowance, interruption) = Default::default();
        StoredInputs { client, cache, collections, bytes, reserved, allowance, interruption }
    }

    /// Lists an object's related kinds. Returns the object, or `None` if it does not exist.
    pub(super) async fn read(
        &mut self,
        controller: &Controller,
        key: &ObjectKey,
    ) -> Result<Option<Object>, ReconcileError> {
        let client = self.client;
        let Some(entry) = client.entry(key).await? else { return Ok(None) };
        let object = parse(&entry);
        self.charge(&self.bytes, COPIES * heap_size(&object)).ok_or(ReconcileError::ExceededShare)?;
        for relation in controller.related {
            let kind = relation.kind();
            let namespace = if kind.is_namespaced() { key.namespace.clone() } else { "".into() };
            match relation {
                Related::ReadIf(_, is_needed) if !is_needed(&object) => {}
                Related::SameName(_) => {
                    let key = ObjectKey { resource: resource(kind), namespace, name: key.name.clone() };
                    let entry = client.entry(&key).await?;
                    self.insert(kind, None, Vec::from_iter(entry))?;
                }
                _ => self.list(kind, namespace).await?,
            }
        }
        // The object must hold for all the lists. A deleted owner could otherwise adopt the Pods that it has orphaned.
        match client.entry(key).await? {
            Some(current) if current.revision == entry.revision => Ok(Some(object)),
            _ => Err(ReconcileError::Conflict),
        }
    }

    pub(super) async fn list(&mut self, kind: Kind, namespace: Arc<str>) -> Result<(), ReconcileError> {
        let client = self.client;
        let (entries, _) = client.list(&resource(kind), Some(&namespace).filter(|it| !it.is_empty()), 0).await?;
        client.context().meter.spend(entries.len() * STEPS_PER_OBJECT).await;
        self.insert(kind, Some(namespace), entries)
    }

    /// Returns the number of listed objects.
    pub(super) fn count(&self) -> usize {
        self.collections.values().map(|collection| collection.slots.len()).sum()
    }

    /// Repeats a pure function until it has got everything that it asked for.
    pub(super) async fn evaluate<T>(self, function: impl Fn(&Self) -> T) -> Result<T, ReconcileError> {
        let meter = &self.client.context().meter;
        self.allowance.set(INLINE_STEPS);
        let result = loop {
            self.reserved.set(0);
            match (function(&self), self.interruption.take()) {
                (output, None) => break Ok(output),
                (_, Some(Interruption::ExceededShare)) => break Err(ReconcileError::ExceededShare),
                (_, Some(Interruption::TurnEnded)) => self.allowance.set(MAX_TURN_BYTES),
            }
            meter.spend_all().await;
        };
        self.update_cache();
        result
    }

    pub(super) fn summaries(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        self.slots(kind).iter().map_while(self.loader(kind, Form::Summary))
    }

    fn insert(
        &mut self,
        kind: Kind,
        namespace: Option<Arc<str>>,
        entries: Vec<Arc<Entry>>,
    ) -> Result<(), ReconcileError> {
        self.charge(&self.bytes, entries.len() * size_of::<Slot>()).ok_or(ReconcileError::ExceededShare)?;
        let slots = entries.into_iter().map(|entry| Slot { entry, forms: Default::default() }).collect();
        self.collections.insert(kind, Collection { namespace, slots, has_misses: Default::default() });
        Ok(())
    }

    fn slots(&self, kind: Kind) -> &[Slot] {
        self.collections.get(&kind).map_or(&[], |collection| collection.slots.as_slice())
    }

    /// Returns a function that gives a slot's object, or `None` if the decision is interrupted.
    fn loader<'s>(&'s self, kind: Kind, form: Form) -> impl Fn(&'s Slot) -> Option<&'s Object> {
        let cached = self.cached(kind, form);
        move |slot: &'s Slot| {
            let cell = &slot.forms[form as usize];
            if let Some(parsed) = cell.get() {
                return Some(&parsed.object);
            }
            let parsed = find(&cached, &slot.entry).cloned().or_else(|| self.parse(kind, form, &slot.entry))?;
            self.charge(&self.bytes, parsed.bytes * if form == Form::Whole { COPIES } else { 1 })?;
            Some(&cell.get_or_init(|| parsed).object)
        }
    }

    fn parse(&self, kind: Kind, form: Form, entry: &Entry) -> Option<Parsed> {
        if self.allowance.get() == 0 {
            self.interruption.set(self.interruption.get().or(Some(Interruption::TurnEnded)));
            return None;
        }
        self.allowance.set(self.allowance.get().saturating_sub(entry.body_len()));
        self.collections.get(&kind)?.has_misses[form as usize].set(true);
        let object = if form == Form::Whole { parse(entry) } else { Object::summary(&entry.body()) };
        let bytes = size_of::<Parsed>() + heap_size(&object);
        Some(Parsed { name: entry.name.clone(), revision: entry.revision, object, bytes })
    }

    /// Adds `bytes` to a counter. Returns `None` if the decision is interrupted.
    fn charge(&self, counter: &Cell<usize>, bytes: usize) -> Option<()> {
        if self.interruption.get().is_none()
            && !self.client.memory.reserve(self.bytes.get() + self.reserved.get() + bytes)
        {
            self.interruption.set(Some(Interruption::ExceededShare));
            self.allowance.set(0);
        }
        self.interruption.get().is_none().then(|| counter.set(counter.get() + bytes))
    }

    fn cache_key(&self, kind: Kind, form: Form) -> Option<CacheKey> {
        Some((self.client.tenant().tenant.clone(), kind, self.collections.get(&kind)?.namespace.clone()?, form))
    }

    fn cached(&self, kind: Kind, form: Form) -> Arc<[Parsed]> {
        self.cache_key(kind, form).and_then(|key| self.cache.0.lock().ignore_poison().get(&key)).unwrap_or_default()
    }

    fn update_cache(&self) {
        for (&kind, collection) in &self.collections {
            for form in [Form::Whole, Form::Summary].into_iter().filter(|it| collection.has_misses[*it as usize].get())
            {
                let (Some(key), cached) = (self.cache_key(kind, form), self.cached(kind, form)) else { continue };
                let current =
                    |slot: &Slot| slot.forms[form as usize].get().or_else(|| find(&cached, &slot.entry)).cloned();
                let objects: Arc<[Parsed]> = collection.slots.iter().filter_map(current).collect();
                let bytes = size_of_val(&key) + objects.iter().map(|parsed| parsed.bytes).sum::<usize>();
                self.cache.0.lock().ignore_poison().insert(key, objects, bytes);
            }
        }
    }
}

impl Inputs for StoredInputs<'_> {
    fn select(&self, kind: Kind, is_needed: &dyn Fn(&Object) -> bool) -> Vec<&Object> {
        let needed = self.slots(kind).iter().zip(self.summaries(kind)).filter(|(_, summary)| is_needed(summary));
        needed.map(|(slot, _)| slot).map_while(self.loader(kind, Form::Whole)).collect()
    }

    fn get(&self, kind: Kind, name: &str) -> Option<&Object> {
        let slots = self.slots(kind);
        let index = slots.binary_search_by(|slot| (*slot.entry.name).cmp(name)).ok()?;
        self.loader(kind, Form::Whole)(&slots[index])
    }

    fn reserve(&self, bytes: usize) -> bool {
        self.charge(&self.reserved, bytes).is_some()
    }
}

pub(super) fn resource(kind: Kind) -> Resource {
    Resource::new(kind.plural(), kind.group())
}

pub(super) fn parse(entry: &Entry) -> Object {
    Object::new(json::parse(&entry.body()).unwrap_or_default())
}

fn find<'a>(cached: &'a [Parsed], entry: &Entry) -> Option<&'a Parsed> {
    let index = cached.binary_search_by(|parsed| parsed.name.cmp(&entry.name)).ok()?;
    Some(&cached[index]).filter(|parsed| parsed.revision == entry.revision)
}
