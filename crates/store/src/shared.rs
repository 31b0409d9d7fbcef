//! The locked state and the write preparation logic that all backends share.
//!
//! Reads are served here and never wait for the disk. Each backend orders its writes and decides when to publish them.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use allotment_machinery::sync::IgnorePoison;

use crate::body::Content;
use crate::history::{Change, SharedTemplate};
use crate::state::State;
use crate::{
    Entry, Event, EventKind, Expect, Key, ListQuery, Outcome, Page, Revision, StoreError, Template, Tenant, Usage,
    Write,
};

/// The state shared by a backend's clones, writer and watches.
#[derive(Debug)]
pub(crate) struct Shared {
    state: RwLock<State>,
}

/// A write that has passed its precondition but is not published yet.
#[derive(Debug)]
pub(crate) struct Prepared {
    /// `None` for a no-op.
    pub(crate) change: Option<Change>,
    /// The result to return once the change is published.
    pub(crate) outcome: Outcome,
}

/// Unpublished changes from earlier writes in the same batch. `None` marks a deletion.
pub(crate) type Pending = BTreeMap<Key, Option<Arc<Entry>>>;

/// A [`Write`] whose body is already compressed. The caller converts it before queueing, to keep compression off the
/// single writer.
pub(crate) enum Proposal {
    Put { key: Key, expect: Expect, body: Content },
    Delete { key: Key, expect: Revision, last: Option<Content> },
    Instantiate { tenant: Tenant, template: Arc<Template> },
    DropTenant { tenant: Tenant },
}

impl From<Write> for Proposal {
    fn from(write: Write) -> Self {
        match write {
            Write::Put { key, expect, body } => Proposal::Put { key, expect, body: Content::new(body) },
            Write::Delete { key, expect, last } => Proposal::Delete { key, expect, last: last.map(Content::new) },
            Write::Instantiate { tenant, template } => Proposal::Instantiate { tenant, template },
            Write::DropTenant { tenant } => Proposal::DropTenant { tenant },
        }
    }
}

impl Proposal {
    pub(crate) fn tenant(&self) -> &Tenant {
        match self {
            Proposal::Put { key, .. } | Proposal::Delete { key, .. } => &key.tenant,
            Proposal::Instantiate { tenant, .. } | Proposal::DropTenant { tenant } => tenant,
        }
    }
}

impl Shared {
    pub(crate) fn new(state: State) -> Self {
        Shared { state: RwLock::new(state) }
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        // Changes only move values, so a panic cannot leave the state inconsistent for readers.
        self.state.read().ignore_poison()
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().ignore_poison()
    }

    pub(crate) fn revision(&self) -> Revision {
        Revision(self.read().revision)
    }

    pub(crate) fn get(&self, key: &Key) -> Option<Arc<Entry>> {
        self.read().get(key).cloned()
    }

    pub(crate) fn list(&self, query: &ListQuery) -> Result<Page, StoreError> {
        let view = self.read().view(query)?;
        Ok(view.page(query))
    }

    pub(crate) fn list_tenant(&self, tenant: &Tenant) -> Result<Page, StoreError> {
        let state = self.read();
        let space = state.spaces.get(tenant).ok_or_else(|| StoreError::NoTenant { tenant: tenant.clone() })?;
        let collections: Vec<_> = space.collections.values().map(|all| all.objects.clone()).collect();
        let revision = Revision(state.revision);
        drop(state);
        let entries = collections.iter().flat_map(|objects| objects.iter_from(0)).cloned().collect();
        Ok(Page { revision, entries, remaining: 0 })
    }

    pub(crate) fn usage(&self, tenant: &Tenant, except: &[String]) -> Usage {
        self.read().spaces.get(tenant).map(|space| space.usage.except(except)).unwrap_or_default()
    }

    pub(crate) fn prefix_usage(&self, tenant: &Tenant, prefix: &str) -> Usage {
        self.read().spaces.get(tenant).map(|space| space.usage.of_prefix(prefix)).unwrap_or_default()
    }

    /// Applies `changes` as the next revisions and notifies watchers.
    pub(crate) fn publish(&self, changes: Vec<Change>) {
        let mut state = self.write();
        for change in &changes {
            let revision = state.revision + 1;
            state.apply(revision, change.clone());
        }
        drop(state);
        self.read().notify_watchers(&changes);
    }

