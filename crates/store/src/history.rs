//! The event history: recent writes of all tenants in revision order, limited by count and size.
//!
//! One ring buffer holds every change and drives compaction. Each tenant and collection also has a [`ScopeHistory`] of its own
//! events, so reading an idle scope does not scan the events of a busy one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::body::Content;
use crate::objects::Objects;
use crate::{Entry, Event, EventKind, Resource, Revision, Template, Tenant, Usage};

/// Limits on the event history. Exceeding either one triggers compaction.
#[derive(Clone, Copy, Debug)]
pub struct HistoryLimits {
    /// Maximum number of events.
    pub events: usize,
    /// Maximum size: the stored size of bodies that only the history references, plus [`EVENT_COST`] per event.
    pub bytes: usize,
}

impl Default for HistoryLimits {
    /// Returns the defaults. 50,000 events cover several minutes of a busy landscape, far longer than a client needs to
    /// reconnect. 32 MiB keeps a server with large objects within the memory of a small machine.
    fn default() -> Self {
        HistoryLimits { events: 50_000, bytes: 32 << 20 }
    }
}

/// History size that is retained however small the live state is.
///
/// It covers about a thousand writes. Some clients list, wait for a Pod and only then watch, and do not list again if
/// that fails. A higher value would waste memory after a large landscape shrinks, because the remaining events
/// fragment the heap and pin about ten times their size.
pub(crate) const MIN_HISTORY_BYTES: usize = 2 << 20;

/// Memory overhead of an event in bytes, excluding its body: the event, its entry and three ring buffer slots.
pub(crate) const EVENT_COST: usize = 256;

/// Returns the size accounted to a live object.
pub(crate) fn cost(entry: &Entry) -> usize {
    entry.body.raw().len() + EVENT_COST
}

/// Returns the size accounted to an event: its overhead plus the previous body, which only the history retains.
///
/// The new body is accounted to the live state or to a later event. A deletion's final state is the exception, and
/// counts here unless it shares a compressed block with the previous body.
fn cost_of_event(event: &Event) -> usize {
    let previous = event.previous.as_deref();
    let retained = previous.map_or(0, |previous| previous.body.raw().len());
    let shared = previous.is_some_and(|previous| previous.body.shares(&event.entry.body));
    let last = if event.kind == EventKind::Deleted && !shared { event.entry.body.raw().len() } else { 0 };
    EVENT_COST + retained + last
}

/// The effect of one revision on the state.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// An object was added, modified or deleted.
    Object(Arc<Event>),
    /// A tenant was created from a template.
    Instantiated(Tenant, Arc<SharedTemplate>),
    /// A tenant and all its objects were removed.
    Dropped(Tenant),
}

/// A template whose entries are shared by all tenants created from it.
#[derive(Debug)]
pub(crate) struct SharedTemplate {
    pub(crate) id: String,
    /// Sorted by (resource, namespace, name).
    pub(crate) entries: Vec<Arc<Entry>>,
    /// The entries grouped into copy-on-write collections.
    pub(crate) collections: BTreeMap<Resource, Objects>,
    /// The highest revision of an entry.
    pub(crate) revision: Revision,
    pub(crate) usage: Usage,
}

impl Change {
    /// Returns the event if this change affects a single object.
    pub(crate) fn event(&self) -> Option<&Arc<Event>> {
        match self {
            Change::Object(event) => Some(event),
            Change::Instantiated(..) | Change::Dropped(_) => None,
        }
    }
}

impl SharedTemplate {
    /// Builds the entries of `template` at `revision`, the revision of its first use.
    pub(crate) fn new(template: &Template, revision: u64) -> Self {
        let entries = template.entries.iter().map(|entry| {
            Arc::new(Entry {
                resource: entry.resource.clone(),
                namespace: entry.namespace.clone(),
                name: entry.name.clone(),
                revision: Revision(revision),
                body: Content::new(entry.body.clone()).at(Revision(revision)),
            })
        });
        SharedTemplate::from_entries(template.id.clone(), entries.collect())
    }

