//! Records grants, denials and revocations as log lines and Events, outside the reconcile that caused them.
//!
//! One task logs and another writes Events, so a slow API server does not delay the log. During a burst, Events are
//! written one at a time, which leaves most of the API server's capacity to the controllers. After it, or once their
//! queue is half full, they are written concurrently and share syncs.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::reasons::EventReason;
use allotment_core::decisions::Decision;
use allotment_framework::{Change, Env, LogThrottle, emit, new_event, redacted_error, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Client, Resource};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Labels, Registry};

/// Capacity of each queue. A record takes less than 1 KiB.
const MAX_QUEUED: usize = 16_384;
/// Number of deleted requests to remember. It exceeds the usual lag of a watch.
const MAX_DELETED: usize = 256;
/// The time without a decision after which a burst has ended.
const BURST_TIMEOUT: Duration = Duration::from_millis(250);
/// Twice the scheduler's concurrency, so that the Events catch up with it.
const MAX_CONCURRENT_EVENTS: usize = 2 * allotment_framework::MAX_CONCURRENCY;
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
    let mut batch = Vec::new();
    let mut limit = 1;
    let mut last_arrival = Instant::now();
    while records.recv_many(&mut batch, limit).await > 0 {
        let backlog = records.len();
        let sent = join_all(batch.drain(..).map(|(time, record)| emit_event(&client, &throttle, time, record))).await;
        if records.len() > backlog {
            last_arrival = Instant::now();
        }
        let yields = last_arrival.elapsed() < BURST_TIMEOUT && backlog < MAX_QUEUED / 2;
        // During an outage, each Event is dropped after its attempts, so only one at a time may try.
        limit = if yields || sent.contains(&false) { 1 } else { MAX_CONCURRENT_EVENTS };
    }
}

/// Returns whether the API server responded.
async fn emit_event(
    client: &Client,
    throttle: &LogThrottle,
    time: Timestamp,
    Record { object, decision }: Record,
) -> bool {
    let Decision { outcome, requester, target, reason, message, .. } = decision;
    let type_ = if outcome == EventReason::Denied { "Warning" } else { "Normal" };
    let message = format!("{target}, requested by {requester}: {reason}: {message}");
    let event = new_event(time, object, type_, outcome, &message);
    for _ in 0..MAX_ATTEMPTS {
        let Err(error) = with_timeout(emit(client, &event)).await else { return true };
        let error = redacted_error(&error);
        if let Some(suppressed) = throttle.record(&error) {
            warn!(error, suppressed, "failed to write an Event");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    false
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn backlog_of_events_is_written_concurrently_after_a_burst() {
        const LATENCY: Duration = Duration::from_millis(10);
        let written = Arc::new(AtomicU64::new(0));
        let counter = written.clone();
        let service = tower::service_fn(move |_: Request<Body>| {
            counter.fetch_add(1, Ordering::Relaxed);
            async {
                tokio::time::sleep(LATENCY).await;
                Ok::<_, std::io::Error>(Response::new(Body::empty()))
            }
        });
        let (events, to_emit) = channel(MAX_QUEUED);
        let burst = async move {
            for _ in 0..1000 {
                events.try_send(granted()).unwrap();
                tokio::time::sleep(LATENCY / 10).await;
            }
            Instant::now()
        };
        let burst = async { (burst.await, written.load(Ordering::Relaxed)) };
        let ((ended, during), ()) = tokio::join!(burst, emit_events(to_emit, Client::new(service, "default")));
        assert!(during <= 101, "{during} Events were written during the burst");
        assert_eq!(written.load(Ordering::Relaxed), 1000);
        assert!(ended.elapsed() < 100 * LATENCY, "{:?}", ended.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn outage_drops_one_event_at_a_time() {
        let service =
            tower::service_fn(|_: Request<Body>| async { Err::<Response<Body>, _>(std::io::Error::other("down")) });
        let (events, to_emit) = channel(MAX_QUEUED);
        for _ in 0..100 {
            events.try_send(granted()).unwrap();
        }
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(emit_events(to_emit, Client::new(service, "default")));
        tokio::time::sleep(Duration::from_secs(29)).await;
        assert_eq!(MAX_QUEUED - events.capacity(), 90);
    }

    fn granted() -> (Timestamp, Record) {
        let request = |status| {
            let request = serde_json::json!({"metadata": {}, "spec": {"purposes": []}, "status": status});
            serde_json::from_value(request).unwrap()
        };
        let (before, after) = (request(None), request(Some(serde_json::json!({"status": "Granted"}))));
        let decision = allotment_core::decisions::request_decision(&before, Some(&after)).unwrap();
        (Timestamp::UNIX_EPOCH, Record { object: ObjectReference::default(), decision })
    }
}
