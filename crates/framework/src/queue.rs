//! A controller's work queue, with deduplication, priorities, delays and exponential backoff.
//!
//! # Guarantees
//! - Two workers never process the same key at once. A key added during processing is queued again afterwards,
//!   unless its reconcile has observed that change.
//! - Keys are dequeued by ascending rank, then in insertion order.
//! - A pending delay never holds back a key that is added without one.
//! - The keys of the backlog become ready one at a time: when no other key is ready, and at every second dequeue.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Mutex;
use std::time::Duration;

use allotment_machinery::backoff::exponential;
use allotment_machinery::sync::IgnorePoison;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Delay after the first failure. Most failures are conflicts that an immediate retry resolves.
const INITIAL_BACKOFF: Duration = Duration::from_millis(1);
/// Maximum delay between retries.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Panics back off for longer, because they are noisy and usually recur.
const INITIAL_PANIC_BACKOFF: Duration = Duration::from_secs(1);
const MAX_PANIC_BACKOFF: Duration = Duration::from_secs(300);

/// A work queue ordered by rank. Keys added without a rank have the default rank.
#[derive(Debug)]
pub struct Queue<K, R = ()> {
    state: Mutex<State<K, R>>,
    changed: Notify,
}

#[derive(Debug)]
struct State<K, R> {
    /// Keys that are ready to be dequeued, by rank and insertion order.
    ready: BTreeMap<(R, u64), K>,
    /// The position of each key in `ready`.
    waiting: BTreeMap<K, (R, u64)>,
    /// The ranks of all keys that are ready, delayed or being processed.
    ranks: BTreeMap<K, R>,
    /// Keys being processed. The value is true if the key was added again in the meantime.
    processing: BTreeMap<K, bool>,
    /// Delayed keys, earliest first. `deadline_of` indexes them by key.
    deadlines: BTreeSet<(Instant, K)>,
    deadline_of: BTreeMap<K, Instant>,
    failures: BTreeMap<K, u32>,
    /// Keys that need a reconcile, but should not delay the others.
    backlog: BTreeSet<K>,
    is_turn_of_backlog: bool,
    arrivals: u64,
    panics: u64,
}

impl<K, R> Default for Queue<K, R> {
    fn default() -> Self {
        Queue {
            state: Mutex::new(State {
                ready: BTreeMap::new(),
                waiting: BTreeMap::new(),
                ranks: BTreeMap::new(),
                processing: BTreeMap::new(),
                deadlines: BTreeSet::new(),
                deadline_of: BTreeMap::new(),
                failures: BTreeMap::new(),
                backlog: BTreeSet::new(),
                is_turn_of_backlog: false,
                arrivals: 0,
                panics: 0,
            }),
            changed: Notify::new(),
        }
    }
}

impl<K: Clone + Debug + Ord, R: Clone + Debug + Default + Ord> Queue<K, R> {
    /// Enqueues `key` with `rank`, or changes its rank if it is already queued.
    pub fn add_ranked(&self, key: K, rank: R) {
        let mut state = self.lock();
        state.set_rank(&key, rank);
        state.add(key);
        drop(state);
        self.changed.notify_one();
    }

    /// Returns the lowest rank of a ready key that is above `rank`.
    pub fn rank_after(&self, rank: &R) -> Option<R> {
        let state = self.lock();
        state.ready.range((Excluded((rank.clone(), u64::MAX)), Unbounded)).next().map(|((rank, _), _)| rank.clone())
    }

    /// Enqueues `key`.
    pub fn add(&self, key: K) {
        self.lock().add(key);
        self.changed.notify_one();
    }

    /// Enqueues `key` without delaying the keys that are added later. [`Queue::add`] takes it out of the backlog.
    pub fn add_to_backlog(&self, key: K) {
        let mut state = self.lock();
        if !state.waiting.contains_key(&key) {
            state.backlog.insert(key);
            self.changed.notify_one();
        }
    }

    /// Moves those of `keys` that are ready into the backlog.
    pub fn move_to_backlog(&self, keys: Vec<K>) {
        let mut state = self.lock();
        for key in keys {
            if let Some(position) = state.waiting.remove(&key) {
                state.ready.remove(&position);
                state.backlog.insert(key);
            }
        }
    }