    /// Builds a template from unsorted entries. If keys repeat, the last entry wins.
    pub(crate) fn from_entries(id: String, mut entries: Vec<Arc<Entry>>) -> Self {
        fn sort_key(entry: &Entry) -> (&Resource, &str, &str) {
            (&entry.resource, &entry.namespace, &entry.name)
        }
        entries.reverse();
        entries.sort_by(|left, right| sort_key(left).cmp(&sort_key(right)));
        entries.dedup_by(|later, earlier| sort_key(later) == sort_key(earlier));
        let mut collections = BTreeMap::<Resource, Objects>::new();
        for entry in &entries {
            collections.entry(entry.resource.clone()).or_default().put(entry.clone());
        }
        let revision = entries.iter().map(|entry| entry.revision).max().unwrap_or_default();
        let usage = entries.iter().fold(Usage::default(), |sum, entry| sum + entry.usage());
        SharedTemplate { id, entries, collections, revision, usage }
    }

    pub(crate) fn objects(&self, resource: &Resource) -> Option<&Objects> {
        self.collections.get(resource)
    }

    /// Returns the `Added` events for instantiating the template, optionally filtered by `resource`.
    pub(crate) fn events<'a>(
        &'a self,
        tenant: &'a Tenant,
        revision: u64,
        resource: Option<&'a Resource>,
    ) -> impl Iterator<Item = Arc<Event>> + 'a {
        self.entries.iter().filter(move |entry| resource.is_none_or(|resource| entry.resource == *resource)).map(
            move |entry| {
                Arc::new(Event {
                    tenant: tenant.clone(),
                    revision: Revision(revision),
                    kind: EventKind::Added,
                    entry: entry.clone(),
                    previous: None,
                })
            },
        )
    }
}

/// The number of recent events that [`ScopeHistory::since`] examines before it searches.
const MAX_SCANNED_EVENTS: usize = 32;

/// The uncompacted events of one tenant or collection.
#[derive(Debug, Default)]
pub(crate) struct ScopeHistory {
    events: VecDeque<Arc<Event>>,
    /// The latest compacted revision in this scope.
    pub(crate) compact_revision: u64,
}

impl ScopeHistory {
    pub(crate) fn new(compact_revision: u64) -> Self {
        ScopeHistory { events: VecDeque::new(), compact_revision }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(crate) fn push(&mut self, event: Arc<Event>) {
        self.events.push_back(event);
    }

    /// Removes `event`, which must be the oldest one.
    pub(crate) fn compact_event(&mut self, event: &Event) {
        let oldest = self.events.pop_front();
        debug_assert_eq!(oldest.map(|oldest| oldest.revision), Some(event.revision));
        self.compact_revision = event.revision.0;
        if self.events.len() < self.events.capacity() / 4 {
            self.events.shrink_to(self.events.len() * 2);
        }
    }

    /// Returns the events after `revision`, in order.
    pub(crate) fn since(&self, revision: u64) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        // Most watchers are close to the end, where a short scan avoids the cache misses of a binary search.
        let is_seen = |event: &Arc<Event>| event.revision.0 <= revision;
        let unseen = self.events.iter().rev().take(MAX_SCANNED_EVENTS).position(is_seen);
        self.events
            .range(unseen.map_or_else(|| self.events.partition_point(is_seen), |count| self.events.len() - count)..)
    }
}

/// The global ring buffer of changes.
#[derive(Debug)]
pub(crate) struct History {
    /// One slot per revision after `compact_revision`. A slot is `None` once its tenant is dropped.
    slots: VecDeque<Option<Change>>,
    /// The latest compacted revision.
    compact_revision: u64,
    bytes: usize,
    limits: HistoryLimits,
}

impl History {
    /// Creates an empty history that starts after `compact_revision`.
    pub(crate) fn new(compact_revision: u64, limits: HistoryLimits) -> Self {
        History { slots: VecDeque::new(), compact_revision, bytes: 0, limits }
    }

