//! Store access for the handlers. Converts store errors to API errors and resolves writes whose response was lost.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

use allotment_machinery::gotext::go_quote;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::{Encoded, metadata_mut, stored_metadata};
use allotment_store::{Entry, Expect, Key, Resource, Revision, StoreError, Write};
use bytes::Bytes;

use super::{Call, conversion};
use crate::registry::RegisteredResource;
use crate::server::Context;
use crate::status::{ApiError, Cause, Details, ErrorSubject};

/// Maximum size of a stored object. It equals etcd's default limit, so objects can move to other API servers.
pub(crate) const MAX_OBJECT_BYTES: usize = 1_572_864;
/// The bytes that an object can have beyond that once it is being deleted, because the deletion adds metadata.
const DELETION_BYTES: usize = 1024;
/// The deepest nesting of a stored object. It leaves the parser room for the list or the review around the object.
const MAX_OBJECT_DEPTH: usize = json::MAX_DEPTH - 8;

/// A stored object that is decompressed lazily and at most once.
pub(super) struct LazyObject<'a> {
    entry: &'a Entry,
    body: OnceCell<Cow<'a, Bytes>>,
}

impl<'a> LazyObject<'a> {
    pub(super) fn new(entry: &'a Entry) -> Self {
        LazyObject { entry, body: OnceCell::new() }
    }

    pub(super) fn entry(&self) -> &'a Entry {
        self.entry
    }

    /// Returns the uncompressed bytes.
    pub(super) fn body(&self) -> &Bytes {
        self.body.get_or_init(|| self.entry.body())
    }
}

/// Returns the store key of an object.
pub(super) fn key(cx: &Context, resource: &RegisteredResource, namespace: &str, name: &str) -> Key {
    Key {
        tenant: cx.tenant.tenant.clone(),
        resource: resource.kind.resource(),
        namespace: Arc::from(namespace),
        name: Arc::from(name),
    }
}

/// Returns the key of the requested object. Rejects names that are not valid path segments
/// (`k8s.io/apimachinery/pkg/api/validate/content`). kube-apiserver checks this last, in the storage layer.
pub(super) fn request_key(call: &Call<'_>) -> Result<Key, ApiError> {
    let name = call.cx.info.name.as_str();
    let detail = match name {
        "." | ".." => format!("may not be '{name}'"),
        _ if name.contains('%') => "may not contain '%'".to_owned(),
        _ => return Ok(key(call.cx, call.resource, &call.object_namespace(), name)),
    };
    Err(ApiError::bad_request(format!("Name parameter invalid: {}: {detail}", go_quote(name))))
}

/// Identifies an object in errors.
pub(super) fn subject<'a>(resource: &'a RegisteredResource, name: &'a str) -> ErrorSubject<'a> {
    ErrorSubject { group: &resource.kind.group, resource: &resource.kind.plural, name }
}

/// The reason a write failed.
pub(super) enum WriteError {
    /// The precondition failed. Holds the current entry, if any.
    Conflict(Option<Arc<Entry>>),
    Failed(ApiError),
}

/// Converts a store error into an API error.
pub(crate) fn api_error(error: &StoreError) -> ApiError {
    match error {
        StoreError::Conflict { .. } => ApiError::new(409, "Conflict", "the object has been modified"),
        // The tenant was deleted during the request. Later requests also get 404.
        StoreError::NoTenant { .. } => ApiError::unknown_resource(),
        StoreError::Compacted { asked, oldest } => {
            ApiError::expired(format!("too old resource version: {asked} ({oldest})"))
        }
        StoreError::Future { asked, current } => too_large_version(*asked, *current),
        StoreError::Full { reason } => ApiError::new(507, "InternalError", format!("nothing was written: {reason}")),
        StoreError::ReadOnly { reason } => ApiError::new(
            507,
            "InternalError",
            format!(
                "the store is read-only until the disk problem is fixed and the server is restarted; nothing was \
                 written, and reads still work: {reason}"
            ),
        ),
        StoreError::Unknown { reason } => ApiError::new(
            504,
            "Timeout",
            format!("the outcome of the write is unknown; read the object before retrying: {reason}"),
        ),
        StoreError::Unavailable { .. } => ApiError::unavailable("the store is unavailable; nothing was written"),
    }
}