    pub fn backlog_len(&self) -> usize {
        self.lock().backlog.len()
    }

    /// Enqueues `key` after `delay`, unless it is dequeued earlier.
    pub fn add_after(&self, key: K, delay: Duration) {
        if delay.is_zero() {
            self.add(key);
            return;
        }
        self.lock().add_at(key, Instant::now() + delay);
        self.changed.notify_one();
    }

    /// Enqueues all delayed keys now.
    pub fn end_delays(&self) {
        let mut state = self.lock();
        if let Some(last) = state.deadlines.last().map(|(at, _)| *at) {
            state.promote(last);
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Requeues `key` with exponential backoff after a failure. Returns the delay.
    pub fn retry(&self, key: K) -> Duration {
        self.back_off(key, INITIAL_BACKOFF, MAX_BACKOFF)
    }

    /// Requeues `key` with a longer backoff after a panic. Returns the delay.
    pub fn retry_panic(&self, key: K) -> Duration {
        self.lock().panics += 1;
        self.back_off(key, INITIAL_PANIC_BACKOFF, MAX_PANIC_BACKOFF)
    }

    /// Returns the number of recorded panics.
    pub fn panics(&self) -> u64 {
        self.lock().panics
    }

    fn back_off(&self, key: K, initial: Duration, max: Duration) -> Duration {
        let mut state = self.lock();
        let failures = state.failures.entry(key.clone()).or_insert(0);
        let delay = exponential(initial, max, *failures);
        *failures = failures.saturating_add(1);
        state.add_at(key, Instant::now() + delay);
        drop(state);
        self.changed.notify_one();
        delay
    }

    /// Resets the backoff of `key`.
    pub fn succeeded(&self, key: &K) {
        self.lock().failures.remove(key);
    }

    /// Waits for the next key. The caller must call [`Queue::done`] after processing it. Cancel-safe.
    pub async fn take(&self) -> K {
        loop {
            let changed = self.changed.notified();
            let wake = {
                let mut state = self.lock();
                state.promote(Instant::now());
                if let Some(key) = state.take() {
                    let more = !state.ready.is_empty() || !state.backlog.is_empty();
                    drop(state);
                    if more {
                        // A notification wakes only one worker, so pass it on while keys remain.
                        self.changed.notify_one();
                    }
                    return key;
                }
                state.deadlines.first().map(|(at, _)| *at)
            };
            match wake {
                Some(at) => {
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = tokio::time::sleep_until(at) => {}
                    }
                }
                None => changed.await,
            }
        }
    }

    /// Forgets that a key was added again during its processing. Call it just before a decision that reads all of its
    /// inputs anew, because that decision covers the changes so far.
    pub fn mark_observed(&self, key: &K) {
        if let Some(dirty) = self.lock().processing.get_mut(key) {
            *dirty = false;
        }
    }

    /// Marks a dequeued key as processed.
    pub fn done(&self, key: &K) {
        let mut state = self.lock();
        if state.processing.remove(key) == Some(true) {
            state.add(key.clone());
            drop(state);
            self.changed.notify_one();
        } else if !state.deadline_of.contains_key(key) {
            state.ranks.remove(key);
        }
    }

    /// Returns the number of keys that are ready or being processed.
    pub fn len(&self) -> usize {
        let state = self.lock();
        state.ready.len() + state.backlog.len() + state.processing.len()
    }

    /// Returns whether the key is ready or being processed.
    pub fn contains(&self, key: &K) -> bool {
        let state = self.lock();
        state.waiting.contains_key(key) || state.backlog.contains(key) || state.processing.contains_key(key)
    }

    /// Returns whether no key is ready or being processed. Delayed keys do not count.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State<K, R>> {
        // Only allocation can panic under this lock, so the state stays consistent.
        self.state.lock().ignore_poison()
    }
}

