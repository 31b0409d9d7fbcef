//! A round-robin queue. Each key gets one item per round, so a large backlog under one key does not starve the others.

use std::collections::{BTreeMap, VecDeque};

/// One FIFO queue per key.
///
/// Invariant: a key is in the ring if and only if its queue is not empty.
#[derive(Debug)]
pub(crate) struct RoundRobin<K, T> {
    /// The keys in service order.
    ring: VecDeque<K>,
    queues: BTreeMap<K, VecDeque<T>>,
    len: usize,
}

impl<K, T> Default for RoundRobin<K, T> {
    fn default() -> Self {
        RoundRobin { ring: VecDeque::new(), queues: BTreeMap::new(), len: 0 }
    }
}

impl<K: Ord + Clone, T> RoundRobin<K, T> {
    /// Returns the total number of items.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of items under `key`.
    pub(crate) fn len_of(&self, key: &K) -> usize {
        self.queues.get(key).map_or(0, VecDeque::len)
    }

    /// Appends an item to the queue of `key`.
    pub(crate) fn push(&mut self, key: &K, item: T) {
        self.len += 1;
        match self.queues.get_mut(key) {
            Some(queue) => queue.push_back(item),
            None => {
                self.ring.push_back(key.clone());
                self.queues.insert(key.clone(), VecDeque::from([item]));
            }
        }
    }

    /// Removes the first item of the next key, and moves that key to the back.
    pub(crate) fn pop(&mut self) -> Option<T> {
        self.pop_where(|_| true)
    }

    /// Like [`RoundRobin::pop`], for the next key that `is_eligible` accepts. The others keep their place.
    pub(crate) fn pop_where(&mut self, is_eligible: impl FnMut(&K) -> bool) -> Option<T> {
        let key = self.ring.remove(self.ring.iter().position(is_eligible)?)?;
        let queue = self.queues.get_mut(&key)?;
        let item = queue.pop_front()?;
        self.len -= 1;
        if queue.is_empty() {
            self.queues.remove(&key);
        } else {
            self.ring.push_back(key);
        }
        Some(item)
    }

    /// Removes the items that `keep` rejects.
    pub(crate) fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.queues.retain(|_, queue| {
            queue.retain(&keep);
            !queue.is_empty()
        });
        self.ring.retain(|key| self.queues.contains_key(key));
        self.len = self.queues.values().map(VecDeque::len).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternates_between_keys() {
        let mut queue = RoundRobin::default();
        (0..1000).for_each(|n| queue.push(&"noisy", ("noisy", n)));
        queue.push(&"quiet", ("quiet", 0));
        queue.push(&"quiet", ("quiet", 1));
        let first: Vec<_> = std::iter::from_fn(|| queue.pop()).take(5).collect();
        assert_eq!(first, [("noisy", 0), ("quiet", 0), ("noisy", 1), ("quiet", 1), ("noisy", 2)]);
        assert_eq!((queue.len(), queue.len_of(&"noisy"), queue.len_of(&"quiet")), (997, 997, 0));
    }

    #[test]
    fn retain_removes_emptied_keys() {
        let mut queue = RoundRobin::default();
        for (key, item) in [("a", 1), ("b", 2), ("a", 3), ("c", 4)] {
            queue.push(&key, item);
        }
        queue.retain(|item| item % 2 == 0);
        assert_eq!(queue.len(), 2);
        assert_eq!(std::iter::from_fn(|| queue.pop()).collect::<Vec<_>>(), [2, 4]);
        queue.push(&"a", 5);
        assert_eq!(queue.pop(), Some(5));
    }
}
