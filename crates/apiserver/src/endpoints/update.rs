//! The update handler: replaces an object or a subresource with a compare-and-swap.

use std::ops::Range;
use std::sync::Arc;

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::metadata as rules;
use allotment_machinery::object::{Encoded, metadata_mut, metadata_str};
use allotment_store::{Entry, Expect, Key};
use bytes::Bytes;

use super::admission::{Admission, Locks};
use super::crds::NamingGuard;
use super::options::{FieldValidation, WriteOptions};
use super::store::{self, WriteError, subject};
use super::{
    Call, Output, certificates, class_admission, conversion, crds, create, decode, devices, dynamic_admission,
    limit_ranger, managed_fields, metadata, node_admission, owner_permissions, pod_security, pods, services,
};
use crate::auth::check_escalation;
use crate::registry::{Operation, RegisteredResource};
use crate::resource_quota;
use crate::server::{AdmissionOperation, Context, QuotaPermit, Reservation};
use crate::status::ApiError;

/// Maximum attempts for an unconditional write that loses races with concurrent writes.
pub(super) const MAX_ATTEMPTS: usize = 10;

/// The message for an optimistic concurrency conflict.
pub(super) const MODIFIED: &str =
    "the object has been modified; please apply your changes to the latest version and try again";

/// Handles a PUT on an object or a subresource.
pub(super) async fn update(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    let options = WriteOptions::parse(call.query, "UpdateOptions")?;
    let mut first = Some(sent_object(call, options.field_validation)?);
    let key = store::request_key(call)?;
    let mut attempts = 0..MAX_ATTEMPTS;
    while !attempts.is_empty() {
        // Few updates lose a race, so a retry decodes the body again and no attempt needs a copy.
        let mut object = match first.take() {
            Some(object) => object,
            None => {
                cx.meter.spend(call.body.len()).await;
                // The first attempt has reported the flaws of the body, and repeated warnings count toward their limit.
                sent_object(call, FieldValidation::Ignore)?
            }
        };
        let Some(current) = store::find(cx, &key).await? else {
            if resource.kind.strategy.creates_on_update() && cx.info.subresource.is_empty() {
                check_creation(resource, &object, &key, options.dry_run)?;
                create::authorize_create(cx).await?;
                if let Some(metadata) = metadata_mut(&mut object).filter(|_| !options.dry_run) {
                    metadata.remove("resourceVersion");
                }
                // Unlike a POST, a PUT that creates the object may set a deletionTimestamp.
                managed_fields::track_create(cx, resource, &mut object);
                let body = create::store_new(cx, resource, object, options.dry_run).await?;
                return Ok(Output::Object { code: 201, body });
            }
            return Err(ApiError::not_found(subject(resource, &key.name)));
        };
        check_uid(resource, &object, &current, options.dry_run)?;
        match replace(cx, resource, current, object, options, RevisionSource::Sent).await {
            Ok(body) => return Ok(Output::Object { code: 200, body }),
            Err(failure) => failure.retry(&mut attempts)?,
        }
    }
    Err(ApiError::conflict(subject(resource, &key.name), MODIFIED))
}

fn sent_object(call: &Call<'_>, validation: FieldValidation) -> Result<Map, ApiError> {
    let Call { cx, resource, .. } = *call;
    let mut object = decode::object(cx, resource, call.body_media()?, &call.body, validation)?;
    check_names(cx, resource, &mut object)?;
    Ok(object)
}

fn check_names(cx: &Context, resource: &RegisteredResource, object: &mut Map) -> Result<(), ApiError> {
    create::check_path_namespace(resource, object, &cx.info.namespace)?;
    metadata::check_name(object, &cx.info.name)
}

/// Checks the UID in the body, which acts as a precondition.
pub(super) fn check_uid(
    resource: &RegisteredResource,
    object: &Map,
    current: &Entry,
    dry_run: bool,
) -> Result<(), ApiError> {
    let Some(uid) = metadata_str(object, "uid") else { return Ok(()) };
    if current.has_uid(uid) {
        return Ok(());
    }
    let stored = allotment_machinery::json::parse(&current.body()).ok();
    let actual = stored.as_ref().and_then(|stored| stored.at(&["metadata", "uid"])).and_then(Value::as_str);
    match actual {
        Some(actual) if actual != uid => {
            let key = EtcdKey { resource, namespace: &current.namespace, name: &current.name, dry_run };
            Err(key.uid_mismatch(uid, actual))
        }
        _ => Ok(()),
    }
}