impl<K: Clone + Ord, R: Clone + Default + Ord> State<K, R> {
    fn add(&mut self, key: K) {
        self.backlog.remove(&key);
        if let Some(dirty) = self.processing.get_mut(&key) {
            *dirty = true;
            return;
        }
        if self.waiting.contains_key(&key) {
            return;
        }
        self.arrivals += 1;
        let position = (self.ranks.get(&key).cloned().unwrap_or_default(), self.arrivals);
        self.waiting.insert(key.clone(), position.clone());
        self.ready.insert(position, key);
    }

    /// Sets the rank of `key`. A queued key keeps its insertion order.
    fn set_rank(&mut self, key: &K, rank: R) {
        if self.ranks.get(key) == Some(&rank) {
            return;
        }
        if let Some(position) = self.waiting.get_mut(key)
            && position.0 != rank
            && let Some(key) = self.ready.remove(position)
        {
            position.0 = rank.clone();
            self.ready.insert(position.clone(), key);
        }
        self.ranks.insert(key.clone(), rank);
    }

    fn add_at(&mut self, key: K, at: Instant) {
        match self.deadline_of.get(&key) {
            Some(earlier) if *earlier <= at => return,
            Some(later) => {
                let later = *later;
                self.deadlines.remove(&(later, key.clone()));
            }
            None => {}
        }
        self.deadline_of.insert(key.clone(), at);
        self.deadlines.insert((at, key));
    }

