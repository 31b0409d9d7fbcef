//! The order of the scheduling queue.

use allotment_api::reasons::Verdict;
use allotment_api::requests::ClusterRequest;
use allotment_api::restored::created_at;

use crate::write::ObjectKey;

/// Waiting time that is worth one priority level.
const SECONDS_PER_PRIORITY: i64 = 60;

/// A request's position in the scheduling queue: by priority, then age, then name.
///
/// A waiting request gains one priority level per minute, which prevents starvation. All requests age at the same rate,
/// so their relative order never changes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueOrder {
    /// The creation time, minus one minute per priority level.
    effective_time: i64,
    created: i64,
    key: ObjectKey,
}

impl QueueOrder {
    /// Returns the request's position.
    pub fn of(request: &ClusterRequest) -> Self {
        let created = created_at(&request.metadata).map_or(0, |time| time.as_second());
        let priority = i64::from(request.spec.priority.unwrap_or(0));
        QueueOrder {
            effective_time: created - priority * SECONDS_PER_PRIORITY,
            created,
            key: ObjectKey::of(&request.metadata),
        }
    }

    /// Returns the request's key.
    pub fn key(&self) -> &ObjectKey {
        &self.key
    }
}

/// The order in which requests are reconciled: undecided ones, then the possibly many waiting ones, then bound ones.
/// [`QueueOrder`] applies within each class.
///
/// This order does not decide which request gets capacity. A scheduling batch also includes the waiting requests that
/// come earlier in the queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    class: Class,
    order: QueueOrder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    New,
    Waiting,
    Bound,
}

impl Rank {
    /// Returns the request's rank.
    pub fn of(request: &ClusterRequest) -> Self {
        let class = match current_verdict(request) {
            None => Class::New,
            Some(Verdict::Granted) => Class::Bound,
            Some(_) => Class::Waiting,
        };
        Rank { class, order: QueueOrder::of(request) }
    }

    /// Returns the request's position in the scheduling queue.
    pub fn into_order(self) -> QueueOrder {
        self.order
    }

    /// Returns the ranks of requests with no decision for their current generation.
    pub fn undecided() -> std::ops::Range<Self> {
        Rank::first(Class::New)..Rank::first(Class::Waiting)
    }

    fn first(class: Class) -> Self {
        let order = QueueOrder { effective_time: i64::MIN, created: i64::MIN, key: ObjectKey::new("", "") };
        Rank { class, order }
    }
}

/// Returns the verdict for the request's current generation.
fn current_verdict(request: &ClusterRequest) -> Option<Verdict> {
    request.status.as_ref().filter(|status| status.observed_generation == request.metadata.generation)?.status
}