/// Validates a PUT that creates the object: it must have no UID, and any resourceVersion must be a number.
fn check_creation(resource: &RegisteredResource, object: &Map, key: &Key, dry_run: bool) -> Result<(), ApiError> {
    match metadata_str(object, "uid").filter(|uid| !uid.is_empty()) {
        Some(uid) => {
            Err(EtcdKey { resource, namespace: &key.namespace, name: &key.name, dry_run }.uid_mismatch(uid, ""))
        }
        None => parse_revision(object).map(|_| ()),
    }
}

/// The parts of the etcd key that kube-apiserver includes in precondition errors.
struct EtcdKey<'a> {
    resource: &'a RegisteredResource,
    namespace: &'a str,
    name: &'a str,
    dry_run: bool,
}

impl EtcdKey<'_> {
    /// Builds the 409 error. A dry run does not reach the storage layer, so its key has no `/registry` prefix.
    fn uid_mismatch(&self, uid: &str, actual: &str) -> ApiError {
        let kind = &self.resource.kind;
        // Some resources have legacy names in etcd.
        let plural = match kind.plural.as_str() {
            _ if kind.custom => format!("{}/{}", kind.group, kind.plural),
            "services" => "services/specs".to_owned(),
            "endpoints" => "services/endpoints".to_owned(),
            "replicationcontrollers" => "controllers".to_owned(),
            "ingresses" => "ingress".to_owned(),
            "nodes" => "minions".to_owned(),
            plural => plural.to_owned(),
        };
        let namespace = if self.namespace.is_empty() { String::new() } else { format!("{}/", self.namespace) };
        let prefix = if self.dry_run { "" } else { "/registry" };
        let name = self.name;
        let reason = format!(
            "StorageError: invalid object, Code: 4, Key: {prefix}/{plural}/{namespace}{name}, ResourceVersion: 0, \
             AdditionalErrorMsg: Precondition failed: UID in precondition: {uid}, UID in object meta: {actual}",
        );
        ApiError::conflict(subject(self.resource, name), &reason)
    }
}

/// Parses an object's resourceVersion. Returns 0 if it is unset.
fn parse_revision(object: &Map) -> Result<u64, ApiError> {
    match metadata_str(object, "resourceVersion").unwrap_or_default() {
        "" => Ok(0),
        text => text
            .parse()
            .map_err(|_| ApiError::new(500, "", format!("strconv.ParseUint: parsing {text:?}: invalid syntax"))),
    }
}

/// The error of one update attempt.
pub(super) enum AttemptError {
    /// An unconditional write lost a race. Retry on the latest state.
    Conflict,
    /// The object changed during the wait for admission locks, before any validation.
    Stale,
    /// A permanent error.
    Failed(ApiError),
}

impl AttemptError {
    /// Returns `Ok` if the update should be retried. A change during the lock wait does not use up an attempt, because
    /// another write made progress.
    pub(super) fn retry(self, attempts: &mut Range<usize>) -> Result<(), ApiError> {
        match self {
            AttemptError::Conflict => _ = attempts.next(),
            AttemptError::Stale => {}
            AttemptError::Failed(error) => return Err(error),
        }
        Ok(())
    }
}

impl From<ApiError> for AttemptError {
    fn from(error: ApiError) -> Self {
        AttemptError::Failed(error)
    }
}

/// The origin of the resourceVersion in the object being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RevisionSource {
    /// The client sent it, so a conflict is returned to the client.
    Sent,
    /// It comes from the object that was patched, so a conflict causes a retry.
    Patched,
}

/// Updates the managedFields of `object` and stores it in place of `current`. Returns the stored bytes.
pub(super) async fn replace(
    cx: &Context,
    resource: &RegisteredResource,
    current: Arc<Entry>,
    object: Map,
    options: WriteOptions,
    revision: RevisionSource,
) -> Result<Bytes, AttemptError> {
    let old = conversion::decode(cx, resource, &current.body()).await?;
    replace_decoded(cx, resource, current, old, object, options, revision).await
}