    pub(crate) fn compact_revision(&self) -> u64 {
        self.compact_revision
    }

    pub(crate) fn limits(&self) -> HistoryLimits {
        self.limits
    }

    fn cost(change: &Change) -> usize {
        match change {
            Change::Object(event) => cost_of_event(event),
            Change::Instantiated(..) | Change::Dropped(_) => EVENT_COST,
        }
    }

    /// Appends the next revision's change. `None` is a placeholder for a write to a dropped tenant.
    pub(crate) fn push(&mut self, change: Option<Change>) {
        self.bytes += change.as_ref().map_or(0, Self::cost);
        self.slots.push_back(change);
    }

    /// Removes the oldest revision if a limit is exceeded or that revision is at most `up_to`.
    ///
    /// The history is also limited to `live_bytes`, because relisting is cheaper than replaying a larger history.
    pub(crate) fn evict(&mut self, up_to: u64, live_bytes: usize) -> Option<(u64, Option<Change>)> {
        let bytes = self.limits.bytes.min(live_bytes.max(MIN_HISTORY_BYTES));
        let over = self.slots.len() > self.limits.events || self.bytes > bytes || self.compact_revision < up_to;
        let change = over.then(|| self.slots.pop_front())??;
        self.compact_revision += 1;
        self.bytes -= change.as_ref().map_or(0, Self::cost);
        if self.slots.len() < self.slots.capacity() / 4 {
            self.slots.shrink_to(self.slots.len() * 2);
        }
        Some((self.compact_revision, change))
    }

    /// Clears the slot of `revision`, unless it is already compacted.
    pub(crate) fn clear_slot(&mut self, revision: u64) {
        let slot = revision.checked_sub(self.compact_revision + 1).and_then(|index| self.slots.get_mut(index as usize));
        if let Some(change) = slot.and_then(Option::take) {
            self.bytes -= Self::cost(&change);
        }
    }

    /// Returns the revisions after `revision` and their changes, in order.
    pub(crate) fn since(&self, revision: u64) -> impl Iterator<Item = (u64, Option<&Change>)> {
        let skip = (revision.saturating_sub(self.compact_revision) as usize).min(self.slots.len());
        (self.compact_revision + 1 + skip as u64..).zip(self.slots.range(skip..).map(Option::as_ref))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{body, key, noise};

    fn entry(revision: u64, data: &str) -> Arc<Entry> {
        Arc::new(Entry::of(key("t", "a", "x"), Revision(revision), body(data)))
    }

    fn event(kind: EventKind, entry: Arc<Entry>, previous: Option<&Arc<Entry>>) -> Event {
        let (tenant, revision) = (Tenant::logical("t"), entry.revision);
        Event { tenant, revision, kind, entry, previous: previous.cloned() }
    }

    #[test]
    fn event_cost_counts_only_exclusively_retained_bytes() {
        let (small, plain) = (entry(1, "x"), entry(2, &noise(100_000, 1)));
        let compressed = entry(3, &noise(50_000, 1).repeat(2));
        let [small_len, plain_len, compressed_len] = [&small, &plain, &compressed].map(|entry| entry.body.raw().len());
        assert!(compressed_len < 60_000);
        let last = |entry: &Arc<Entry>| {
            let body = entry.body.content(entry.revision).at(Revision(9));
            Arc::new(Entry { body, revision: Revision(9), ..(**entry).clone() })
        };
        for (event, expected) in [
            (event(EventKind::Added, plain.clone(), None), 0),
            (event(EventKind::Modified, plain.clone(), Some(&small)), small_len),
            (event(EventKind::Modified, small.clone(), Some(&compressed)), compressed_len),
            (event(EventKind::Deleted, last(&plain), Some(&plain)), 2 * plain_len),
            (event(EventKind::Deleted, last(&compressed), Some(&compressed)), compressed_len),
        ] {
            assert_eq!(cost_of_event(&event), EVENT_COST + expected, "{event:?}");
        }
    }
}