    fn promote(&mut self, now: Instant) {
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now) {
            if let Some((_, key)) = self.deadlines.pop_first() {
                self.deadline_of.remove(&key);
                self.add(key);
            }
        }
    }

    fn take(&mut self) -> Option<K> {
        self.is_turn_of_backlog = !self.is_turn_of_backlog;
        let mut is_due = self.is_turn_of_backlog;
        while (std::mem::take(&mut is_due) || self.ready.is_empty())
            && let Some(key) = self.backlog.pop_first()
        {
            self.add(key);
        }
        let (_, key) = self.ready.pop_first()?;
        self.waiting.remove(&key);
        // This reconcile supersedes any pending delayed one.
        if let Some(at) = self.deadline_of.remove(&key) {
            self.deadlines.remove(&(at, key.clone()));
        }
        self.processing.insert(key.clone(), false);
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requeues_only_for_additions_after_the_last_observation() {
        let queue = Queue::<_>::default();
        queue.add("a");
        queue.mark_observed(&"a");
        assert_eq!(queue.take().await, "a");
        queue.mark_observed(&"a");
        queue.add("a");
        queue.done(&"a");
        assert_eq!(queue.take().await, "a");
        queue.add("a");
        queue.mark_observed(&"a");
        queue.done(&"a");
        assert!(queue.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn deduplicates_keys() {
        let queue = Queue::<_>::default();
        queue.add("a");
        queue.add("a");
        queue.add("b");
        assert_eq!(queue.take().await, "a");
        assert_eq!(queue.take().await, "b");
        assert_eq!(queue.len(), 2);
        queue.done(&"a");
        queue.done(&"b");
        assert!(queue.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn requeues_key_added_during_processing() {
        let queue = Queue::<_>::default();
        queue.add("a");
        assert_eq!(queue.take().await, "a");
        queue.add("a");
        let early = tokio::time::timeout(Duration::from_secs(1), queue.take()).await;
        assert!(early.is_err(), "the key was dequeued while it was being processed");
        queue.done(&"a");
        assert_eq!(queue.take().await, "a");
    }

    #[tokio::test(start_paused = true)]
    async fn backoff_doubles_and_resets_on_success() {
        let queue = Queue::<_>::default();
        let delays: Vec<_> = (0..16).map(|_| queue.retry("a")).collect();
        assert_eq!(delays[0], INITIAL_BACKOFF);
        assert_eq!(delays[3], INITIAL_BACKOFF * 8);
        assert_eq!(delays[15], MAX_BACKOFF);
        queue.succeeded(&"a");
        assert_eq!(queue.retry("a"), INITIAL_BACKOFF);
    }

    #[tokio::test(start_paused = true)]
    async fn earliest_deadline_wins() {
        let queue = Queue::<_>::default();
        let started = Instant::now();
        queue.add_after("late", Duration::from_secs(60));
        queue.add_after("late", Duration::from_secs(10));
        queue.add_after("late", Duration::from_secs(30));
        queue.add_after("now", Duration::from_secs(60));
        queue.add("now");
        assert_eq!(queue.take().await, "now");
        assert_eq!(started.elapsed(), Duration::ZERO);
        assert_eq!(queue.take().await, "late");
        assert_eq!(started.elapsed(), Duration::from_secs(10));
        queue.done(&"now");
        queue.done(&"late");
        let more = tokio::time::timeout(Duration::from_secs(120), queue.take()).await;
        assert!(more.is_err(), "a superseded deadline fired: {more:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn lowest_rank_goes_first() {
        let queue = Queue::<&str, u32>::default();
        queue.add_ranked("b", 2);
        queue.add_ranked("c", 2);
        queue.add_ranked("d", 3);
        queue.add_ranked("a", 1);
        assert_eq!(queue.take().await, "a");
        assert_eq!(queue.take().await, "b");
        queue.add_ranked("d", 1);
        assert_eq!(queue.take().await, "d", "a queued key moves to its new rank");
        assert_eq!(queue.take().await, "c");
    }

    #[tokio::test(start_paused = true)]
    async fn keeps_rank_during_backoff_only() {
        let queue = Queue::<&str, u32>::default();
        queue.add_ranked("again", 1);
        assert_eq!(queue.take().await, "again");
        queue.retry("again");
        queue.done(&"again");
        tokio::time::advance(INITIAL_BACKOFF * 2).await;
        queue.add_ranked("other", 2);
        assert_eq!(queue.take().await, "again");
        queue.done(&"again");
        queue.add("again");
        assert_eq!(queue.take().await, "again", "the default rank is the lowest");
        queue.add_ranked("again", 3);
        queue.done(&"again");
        assert_eq!(queue.take().await, "other", "a rank set during processing applies");
        assert_eq!(queue.take().await, "again");
        for key in ["again", "other"] {
            queue.done(&key);
        }
        assert!(queue.lock().ranks.is_empty(), "ranks of finished keys are dropped");
    }

    #[tokio::test(start_paused = true)]
    async fn wakes_all_idle_workers() {
        let queue = std::sync::Arc::new(Queue::<_>::default());
        let mut workers = tokio::task::JoinSet::new();
        for _ in 0..3 {
            let queue = queue.clone();
            workers.spawn(async move { queue.take().await });
        }
        tokio::task::yield_now().await;
        for key in ["a", "b", "c"] {
            queue.add(key);
        }
        let mut taken = Vec::new();
        while let Ok(Some(Ok(key))) = tokio::time::timeout(Duration::from_secs(1), workers.join_next()).await {
            taken.push(key);
        }
        taken.sort_unstable();
        assert_eq!(taken, ["a", "b", "c"]);
    }

    #[tokio::test]
    async fn backlog_yields_to_later_keys_but_does_not_starve() {
        let queue = Queue::<u32>::default();
        (0..100).for_each(|key| queue.add_to_backlog(key));
        queue.add(99);
        assert_eq!((queue.len(), queue.take().await), (100, 99));

        // Another key is always ready.
        let mut from_backlog = Vec::new();
        for key in 1000..1400 {
            queue.add(key);
            from_backlog.extend(Some(queue.take().await).filter(|key| *key < 100));
        }
        assert_eq!(from_backlog, Vec::from_iter(0..99));
    }

    #[tokio::test]
    async fn moved_keys_yield_to_the_other_ready_ones() {
        let queue = Queue::<u32>::default();
        (0..4).for_each(|key| queue.add(key));
        queue.move_to_backlog(vec![0, 1, 2, 9]);
        assert_eq!([queue.take().await, queue.take().await, queue.take().await, queue.take().await], [3, 0, 1, 2]);
        assert_eq!(queue.backlog_len(), 0);
    }

    #[tokio::test]
    async fn backlog_skips_a_key_that_is_being_processed() {
        let queue = Queue::<u32>::default();
        queue.add(1);
        queue.take().await;
        (1..=2).for_each(|key| queue.add_to_backlog(key));
        assert_eq!(queue.take().await, 2);
        queue.done(&1);
        assert_eq!(queue.take().await, 1);
    }
}
