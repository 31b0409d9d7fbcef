//! Records Events with the aggregation and the rate limit of client-go's recorder. A failed write loses the Event.
//!
//! An Event's name is a hash of its content, so the store holds its count and a restart continues it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Mutex;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::sync::IgnorePoison;
use allotment_workloads::{Action, Event, Kind, Object};
use futures::future::join_all;
use tokio::time::Instant;

use super::inputs;
use super::writer::Writer;
use crate::controllers::graph::ObjectKey;
use crate::lru::LruCache;
use crate::shares::TokenBucket;

/// The reason for a reconcile that waits for memory. It has its own rate limit, so that other warnings cannot hide it.
pub(super) const EXCEEDED_SHARE: &str = "ExceededShare";
/// The Events of one type that an object may get at once, and the interval at which it regains one.
const BURST: u32 = 25;
const REFILL_INTERVAL: Duration = Duration::from_secs(300);
/// The number of different messages with one reason that get an Event of their own.
const MAX_MESSAGES: usize = 9;
/// The time without an Event after which a reason's messages are no longer combined.
const AGGREGATION_TIMEOUT: Duration = Duration::from_secs(600);
/// The number of histories that all tenants share. A lost one only permits more Events.
const MAX_HISTORIES: usize = 4096;
/// Maximum size of a stored Event whose count is continued. Only a user can make one larger.
const MAX_EVENT_BYTES: usize = 32 << 10;

/// The recent Events of each object and type, by hash.
#[derive(Debug)]
pub(super) struct Recorder(Mutex<LruCache<u64, History>>);

#[derive(Clone, Debug, Default)]
struct History {
    limit: TokenBucket,
    /// The time of each reason's last Event, and the hashes of its recent messages.
    reasons: BTreeMap<&'static str, (Instant, Vec<u64>)>,
}

impl Default for Recorder {
    fn default() -> Self {
        Recorder(Mutex::new(LruCache::new(MAX_HISTORIES)))
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Recorder {
    pub(super) async fn record(&self, writer: Writer<'_>, (kind, object): (Kind, &Object), events: Vec<Event>) {
        let mut counted: BTreeMap<u64, (Event, i64)> = BTreeMap::new();
        for mut event in events {
            let key = hash((writer.client.tenant().tenant.as_str(), object.uid(), event.is_warning));
            let history = hash((key, event.reason == EXCEEDED_SHARE));
            let Some(is_combined) = self.admit(history, &event) else { continue };
            let id = hash((key, event.reason, (!is_combined).then_some(&event.message)));
            if is_combined {
                event.message.insert_str(0, "(combined from similar events): ");
            }
            let count = counted.get(&id).map_or(0, |(_, count)| *count);
            counted.insert(id, (event, count + 1));
        }
        let writer = Writer { namespace: if kind.is_namespaced() { writer.namespace } else { "default" }, ..writer };
        join_all(counted.into_iter().map(|(id, (event, count))| store(writer, (kind, object), id, event, count))).await;
    }

    /// Returns whether the Event is combined with similar ones, or `None` if it exceeds the rate limit.
    fn admit(&self, key: u64, event: &Event) -> Option<bool> {
        let (mut histories, now) = (self.0.lock().ignore_poison(), Instant::now());
        let mut history = histories.get(&key).unwrap_or_default();
        if !history.limit.take(BURST, REFILL_INTERVAL).is_zero() {
            return None;
        }
        history.reasons.retain(|_, (last, _)| now - *last <= AGGREGATION_TIMEOUT);
        let (last, messages) = history.reasons.entry(event.reason).or_insert((now, Vec::new()));
        let message = hash(&event.message);
        *last = now;
        if messages.len() < MAX_MESSAGES && !messages.contains(&message) {
            messages.push(message);
        }
        let is_combined = !messages.contains(&message);
        histories.insert(key, history, 1);
        Some(is_combined)
    }
}

/// Creates the Event, or adds `count` to the stored one.
async fn store(writer: Writer<'_>, (kind, object): (Kind, &Object), id: u64, event: Event, count: i64) {
    let prefix = format!("{:.200}", object.name());
    let name = format!("{}.{id:016x}", prefix.trim_end_matches(['.', '-']));
    let resource = inputs::resource(Kind::Event);
    let namespace = writer.namespace.into();
    let Ok(stored) = writer.client.entry(&ObjectKey { resource, namespace, name: name.as_str().into() }).await else {
        return;
    };
    let now = writer.client.now();
    let component = writer.account.replace("daemon-set", "daemonset");
    let mut value = match &stored {
        Some(entry) if entry.body_len() > MAX_EVENT_BYTES => return,
        Some(entry) => inputs::parse(entry).to_value(),
        None => json!({
            "metadata": {"name": name},
            "involvedObject": {
                "apiVersion": (kind.api_version()), "kind": (kind.name()), "namespace": (object.namespace()),
                "name": (object.name()), "uid": (object.uid()),
                "resourceVersion": (object.text("metadata.resourceVersion"))
            },
            "type": (if event.is_warning { "Warning" } else { "Normal" }), "reason": (event.reason),
            "source": {"component": (component.as_str())}, "reportingComponent": component,
            "firstTimestamp": (now.as_str())
        }),
    };
    value.set("count", value.int("count").unwrap_or_default() + count);
    value.set("message", event.message);
    value.set("lastTimestamp", now);
    let action = if stored.is_some() { Action::Update(value) } else { Action::Create(value) };
    let _ = writer.write(Kind::Event, &action).await;
}