    /// Checks the precondition against the state and `pending`, and computes the change for `revision`.
    pub(crate) fn prepare(&self, pending: &Pending, proposal: Proposal, revision: u64) -> Result<Prepared, StoreError> {
        debug_assert!(pending.is_empty() || !matches!(proposal, Proposal::DropTenant { .. }));
        self.read().check_bases(&proposal)?;
        match proposal {
            Proposal::Put { key, expect, body } => {
                let (key, current) = self.current(pending, key)?;
                match (expect, &current) {
                    (Expect::Absent, None) => (),
                    (Expect::Revision(expect), Some(entry)) if entry.revision == expect => (),
                    _ => return Err(StoreError::Conflict { current }),
                }
                Ok(Prepared::put(new_entry(key, revision, body), current))
            }
            Proposal::Delete { key, expect, last } => {
                let (key, current) = self.current(pending, key)?;
                let Some(entry) = current.clone().filter(|entry| entry.revision == expect) else {
                    return Err(StoreError::Conflict { current });
                };
                let last = last.unwrap_or_else(|| entry.body.content(entry.revision));
                Ok(Prepared::delete(new_entry(key, revision, last), entry))
            }
            Proposal::Instantiate { tenant, template } => {
                let state = self.read();
                let shared = (!state.has_tenant(&tenant)).then(|| state.template(&template.id));
                drop(state);
                let shared =
                    shared.map(|known| known.unwrap_or_else(|| Arc::new(SharedTemplate::new(&template, revision))));
                Ok(Prepared::tenant_wide(shared.map(|shared| Change::Instantiated(tenant, shared)), revision))
            }
            Proposal::DropTenant { tenant } => {
                let exists = self.read().has_tenant(&tenant);
                Ok(Prepared::tenant_wide(exists.then_some(Change::Dropped(tenant)), revision))
            }
        }
    }

    /// Returns the entry for `key`, taking `pending` into account. Also returns a copy of the key that reuses existing
    /// strings to save memory.
    fn current(&self, pending: &Pending, key: Key) -> Result<(Key, Option<Arc<Entry>>), StoreError> {
        let state = self.read();
        let Some((tenant, resource, objects)) = state.interned(&key.tenant, &key.resource) else {
            return Err(StoreError::NoTenant { tenant: key.tenant });
        };
        let (found, namespace) = objects.map_or((None, None), |objects| objects.lookup((&key.namespace, &key.name)));
        let current = match pending.get(&key) {
            Some(entry) => entry.as_ref(),
            None => found,
        };
        let (namespace, name) = match current {
            Some(current) => (current.namespace.clone(), current.name.clone()),
            None => (namespace.unwrap_or(&key.namespace).clone(), key.name),
        };
        Ok((Key { tenant: tenant.clone(), resource: resource.clone(), namespace, name }, current.cloned()))
    }
}

fn new_entry(key: Key, revision: u64, body: Content) -> (Tenant, Entry) {
    let Key { tenant, resource, namespace, name } = key;
    let revision = Revision(revision);
    (tenant, Entry { resource, namespace, name, revision, body: body.at(revision) })
}

impl Prepared {
    fn put((tenant, entry): (Tenant, Entry), current: Option<Arc<Entry>>) -> Self {
        let kind = if current.is_some() { EventKind::Modified } else { EventKind::Added };
        Prepared::object(tenant, kind, Arc::new(entry), current)
    }

    fn delete((tenant, entry): (Tenant, Entry), current: Arc<Entry>) -> Self {
        Prepared::object(tenant, EventKind::Deleted, Arc::new(entry), Some(current))
    }

    fn object(tenant: Tenant, kind: EventKind, entry: Arc<Entry>, previous: Option<Arc<Entry>>) -> Self {
        let revision = entry.revision;
        let outcome = Outcome { revision, entry: Some(entry.clone()) };
        let event = Event { tenant, revision, kind, entry, previous };
        Prepared { change: Some(Change::Object(Arc::new(event))), outcome }
    }

    fn tenant_wide(change: Option<Change>, revision: u64) -> Self {
        let revision = if change.is_some() { revision } else { revision - 1 };
        Prepared { change, outcome: Outcome { revision: Revision(revision), entry: None } }
    }

    /// Records the change in `pending` so that later writes in the batch see it.
    pub(crate) fn add_to_pending(&self, pending: &mut Pending) {
        if let Some(Change::Object(event)) = &self.change {
            let entry = (event.kind != EventKind::Deleted).then(|| event.entry.clone());
            pending.insert(event.entry.key(&event.tenant), entry);
        }
    }
}
