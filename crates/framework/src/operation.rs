//! Write operations for objects of any kind, and the one function that sends them.

use std::borrow::Cow;
use std::time::Duration;

use allotment_core::write::{Kind, ObjectKey, Write, merge_diff};
use futures::future::BoxFuture;
use http::header::{ACCEPT, HeaderValue};
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions};
use kube::core::Request;
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::decode::{decode, decode_for_cache};

/// Timeout for one API call. Connections have no timeout of their own, so a frozen server would block a worker
/// forever. Writes are conditional, which makes the retry safe.
pub(crate) const API_TIMEOUT: Duration = Duration::from_secs(30);
const METADATA_ONLY: HeaderValue =
    HeaderValue::from_static("application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1");

/// One write to one object.
///
/// Bodies are JSON text and are sent unchanged. A body that modifies an object must include the observed
/// `metadata.uid` and `metadata.resourceVersion` as preconditions. [`Operation::update`] and
/// [`Operation::update_status`] add them.
pub enum Operation<'a> {
    Create(&'a str),
    /// A forced server-side apply.
    Apply(&'a str),
    /// A forced server-side apply to the status subresource.
    ApplyStatus(&'a str),
    /// A JSON merge patch.
    Patch(Cow<'a, str>),
    /// A JSON merge patch of the status subresource.
    PatchStatus(Cow<'a, str>),
    ReplaceStatus(&'a str),
    Delete {
        uid: &'a str,
        resource_version: Option<&'a str>,
    },
}

impl<'a> Operation<'a> {
    /// Returns the conditional patch from `before` to `after`, ignoring the status, or `None` if nothing changes.
    pub fn update<K: Resource + Serialize>(before: &K, after: &K) -> Result<Option<Self>, kube::Error> {
        Ok(conditional_patch(before, after, |field| field != "status")?.map(|patch| Operation::Patch(patch.into())))
    }

    /// Returns the conditional patch of the status from `before` to `after`, or `None` if nothing changes.
    pub fn update_status<K: Resource + Serialize>(before: &K, after: &K) -> Result<Option<Self>, kube::Error> {
        Ok(conditional_patch(before, after, |field| field == "status")?
            .map(|patch| Operation::PatchStatus(patch.into())))
    }

    /// Splits a planned write into its kind, key and operation.
    pub fn from_write(write: &'a Write) -> (Kind, &'a ObjectKey, Self) {
        match write {
            Write::Create { kind, key, object } => (*kind, key, Operation::Create(object.as_str())),
            Write::Apply { kind, key, object } => (*kind, key, Operation::Apply(object.as_str())),
            Write::ApplyStatus { kind, key, object } => (*kind, key, Operation::ApplyStatus(object.as_str())),
            Write::Patch { kind, key, patch } => (*kind, key, Operation::Patch(patch.as_str().into())),
            Write::PatchStatus { kind, key, patch } => (*kind, key, Operation::PatchStatus(patch.as_str().into())),
            Write::Delete { kind, key, uid, resource_version } => {
                (*kind, key, Operation::Delete { uid, resource_version: resource_version.as_deref() })
            }
        }
    }

    /// Sends the operation for the object at `key`, as field manager `manager`.
    ///
    /// Returns `None` if the response has no object, which happens only for deletes. If `K` is a
    /// [`PartialObjectMeta`](kube::core::PartialObjectMeta), the server returns only the metadata.
    pub async fn send<K>(&self, client: &Client, manager: &str, key: &ObjectKey) -> Result<Option<K>, kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
    {
        decode_response(self.send_raw(client, manager, Target::of::<K>(key)).await, decode)
    }

    /// Sends the operation like [`Self::send`], for a caller that does not need the written object.
    pub async fn send_without_decoding<K>(
        &self,
        client: &Client,
        manager: &str,
        key: &ObjectKey,
    ) -> Result<(), kube::Error>
    where
        K: Resource<DynamicType = ()>,
    {
        self.send_raw(client, manager, Target::of::<K>(key)).await.map(drop)
    }

    /// Sends the operation like [`Self::send`], and drops the managed fields of the response.
    pub async fn send_for_cache<K>(
        &self,
        client: &Client,
        manager: &str,
        key: &ObjectKey,
    ) -> Result<Option<K>, kube::Error>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
    {
        decode_response(self.send_raw(client, manager, Target::of::<K>(key)).await, decode_for_cache)
    }

    /// Sends the operation for the object `name` in the collection at `url_path`.
    pub async fn send_to<K>(
        &self,
        client: &Client,
        manager: &str,
        url_path: String,
        name: &str,
    ) -> Result<Option<K>, kube::Error>
    where
        K: Resource + DeserializeOwned,
    {
        let target = Target { url_path, name, metadata_only: K::metadata_api() };
        decode_response(self.send_raw(client, manager, target).await, decode)
    }

    /// Sends the operation like [`Self::send_to`], but as a dry run. Returns the object that the server would store.
    pub async fn dry_run(
        &self,
        client: &Client,
        manager: &str,
        url_path: String,
        name: &str,
    ) -> Result<DynamicObject, kube::Error> {
        let request = self.request(&Request::new(url_path), manager, name, true).map_err(kube::Error::BuildRequest)?;
        decode(&with_timeout(client.request_text(request)).await?).map_err(kube::Error::SerdeError)
    }

    /// Returns the JSON of the object in the response. The boxed future keeps the generic callers small.
    pub fn send_raw<'f>(
        &'f self,
        client: &'f Client,
        manager: &'f str,
        target: Target<'f>,
    ) -> BoxFuture<'f, Result<Option<String>, kube::Error>> {
        Box::pin(async move {
            let request = self.request(&Request::new(target.url_path), manager, target.name, false);
            let mut request = request.map_err(kube::Error::BuildRequest)?;
            if target.metadata_only {
                request.headers_mut().insert(ACCEPT, METADATA_ONLY);
            }
            let json = with_timeout(client.request_text(request)).await?;
            let is_status = matches!(self, Operation::Delete { .. })
                && decode::<Value>(&json).map_err(kube::Error::SerdeError)?["kind"] == "Status";
            Ok((!is_status).then_some(json))
        })
    }

    fn request(
        &self,
        collection: &Request,
        manager: &str,
        name: &str,
        dry_run: bool,
    ) -> Result<http::Request<Vec<u8>>, kube::core::request::Error> {
        let post = || PostParams { field_manager: Some(manager.to_owned()), dry_run };
        let merge = || PatchParams { field_manager: Some(manager.to_owned()), dry_run, ..PatchParams::default() };
        let apply = || merge().force();
        // kube serializes patches itself, so build the request with an empty patch and then replace its body.
        let with_body = |request: http::Request<Vec<u8>>, body: &str| request.map(|_| body.as_bytes().to_vec());
        let (span_name, mut request) = match self {
            Operation::Create(body) => ("create", collection.create(&post(), body.as_bytes().to_vec())?),
            Operation::Apply(body) => ("patch", with_body(collection.patch(name, &apply(), &Patch::Apply(()))?, body)),
            Operation::Patch(body) => ("patch", with_body(collection.patch(name, &merge(), &Patch::Merge(()))?, body)),
            Operation::ApplyStatus(body) => {
                let request = collection.patch_subresource("status", name, &apply(), &Patch::Apply(()))?;
                ("patch_subresource", with_body(request, body))
            }
            Operation::PatchStatus(body) => {
                let request = collection.patch_subresource("status", name, &merge(), &Patch::Merge(()))?;
                ("patch_subresource", with_body(request, body))
            }
            Operation::ReplaceStatus(body) => {
                let request = collection.replace_subresource("status", name, &post(), body.as_bytes().to_vec())?;
                ("replace_subresource", request)
            }
            Operation::Delete { uid, resource_version } => {
                let uid = Some((*uid).to_owned());
                let resource_version = resource_version.map(str::to_owned);
                let params = DeleteParams { dry_run, ..DeleteParams::default() }
                    .preconditions(Preconditions { uid, resource_version });
                ("delete", collection.delete(name, &params)?)
            }
        };
        // kube's tracing layer names the request's span after this extension.
        request.extensions_mut().insert(span_name);
        Ok(request)
    }
}

/// The object that an operation writes.
pub struct Target<'a> {
    url_path: String,
    name: &'a str,
    metadata_only: bool,
}

impl<'a> Target<'a> {
    pub fn of<K: Resource<DynamicType = ()>>(key: &'a ObjectKey) -> Self {
        let namespace = Some(key.namespace.as_str()).filter(|namespace| !namespace.is_empty());
        Target { url_path: K::url_path(&(), namespace), name: &key.name, metadata_only: K::metadata_api() }
    }
}

fn decode_response<K>(
    response: Result<Option<String>, kube::Error>,
    decode: fn(&str) -> serde_json::Result<K>,
) -> Result<Option<K>, kube::Error> {
    let Some(json) = response? else { return Ok(None) };
    decode(&json).map(Some).map_err(kube::Error::SerdeError)
}

/// Limits an API call to [`API_TIMEOUT`]. A write that times out may still have been applied.
pub async fn with_timeout<T>(call: impl Future<Output = Result<T, kube::Error>>) -> Result<T, kube::Error> {
    tokio::time::timeout(API_TIMEOUT, call).await.map_err(|_| kube::Error::Service(Box::new(TimedOut)))?
}

#[derive(Debug, thiserror::Error)]
#[error("timed out after {} s", API_TIMEOUT.as_secs())]
struct TimedOut;

/// Returns the merge patch of the top-level fields that `include` selects, with the preconditions of `before`.
fn conditional_patch<K>(before: &K, after: &K, include: fn(&str) -> bool) -> Result<Option<String>, kube::Error>
where
    K: Resource + Serialize,
{
    let select = |object: &K| -> Result<Value, kube::Error> {
        let mut value = serde_json::to_value(object).map_err(kube::Error::SerdeError)?;
        if let Value::Object(fields) = &mut value {
            fields.retain(|field, _| include(field));
        }
        Ok(value)
    };
    let Some(mut patch) = merge_diff(&select(before)?, &select(after)?) else { return Ok(None) };
    if patch.is_object() {
        patch["metadata"]["resourceVersion"] = json!(before.resource_version());
        patch["metadata"]["uid"] = json!(before.uid());
    }
    Ok(Some(patch.to_string()))
}