/// Like [`replace`], for a caller that has `old`, the decoded form of `current`.
pub(super) async fn replace_decoded(
    cx: &Context,
    resource: &RegisteredResource,
    current: Arc<Entry>,
    mut old: Map,
    mut object: Map,
    options: WriteOptions,
    revision: RevisionSource,
) -> Result<Bytes, AttemptError> {
    let entries = managed_fields::take_entries(&mut old);
    let track = |object: &mut Map| managed_fields::track_update(cx, resource, &old, entries.as_ref(), object);
    if conversion::with_field_manager(cx, resource, &mut object, track).await.is_err() {
        // As in Kubernetes, the update proceeds without the managers if the conversion webhook fails.
        track(&mut object);
    }
    let options =
        WriteOptions { number_type_changed: resource.version().schema.settle_numbers(&mut object), ..options };
    managed_fields::put_entries(&mut old, entries);
    replace_tracked(cx, resource, current, old, object, options, revision).await
}

/// Like [`replace_decoded`], for an object whose managedFields are already updated.
pub(super) async fn replace_tracked(
    cx: &Context,
    resource: &RegisteredResource,
    current: Arc<Entry>,
    old: Map,
    mut object: Map,
    options: WriteOptions,
    revision: RevisionSource,
) -> Result<Bytes, AttemptError> {
    let conditional = check_revision(resource, &mut object, &current)? && revision == RevisionSource::Sent;
    limit_ranger::apply_defaults(cx, resource, &mut object, Some(&old)).await?;
    node_admission::add_tolerations(cx, resource, &mut object);
    // Convert once to the type that admission takes, to avoid a copy per phase.
    let old = Value::Object(old);
    let modified = |error| match error {
        AttemptError::Conflict | AttemptError::Stale if conditional => {
            AttemptError::Failed(ApiError::conflict(subject(resource, &current.name), MODIFIED))
        }
        error => error,
    };
    let (object, reservation, _locks) =
        prepare_update(cx, resource, &old, object, &current, options).await.map_err(modified)?;
    let charge = resource_quota::admit(cx, resource, &object, old.as_object(), options.dry_run).await?;
    let body = write(cx, resource, &current, object, options.dry_run).await.map_err(|failure| {
        if let AttemptError::Failed(error) = &failure {
            services::after_write(reservation, Some(error));
        }
        modified(failure)
    })?;
    charge.record(cx).await;
    Ok(body)
}

/// Checks the object's resourceVersion and sets the current one. Returns whether the update is conditional.
fn check_revision(resource: &RegisteredResource, object: &mut Map, current: &Entry) -> Result<bool, ApiError> {
    let expected = parse_revision(object)?;
    if expected == 0 && !resource.kind.strategy.updates_unconditionally() {
        let at = Path::new("metadata").child("resourceVersion");
        let error = FieldError::invalid(&at, 0_i64, "must be specified for an update");
        return Err(ApiError::invalid(resource.kind.storage_group(), &resource.kind.plural, &current.name, &[error]));
    }
    if expected != 0 && expected != current.revision.0 {
        return Err(ApiError::conflict(subject(resource, &current.name), MODIFIED));
    }
    if let Some(metadata) = metadata_mut(object) {
        metadata.put("resourceVersion", current.revision.0.to_string());
    }
    Ok(expected != 0)
}

