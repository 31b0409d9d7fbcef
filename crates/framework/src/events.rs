//! Kubernetes Events. An Event's name is a hash of its content, so repetitions increment the count of one Event.

use std::fmt::Display;

use allotment_api::reasons::EventReason;
use allotment_machinery::text::truncate;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, EventSource, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta, Time};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;

use super::operation::Target;
use super::{Env, ObjectKey, Operation, is_conflict};

/// Maximum message length (`validateEvent` in k8s.io/kubernetes/pkg/apis/core/validation).
const MAX_MESSAGE_BYTES: usize = 1024;
/// Maximum length of the object's name within the Event's name.
const MAX_NAME_BYTES: usize = 200;
const COMPONENT: &str = "allot";
/// Minimum time between updates of one Event, so that a fight with another controller does not double our writes.
const MIN_UPDATE_INTERVAL_SECS: i64 = 10;

/// Emits a Warning Event for `object`.
///
/// Repeating a warning, even from another replica, updates the count and timestamp of the existing Event at most once
/// every ten seconds.
pub async fn emit_warning<K>(
    client: &Client,
    env: &Env,
    object: &K,
    reason: EventReason,
    message: &str,
) -> Result<(), kube::Error>
where
    K: Resource<DynamicType = ()>,
{
    emit(client, &new_event(env.now(), object.object_ref(&()), "Warning", reason, message)).await
}

/// Creates an Event, or counts a repetition of it.
pub async fn emit(client: &Client, event: &Event) -> Result<(), kube::Error> {
    let key = ObjectKey::of(&event.metadata);
    let body = serde_json::to_string(event).map_err(kube::Error::SerdeError)?;
    match Operation::Create(&body).send_raw(client, COMPONENT, Target::of::<Event>(&key)).await {
        Err(error) if is_conflict(&error) => {
            Box::pin(increment_count(&Api::namespaced(client.clone(), &key.namespace), event)).await
        }
        result => ignore_rejection(result.map(drop)),
    }
}

/// Ignores permanent client errors. A terminating namespace or a concurrent emitter must not fail the reconcile.
fn ignore_rejection(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if matches!(status.code, 400..500) && !matches!(status.code, 408 | 429) => Ok(()),
        result => result,
    }
}

/// Records another occurrence of an existing Event.
async fn increment_count(api: &Api<Event>, event: &Event) -> Result<(), kube::Error> {
    let name = event.name_any();
    let existing = match api.get_opt(&name).await {
        Ok(Some(existing)) => existing,
        result => return ignore_rejection(result.map(drop)),
    };
    let last = existing.last_timestamp.as_ref().map(|time| time.0.as_second());
    let now = event.last_timestamp.as_ref().map(|time| time.0.as_second());
    if let (Some(last), Some(now)) = (last, now)
        && now < last.saturating_add(MIN_UPDATE_INTERVAL_SECS)
    {
        return Ok(());
    }
    let count = existing.count.unwrap_or(1).saturating_add(1);
    let metadata = json!({"resourceVersion": existing.resource_version()});
    let patch = json!({"metadata": metadata, "count": count, "lastTimestamp": event.last_timestamp});
    let params = PatchParams { field_manager: Some(COMPONENT.to_owned()), ..PatchParams::default() };
    ignore_rejection(api.patch(&name, &params, &Patch::Merge(&patch)).await.map(drop))
}