/// Builds the 504 error for a resourceVersion that is ahead of the store.
pub(super) fn too_large_version(requested: Revision, current: Revision) -> ApiError {
    let cause = Cause {
        reason: "ResourceVersionTooLarge".to_owned(),
        message: "Too large resource version".to_owned(),
        ..Cause::default()
    };
    let details = Details { causes: vec![cause], retry_after_seconds: 1, ..Details::default() };
    let message = format!("Timeout: Too large resource version: {requested}, current: {current}");
    ApiError { details: Some(Box::new(details)), ..ApiError::new(504, "Timeout", message) }
}

/// Reads the latest version of an object, if it exists.
pub(super) async fn find(cx: &Context, key: &Key) -> Result<Option<Arc<Entry>>, ApiError> {
    cx.server.store().get(key).await.map_err(|error| api_error(&error))
}

/// Reads the latest version of an object, or fails with 404.
pub(super) async fn get(cx: &Context, resource: &RegisteredResource, key: &Key) -> Result<Arc<Entry>, ApiError> {
    find(cx, key).await?.ok_or_else(|| ApiError::not_found(subject(resource, &key.name)))
}

/// Creates or replaces an object. Unless the write is part of a deletion, call [`Context::acquire_quota`] first.
pub(super) async fn put(cx: &Context, key: Key, expect: Expect, body: Encoded) -> Result<Arc<Entry>, WriteError> {
    check_size(&body.bytes).map_err(WriteError::Failed)?;
    let write = Write::Put { key: key.clone(), expect, body: body.clone() };
    let entry = match cx.server.store().commit(write).await {
        Ok(outcome) => outcome.entry,
        Err(StoreError::Conflict { current }) => return Err(WriteError::Conflict(current)),
        // The response was lost. If the store has our content, the write succeeded.
        Err(error @ StoreError::Unknown { .. }) => match cx.server.store().get(&key).await {
            Ok(Some(entry)) if entry.has_body(&body.at_revision(entry.revision.0)) => Some(entry),
            _ => return Err(WriteError::Failed(api_error(&error))),
        },
        Err(error) => return Err(WriteError::Failed(api_error(&error))),
    };
    let entry =
        entry.ok_or_else(|| WriteError::Failed(ApiError::internal("the store did not return the written object")))?;
    cx.server.wait_for_cache_sync(&key.resource, entry.revision).await;
    Ok(entry)
}

/// Fails if an object is too large to store. One that was stored can always be marked as deleted.
pub(super) fn check_size(body: &[u8]) -> Result<(), ApiError> {
    if body.len() <= MAX_OBJECT_BYTES {
        return Ok(());
    }

    let is_terminating = || {
        let metadata = stored_metadata(body).and_then(|text| json::parse(text).ok());
        metadata.is_some_and(|metadata| metadata.get("deletionTimestamp").is_some())
    };
    if body.len() <= MAX_OBJECT_BYTES + DELETION_BYTES && is_terminating() {
        return Ok(());
    }
    Err(ApiError::too_large(format_args!("the object exceeds the limit of {MAX_OBJECT_BYTES} bytes")))
}

/// Deletes an object. Returns its final state at the deletion's revision, or `None` if the store's response was lost.
pub(super) async fn delete(cx: &Context, key: Key, expect: Revision) -> Result<Option<Arc<Entry>>, WriteError> {
    let resource: Resource = key.resource.clone();
    let write = Write::Delete { key: key.clone(), expect, last: None };
    let outcome = match cx.server.store().commit(write).await {
        Ok(outcome) => outcome,
        Err(StoreError::Conflict { current }) => return Err(WriteError::Conflict(current)),
        // The response was lost. If the object no longer exists, the delete succeeded.
        Err(error @ StoreError::Unknown { .. }) => match cx.server.store().get(&key).await {
            Ok(None) => return Ok(None),
            _ => return Err(WriteError::Failed(api_error(&error))),
        },
        Err(error) => return Err(WriteError::Failed(api_error(&error))),
    };
    cx.server.wait_for_cache_sync(&resource, outcome.revision).await;
    Ok(outcome.entry)
}

