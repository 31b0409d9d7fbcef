//! The requests of one scheduling batch, merged in queue order with the waiting requests that precede them.
//!
//! A work queue cannot supply the waiting requests. It holds only the representatives of each group, and omits those
//! that are being reconciled or are backing off.

use std::collections::{BTreeSet, VecDeque};
use std::iter::Peekable;

use super::RequestIndex;
use crate::requests::queue::QueueOrder;
use crate::write::ObjectKey;

/// Maximum waiting requests that a batch reads after its first placement. This limits the delay of the first grant.
/// The caller's requests do not count, so that a burst of new ones still shares one Cluster update.
const MAX_WAITING_PER_BATCH: usize = 256;

/// A cursor that reads only as many requests as the batch takes, which can be very few if each needs a new Cluster.
pub(crate) struct BatchQueue<'a> {
    /// The caller's remaining requests, in order. The batch ends with the last one.
    requests: VecDeque<QueueOrder>,
    /// More of the caller's requests, in order. Each joins `requests` when it is next.
    queued: Peekable<&'a mut dyn Iterator<Item = QueueOrder>>,
    /// The waiting requests to skip. `None` skips all of them.
    excluded: Option<&'a BTreeSet<ObjectKey>>,
    /// The next member of each group whose previous member was placed.
    successors: BTreeSet<QueueOrder>,
    current: Option<QueueOrder>,
    is_current_waiting: bool,
    is_current_from_caller: bool,
    has_placed: bool,
    waiting_read: usize,
}

impl<'a> BatchQueue<'a> {
    pub(crate) fn new(
        mut requests: Vec<QueueOrder>,
        queued: &'a mut dyn Iterator<Item = QueueOrder>,
        excluded: Option<&'a BTreeSet<ObjectKey>>,
    ) -> Self {
        requests.sort();
        requests.dedup();
        BatchQueue {
            requests: requests.into(),
            queued: queued.peekable(),
            excluded,
            successors: BTreeSet::new(),
            current: None,
            is_current_waiting: false,
            is_current_from_caller: false,
            has_placed: false,
            waiting_read: 0,
        }
    }

    /// Returns the next request. The caller reports its outcome with [`Self::record`].
    pub(crate) fn pop(&mut self, index: &mut RequestIndex) -> Option<ObjectKey> {
        if self.waiting_read == MAX_WAITING_PER_BATCH {
            return None;
        }
        let first = self.requests.front();
        if let Some(next) = self.queued.next_if(|next| first.is_none_or(|first| next <= first))
            && Some(&next) != first
        {
            self.requests.push_front(next);
        }
        let waiting = self.pop_waiting(index);
        self.is_current_waiting = waiting.is_some();
        self.current = waiting.filter(|order| Some(order) != self.requests.front());
        self.is_current_from_caller = self.current.is_none();
        if self.is_current_from_caller {
            self.current = self.requests.pop_front();
        }
        self.current.as_ref().map(|order| order.key().clone())
    }

    /// Records whether the batch placed the current request.
    pub(crate) fn record(&mut self, index: &mut RequestIndex, is_placed: bool) {
        self.has_placed |= is_placed;
        let Some(order) = self.current.as_ref().filter(|_| self.is_current_waiting) else { return };
        if is_placed {
            self.successors.extend(index.waiting.successor(order).cloned());
        }
        if self.has_placed {
            // A refusal proves nothing here, because it assumes writes that can still fail.
            self.waiting_read += usize::from(!self.is_current_from_caller);
        } else {
            index.waiting.remove_contender(order);
        }
    }

    /// Returns the next waiting request, unless the caller's next request precedes it.
    fn pop_waiting(&mut self, index: &mut RequestIndex) -> Option<QueueOrder> {
        let excluded = self.excluded?;
        let limit = self.requests.front()?;
        loop {
            let contender = index.waiting.contender_after(self.current.as_ref());
            let first = contender.into_iter().chain(self.successors.first()).min();
            let order = first.filter(|order| *order <= limit)?.clone();
            self.successors.remove(&order);
            if !excluded.contains(order.key()) && !index.rejected.contains(order.key()) {
                return Some(order);
            }
            // Writes for the rest of the group would probably fail too, and must not block other requests.
            index.waiting.remove_contender(&order);
        }
    }
}
