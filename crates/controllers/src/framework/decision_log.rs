//! Records grants, denials and revocations as log lines and Events, outside the reconcile that caused them.
//!
//! One task logs and another writes Events, so a slow API server does not delay the log. Events are written one at a
//! time, which leaves most of the API server's capacity to the controllers during a burst.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::reasons::EventReason;
use allotment_core::decisions::Decision;
use allotment_machinery::sync::IgnorePoison;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Client, Resource};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tracing::{info, warn};

use super::events::{emit, new_event};
use super::{Change, Env, Labels, LogThrottle, Registry, redacted_error, with_timeout};

/// Capacity of each queue. A record takes less than 1 KiB.
const MAX_QUEUED: usize = 16_384;
/// Number of deleted requests to remember. It exceeds the usual lag of a watch.
const MAX_DELETED: usize = 256;
const MAX_ATTEMPTS: usize = 3;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const KINDS: [&str; 2] = ["ClusterRequest", "AccessRequest"];
const OUTCOMES: [EventReason; 3] = [EventReason::Granted, EventReason::Denied, EventReason::Revoked];

#[derive(Debug)]
struct Record {
    object: ObjectReference,
    decision: Decision,
}

/// The handle through which a cache reports changes to requests.
#[derive(Debug)]
pub(crate) struct DecisionLog {
    records: Sender<Record>,
    dropped: Arc<AtomicU64>,
    counts: Family<Labels<2>, Counter>,
    /// UIDs of recently deleted requests. A lagging watch adds them to the cache again and replays their changes.
    deleted: Mutex<VecDeque<Option<String>>>,
}

impl DecisionLog {
    /// Registers the background tasks.
    pub(crate) fn register(registry: &mut Registry, env: Env) -> Self {
        let (records, to_log) = channel(MAX_QUEUED);
        let (events, to_emit) = channel(MAX_QUEUED);
        let dropped = Arc::<AtomicU64>::default();
        registry.task(log_records(to_log, events, dropped.clone(), env));
        registry.task(emit_events(to_emit, registry.client.clone()));
        let counts = Family::<Labels<2>, Counter>::default();
        // A series must start at zero, or a rate would miss its first decision.
        for kind in KINDS {
            for outcome in OUTCOMES {
                counts.get_or_create_owned(&labels(kind, outcome));
            }
        }
        DecisionLog { records, dropped, counts, deleted: Mutex::default() }
    }

    /// Returns the number of decisions by kind and outcome.
    pub(crate) fn counts(&self) -> Family<Labels<2>, Counter> {
        self.counts.clone()
    }

    /// Records the decision that `decision_of` finds in a change, without blocking. Ignores newly cached objects, so a
    /// restart repeats nothing.
    pub(crate) fn observe<K>(&self, change: &Change<K>, decision_of: fn(&K, Option<&K>) -> Option<Decision>)
    where
        K: Resource<DynamicType = ()>,
    {
        let Some(before) = change.before.as_deref() else { return };
        let after = change.after.as_deref().filter(|after| after.meta().uid == before.meta().uid);
        let Some(decision) = decision_of(before, after) else { return };
        let mut deleted = self.deleted.lock().ignore_poison();
        if deleted.contains(&before.meta().uid) {
            return;
        }
        if after.is_none() {
            deleted.push_front(before.meta().uid.clone());
            deleted.truncate(MAX_DELETED);
        }
        if let Some(kind) = KINDS.into_iter().find(|kind| K::kind(&()) == *kind) {
            self.counts.get_or_create(&labels(kind, decision.outcome)).inc();
        }
        if self.records.try_send(Record { object: before.object_ref(&()), decision }).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn labels(kind: &'static str, outcome: EventReason) -> Labels<2> {
    [("kind", kind), ("outcome", outcome.as_str())]
}

async fn log_records(
    mut records: Receiver<Record>,
    events: Sender<(Timestamp, Record)>,
    dropped: Arc<AtomicU64>,
    env: Env,
) {
    let throttle = LogThrottle::default();
    while let Some(record) = records.recv().await {
        let Record { object, decision: Decision { outcome, requester, target, reason, .. } } = &record;
        let [kind, namespace, name] =
            [&object.kind, &object.namespace, &object.name].map(|text| text.as_deref().unwrap_or_default());
        info!(target: "allot::decisions", ?requester, ?target, ?reason, "{outcome} {kind} {namespace}/{name}");
        if events.try_send((env.now(), record)).is_err()
            && let Some(suppressed) = throttle.record("full")
        {
            warn!(count = suppressed + 1, "the Event queue is full; some decisions appear only in the log");
        }
        let count = dropped.swap(0, Ordering::Relaxed);
        if count > 0 {
            warn!(count, "the log is too slow; some decisions were not recorded");
        }
    }
}

async fn emit_events(mut records: Receiver<(Timestamp, Record)>, client: Client) {
    let throttle = LogThrottle::default();
    while let Some((time, Record { object, decision })) = records.recv().await {
        let Decision { outcome, requester, target, reason, message, .. } = decision;
        let type_ = if outcome == EventReason::Denied { "Warning" } else { "Normal" };
        let message = format!("{target}, requested by {requester}: {reason}: {message}");
        let event = new_event(time, object, type_, outcome, &message);
        for _ in 0..MAX_ATTEMPTS {
            let Err(error) = with_timeout(emit(&client, &event)).await else { break };
            let error = redacted_error(&error);
            if let Some(suppressed) = throttle.record(&error) {
                warn!(error, suppressed, "failed to write an Event");
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
