//! Sends a controller's writes and stores the responses in its cache, so that the next decision sees them.

use std::sync::Arc;

use allotment_framework::{ObjectKey, Operation, Target, decode_unless_watched};
use kube::api::{ObjectMeta, PartialObjectMeta};
use kube::{Client, Resource};
use serde::de::DeserializeOwned;

use super::{Cache, CacheState, Cached};

/// The write path of one controller, for any kind in its cache.
pub(crate) struct Executor<S: CacheState> {
    client: Client,
    field_manager: &'static str,
    cache: Arc<Cache<S>>,
}

impl<S: CacheState> Executor<S> {
    pub(crate) fn new(client: Client, field_manager: &'static str, cache: Arc<Cache<S>>) -> Self {
        Executor { client, field_manager, cache }
    }

    /// Writes an object and caches the response.
    ///
    /// Returns whether the cache reflects the write. It does not after a delete that returns no object, so the
    /// caller must then wait for the watch event before it decides again.
    pub(crate) async fn write<K>(&self, key: &ObjectKey, operation: &Operation<'_>) -> Result<bool, kube::Error>
    where
        K: Cached<S> + Resource<DynamicType = ()> + DeserializeOwned,
    {
        self.write_with(key, operation, |object: K| object).await
    }

    /// Writes like [`Self::write`], for a kind that is converted before it is cached.
    pub(crate) async fn write_with<K, C>(
        &self,
        key: &ObjectKey,
        operation: &Operation<'_>,
        convert: fn(K) -> C,
    ) -> Result<bool, kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
        C: Cached<S>,
    {
        let response = operation.send_raw(&self.client, self.field_manager, Target::of::<K>(key)).await?;
        let Some(json) = response else { return Ok(false) };
        let is_watched = |version| C::objects(&mut self.cache.write()).has_watched(version);
        if let Some(object) = decode_unless_watched(&json, is_watched).map_err(kube::Error::SerdeError)? {
            self.cache.apply_response(convert(object));
        }
        Ok(true)
    }

    /// Writes like [`Self::write`] and returns the response, without its managed fields.
    pub(crate) async fn write_returning<K>(
        &self,
        key: &ObjectKey,
        operation: &Operation<'_>,
    ) -> Result<Option<K>, kube::Error>
    where
        K: Cached<S> + Resource<DynamicType = ()> + Clone + DeserializeOwned,
    {
        let Some(object) = operation.send_for_cache::<K>(&self.client, self.field_manager, key).await? else {
            return Ok(None);
        };
        self.cache.apply_response(object.clone());
        Ok(Some(object))
    }

    /// Writes a large object and receives only its new metadata. The caller knows the rest, and updates the cache.
    pub(crate) async fn write_returning_metadata<K>(
        &self,
        key: &ObjectKey,
        operation: &Operation<'_>,
    ) -> Result<Option<ObjectMeta>, kube::Error>
    where
        K: Resource<DynamicType = ()>,
    {
        let response = operation.send::<PartialObjectMeta<K>>(&self.client, self.field_manager, key).await?;
        Ok(response.map(|response| response.metadata))
    }
}

#[cfg(test)]
mod tests {
    use http::header::ACCEPT;
    use http::{Request, Response};
    use k8s_openapi::api::core::v1::Namespace;
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;
    use allotment_framework::ObjectCache;

    #[derive(Debug, Default)]
    struct State(ObjectCache<Namespace>);

    impl CacheState for State {
        type Queues = ();
    }

    impl Cached<State> for Namespace {
        fn objects(state: &mut State) -> &mut ObjectCache<Self> {
            &mut state.0
        }
    }

    /// Returns an executor whose mock server passes each request to `respond`.
    fn executor(respond: fn(http::request::Parts, Value) -> Value) -> Executor<State> {
        let service = tower::service_fn(move |request: Request<Body>| async move {
            let (head, body) = request.into_parts();
            let response = respond(head, serde_json::from_slice(&body.collect_bytes().await?)?);
            Ok::<_, tower::BoxError>(Response::new(Body::from(response.to_string().into_bytes())))
        });
        Executor::new(Client::new(service, "default"), "test", Arc::default())
    }

    fn namespace(version: &str, phase: &str) -> Value {
        json!({"metadata": {"name": "a", "uid": "u", "resourceVersion": version}, "status": {"phase": phase}})
    }

    #[tokio::test]
    async fn sends_preconditions_and_caches_the_response() {
        let executor = executor(|head, body| {
            assert_eq!(head.uri.path(), "/api/v1/namespaces/a/status");
            assert_eq!(body, json!({"metadata": {"uid": "u", "resourceVersion": "1"}, "status": {"phase": "New"}}));
            namespace("2", "New")
        });
        let decode = |phase| serde_json::from_value::<Namespace>(namespace("1", phase)).unwrap();
        let (key, before, after) = (ObjectKey::cluster_wide("a"), decode("Old"), decode("New"));
        assert!(Operation::update(&before, &after).unwrap().is_none(), "only the status differs");

        let operation = Operation::update_status(&before, &after).unwrap().unwrap();
        assert!(executor.write::<Namespace>(&key, &operation).await.unwrap());
        assert_eq!(executor.cache.read().0.get(&key).unwrap().status, after.status);
    }

    #[tokio::test]
    async fn delete_without_an_object_waits_for_the_watch() {
        let executor = executor(|_, body| {
            assert_eq!(body["preconditions"], json!({"uid": "u", "resourceVersion": "1"}));
            json!({"kind": "Status", "status": "Success"})
        });
        let operation = Operation::Delete { uid: "u", resource_version: Some("1") };
        assert!(!executor.write::<Namespace>(&ObjectKey::cluster_wide("a"), &operation).await.unwrap());
    }

    #[tokio::test]
    async fn requests_metadata_only_responses() {
        let executor = executor(|head, _| {
            assert!(head.headers[ACCEPT].to_str().unwrap().contains("as=PartialObjectMetadata"));
            json!({"metadata": {"name": "a", "resourceVersion": "2"}})
        });
        let (key, operation) = (ObjectKey::cluster_wide("a"), Operation::ReplaceStatus("{}"));
        let metadata = executor.write_returning_metadata::<Namespace>(&key, &operation).await.unwrap().unwrap();
        assert_eq!(metadata.resource_version.as_deref(), Some("2"));
        assert!(executor.cache.read().0.is_empty());
    }
}