/// Returns whether stored objects must be converted to be served in this version.
pub(super) fn needs_conversion(resource: &RegisteredResource) -> bool {
    resource.kind.strategy.stores_other_form() || resource.version().schema.reads_need_work()
}

/// Decodes a stored object into the requested version, with `apiVersion` and `kind`. If the kind has a conversion
/// webhook, the object stays in the version in which it is stored.
pub(super) fn decode(resource: &RegisteredResource, body: &[u8]) -> Result<Map, ApiError> {
    let parsed = json::parse(body).ok();
    let Some(Value::Object(mut object)) = parsed else {
        return Err(ApiError::internal("failed to decode a stored object"));
    };
    let mut version = resource.version();
    if let Some(webhook) = resource.kind.strategy.conversion_webhook() {
        let name = webhook.take_version(&mut object);
        let stored = resource.kind.versions.iter().find(|version| version.name == name);
        version = stored.ok_or_else(|| {
            ApiError::internal(format!("the object is stored in version {name}; add that version to its CRD again"))
        })?;
    }
    if needs_conversion(resource) {
        resource.kind.strategy.to_shown(&mut object);
        version.schema.read_stored(&mut object);
    }
    object.put("apiVersion", version.api_version(&resource.kind.group));
    object.put("kind", resource.kind.kind.as_str());
    Ok(object)
}

/// Converts an object to the storage version and encodes it. If the kind has a conversion webhook, the object keeps its
/// version.
pub(super) fn encode(resource: &RegisteredResource, object: &Map) -> Result<Encoded, ApiError> {
    let storage = resource.kind.versions.iter().find(|version| version.storage);
    let other_version =
        storage.filter(|version| version.name != resource.version().name && !conversion::has_webhook(resource));
    let encoded = if resource.kind.strategy.stores_other_form() || other_version.is_some() {
        let mut stored = object.clone();
        if let Some(version) = other_version {
            // As in Kubernetes, fields that the storage version lacks are pruned.
            let decoded = version.schema.decode(&mut stored);
            decoded.map_err(|error| ApiError::bad_request(error.message))?;
        }
        resource.kind.strategy.to_stored(&mut stored);
        Encoded::of(&stored)
    } else {
        Encoded::of(object)
    };
    encoded.ok_or_else(|| ApiError::internal("an object without a UID cannot be stored"))
}

/// Encodes an object for a write. As in Kubernetes, drops managedFields if the object would otherwise be too large.
///
/// The limit on nesting applies here, and not to the request, because managedFields, defaults and webhooks add levels.
pub(super) fn encode_to_write(resource: &RegisteredResource, object: &mut Map) -> Result<Encoded, ApiError> {
    let encoded = encode(resource, object)?;
    if encoded.bytes.len() <= MAX_OBJECT_BYTES && !is_too_deep(object) {
        return Ok(encoded);
    }

    if let Some(metadata) = metadata_mut(object) {
        metadata.remove("managedFields");
    }
    if is_too_deep(object) {
        return Err(ApiError::bad_request(format!("the object is nested deeper than {MAX_OBJECT_DEPTH} levels")));
    }
    encode(resource, object)
}

fn is_too_deep(object: &Map) -> bool {
    object.iter().any(|(_, field)| field.is_deeper_than(MAX_OBJECT_DEPTH - 1))
}

/// Converts stored bytes to the requested version, without `apiVersion` and `kind`.
pub(super) fn convert(resource: &RegisteredResource, body: &Bytes) -> Result<Bytes, ApiError> {
    if !needs_conversion(resource) {
        return Ok(body.clone());
    }
    let object = decode(resource, body)?;
    let revision =
        allotment_machinery::object::metadata_str(&object, "resourceVersion").and_then(|text| text.parse().ok());
    let encoded = Encoded::of(&object).ok_or_else(|| ApiError::internal("a stored object has no UID"))?;
    Ok(Bytes::from(revision.map_or_else(|| encoded.bytes.clone(), |revision| encoded.at_revision(revision))))
}
