//! The in-memory state: every tenant's current objects and the event history.
//!
//! Its only side effect is notifying watchers. The backends decide when to apply changes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use crate::cursor::EventBatch;
use crate::footprint::{Footprints, Replacement};
use crate::historical_list::View;
use crate::history::{Change, History, HistoryLimits, ScopeHistory, SharedTemplate, cost};
use crate::key::is_base;
use crate::notifier::{Notifier, Notifiers};
use crate::objects::{Objects, name_of};
use crate::usage::UsageIndex;
use crate::{Entry, Event, EventKind, Key, ListQuery, Resource, Revision, Scope, StoreError, Tenant, WatchScope};

/// One collection of one tenant.
#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) objects: Objects,
    history: ScopeHistory,
}

/// A tenant's key space. It exists until the tenant is dropped, even if it is empty.
#[derive(Debug)]
pub(crate) struct KeySpace {
    pub(crate) collections: BTreeMap<Resource, Collection>,
    history: ScopeHistory,
    /// The revision and template of the tenant's creation, until that revision is compacted.
    template: Option<(u64, Arc<SharedTemplate>)>,
    /// The template or base that the tenant was created from, if it is known.
    pub(crate) origin: Option<Arc<SharedTemplate>>,
    /// The objects of a base, once a copy has needed them.
    pub(crate) as_template: OnceLock<Arc<SharedTemplate>>,
    /// The number of a base's copies.
    pub(crate) copies: usize,
    /// Total [`cost`] of the objects. A template's objects count toward every tenant that shares them, and a base's
    /// only toward the base.
    bytes: usize,
    pub(crate) usage: UsageIndex,
}

impl KeySpace {
    /// Returns the objects of the tenant's base, if it is a copy.
    pub(crate) fn base(&self) -> Option<&Arc<SharedTemplate>> {
        self.origin.as_ref().filter(|origin| is_base(&origin.id))
    }

    /// Returns what an object adds to `bytes`.
    fn cost(&self, entry: &Entry) -> usize {
        if self.base().is_some_and(|base| entry.revision <= base.revision) { 0 } else { cost(entry) }
    }

    /// Advances the compact revision of the tenant and all its collections.
    fn mark_compacted(&mut self, compact_revision: u64) {
        let histories = self.collections.values_mut().map(|collection| &mut collection.history);
        histories
            .chain([&mut self.history])
            .for_each(|history| history.compact_revision = history.compact_revision.max(compact_revision));
    }
}

/// The objects, history and watch notifiers of all tenants.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) revision: u64,
    pub(crate) spaces: BTreeMap<Tenant, KeySpace>,
    pub(crate) history: History,
    /// Total [`cost`] of all tenants' objects.
    live_bytes: usize,
    pub(crate) footprints: Footprints,
    /// Templates by ID.
    pub(crate) templates: BTreeMap<String, Arc<SharedTemplate>>,
    /// The revision at which each tenant was dropped, until it is compacted. The tenant has no history before it.
    dropped: BTreeMap<Tenant, u64>,
    notifiers: Notifiers,
}

impl State {
    /// Creates an empty state at `revision`.
    pub(crate) fn new(revision: u64, limits: HistoryLimits) -> Self {
        State {
            revision,
            spaces: BTreeMap::new(),
            history: History::new(revision, limits),
            live_bytes: 0,
            footprints: Footprints::default(),
            templates: BTreeMap::new(),
            dropped: BTreeMap::new(),
            notifiers: Notifiers::default(),
        }
    }

    fn collection(&self, tenant: &Tenant, resource: &Resource) -> Option<&Collection> {
        self.spaces.get(tenant)?.collections.get(resource)
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Arc<Entry>> {
        self.collection(&key.tenant, &key.resource)?.objects.get((&key.namespace, &key.name))
    }

    /// Returns the state's own copies of the names, where it has them, and the collection's objects. Returns `None` if
    /// the tenant does not exist.
    pub(crate) fn interned<'a>(
        &'a self,
        tenant: &Tenant,
        resource: &'a Resource,
    ) -> Option<(&'a Tenant, &'a Resource, Option<&'a Objects>)> {
        let (tenant, space) = self.spaces.get_key_value(tenant)?;
        Some(match space.collections.get_key_value(resource) {
            Some((resource, collection)) => (tenant, resource, Some(&collection.objects)),
            None => (tenant, resource, None),
        })
    }