/// Returns an Event whose name is a hash of its content.
pub fn new_event(now: Timestamp, object: ObjectReference, type_: &str, reason: impl Display, message: &str) -> Event {
    let namespace = object.namespace.as_deref().unwrap_or("default");
    let uid = object.uid.as_deref().unwrap_or_default();
    let message = truncate(message, MAX_MESSAGE_BYTES);
    let prefix = truncate(object.name.as_deref().unwrap_or_default(), MAX_NAME_BYTES);
    let digest = allotment_pki::sha256(format!("{uid}\n{reason}\n{message}").as_bytes());
    let name = format!("{prefix}.{}", allotment_pki::hex(&digest[..8]));
    Event {
        metadata: ObjectMeta { name: Some(name), namespace: Some(namespace.to_owned()), ..ObjectMeta::default() },
        involved_object: object,
        type_: Some(type_.to_owned()),
        reason: Some(reason.to_string()),
        message: Some(message.to_owned()),
        source: Some(EventSource { component: Some(COMPONENT.to_owned()), host: None }),
        count: Some(1),
        first_timestamp: Some(Time(now)),
        last_timestamp: Some(Time(now)),
        event_time: None::<MicroTime>,
        ..Event::default()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use allotment_api::requests::Cluster;
    use allotment_machinery::env::{Clock, Entropy};
    use http::{Method, Request, Response};
    use kube::client::Body;
    use serde_json::Value;

    use super::*;

    #[derive(Debug)]
    struct FixedClock(i64);

    impl Clock for FixedClock {
        fn now(&self) -> Timestamp {
            Timestamp::from_second(self.0).expect("valid timestamp")
        }
    }

    #[derive(Debug)]
    struct Zeros;

    impl Entropy for Zeros {
        fn fill(&self, out: &mut [u8]) {
            out.fill(0);
        }
    }

    /// Returns a mock server that stores one Event and counts successful writes.
    fn server() -> (Client, Arc<Mutex<(Value, usize)>>) {
        let stored = Arc::new(Mutex::new((Value::Null, 0)));
        let recorded = stored.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let stored = stored.clone();
            async move {
                let method = request.method().clone();
                let body = request.into_body().collect_bytes().await.expect("a body");
                let mut stored = stored.lock().expect("lock is not poisoned");
                let (code, reply) = match method {
                    Method::POST if !stored.0.is_null() => (
                        409,
                        json!({"kind": "Status", "status": "Failure", "reason": "AlreadyExists", "code": 409, "message": "exists"}),
                    ),
                    Method::GET => (200, stored.0.clone()),
                    Method::POST => {
                        *stored = (serde_json::from_slice(&body).expect("JSON"), stored.1 + 1);
                        stored.0["metadata"]["resourceVersion"] = json!("1");
                        (201, stored.0.clone())
                    }
                    _ => {
                        let patch: Value = serde_json::from_slice(&body).expect("JSON");
                        assert_eq!(patch["metadata"]["resourceVersion"], stored.0["metadata"]["resourceVersion"]);
                        for field in ["count", "lastTimestamp"] {
                            stored.0[field] = patch[field].clone();
                        }
                        stored.1 += 1;
                        (200, stored.0.clone())
                    }
                };
                let response = Response::builder().status(code).body(Body::from(reply.to_string().into_bytes()));
                Ok::<_, kube::Error>(response.expect("a response"))
            }
        });
        (Client::new(service, "default"), recorded)
    }

    #[tokio::test]
    async fn counts_repeated_events_with_a_rate_limit() {
        let (client, recorded) = server();
        let mut object = Cluster::new("c", serde_json::from_value(json!({"profile": "p"})).unwrap_or_default());
        object.metadata.uid = Some("u".to_owned());
        let emit = async |second: i64| {
            let env = Env { clock: Arc::new(FixedClock(1_700_000_000 + second)), entropy: Arc::new(Zeros) };
            emit_warning(&client, &env, &object, EventReason::LeftBehind, "warning").await.expect("emit the Event");
            let recorded = recorded.lock().expect("lock is not poisoned");
            let at = recorded.0["lastTimestamp"]
                .as_str()
                .and_then(|text| text.parse::<Timestamp>().ok())
                .expect("valid timestamp");
            (recorded.0["count"].as_i64().expect("a count"), at.as_second() - 1_700_000_000, recorded.1)
        };
        assert_eq!(emit(0).await, (1, 0, 1));
        for second in 1..10 {
            assert_eq!(emit(second).await, (1, 0, 1), "at {second} s");
        }
        assert_eq!(emit(10).await, (2, 10, 2));
        assert_eq!(emit(75).await, (3, 75, 3));
    }
}
