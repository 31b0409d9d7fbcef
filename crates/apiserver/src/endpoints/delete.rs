//! The delete handlers. An object with finalizers or a grace period is marked as terminating; any other is removed.

use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::metadata::{FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use allotment_machinery::object::{metadata_mut, metadata_str};
use allotment_store::{Entry, Expect};
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::admission::Admission;
use super::list::{self, Predicate};
use super::options::{DeleteOptions, ListOptions, Propagation};
use super::store::{self, WriteError, subject};
use super::update::MAX_ATTEMPTS;
use super::{Call, Output, crds, decode, dynamic_admission, pods, termination};
use crate::negotiation::BodyMedia;
use crate::registry::RegisteredResource;
use crate::server::{AdmissionOperation, Context};
use crate::status::{ApiError, ErrorSubject};

/// The time that deleting a collection may take. It equals kube-apiserver's request timeout.
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(60);

const KEEPS_CHANGING: &str = "the object keeps changing; please try again";

/// How long a Pod without a grace period stays terminating. A controller that reads from an informer's cache sees that
/// state only if it runs between the two events, which kube-apiserver separates by a write to etcd.
const POD_REMOVAL_DELAY: Duration = Duration::from_millis(20);

/// Handles a DELETE on an object.
pub(super) async fn delete(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    let options = options(call)?;
    warn_about_orphans(call, &options);
    let key = store::request_key(call)?;
    let current = store::get(cx, resource, &key).await?;
    let deleted = delete_object(cx, resource, current, &options, None).await?;
    Ok(match deleted {
        Deleted::Marked(entry) => {
            tokio::time::sleep(POD_REMOVAL_DELAY).await;
            Output::Object { code: 200, body: remove_marked(cx, entry).await? }
        }
        Deleted::Removed { uid, body } if !resource.kind.strategy.delete_answers_object() => {
            let _ = body;
            Output::Value { code: 200, value: success(resource, &cx.info.name, &uid) }
        }
        Deleted::Removed { body, .. } => Output::Object { code: 200, body },
        Deleted::Terminating { body } => {
            Output::Object { code: if options.respond_accepted { 202 } else { 200 }, body }
        }
    })
}

/// Handles a DELETE on a collection. Returns the selected objects as they were before the deletion.
pub(super) async fn delete_collection(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    let list_options = ListOptions::parse(call.query)?;
    let predicate = Predicate::new(resource, &list_options)?;
    let options = options(call)?;
    warn_about_orphans(call, &options);
    let deadline = Instant::now() + COLLECTION_TIMEOUT;
    let page = list::page(call, &list_options, &predicate).await?;
    let mut marked = Vec::new();
    let mut failure = None;
    for entry in &page.entries {
        if Instant::now() >= deadline {
            failure = Some(collection_timed_out());
            break;
        }
        match delete_object(cx, resource, Arc::clone(entry), &options, Some(deadline)).await {
            Ok(Deleted::Marked(entry)) => marked.push(entry),
            Ok(_) => {}
            // A concurrent request deleted it.
            Err(error) if error.code == 404 => {}
            Err(error) => {
                failure = Some(error);
                break;
            }
        }
    }
    if !marked.is_empty() {
        tokio::time::sleep(POD_REMOVAL_DELAY).await;
    }
    for entry in marked {
        failure = failure.or(remove_marked(cx, entry).await.err());
    }
    failure.map_or(Ok(Output::List(page)), Err)
}

fn collection_timed_out() -> ApiError {
    let seconds = COLLECTION_TIMEOUT.as_secs();
    let message = format!("Timeout: the collection was not deleted within {seconds}s; repeat the request to continue");
    ApiError::new(504, "Timeout", message)
}

/// Warns if the request has no propagation policy and the kind orphans its dependents by default.
fn warn_about_orphans(call: &Call<'_>, options: &DeleteOptions) {
    if options.propagation.is_none()
        && let Some(text) = call.resource.kind.strategy.orphans_unasked().filter(|text| !text.is_empty())
    {
        call.cx.warn(text);
    }
}

fn options(call: &Call<'_>) -> Result<DeleteOptions, ApiError> {
    if call.body.is_empty() {
        return DeleteOptions::parse(call.query, None);
    }
    let media = call.body_media()?;
    if media == BodyMedia::Protobuf {
        let value = decode::protobuf_options(&call.body).map_err(ApiError::bad_request)?;
        return DeleteOptions::parse(call.query, Some(&value));
    }
    let parsed = decode::parse(media, &call.body, call.resource)
        .map_err(|error| ApiError::bad_request(format!("couldn't get version/kind; json parse error: {error}")))?;
    DeleteOptions::parse(call.query, Some(&decode::delete_options(parsed.value)?))
}

fn success(resource: &RegisteredResource, name: &str, uid: &str) -> Value {
    let mut details = Map::new();
    let fields =
        [("name", name), ("group", resource.kind.group.as_str()), ("kind", &resource.kind.plural), ("uid", uid)];
    for (key, text) in fields.into_iter().filter(|(_, text)| !text.is_empty()) {
        details.insert(key, text);
    }
    json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details})
}