    /// Returns the tenant `name`, reusing an existing allocation if possible.
    pub(crate) fn tenant(&self, name: &str) -> Tenant {
        self.spaces.get_key_value(name).map_or_else(|| Tenant::logical(name), |(tenant, _)| tenant.clone())
    }

    /// Returns the resource `name`, reusing an existing allocation if possible.
    pub(crate) fn resource(&self, tenant: &str, name: &str) -> Resource {
        let known = self.spaces.get(tenant).and_then(|space| space.collections.get_key_value(name));
        known.map_or_else(|| Resource::stored(name), |(resource, _)| resource.clone())
    }

    /// Returns the stored size of all objects, which estimates the size of a snapshot without history.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes as u64
    }

    pub(crate) fn has_tenant(&self, tenant: &Tenant) -> bool {
        self.spaces.contains_key(tenant)
    }

    pub(crate) fn tenants(&self) -> Vec<Tenant> {
        self.spaces.keys().cloned().collect()
    }

    /// Returns the tenant's non-empty collections and their object counts.
    pub(crate) fn resources(&self, tenant: &Tenant) -> Vec<(Resource, usize)> {
        let collections = self.spaces.get(tenant).into_iter().flat_map(|space| &space.collections);
        collections
            .filter(|(_, collection)| !collection.objects.is_empty())
            .map(|(resource, collection)| (resource.clone(), collection.objects.len()))
            .collect()
    }

    /// Returns the latest compacted revision in `scope`.
    fn compact_revision(&self, scope: &WatchScope) -> u64 {
        let (tenant, history) = match scope {
            WatchScope::All => return self.history.compact_revision(),
            WatchScope::Tenant(tenant) => (tenant, self.spaces.get(tenant).map(|space| &space.history)),
            WatchScope::Scope(Scope { tenant, resource, .. }) => {
                (tenant, self.collection(tenant, resource).map(|collection| &collection.history))
            }
        };
        history.map_or_else(|| self.default_compact_revision(tenant), |history| history.compact_revision)
    }

    /// Returns the compact revision for a tenant or collection that does not currently exist.
    fn default_compact_revision(&self, tenant: &Tenant) -> u64 {
        self.history.compact_revision().max(self.dropped.get(tenant).copied().unwrap_or(0))
    }

    /// Applies `change` as `revision`, which must be the next revision.
    pub(crate) fn apply(&mut self, revision: u64, change: Change) {
        debug_assert_eq!(revision, self.revision + 1);
        self.revision = revision;
        match &change {
            Change::Object(event) => self.apply_event(event),
            Change::Instantiated(tenant, template) => self.apply_instantiate(revision, tenant, template),
            Change::Dropped(tenant) => self.apply_drop(revision, tenant),
        }
        self.history.push(Some(change));
        self.evict(0);
    }

    /// Consumes the next revision without a change.
    pub(crate) fn skip_revision(&mut self) {
        self.revision += 1;
        self.history.push(None);
        self.evict(0);
    }

    /// Consumes the revisions up to `revision` without a change.
    pub(crate) fn skip_to(&mut self, revision: u64) {
        if revision - self.revision > self.history.limits().events as u64 {
            self.bump_revision(revision);
        }
        while self.revision < revision {
            self.skip_revision();
        }
    }

    /// Replaces all objects and history with `next`, which ends the watches. Returns the previous state.
    pub(crate) fn replace(&mut self, mut next: State) -> State {
        next.notifiers = std::mem::take(&mut self.notifiers);
        next.notifiers.compact_all(next.revision);
        next.notifiers.wake_all();
        std::mem::replace(self, next)
    }

    /// Advances to `revision` and compacts all history.
    pub(crate) fn bump_revision(&mut self, revision: u64) {
        self.evict(self.revision);
        self.revision = revision;
        self.history = History::new(revision, self.history.limits());
        self.spaces.values_mut().for_each(|space| space.mark_compacted(revision));
    }

    /// Appends a change to the history without applying it to the objects. Used only during loading.
    pub(crate) fn restore_history(&mut self, revision: u64, change: Option<Change>) {
        match &change {
            Some(Change::Object(event)) => self.record_event(event),
            Some(Change::Instantiated(tenant, template)) => {
                self.space(tenant).template = Some((revision, template.clone()));
            }
            Some(Change::Dropped(tenant)) => {
                self.dropped.insert(tenant.clone(), revision);
                if let Some(space) = self.spaces.get_mut(tenant) {
                    space.mark_compacted(revision);
                }
            }
            None => (),
        }
        self.history.push(change);
    }

    /// Returns the tenant's key space, creating it if necessary. The caller must have checked that this is allowed.
    pub(crate) fn space(&mut self, tenant: &Tenant) -> &mut KeySpace {
        if !self.spaces.contains_key(tenant) {
            let history = ScopeHistory::new(self.default_compact_revision(tenant));
            let space = KeySpace {
                collections: BTreeMap::new(),
                history,
                template: None,
                origin: None,
                as_template: OnceLock::new(),
                copies: 0,
                bytes: 0,
                usage: UsageIndex::default(),
            };
            self.spaces.insert(tenant.clone(), space);
        }
        self.spaces.get_mut(tenant).expect("inserted above")
    }

    fn collection_mut(&mut self, tenant: &Tenant, resource: &Resource) -> &mut Collection {
        let compact_revision = self.default_compact_revision(tenant);
        let empty = || Collection { objects: Objects::default(), history: ScopeHistory::new(compact_revision) };
        self.space(tenant).collections.entry(resource.clone()).or_insert_with(empty)
    }

    /// Inserts or replaces an object without recording an event.
    pub(crate) fn insert(&mut self, tenant: &Tenant, entry: Arc<Entry>) {
        let previous = self.collection_mut(tenant, &entry.resource).objects.put(entry.clone());
        self.account(tenant, &[(previous.as_deref(), Some(&*entry))]);
    }

    /// Fills an empty collection with `objects` without recording events.
    pub(crate) fn insert_all(&mut self, tenant: &Tenant, resource: &Resource, objects: &Objects) {
        let collection = self.collection_mut(tenant, resource);
        debug_assert!(collection.objects.is_empty());
        collection.objects = objects.clone();
        self.account(tenant, &objects.iter_from(0).map(|entry| (None, Some(&**entry))).collect::<Vec<_>>());
    }

    /// Creates a tenant from a template without recording events.
    pub(crate) fn populate(&mut self, tenant: &Tenant, template: &Arc<SharedTemplate>) {
        self.set_origin(tenant, template);
        for (resource, objects) in &template.collections {
            self.insert_all(tenant, resource, objects);
        }
    }

    /// Removes the object that has the name of `entry`, without recording an event.
    pub(crate) fn remove(&mut self, tenant: &Tenant, entry: &Entry) {
        let previous = self.collection_mut(tenant, &entry.resource).objects.remove(name_of(entry));
        self.account(tenant, &[(previous.as_deref(), None)]);
    }

    /// Updates what is derived from a tenant's objects.
    fn account(&mut self, tenant: &Tenant, replacements: &[Replacement<'_>]) {
        let Some(space) = self.spaces.get_mut(tenant) else { return };
        for &(old, new) in replacements {
            let [freed, added] = [old, new].map(|entry| entry.map_or(0, |entry| space.cost(entry)));
            new.into_iter().for_each(|entry| space.usage.insert(entry));
            old.into_iter().for_each(|entry| space.usage.remove(entry));
            space.as_template.take();
            space.bytes = space.bytes + added - freed;
            self.live_bytes = self.live_bytes + added - freed;
        }
        self.footprints.replace(tenant, replacements);
    }

    fn apply_event(&mut self, event: &Arc<Event>) {
        match event.kind {
            EventKind::Added | EventKind::Modified => self.insert(&event.tenant, event.entry.clone()),
            EventKind::Deleted => self.remove(&event.tenant, &event.entry),
        }
        self.record_event(event);
    }

    /// Appends an event to the histories of its collection and tenant.
    fn record_event(&mut self, event: &Arc<Event>) {
        self.collection_mut(&event.tenant, &event.entry.resource).history.push(event.clone());
        self.space(&event.tenant).history.push(event.clone());
    }

    fn apply_instantiate(&mut self, revision: u64, tenant: &Tenant, template: &Arc<SharedTemplate>) {
        if !is_base(&template.id) {
            self.templates.entry(template.id.clone()).or_insert_with(|| template.clone());
        }
        self.populate(tenant, template);
        self.space(tenant).template = Some((revision, template.clone()));
    }

    fn apply_drop(&mut self, revision: u64, tenant: &Tenant) {
        if let Some(space) = self.spaces.remove(tenant) {
            self.live_bytes -= space.bytes;
            if let Some(base) = space.base().and_then(|base| self.spaces.get_mut(base.id.as_str())) {
                base.copies -= 1;
            }
            self.footprints.drop_tenant(tenant);
            space.history.since(0).for_each(|event| self.history.clear_slot(event.revision.0));
            space.template.iter().for_each(|(revision, _)| self.history.clear_slot(*revision));
        }
        if let Some(earlier) = self.dropped.insert(tenant.clone(), revision) {
            self.history.clear_slot(earlier);
        }
        self.notifiers.compact_tenant(tenant, revision);
    }

    /// Compacts all revisions up to `up_to`, and more if the history exceeds its limits.
    pub(crate) fn evict(&mut self, up_to: u64) {
        while let Some((revision, change)) = self.history.evict(up_to, self.live_bytes) {
            match change {
                Some(Change::Object(event)) => self.compact_event(&event),
                Some(Change::Instantiated(tenant, _)) => self.compact_instantiation(revision, &tenant),
                Some(Change::Dropped(tenant)) => drop(self.dropped.remove(&tenant)),
                None => (),
            }
        }
    }

    fn compact_event(&mut self, event: &Event) {
        self.notifiers.compact_event(event);
        let Some(space) = self.spaces.get_mut(&event.tenant) else { return };
        space.history.compact_event(event);
        if let Some(collection) = space.collections.get_mut(&event.entry.resource) {
            collection.history.compact_event(event);
            if collection.objects.is_empty() && collection.history.is_empty() {
                space.collections.remove(&event.entry.resource);
            }
        }
    }

    fn compact_instantiation(&mut self, revision: u64, tenant: &Tenant) {
        self.notifiers.compact_instantiation(tenant, revision);
        let Some(space) = self.spaces.get_mut(tenant) else { return };
        space.template = None;
        space.mark_compacted(revision);
        space.collections.retain(|_, collection| !collection.objects.is_empty() || !collection.history.is_empty());
    }

    #[cfg(test)]
    pub(crate) fn is_watched(&self) -> bool {
        !self.notifiers.is_empty()
    }

    /// Wakes the watchers affected by `changes`.
    pub(crate) fn notify_watchers(&self, changes: &[Change]) {
        self.notifiers.notify_watchers(changes);
    }

    /// Registers a watch of `scope` that starts after revision `from`.
    pub(crate) fn register(&mut self, scope: &WatchScope, from: u64) -> Result<Arc<Notifier>, StoreError> {
        let notifier = self.notifiers.register(scope, self.compact_revision(scope));
        let compact_revision = notifier.compact_revision();
        if from < compact_revision {
            self.notifiers.unregister(scope);
            return Err(StoreError::Compacted { asked: Revision(from), oldest: Revision(compact_revision) });
        }
        Ok(notifier)
    }

    /// Unregisters a watch. Call it once for each successful [`Self::register`].
    pub(crate) fn unregister(&mut self, scope: &WatchScope) {
        self.notifiers.unregister(scope);
    }

    /// Compacts the history up to `up_to`, which ends the watches that have fallen behind.
    pub(crate) fn compact(&mut self, up_to: u64) {
        self.evict(up_to.min(self.revision));
        self.notifiers.wake_all();
    }

    /// Appends the events in `scope` after `cursor` to `out` until it is full. Returns the revision up to which all
    /// events have been read.
    pub(crate) fn read(&self, scope: &WatchScope, cursor: u64, out: &mut EventBatch) -> u64 {
        // A watch that has just delivered the latest event needs no search for its scope.
        if cursor >= self.revision {
            return cursor;
        }
        match scope {
            WatchScope::All => self.read_all(cursor, out),
            WatchScope::Tenant(tenant) => match self.spaces.get(tenant) {
                Some(space) => self.read_scope(&space.history, space, (tenant, None, None), cursor, out),
                None => cursor.max(self.revision),
            },
            WatchScope::Scope(Scope { tenant, resource, namespace }) => {
                let found = self.spaces.get(tenant).and_then(|space| Some((space, space.collections.get(resource)?)));
                let Some((space, collection)) = found else { return cursor.max(self.revision) };
                let filter = (tenant, Some(resource), namespace.as_ref());
                self.read_scope(&collection.history, space, filter, cursor, out)
            }
        }
    }

    fn read_all(&self, cursor: u64, out: &mut EventBatch) -> u64 {
        for (revision, change) in self.history.since(cursor) {
            match change {
                Some(Change::Object(event)) => out.push(event.clone()),
                Some(Change::Instantiated(tenant, template)) => {
                    template.events(tenant, revision, None).for_each(|event| out.push(event));
                }
                Some(Change::Dropped(_)) | None => (),
            }
            if out.is_full() {
                return revision;
            }
        }
        cursor.max(self.revision)
    }

    fn read_scope(
        &self,
        history: &ScopeHistory,
        space: &KeySpace,
        (tenant, resource, namespace): (&Tenant, Option<&Resource>, Option<&Arc<str>>),
        cursor: u64,
        out: &mut EventBatch,
    ) -> u64 {
        let in_namespace = |event: &Arc<Event>| namespace.is_none_or(|namespace| event.entry.namespace == *namespace);
        let mut creation = space.template.as_ref().filter(|(revision, _)| *revision > cursor);
        for event in history.since(cursor) {
            if let Some((revision, template)) = creation.take_if(|(revision, _)| *revision < event.revision.0) {
                template.events(tenant, *revision, resource).filter(in_namespace).for_each(|event| out.push(event));
            }
            if in_namespace(event) {
                out.push(event.clone());
            }
            if out.is_full() {
                return event.revision.0;
            }
        }
        if let Some((revision, template)) = creation {
            template.events(tenant, *revision, resource).filter(in_namespace).for_each(|event| out.push(event));
        }
        cursor.max(self.revision)
    }

    /// Returns the queried collection at the requested revision.
    pub(crate) fn view(&self, query: &ListQuery) -> Result<View, StoreError> {
        let Scope { tenant, resource, .. } = &query.scope;
        let at = query.at.map_or(self.revision, |at| at.0);
        if at > self.revision {
            return Err(StoreError::Future { asked: Revision(at), current: Revision(self.revision) });
        }
        let collection = self.collection(tenant, resource);
        let compact_revision = collection
            .map_or_else(|| self.default_compact_revision(tenant), |collection| collection.history.compact_revision);
        if at < compact_revision {
            return Err(StoreError::Compacted { asked: Revision(at), oldest: Revision(compact_revision) });
        }
        let Some(collection) = collection else { return Ok(View::new(at, Objects::default())) };
        let created_at =
            self.spaces.get(tenant).and_then(|space| space.template.as_ref()).map(|(revision, _)| *revision);
        // The key space was empty before it was instantiated, so later events need no undoing.
        let (mut view, until) = match created_at.filter(|created_at| at < *created_at) {
            Some(created_at) => (View::new(at, Objects::default()), created_at),
            None => (View::new(at, collection.objects.clone()), u64::MAX),
        };
        for event in collection.history.since(at).rev().filter(|event| event.revision.0 < until) {
            view.undo(event);
        }
        Ok(view)
    }
}