/// Runs admission, the strategy hooks and validation. Returns the object to store and the guards to hold during the
/// write.
async fn prepare_update(
    cx: &Context,
    resource: &RegisteredResource,
    before: &Value,
    object: Map,
    current: &Entry,
    options: WriteOptions,
) -> Result<(Map, Option<Reservation>, (Locks, NamingGuard)), AttemptError> {
    let subresource = cx.info.subresource.as_str();
    let empty = Map::new();
    let old = before.as_object().unwrap_or(&empty);
    let old_metadata = old.get("metadata").and_then(Value::as_object).unwrap_or(&empty);
    let operation = AdmissionOperation::Update;
    let namespace = &*current.namespace;
    let name = &*current.name;
    let admission = Admission::new(cx, resource, operation, namespace, name, options.dry_run);
    let (mut object, mutated) = dynamic_admission::mutate(&admission, object, Some(before)).await?;
    if mutated {
        check_names(cx, resource, &mut object)?;
        node_admission::add_tolerations(cx, resource, &mut object);
    }
    if let Some(metadata) = metadata_mut(&mut object) {
        metadata::preserve_system_fields(metadata, old_metadata, options.dry_run);
        metadata::dedup_owner_references(cx, metadata);
    }
    if subresource == "status" {
        reset_all_but_status(resource, old, &mut object);
    }
    let (object, locks) = admission.lock(object, Some(before)).await?;
    if admission.is_stale(&locks, current).await? {
        return Err(AttemptError::Stale);
    }
    let mut object = admission.mutate(object, Some(before)).await?;
    check_escalation(cx, &resource.kind.group, &resource.kind.plural, &object, Some(old)).await?;
    let operation = Operation::Update { old, subresource };
    let reservation = services::before_write(cx, resource, Some(old), &mut object).await?;
    certificates::before_write(cx, resource, operation, &mut object).await?;
    devices::before_write(cx, resource, operation, &mut object).await?;
    for text in resource.version().schema.drop_gated_fields(Some(old), &mut object) {
        cx.warn(text);
    }
    resource.kind.strategy.prepare(operation, &mut object);
    update_generation(resource, subresource, options.number_type_changed, old, &mut object);
    if subresource == "scale" && resource.kind.custom {
        // A replica count outside the schema increments the generation and is then pruned.
        resource.version().schema.decode(&mut object).map_err(|error| ApiError::bad_request(error.message))?;
    }
    let (warnings, result) = super::run_validation(cx, resource, || {
        let mut warnings = Vec::new();
        let result = validate(cx, resource, operation, old, &object, name, &mut warnings);
        (warnings, result)
    })
    .await;
    warnings.into_iter().for_each(|text| cx.warn(text));
    result?;
    for text in resource.kind.strategy.warnings(operation, &object) {
        cx.warn(text);
    }
    resource.kind.strategy.canonicalise(&mut object);
    managed_fields::ignore_timestamp_changes(old, &mut object);
    limit_ranger::validate(cx, resource, &object, Some(old)).await?;
    pods::check_ephemeral_containers(cx, &object).await?;
    pod_security::validate(cx, resource, &object, Some(old)).await?;
    owner_permissions::validate(cx, resource, &object, Some(old)).await?;
    class_admission::validate_update(cx, resource, &object, old).await?;
    node_admission::validate_resize(cx, resource, &object, old).await?;
    let mut object = admission.validate(object, Some(before)).await?;
    let naming_guard = crds::before_write(cx, resource, &mut object).await?;
    Ok((object, reservation, (locks, naming_guard)))
}

/// Undoes the changes of a `/status` update outside the status and managedFields. Most built-in kinds also keep the new
/// metadata.
fn reset_all_but_status(resource: &RegisteredResource, old: &Map, new: &mut Map) {
    reset_except(&["metadata", "status"], old, new);
    if (resource.kind.custom || resource.kind.strategy.status_keeps_metadata())
        && let (Some(old), Some(new)) = (old.get("metadata").and_then(Value::as_object), metadata_mut(new))
    {
        reset_except(&["managedFields"], old, new);
    }
}

/// Gives `new` the fields of `old`, except those in `kept`. They rarely differ, so it compares before it copies.
fn reset_except(kept: &[&str], old: &Map, new: &mut Map) {
    let reset = |(name, _): &(&str, &Value)| !kept.contains(name);
    if !old.iter().filter(reset).eq(new.iter().filter(reset)) {
        new.retain(|name, _| kept.contains(&name));
        let old = old.iter().filter(reset).map(|(name, value)| (name.to_owned(), value.clone()));
        *new = old.chain(std::mem::take(new)).collect();
    }
}

/// Increments the generation if anything outside metadata and status has changed, including a number's type.
fn update_generation(
    resource: &RegisteredResource,
    subresource: &str,
    number_type_changed: bool,
    old: &Map,
    new: &mut Map,
) {
    if !resource.kind.strategy.counts_generation() || subresource == "status" {
        return;
    }
    let counts_status = resource.kind.custom && !resource.version().subresources.status;
    let counted = |(key, _): &(&str, &Value)| *key != "metadata" && (counts_status || *key != "status");
    let same = || old.iter().filter(counted).eq(new.iter().filter(counted));
    let metadata = |object: &'_ Map| {
        let name = resource.kind.strategy.counts_metadata()?;
        let value = object.get("metadata").and_then(|metadata| metadata.get(name));
        value.filter(|value| value.as_object().is_none_or(|map| !map.is_empty())).cloned()
    };
    if !number_type_changed && same() && metadata(old) == metadata(new) {
        return;
    }
    if let Some(metadata) = metadata_mut(new) {
        let generation = metadata.get("generation").and_then(Value::as_i64).unwrap_or_default();
        metadata.put("generation", generation + 1);
    }
}

