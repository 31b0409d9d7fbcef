//! Watch notifiers, one for each scope that has at least one watcher.
//!
//! A notifier fires only for events in its scope, so idle watchers are not woken by unrelated writes. It also tracks
//! the compact revision of that scope, so compacting a busy scope does not end the watch of an idle one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use tokio::sync::Notify;

use crate::history::Change;
use crate::{Event, Resource, Tenant, WatchScope};

/// The wake-up signal shared by all watchers of one scope.
#[derive(Debug, Default)]
pub(crate) struct Notifier {
    /// Fires after events in the scope are published. Cursors rely on `notify_waiters`.
    pub(crate) notify: Notify,
    /// The number of open watches. It changes only under the state's write lock.
    watches: AtomicUsize,
    /// The scope's latest compacted revision. A watcher that has not reached it has missed an event.
    compact_revision: AtomicU64,
}

impl Notifier {
    pub(crate) fn watches(&self) -> usize {
        self.watches.load(Ordering::Relaxed)
    }

    pub(crate) fn compact_revision(&self) -> u64 {
        // Relaxed ordering is enough because every access holds the state lock.
        self.compact_revision.load(Ordering::Relaxed)
    }

    fn mark_compacted(&self, compact_revision: u64) {
        self.compact_revision.fetch_max(compact_revision, Ordering::Relaxed);
    }
}

/// A notifier, or `None` while its scope has no watchers.
type Slot = Option<Arc<Notifier>>;

#[derive(Debug, Default)]
struct TenantNotifiers {
    all: Slot,
    collections: BTreeMap<Resource, CollectionNotifiers>,
}

#[derive(Debug, Default)]
struct CollectionNotifiers {
    all: Slot,
    namespaces: BTreeMap<Arc<str>, Arc<Notifier>>,
}

/// The notifiers of all watched scopes.
#[derive(Debug, Default)]
pub(crate) struct Notifiers {
    all: Slot,
    tenants: BTreeMap<Tenant, TenantNotifiers>,
}

impl Notifiers {
    /// Counts a new watch of `scope` and returns its notifier, which is created with `compact_revision` if necessary.
    pub(crate) fn register(&mut self, scope: &WatchScope, compact_revision: u64) -> Arc<Notifier> {
        let notifier = match scope {
            WatchScope::All => self.all.get_or_insert_default(),
            WatchScope::Tenant(tenant) => self.tenants.entry(tenant.clone()).or_default().all.get_or_insert_default(),
            WatchScope::Scope(scope) => {
                let tenant = self.tenants.entry(scope.tenant.clone()).or_default();
                let collection = tenant.collections.entry(scope.resource.clone()).or_default();
                match &scope.namespace {
                    None => collection.all.get_or_insert_default(),
                    Some(namespace) => collection.namespaces.entry(namespace.clone()).or_default(),
                }
            }
        };
        // An existing notifier already tracks a more precise compact revision.
        if notifier.watches.fetch_add(1, Ordering::Relaxed) == 0 {
            notifier.mark_compacted(compact_revision);
        }
        notifier.clone()
    }

    /// Counts the end of a watch of `scope`, and removes the notifier after the last one.
    pub(crate) fn unregister(&mut self, scope: &WatchScope) {
        let release = |notifier: &mut Arc<Notifier>| notifier.watches.fetch_sub(1, Ordering::Relaxed) == 1;
        match scope {
            WatchScope::All => drop(self.all.take_if(release)),
            WatchScope::Tenant(tenant) => {
                if let Some(notifiers) = self.tenants.get_mut(tenant) {
                    notifiers.all.take_if(release);
                    self.remove_if_unwatched(tenant);
                }
            }
            WatchScope::Scope(scope) => {
                let Some(notifiers) = self.tenants.get_mut(&scope.tenant) else { return };
                let Some(collection) = notifiers.collections.get_mut(&scope.resource) else { return };
                match &scope.namespace {
                    None => drop(collection.all.take_if(release)),
                    Some(namespace) => {
                        if collection.namespaces.get_mut(namespace).is_some_and(release) {
                            collection.namespaces.remove(namespace);
                        }
                    }
                }
                if collection.all.is_none() && collection.namespaces.is_empty() {
                    notifiers.collections.remove(&scope.resource);
                }
                self.remove_if_unwatched(&scope.tenant);
            }
        }
    }

