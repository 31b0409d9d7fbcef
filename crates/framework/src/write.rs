//! Writes for callers that have no cache, and predicates for common API errors. Every write has a timeout.

use std::fmt::Debug;

use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_core::write::{Kind, Write};
use kube::api::PostParams;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Operation, with_timeout};

/// Returns whether the error is a 409: a precondition failed or the object already exists.
pub fn is_conflict(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 409)
}

/// Returns whether the error is a 404.
pub fn is_not_found(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 404)
}

/// Returns whether a create was rejected because its namespace is terminating.
pub(crate) fn is_namespace_terminating(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let causes = status.details.iter().flat_map(|details| &details.causes);
    status.code == 403 && causes.into_iter().any(|cause| cause.reason == "NamespaceTerminating")
}

/// A writer of typed objects under one field manager.
#[derive(Clone, Copy, Debug)]
pub struct Writer {
    field_manager: &'static str,
}

impl Writer {
    /// Creates a writer for `field_manager`.
    pub const fn new(field_manager: &'static str) -> Self {
        Writer { field_manager }
    }

    /// Creates an object.
    pub async fn create<K>(&self, api: &Api<K>, object: &K) -> Result<K, kube::Error>
    where
        K: Clone + Debug + DeserializeOwned + Serialize,
    {
        let params = PostParams { field_manager: Some(self.field_manager.to_owned()), ..PostParams::default() };
        with_timeout(api.create(&params, object)).await
    }

    /// Patches everything but the status from `before` to `after`. Returns `None` if there is nothing to change.
    ///
    /// Fails with a conflict if the stored object is no longer `before`.
    pub async fn update<K>(&self, api: &Api<K>, before: &K, after: &K) -> Result<Option<K>, kube::Error>
    where
        K: Clone + Debug + DeserializeOwned + Serialize + Resource,
    {
        let Some(operation) = Operation::update(before, after)? else { return Ok(None) };
        let client = api.clone().into_client();
        operation.send_to(&client, self.field_manager, api.resource_url().to_owned(), &before.name_any()).await
    }

    /// Patches the status from `before` to `after`. Returns `None` if there is nothing to change.
    ///
    /// Fails with a conflict if the stored object is no longer `before`.
    pub async fn update_status<K>(&self, api: &Api<K>, before: &K, after: &K) -> Result<Option<K>, kube::Error>
    where
        K: Clone + Debug + DeserializeOwned + Serialize + Resource,
    {
        let Some(operation) = Operation::update_status(before, after)? else { return Ok(None) };
        let client = api.clone().into_client();
        operation.send_to(&client, self.field_manager, api.resource_url().to_owned(), &before.name_any()).await
    }
}

/// The object that a write returned.
#[derive(Clone, Debug)]
pub enum Written {
    /// A ClusterProvider.
    Provider(Box<ClusterProvider>),
    /// A Purpose.
    Purpose(Box<Purpose>),
    /// A Cluster.
    Cluster(Box<Cluster>),
    /// A ClusterRequest.
    Request(Box<ClusterRequest>),
    /// A ClusterRequestGrant.
    Grant(Box<ClusterRequestGrant>),
    /// An AccessRequest.
    Access(Box<AccessRequest>),
}

/// Sends a planned write as field manager `manager`. Returns `None` if the response to a delete has no object.
///
/// # Errors
/// Fails if the server rejects the write or the request times out.
pub async fn execute(client: &Client, manager: &str, write: &Write) -> Result<Option<Written>, kube::Error> {
    let (kind, key, operation) = Operation::from_write(write);
    Ok(match kind {
        Kind::ClusterProvider => operation.send(client, manager, key).await?.map(Box::new).map(Written::Provider),
        Kind::Purpose => operation.send(client, manager, key).await?.map(Box::new).map(Written::Purpose),
        Kind::Cluster => operation.send(client, manager, key).await?.map(Box::new).map(Written::Cluster),
        Kind::ClusterRequest => operation.send(client, manager, key).await?.map(Box::new).map(Written::Request),
        Kind::ClusterRequestGrant => operation.send(client, manager, key).await?.map(Box::new).map(Written::Grant),
        Kind::AccessRequest => operation.send(client, manager, key).await?.map(Box::new).map(Written::Access),
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::ObjectKey;
    use crate::operation::API_TIMEOUT;

    #[tokio::test(start_paused = true)]
    async fn write_times_out() {
        let unresponsive = tower::service_fn(|_: http::Request<kube::client::Body>| {
            std::future::pending::<Result<http::Response<kube::client::Body>, kube::Error>>()
        });
        let client = Client::new(unresponsive, "default");
        let key = ObjectKey::new("team", "c");
        let write = Write::Delete { kind: Kind::Cluster, key, uid: "u".to_owned(), resource_version: None };
        let started = Instant::now();
        let written =
            timeout(API_TIMEOUT * 2, execute(&client, "test", &write)).await.expect("the write has its own timeout");
        let error = crate::error_chain(&written.expect_err("the server never responds"));
        assert!(error.contains("timed out after 30 s"), "{error}");
        assert_eq!(started.elapsed(), API_TIMEOUT);
    }

    #[tokio::test]
    async fn write_sets_the_span_name() {
        let echo = tower::service_fn(|request: http::Request<kube::client::Body>| async move {
            let name = request.extensions().get::<&'static str>().copied().unwrap_or("HTTP");
            let object = serde_json::json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose",
                "metadata": {"name": name}, "spec": {}});
            Ok::<_, kube::Error>(http::Response::new(kube::client::Body::from(object.to_string().into_bytes())))
        });
        let (client, key) = (Client::new(echo, "default"), ObjectKey::cluster_wide("p"));
        let sent = Operation::Create("{}").send::<Purpose>(&client, "test", &key).await;
        assert_eq!(sent.expect("a response").and_then(|created| created.metadata.name).as_deref(), Some("create"));
    }
}