fn validate(
    cx: &Context,
    resource: &RegisteredResource,
    operation: Operation<'_>,
    old: &Map,
    new: &Map,
    name: &str,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    create::check_kind(resource, Some(old), new)?;
    let empty = Map::new();
    let old_metadata = old.get("metadata").and_then(Value::as_object).unwrap_or(&empty);
    let new_metadata = new.get("metadata").and_then(Value::as_object).unwrap_or(&empty);
    // kube-apiserver validates metadata in several layers, and each reports the same errors.
    let checks = resource.kind.strategy.metadata_checks();
    let layers = rules::validate_layers(new_metadata, old_metadata);
    let mut errors = repeat_errors(&layers.update, 1 + checks.change);
    errors.extend(repeat_errors(&layers.always, 1 + checks.whole));
    if checks.core {
        errors.extend(repeat_errors(&rules::validate_core_finalizers(new_metadata), checks.change + checks.whole));
    }
    let schema = &resource.version().schema;
    errors.extend(match operation {
        Operation::Update { subresource: "status", .. } => schema.validate_status(old, new),
        _ => schema.validate(Some(old), new),
    });
    errors.extend(resource.kind.strategy.validate(operation, new));
    for text in schema.drop_gated_errors(Some(old), new, &mut errors) {
        cx.warn(text);
    }
    *warnings = schema.validate_rules(Some(old), new, &mut errors);
    if errors.is_empty() {
        Ok(())
    } else {
        Err(ApiError::invalid(resource.kind.storage_group(), &resource.kind.kind, name, &errors))
    }
}

/// Repeats the errors `times` times.
fn repeat_errors(errors: &[FieldError], times: usize) -> Vec<FieldError> {
    let mut repeated = Vec::new();
    for _ in 0..times {
        repeated.extend_from_slice(errors);
    }
    repeated
}

async fn write(
    cx: &Context,
    resource: &RegisteredResource,
    current: &Entry,
    object: Map,
    dry_run: bool,
) -> Result<Bytes, AttemptError> {
    let mut object = conversion::to_storage(cx, resource, object).await?;
    let encoded =
        if dry_run { store::encode(resource, &object) } else { store::encode_to_write(resource, &mut object) }?;
    let unchanged = Bytes::from(encoded.at_revision(current.revision.0));
    let finalized = super::is_finalized(Some(&*resource.kind.strategy), &object);
    if (finalized && dry_run) || (!finalized && current.has_body(&unchanged)) {
        return Ok(unchanged);
    }
    let key = current.key(&cx.tenant.tenant);
    let written = if finalized {
        // Removing the last finalizer deletes the object. As in Kubernetes, the response has its final state at the old
        // revision.
        store::delete(cx, key, current.revision).await.map(|_| unchanged)
    } else {
        let (encoded, _permit) = acquire_quota(cx, resource, &key, current, object, encoded).await?;
        if dry_run {
            return Ok(unchanged);
        }
        let entry = store::put(cx, key, Expect::Revision(current.revision), encoded).await;
        entry.map(|entry| entry.body().into_owned())
    };
    written.map_err(|error| match error {
        WriteError::Conflict(_) => AttemptError::Conflict,
        WriteError::Failed(error) => AttemptError::Failed(error),
    })
}

/// Reserves room for an update, and returns the bytes to store.
///
/// Removing a finalizer or a binding's subject must work in a full cluster, but recording the field manager can make
/// the object larger. Such an update keeps the previous managedFields instead.
async fn acquire_quota<'a>(
    cx: &'a Context,
    resource: &RegisteredResource,
    key: &Key,
    current: &Entry,
    mut object: Map,
    encoded: Encoded,
) -> Result<(Encoded, QuotaPermit<'a>), ApiError> {
    let used = current.usage();
    let denial = match cx.acquire_quota(key, used, encoded.bytes.len()).await {
        Ok(permit) => return Ok((encoded, permit)),
        Err(denial) => denial,
    };
    let mut stored = store::decode(resource, &current.body())?;
    let previous = metadata_mut(&mut stored).and_then(|metadata| metadata.remove("managedFields"));
    if let Some(metadata) = metadata_mut(&mut object) {
        metadata.remove("managedFields");
        if let Some(previous) = previous {
            metadata.insert("managedFields", previous);
        }
    }
    let encoded = store::encode(resource, &object)?;
    if encoded.bytes.len() as u64 >= used.bytes {
        return Err(denial);
    }
    let permit = cx.acquire_quota(key, used, encoded.bytes.len()).await?;
    cx.warn("metadata.managedFields was not updated because the storage is full");
    Ok((encoded, permit))
}

/// Returns the placeholder for a value that an error must not reveal.
pub(super) fn redacted() -> BadValue {
    BadValue::raw("\"(not shown)\"")
}
