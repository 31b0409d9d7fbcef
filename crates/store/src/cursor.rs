//! The [`Watch`] implementation: a position in the history and a notifier that signals new events.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;

use crate::history::cost;
use crate::notifier::Notifier;
use crate::shared::Shared;
use crate::{Event, Revision, StoreError, Watch, WatchScope};

/// Number of events that a watcher reads per batch, to reduce lock contention.
const READ_AHEAD: usize = 32;

/// Byte limit of a batch, which the last event may exceed. A stalled watcher keeps its batch in memory even after
/// compaction.
const READ_AHEAD_BYTES: usize = 128 << 10;

/// Events read from the history under one lock acquisition.
#[derive(Debug)]
pub(crate) struct EventBatch {
    events: VecDeque<Arc<Event>>,
    bytes: usize,
    max_events: usize,
}

impl EventBatch {
    /// Creates an empty batch with a soft limit of `max_events`.
    fn new(max_events: usize) -> Self {
        EventBatch { events: VecDeque::new(), bytes: 0, max_events }
    }

    pub(crate) fn push(&mut self, event: Arc<Event>) {
        self.bytes += cost(&event.entry) + event.previous.as_deref().map_or(0, cost);
        self.events.push_back(event);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.events.len() >= self.max_events || self.bytes >= READ_AHEAD_BYTES
    }

    fn pop(&mut self) -> Option<Arc<Event>> {
        let event = self.events.pop_front()?;
        self.bytes -= cost(&event.entry) + event.previous.as_deref().map_or(0, cost);
        Some(event)
    }
}

/// An active watch. All backends use this type.
#[derive(Debug)]
pub(crate) struct Cursor {
    shared: Arc<Shared>,
    scope: WatchScope,
    notifier: Arc<Notifier>,
    /// Revision up to which events have been delivered or buffered.
    read: u64,
    /// Revision up to which events have been delivered.
    delivered: u64,
    buffer: EventBatch,
    /// Whether the last read filled the buffer, so the history may have more events.
    more: bool,
}

impl Cursor {
    pub(crate) fn new(shared: Arc<Shared>, scope: WatchScope, from: Revision) -> Result<Self, StoreError> {
        let notifier = shared.write().register(&scope, from.0)?;
        Ok(Cursor {
            shared,
            scope,
            notifier,
            read: from.0,
            delivered: from.0,
            buffer: EventBatch::new(READ_AHEAD),
            more: false,
        })
    }

    /// Returns the next event without waiting.
    fn advance(&mut self) -> Result<Option<Arc<Event>>, StoreError> {
        if self.buffer.events.is_empty() {
            let state = self.shared.read();
            if self.read < self.notifier.compact_revision() {
                let asked = Revision(self.read);
                let oldest = Revision(self.notifier.compact_revision());
                return Err(StoreError::Compacted { asked, oldest });
            }
            self.read = state.read(&self.scope, self.read, &mut self.buffer);
            self.more = self.buffer.is_full();
        }
        let event = self.buffer.pop();
        self.delivered = match self.buffer.events.front() {
            // Several events can share a revision, which counts as delivered only after the last of them.
            Some(next) => next.revision.0 - 1,
            None => self.read,
        };
        Ok(event)
    }
}

#[async_trait]
impl Watch for Cursor {
    async fn next(&mut self) -> Result<Arc<Event>, StoreError> {
        let notifier = self.notifier.clone();
        loop {
            // Subscribe before reading to avoid a lost wake-up. `notify_waiters` also reaches a future that has not
            // been polled, so only a watch that waits takes the notifier's lock.
            let notified = notifier.notify.notified();
            if let Some(event) = self.advance()? {
                return Ok(event);
            }
            notified.await;
        }
    }

    fn ready(&mut self) -> Result<Option<Arc<Event>>, StoreError> {
        // New events trigger the notifier, so polling the history here would only add lock contention.
        if self.buffer.events.is_empty() && !self.more { Ok(None) } else { self.advance() }
    }

    fn progress(&self) -> Revision {
        if !self.buffer.events.is_empty() {
            return Revision(self.delivered);
        }
        let state = self.shared.read();
        if self.read < self.notifier.compact_revision() {
            return Revision(self.delivered.min(state.revision));
        }
        let mut more = EventBatch::new(1);
        state.read(&self.scope, self.read, &mut more);
        // Progress stops just before the first undelivered event.
        Revision(more.events.front().map_or(state.revision, |event| event.revision.0 - 1))
    }

    fn fan_out(&self) -> usize {
        self.notifier.watches()
    }
}

impl Drop for Cursor {
    fn drop(&mut self) {
        self.shared.write().unregister(&self.scope);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{body, empty_template, key, noise};
    use crate::history::HistoryLimits;
    use crate::shared::Pending;
    use crate::state::State;
    use crate::{Expect, Tenant, Write};

    fn shared() -> Arc<Shared> {
        let shared = Arc::new(Shared::new(State::new(0, HistoryLimits::default())));
        write(&shared, Write::Instantiate { tenant: Tenant::logical("t"), template: empty_template() });
        shared
    }

    fn write(shared: &Shared, write: Write) {
        let prepared =
            shared.prepare(&Pending::new(), write.into(), shared.revision().0 + 1).expect("precondition is met");
        shared.publish(prepared.change.into_iter().collect());
    }

    fn put(shared: &Shared, name: &str, data: &str) {
        let key = key("t", "n", name);
        let expect = shared.get(&key).map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
        write(shared, Write::Put { key, expect, body: body(data) });
    }

    #[tokio::test]
    async fn ready_returns_all_available_events() {
        let shared = shared();
        let mut cursor = Cursor::new(shared.clone(), WatchScope::All, Revision(0)).expect("a watch");
        assert!(cursor.ready().expect("watch is open").is_none());
        for count in [1, READ_AHEAD - 1, READ_AHEAD, READ_AHEAD + 1, 3 * READ_AHEAD] {
            (0..count).for_each(|_| put(&shared, "one", "x"));
            cursor.next().await.expect("watch is open");
            let ready = std::iter::from_fn(|| cursor.ready().expect("watch is open")).count();
            assert_eq!(ready, count - 1, "after {count} writes");
            assert_eq!(cursor.progress(), shared.revision());
        }
    }

    #[test]
    fn fan_out_counts_the_watches_of_one_scope() {
        let shared = shared();
        let open = |scope| Cursor::new(shared.clone(), scope, shared.revision()).expect("a watch");
        let (first, second) = (open(WatchScope::All), open(WatchScope::All));
        let other = open(WatchScope::Tenant(Tenant::logical("t")));
        assert_eq!((first.fan_out(), other.fan_out()), (2, 1));
        drop(second);
        assert_eq!(first.fan_out(), 1);
    }

    #[tokio::test]
    async fn stalled_watch_buffers_few_bytes() {
        let shared = shared();
        let mut cursor = Cursor::new(shared.clone(), WatchScope::All, shared.revision()).expect("a watch");
        (0..READ_AHEAD).for_each(|name| put(&shared, &name.to_string(), &noise(READ_AHEAD_BYTES / 4, 1)));
        cursor.next().await.expect("watch is open");
        let buffered: usize = cursor.buffer.events.iter().map(|event| event.entry.body.raw().len()).sum();
        assert!(buffered > 0 && buffered <= READ_AHEAD_BYTES, "{buffered}");
    }
}