/// The outcome of a deletion.
pub(super) enum Deleted {
    /// The object was removed. `body` is its final state.
    Removed { uid: String, body: Bytes },
    /// The object waits for finalizers or a kubelet. `body` is its current state.
    Terminating { body: Bytes },
    /// The object is a Pod that has just become terminating, and the caller must call [`remove_marked`].
    Marked(Arc<Entry>),
}

/// Deletes one object, or marks it as terminating if it has finalizers. The `deadline` of its collection interrupts
/// webhooks and policies, but never a write.
async fn delete_object(
    cx: &Context,
    resource: &RegisteredResource,
    mut current: Arc<Entry>,
    options: &DeleteOptions,
    deadline: Option<Instant>,
) -> Result<Deleted, ApiError> {
    let key = current.key(&cx.tenant.tenant);
    let mut attempts = 0..MAX_ATTEMPTS;
    while !attempts.is_empty() {
        let old = store::decode(resource, &current.body())?;
        check_preconditions(resource, &old, &current, options)?;
        if let Some(reason) = resource.kind.strategy.refuses_deletion(&old) {
            return Err(ApiError::forbidden(subject(resource, &current.name), &reason));
        }
        let namespace = &*current.namespace;
        let name = &*current.name;
        let operation = AdmissionOperation::Delete;
        let admission = Admission::new(cx, resource, operation, namespace, name, options.dry_run);
        let old = Value::Object(old);
        let admitted = dynamic_admission::admit_deletion(&admission, &old, options);
        match deadline {
            Some(deadline) => timeout_at(deadline, admitted).await.map_err(|_| collection_timed_out())??,
            None => admitted.await?,
        }
        let locks = admission.lock_for_delete(&old).await?;
        if admission.is_stale(&locks, &current).await? {
            current = store::get(cx, resource, &key).await?;
            continue;
        }
        attempts.next();
        admission.delete(&old).await?;
        let Value::Object(old) = old else { return Err(ApiError::internal("the stored value is not an object")) };
        match try_delete(cx, resource, &current, old, options).await {
            Ok(deleted) => return Ok(deleted),
            Err(WriteError::Failed(error)) => return Err(error),
            Err(WriteError::Conflict(_)) => current = store::get(cx, resource, &key).await?,
        }
    }
    Err(ApiError::conflict(subject(resource, &current.name), KEEPS_CHANGING))
}

/// Deletes an object for a controller. Returns 409 if it has changed since `current`.
pub(crate) async fn delete_entry(
    cx: &Context,
    resource: &RegisteredResource,
    current: Arc<Entry>,
    propagation: Option<Propagation>,
) -> Result<(), ApiError> {
    let resource_version = Some(current.revision.to_string());
    let options = DeleteOptions { propagation, resource_version, ..DeleteOptions::default() };
    if let Deleted::Marked(entry) = delete_object(cx, resource, current, &options, None).await? {
        remove_marked(cx, entry).await?;
    }
    Ok(())
}

