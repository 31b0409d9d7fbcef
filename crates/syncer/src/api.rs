//! A client for JSON objects of the built-in kinds, on a host or in a virtual cluster.

use std::sync::Arc;

use allotment_apiserver::shares::{HostShare, HostWork};
use allotment_fields::Fields as _;
use allotment_framework::is_not_found;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Method, Request};
use kube::{Client, Error, Result};
use tokio::sync::Semaphore;

pub(crate) const FIELD_MANAGER: &str = "allot-syncer";
/// The token of a cloud identity outlives its Pod and a withdrawal, so this is the longest that either takes to apply.
pub(crate) const TOKEN_LIFETIME_SECS: i64 = 3600;
const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) client: Client,
    /// The reconcile whose cluster the requests count toward, and the host's slots for requests in flight.
    limits: Option<(Arc<HostWork>, Arc<Semaphore>)>,
}

impl Api {
    pub(crate) fn new(client: Client) -> Self {
        Api { client, limits: None }
    }

    /// Returns a client whose requests wait for the share of `work`, and then for one of `slots`.
    pub(crate) fn limited(&self, work: &Arc<HostWork>, slots: &Arc<Semaphore>) -> Self {
        Api { client: self.client.clone(), limits: Some((work.clone(), slots.clone())) }
    }

    pub(crate) fn share(&self) -> Option<&HostShare> {
        self.limits.as_ref().map(|(work, _)| work.share())
    }

    pub(crate) async fn get(&self, kind: Kind, namespace: &str, name: &str) -> Result<Option<Object>> {
        optional(self.send(Method::GET, &kind.path(namespace, name), None).await)
    }

    pub(crate) async fn list(&self, kind: Kind, namespace: &str) -> Result<Vec<Object>> {
        let list = self.send(Method::GET, &kind.path(namespace, ""), None).await?;
        Ok(list.list("items").iter().cloned().map(Object::new).collect())
    }

    /// Returns the metadata of the objects that match a query, such as `labelSelector=a`.
    pub(crate) async fn list_metadata(&self, kind: Kind, namespace: &str, query: &str) -> Result<Vec<Object>> {
        let request = Request::get(format!("{}?{query}", kind.path(namespace, ""))).header(ACCEPT, METADATA_LIST);
        let list = self.request(request.body(Vec::new())).await?;
        Ok(list.list("items").iter().cloned().map(Object::new).collect())
    }

    pub(crate) async fn create(&self, kind: Kind, object: Value) -> Result<Object> {
        let path = kind.path(object.text("metadata.namespace"), "");
        self.write(Method::POST, &path, kind, object).await
    }

    /// Replaces an object, or one of its subresources, unless it has changed since its `resourceVersion`.
    pub(crate) async fn update(&self, kind: Kind, subresource: &str, object: Value) -> Result<Object> {
        let path = kind.path(object.text("metadata.namespace"), object.text("metadata.name"));
        self.write(Method::PUT, format!("{path}/{subresource}").trim_end_matches('/'), kind, object).await
    }

    /// Writes an object's status if it differs, and returns the object.
    pub(crate) async fn set_status(&self, kind: Kind, object: &Object, status: Value) -> Result<Object> {
        if *object.field("status") == status {
            return Ok(object.clone());
        }
        let mut updated = object.to_value();
        updated.set("status", status);
        self.update(kind, "status", updated).await
    }

    /// Writes the status of a namespaced custom object, through another version of its group than that of `kind`.
    pub(crate) async fn set_status_in_version(
        &self,
        kind: Kind,
        version: &str,
        object: &Object,
        status: Value,
    ) -> Result<Object> {
        let api_version = format!("{}/{version}", kind.group());
        let collection = format!("/apis/{api_version}/namespaces/{}/{}", object.namespace(), kind.plural());
        let path = format!("{collection}/{}/status?fieldManager={FIELD_MANAGER}", object.name());
        let mut updated = object.to_value();
        updated.set("apiVersion", api_version);
        updated.set("kind", kind.name());
        updated.set("status", status);
        self.send(Method::PUT, &path, Some(updated)).await
    }

    /// Deletes the object with this UID, if it exists.
    pub(crate) async fn delete(&self, kind: Kind, object: &Object, grace_seconds: Option<i64>) -> Result<()> {
        let mut options = json!({"preconditions": {"uid": (object.uid())}});
        options.set("gracePeriodSeconds", grace_seconds.map_or(Value::Null, Value::from));
        optional(self.send(Method::DELETE, &kind.path(object.namespace(), object.name()), Some(options)).await)
            .map(drop)
    }

    /// Requests a token for a cloud identity. Without an audience, the response names those of the API server.
    pub(crate) async fn request_token(&self, namespace: &str, account: &str, audience: Option<&str>) -> Result<Object> {
        let audiences: Vec<Value> = audience.into_iter().map(Value::from).collect();
        let request = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": {"audiences": audiences, "expirationSeconds": TOKEN_LIFETIME_SECS},
        });
        let path = format!("{}/token", Kind::ServiceAccount.path(namespace, account));
        self.send(Method::POST, &path, Some(request)).await
    }

    async fn write(&self, method: Method, path: &str, kind: Kind, mut object: Value) -> Result<Object> {
        object.set("apiVersion", kind.api_version());
        object.set("kind", kind.name());
        self.send(method, &format!("{path}?fieldManager={FIELD_MANAGER}"), Some(object)).await
    }

    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Object> {
        let media = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, media);
        self.request(request.body(body.map(|body| body.to_vec()).unwrap_or_default())).await
    }

    async fn request(&self, request: http::Result<Request<Vec<u8>>>) -> Result<Object> {
        let request = request.map_err(Error::HttpError)?;
        let response = match &self.limits {
            None => self.client.request_text(request).await?,
            Some((work, slots)) => {
                work.wait_to_send(request.body().len()).await;
                let slot = slots.acquire().await;
                let response = self.client.request_text(request).await?;
                drop(slot);
                work.spend(response.len()).await;
                response
            }
        };
        json::parse(response.as_bytes()).map(Object::new).map_err(|error| Error::Service(Box::new(error)))
    }
}

fn optional(result: Result<Object>) -> Result<Option<Object>> {
    match result {
        Err(error) if is_not_found(&error) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the HTTP status of an error that a server sent.
pub(crate) fn code(error: &Error) -> Option<u16> {
    if let Error::Api(status) = error { Some(status.code) } else { None }
}

/// Returns the message of an error that a retry of the same request would get too.
pub(crate) fn rejection(error: &Error) -> Option<&str> {
    match error {
        Error::Api(status) if matches!(status.code, 400 | 403 | 413 | 422) => Some(&status.message),
        _ => None,
    }
}
