//! Remembers the objects that were applied for each provider, and notices when one is deleted.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use allotment_framework::with_timeout;
use allotment_machinery::sync::IgnorePoison;
use kube::Client;
use serde_json::Value;
use tokio::time::Instant;

use super::objects;

/// How often a provider's objects are read. Watching them would take a watch for each of their kinds.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The objects that this process last applied and the time when they last existed, by ClusterProvider.
#[derive(Default)]
pub(super) struct AppliedObjects(Mutex<BTreeMap<String, (Vec<Value>, Instant)>>);

impl AppliedObjects {
    /// Returns whether `desired` was applied, and still existed within the last [`RECHECK_INTERVAL`].
    pub(super) async fn is_current(&self, client: &Client, provider: &str, desired: &[Value]) -> kube::Result<bool> {
        let seen = self.lock().get(provider).filter(|(applied, _)| applied == desired).map(|(_, seen)| *seen);
        let Some(seen) = seen else { return Ok(false) };
        if seen.elapsed() >= RECHECK_INTERVAL {
            for object in desired {
                if !with_timeout(objects::exists(client, object)).await? {
                    return Ok(false);
                }
            }
            self.insert(provider, desired.to_vec());
        }
        Ok(true)
    }

    pub(super) fn insert(&self, provider: &str, objects: Vec<Value>) {
        self.lock().insert(provider.to_owned(), (objects, Instant::now()));
    }

    pub(super) fn contains(&self, provider: &str) -> bool {
        self.lock().contains_key(provider)
    }

    pub(super) fn remove(&self, provider: &str) {
        self.lock().remove(provider);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Vec<Value>, Instant)>> {
        self.0.lock().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn notices_a_deleted_object_after_the_interval() {
        let service = tower::service_fn(|request: http::Request<Body>| async move {
            let (code, body) = match request.uri().path().ends_with("/kept") {
                true => (200, json!({"metadata": {}})),
                false => (404, json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404})),
            };
            http::Response::builder().status(code).body(Body::from(body.to_string().into_bytes()))
        });
        let (client, applied) = (Client::new(service, "default"), AppliedObjects::default());
        for name in ["kept", "deleted"] {
            let desired = [json!({"kind": "ClusterRole", "metadata": {"name": name}})];
            assert!(!applied.is_current(&client, "p", &desired).await.unwrap());
            applied.insert("p", desired.to_vec());
            assert!(applied.is_current(&client, "p", &desired).await.unwrap());
            tokio::time::advance(RECHECK_INTERVAL).await;
            assert_eq!(applied.is_current(&client, "p", &desired).await.unwrap(), name == "kept");
        }
    }
}