/// Deletes an evicted Pod, provided that it has not changed since `current`.
pub(super) async fn delete_evicted(
    cx: &Context,
    resource: &RegisteredResource,
    current: Arc<Entry>,
    options: &DeleteOptions,
) -> Result<(), ApiError> {
    let resource_version = Some(current.revision.to_string());
    let options = DeleteOptions { resource_version, ..options.clone() };
    if let Deleted::Marked(entry) = delete_object(cx, resource, current, &options, None).await? {
        tokio::time::sleep(POD_REMOVAL_DELAY).await;
        remove_marked(cx, entry).await?;
    }
    Ok(())
}

/// Removes a Pod whose deletion was admitted and stored, and returns its final state.
async fn remove_marked(cx: &Context, mut entry: Arc<Entry>) -> Result<Bytes, ApiError> {
    let marked = json::parse(&entry.body()).unwrap_or_default();
    let uid = marked.at(&["metadata", "uid"]).and_then(Value::as_str).unwrap_or_default();
    for _ in 0..MAX_ATTEMPTS {
        match store::delete(cx, entry.key(&cx.tenant.tenant), entry.revision).await {
            Ok(last) => return Ok(last.unwrap_or(entry).body().into_owned()),
            Err(WriteError::Conflict(Some(current))) if current.has_uid(uid) => entry = current,
            // A concurrent update or deletion removed it.
            Err(WriteError::Conflict(_)) => return Ok(entry.body().into_owned()),
            Err(WriteError::Failed(error)) => return Err(error),
        }
    }
    Err(ApiError::conflict(ErrorSubject { group: "", resource: "pods", name: &entry.name }, KEEPS_CHANGING))
}

pub(super) fn check_preconditions(
    resource: &RegisteredResource,
    old: &Map,
    current: &Entry,
    options: &DeleteOptions,
) -> Result<(), ApiError> {
    let subject =
        ErrorSubject { group: resource.kind.storage_group(), resource: &resource.kind.kind, name: &current.name };
    let uid = metadata_str(old, "uid").unwrap_or_default();
    // Namespaces and CRDs check preconditions before the storage layer does, with different messages.
    let kind = &resource.kind;
    let checks_early = !kind.custom && matches!(kind.plural.as_str(), "namespaces" | "customresourcedefinitions");
    let failed = |field: &str, expected: &str, actual: &str| {
        let reason =
            format!("Precondition failed: {field} in precondition: {expected}, {field} in object meta: {actual}");
        ApiError::conflict(store::subject(resource, &current.name), &reason)
    };
    if let Some(expected) = options.uid.as_deref().filter(|expected| *expected != uid) {
        if checks_early {
            return Err(failed("UID", expected, uid));
        }
        let reason = format!(
            "the UID in the precondition ({expected}) does not match the UID in record ({uid}). The object might have \
             been deleted and then recreated"
        );
        return Err(ApiError::conflict(subject, &reason));
    }
    let revision = current.revision.to_string();
    if let Some(expected) = options.resource_version.as_deref().filter(|expected| *expected != revision) {
        if checks_early {
            return Err(failed("ResourceVersion", expected, &revision));
        }
        let reason = format!(
            "the ResourceVersion in the precondition ({expected}) does not match the ResourceVersion in record \
             ({revision}). The object might have been modified"
        );
        return Err(ApiError::conflict(subject, &reason));
    }
    Ok(())
}