    fn remove_if_unwatched(&mut self, tenant: &Tenant) {
        if self.tenants.get(tenant).is_some_and(|notifiers| notifiers.all.is_none() && notifiers.collections.is_empty())
        {
            self.tenants.remove(tenant);
        }
    }

    /// Returns the notifiers whose scope contains `event`.
    fn for_event(&self, event: &Event) -> impl Iterator<Item = &Arc<Notifier>> {
        let tenant = self.tenants.get(&event.tenant);
        let collection = tenant.and_then(|tenant| tenant.collections.get(&event.entry.resource));
        self.all.iter().chain(tenant.and_then(|tenant| tenant.all.as_ref())).chain(
            collection
                .into_iter()
                .flat_map(|notifiers| notifiers.all.iter().chain(notifiers.namespaces.get(&event.entry.namespace))),
        )
    }

    fn for_tenant(&self, tenant: &Tenant) -> impl Iterator<Item = &Arc<Notifier>> {
        self.tenants.get(tenant).into_iter().flat_map(|tenant| {
            tenant.all.iter().chain(
                tenant
                    .collections
                    .values()
                    .flat_map(|notifiers| notifiers.all.iter().chain(notifiers.namespaces.values())),
            )
        })
    }

    /// Wakes the watchers affected by `changes`. Each notifier fires once, because a watcher reads all available events
    /// when it wakes.
    pub(crate) fn notify_watchers(&self, changes: &[Change]) {
        // One event has each of its notifiers once, and needs no set.
        if let [Change::Object(event)] = changes {
            return self.for_event(event).for_each(|notifier| notifier.notify.notify_waiters());
        }
        let mut notified = BTreeSet::new();
        let mut notify_once = |notifier: &Arc<Notifier>| {
            if notified.insert(Arc::as_ptr(notifier)) {
                notifier.notify.notify_waiters();
            }
        };
        for change in changes {
            match change {
                Change::Object(event) => self.for_event(event).for_each(&mut notify_once),
                Change::Instantiated(tenant, _) | Change::Dropped(tenant) => {
                    self.all.iter().chain(self.for_tenant(tenant)).for_each(&mut notify_once);
                }
            }
        }
    }

    /// Records that `event` was compacted.
    pub(crate) fn compact_event(&self, event: &Event) {
        self.for_event(event).for_each(|notifier| notifier.mark_compacted(event.revision.0));
    }

    /// Records that the history of `tenant` up to `revision` was discarded.
    pub(crate) fn compact_tenant(&self, tenant: &Tenant, revision: u64) {
        self.for_tenant(tenant).for_each(|notifier| notifier.mark_compacted(revision));
    }

    /// Records that the creation of `tenant` at `revision` was compacted.
    pub(crate) fn compact_instantiation(&self, tenant: &Tenant, revision: u64) {
        self.all.iter().chain(self.for_tenant(tenant)).for_each(|notifier| notifier.mark_compacted(revision));
    }

    /// Records that all history up to `revision` was discarded.
    pub(crate) fn compact_all(&self, revision: u64) {
        self.iter().for_each(|notifier| notifier.mark_compacted(revision));
    }

    pub(crate) fn wake_all(&self) {
        self.iter().for_each(|notifier| notifier.notify.notify_waiters());
    }

    fn iter(&self) -> impl Iterator<Item = &Arc<Notifier>> {
        self.all.iter().chain(self.tenants.keys().flat_map(|tenant| self.for_tenant(tenant)))
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_none() && self.tenants.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two cursors that are dropped at the same time both unregister before either drops its notifier.
    #[test]
    fn last_watch_removes_the_notifier_while_references_remain() {
        let (mut notifiers, scope) = (Notifiers::default(), WatchScope::Tenant(Tenant::logical("t")));
        let held = [notifiers.register(&scope, 1), notifiers.register(&scope, 5)];
        assert_eq!((held[1].watches(), held[1].compact_revision()), (2, 1));
        notifiers.unregister(&scope);
        assert!(!notifiers.is_empty());
        notifiers.unregister(&scope);
        assert!(notifiers.is_empty());
    }
}