async fn try_delete(
    cx: &Context,
    resource: &RegisteredResource,
    current: &Entry,
    mut object: Map,
    options: &DeleteOptions,
) -> Result<Deleted, WriteError> {
    let key = current.key(&cx.tenant.tenant);
    let strategy = &*resource.kind.strategy;
    let now = cx.server.clock().now();
    let is_pod = pods::is_pod(resource);
    let was_terminating = metadata_str(&object, "deletionTimestamp").is_some();
    // Where no kubelet would end a grace period, none begins.
    let requested = if cx.server.has_kubelets(&cx.tenant.tenant) { options.grace_period } else { Some(0) };
    let had_grace_period = termination::grace_period(&object) > 0;
    if is_pod && !termination::terminate_pod(&mut object, now, requested) {
        return Ok(Deleted::Terminating { body: current.body().into_owned() });
    }
    let propagation = options.propagation.or_else(|| default_propagation(resource, &object));
    set_finalizers(&mut object, propagation);
    crds::before_deletion(cx, resource, &mut object);
    let uid = metadata_str(&object, "uid").unwrap_or_default().to_owned();
    let is_held = termination::is_held(Some(strategy), &object);
    if !is_pod && (is_held || strategy.ends_gracefully()) && termination::mark(&mut object, now, 0) {
        strategy.begin_deletion(&mut object);
    }
    // Watchers see every change of a Pod's grace period before they see its removal.
    let announces = is_pod && (!was_terminating || had_grace_period);
    if !is_held && !announces {
        let last = if options.dry_run { None } else { store::delete(cx, key, current.revision).await? };
        // Return the final state at the revision of the deletion.
        let revision = last.as_ref().map_or(current.revision, |entry| entry.revision);
        let mut body = last.as_deref().unwrap_or(current).body().into_owned();
        if strategy.ends_gracefully() {
            let encoded = store::encode(resource, &object).map_err(WriteError::Failed)?;
            body = Bytes::from(encoded.at_revision(revision.0));
        }
        return Ok(Deleted::Removed { uid, body });
    }
    let is_finalized = termination::is_finalized(Some(strategy), &object);
    let encoded = store::encode(resource, &object).map_err(WriteError::Failed)?;
    let unchanged = Bytes::from(encoded.at_revision(current.revision.0));
    if options.dry_run && is_finalized {
        return Ok(Deleted::Removed { uid, body: unchanged });
    }
    if options.dry_run || current.has_body(&unchanged) {
        return Ok(Deleted::Terminating { body: unchanged });
    }
    cx.check_deletion_mark(&key, encoded.bytes.len()).map_err(WriteError::Failed)?;
    let entry = store::put(cx, key, Expect::Revision(current.revision), encoded).await?;
    Ok(match (is_finalized, was_terminating) {
        (false, _) => Deleted::Terminating { body: entry.body().into_owned() },
        (true, false) => Deleted::Marked(entry),
        (true, true) => Deleted::Removed { uid, body: remove_marked(cx, entry).await.map_err(WriteError::Failed)? },
    })
}

/// Returns the kind's default propagation policy, unless a finalizer already selects one.
fn default_propagation(resource: &RegisteredResource, object: &Map) -> Option<Propagation> {
    resource.kind.strategy.orphans_unasked()?;
    let finalizers = object.get("metadata").and_then(|metadata| metadata.get("finalizers")).and_then(Value::as_array);
    let is_gc_finalizer = |value: &Value| matches!(value.as_str(), Some(FINALIZER_FOREGROUND | FINALIZER_ORPHAN));
    (!finalizers.unwrap_or_default().iter().any(is_gc_finalizer)).then_some(Propagation::Orphan)
}

/// Sets the garbage collection finalizer that matches the propagation policy.
fn set_finalizers(object: &mut Map, propagation: Option<Propagation>) {
    let desired = match propagation {
        // Keep the existing finalizers.
        None => return,
        Some(Propagation::Foreground) => Some(FINALIZER_FOREGROUND),
        Some(Propagation::Orphan) => Some(FINALIZER_ORPHAN),
        Some(Propagation::Background) => None,
    };
    let Some(metadata) = metadata_mut(object) else { return };
    let existing = metadata.get("finalizers").and_then(Value::as_array).unwrap_or_default();
    let is_gc_finalizer = |value: &Value| matches!(value.as_str(), Some(FINALIZER_FOREGROUND | FINALIZER_ORPHAN));
    let mut finalizers: Vec<Value> =
        existing.iter().filter(|value| !is_gc_finalizer(value) || value.as_str() == desired).cloned().collect();
    if let Some(desired) = desired
        && !finalizers.iter().any(|value| value.as_str() == Some(desired))
    {
        finalizers.push(Value::from(desired));
    }
    if finalizers.is_empty() {
        metadata.remove("finalizers");
    } else {
        metadata.insert("finalizers", finalizers);
    }
}
