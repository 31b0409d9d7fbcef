//! The create handler.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::metadata as rules;
use allotment_machinery::object::{Encoded, metadata_mut, metadata_str};
use allotment_store::{Expect, Usage};
use bytes::Bytes;

use super::admission::{Admission, check_namespace};
use super::metadata::{check_name, dedup_owner_references, drop_self_link, format_time};
use super::options::WriteOptions;
use super::store::{self, WriteError, subject};
use super::{
    Call, Output, certificates, class_admission, conversion, crds, decode, devices, dynamic_admission, limit_ranger,
    managed_fields, node_admission, owner_permissions, pod_security, pods, services,
};
use crate::auth::{self, Attributes, Decision, check_escalation};
use crate::registry::{Operation, RegisteredResource};
use crate::request::RequestInfo;
use crate::resource_quota;
use crate::server::{AdmissionOperation, Component, Context};
use crate::status::ApiError;

/// Metadata fields that clients cannot set on create (`rest.WipeObjectMetaSystemFields`).
const SYSTEM_FIELDS: [&str; 5] =
    ["creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "selfLink", "uid"];
/// Length of the random suffix appended to `generateName`.
const SUFFIX_LENGTH: usize = 5;
/// Maximum attempts to generate an unused name.
const MAX_NAME_ATTEMPTS: usize = 8;

/// Handles a POST on a collection.
pub(super) async fn create(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    let media = call.body_media()?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    let mut object = decode::object(cx, resource, media, &call.body, options.field_validation)?;
    check_path_namespace(resource, &mut object, &cx.info.namespace)?;
    init_managed_fields(cx, resource, &mut object);
    if let Some(connect) = &resource.kind.connect {
        let value = connect.create(cx, Value::Object(object), options.dry_run).await?;
        return Ok(Output::Value { code: 201, value });
    }
    let body = store_new(cx, resource, object, options.dry_run).await?;
    Ok(Output::Object { code: 201, body })
}

/// Sets the managedFields of a new object. System fields are removed first, so no manager owns them.
pub(super) fn init_managed_fields(cx: &Context, resource: &RegisteredResource, object: &mut Map) {
    if let Some(metadata) = metadata_mut(object) {
        metadata.retain(|field, _| !SYSTEM_FIELDS.contains(&field));
    }
    managed_fields::track_create(cx, resource, object);
    resource.version().schema.settle_numbers(object);
}

/// Checks that the object's namespace matches the URL, and defaults it from there.
pub(super) fn check_path_namespace(
    resource: &RegisteredResource,
    object: &mut Map,
    namespace: &str,
) -> Result<(), ApiError> {
    let Some(metadata) = metadata_mut(object) else { return Err(ApiError::bad_request("metadata must be an object")) };
    if !resource.kind.namespaced {
        metadata.remove("namespace");
        return Ok(());
    }
    let given = metadata.get("namespace").and_then(Value::as_str).unwrap_or_default();
    if !given.is_empty() && given != namespace {
        let message = "the namespace of the provided object does not match the namespace sent on the request";
        return Err(ApiError::bad_request(message));
    }
    metadata.put("namespace", namespace);
    Ok(())
}

/// Authorizes the `create` verb for a request with another verb, such as an apply that creates the object.
pub(super) async fn authorize_create(cx: &Context) -> Result<(), ApiError> {
    let request = RequestInfo { verb: "create", ..cx.info.clone() };
    let attributes = Attributes { user: &cx.user, request: &request, verb: request.verb };
    match auth::authorize(&cx.server, &cx.tenant, &attributes).await {
        Decision::Allow { .. } => Ok(()),
        Decision::NoOpinion { reason } => Err(auth::forbidden(&attributes, &reason)),
    }
}

/// Creates an object with the name from the URL. Returns `None` if it already exists.
pub(super) async fn store_named(
    cx: &Context,
    resource: &RegisteredResource,
    mut object: Map,
    dry_run: bool,
) -> Result<Option<Bytes>, ApiError> {
    let namespace = cx.info.namespace.as_str();
    let name = cx.info.name.as_str();
    if let Some(metadata) = metadata_mut(&mut object) {
        dedup_owner_references(cx, metadata);
    }
    let admission = begin_admission(cx, resource, namespace, name, dry_run).await?;
    let object = mutate_new(&admission, object).await?;
    let (object, _locks) = admission.lock(object, None).await?;
    let object = admission.mutate(object, None).await?;
    match try_create(&admission, object, dry_run).await {
        Ok(body) => Ok(Some(body)),
        Err(CreateError::AlreadyExists(_)) => Ok(None),
        Err(CreateError::Other(error)) => Err(error),
    }
}

/// Checks that the kind and the namespace accept new objects, and returns the admission attributes.
async fn begin_admission<'a>(
    cx: &'a Context,
    resource: &'a RegisteredResource,
    namespace: &'a str,
    name: &'a str,
    dry_run: bool,
) -> Result<Admission<'a>, ApiError> {
    if !resource.kind.strategy.takes_new() {
        let reason = "create not allowed while custom resource definition is terminating";
        return Err(ApiError::forbidden(subject(resource, name), reason));
    }
    let namespace = if resource.kind.namespaced { namespace } else { "" };
    if resource.kind.namespaced && cx.server.options().is_enabled(Component::NamespaceLifecycle) {
        check_namespace(cx, resource, namespace, name).await?;
    }
    Ok(Admission::new(cx, resource, AdmissionOperation::Create, namespace, name, dry_run))
}

/// Runs the mutating plugins, then the policies and webhooks. If those change the object, repeats the earlier steps.
async fn mutate_new(admission: &Admission<'_>, mut object: Map) -> Result<Map, ApiError> {
    let Admission { cx, resource, namespace, .. } = *admission;
    run_mutating_plugins(cx, resource, &mut object).await?;
    let (mut object, changed) = dynamic_admission::mutate(admission, object, None).await?;
    if changed {
        check_path_namespace(resource, &mut object, namespace)?;
        if cx.info.names_object {
            check_name(&object, &cx.info.name)?;
        }
        if let Some(metadata) = metadata_mut(&mut object) {
            dedup_owner_references(cx, metadata);
        }
        run_mutating_plugins(cx, resource, &mut object).await?;
    }
    Ok(object)
}

async fn run_mutating_plugins(cx: &Context, resource: &RegisteredResource, object: &mut Map) -> Result<(), ApiError> {
    node_admission::before_create(cx, resource, object).await?;
    pods::before_create(cx, resource, object).await?;
    class_admission::before_create(cx, resource, object).await
}

/// Creates an object, generating its name if necessary. Returns the stored bytes.
pub(super) async fn store_new(
    cx: &Context,
    resource: &RegisteredResource,
    mut object: Map,
    dry_run: bool,
) -> Result<Bytes, ApiError> {
    let text = |field: &str| metadata_str(&object, field).unwrap_or_default().to_owned();
    let name = text("name");
    let namespace = text("namespace");
    if let Some(metadata) = metadata_mut(&mut object) {
        dedup_owner_references(cx, metadata);
    }
    let admission = begin_admission(cx, resource, &namespace, &name, dry_run).await?;
    let object = mutate_new(&admission, object).await?;
    // A mutation may have named the object.
    let [name, generate_name] =
        ["name", "generateName"].map(|field| metadata_str(&object, field).unwrap_or_default().to_owned());
    let admission = admission.with_name(&name);
    let (object, _locks) = admission.lock(object, None).await?;
    let object = admission.mutate(object, None).await?;
    if generate_name.is_empty() {
        return try_create(&admission, object, dry_run).await.map_err(Into::into);
    }
    if !name.is_empty() {
        return try_create(&admission, object, dry_run).await.map_err(generate_name_error);
    }
    for _ in 1..MAX_NAME_ATTEMPTS {
        match try_create(&admission, with_generated_name(cx, &object, &generate_name), dry_run).await {
            Err(CreateError::AlreadyExists(_)) => {}
            result => return result.map_err(Into::into),
        }
    }
    try_create(&admission, with_generated_name(cx, &object, &generate_name), dry_run).await.map_err(generate_name_error)
}

/// Turns a name conflict into the retryable `generateName` error, even if the client also set a name.
fn generate_name_error(error: CreateError) -> ApiError {
    match error {
        CreateError::Other(error) => error,
        CreateError::AlreadyExists(mut error) => {
            error.message.push_str(", the server was not able to generate a unique name for the object");
            error.details.get_or_insert_default().retry_after_seconds = 1;
            error
        }
    }
}

fn with_generated_name(cx: &Context, object: &Map, generate_name: &str) -> Map {
    let mut object = object.clone();
    let name = allotment_machinery::names::generated(generate_name, &cx.server.entropy().suffix(SUFFIX_LENGTH));
    if let Some(metadata) = metadata_mut(&mut object) {
        metadata.insert("name", name);
    }
    object
}

/// The error of one create attempt. Name conflicts are separate because they can be retried.
enum CreateError {
    AlreadyExists(ApiError),
    Other(ApiError),
}

impl From<ApiError> for CreateError {
    fn from(error: ApiError) -> Self {
        CreateError::Other(error)
    }
}

impl From<CreateError> for ApiError {
    fn from(error: CreateError) -> Self {
        match error {
            CreateError::AlreadyExists(error) | CreateError::Other(error) => error,
        }
    }
}

async fn try_create(admission: &Admission<'_>, mut object: Map, dry_run: bool) -> Result<Bytes, CreateError> {
    let Admission { cx, resource, .. } = *admission;
    check_escalation(cx, &resource.kind.group, &resource.kind.plural, &object, None).await?;
    set_system_fields(cx, resource, &mut object, dry_run)?;
    let reservation = services::before_write(cx, resource, None, &mut object).await?;
    certificates::before_write(cx, resource, Operation::Create, &mut object).await?;
    devices::before_write(cx, resource, Operation::Create, &mut object).await?;
    for text in resource.version().schema.drop_gated_fields(None, &mut object) {
        cx.warn(text);
    }
    resource.kind.strategy.prepare(Operation::Create, &mut object);
    super::run_validation(cx, resource, || validate(cx, resource, &object)).await?;
    for text in resource.kind.strategy.warnings(Operation::Create, &object) {
        cx.warn(text);
    }
    resource.kind.strategy.canonicalise(&mut object);
    limit_ranger::validate(cx, resource, &object, None).await?;
    pod_security::validate(cx, resource, &object, None).await?;
    owner_permissions::validate(cx, resource, &object, None).await?;
    pods::check_overhead(cx, resource, &object).await?;
    let object = admission.validate(object, None).await?;
    let (mut object, _reserved) = admission.reserve(object).await?;
    let _naming_guard = crds::before_write(cx, resource, &mut object).await?;
    let mut object = conversion::to_storage(cx, resource, object).await?;
    let encoded =
        if dry_run { store::encode(resource, &object) } else { store::encode_to_write(resource, &mut object) }?;
    let name = metadata_str(&object, "name").unwrap_or_default();
    let key = store::key(cx, resource, metadata_str(&object, "namespace").unwrap_or_default(), name);
    let charge = resource_quota::admit(cx, resource, &object, None, dry_run).await?;
    if !dry_run {
        check_no_version(&object)?;
    }
    let _permit = cx.acquire_quota(&key, Usage::default(), encoded.bytes.len()).await?;
    if dry_run {
        return match store::find(cx, &key).await? {
            Some(current) => Err(CreateError::AlreadyExists(already_exists(resource, &object, Some(&current.body())))),
            None => Ok(response(resource, dry_run_body(&object, encoded)?)?),
        };
    }
    match store::put(cx, key, Expect::Absent, encoded).await {
        Ok(entry) => {
            charge.record(cx).await;
            Ok(response(resource, entry.body().into_owned())?)
        }
        Err(WriteError::Conflict(current)) => {
            let current = current.as_ref().map(|entry| entry.body());
            Err(CreateError::AlreadyExists(already_exists(resource, &object, current.as_ref().map(|body| &***body))))
        }
        Err(WriteError::Failed(error)) => {
            services::after_write(reservation, Some(&error));
            Err(CreateError::Other(error))
        }
    }
}

/// Removes the status that kube-apiserver's controllers would set only after the response.
fn response(resource: &RegisteredResource, body: Bytes) -> Result<Bytes, ApiError> {
    crds::create_response(resource, dynamic_admission::create_response(resource, body))
}

/// Returns the dry-run response: the object as it would be stored, with the client's resourceVersion.
fn dry_run_body(object: &Map, encoded: Encoded) -> Result<Bytes, ApiError> {
    let Some(version) = metadata_str(object, "resourceVersion").filter(|version| !version.is_empty()) else {
        return Ok(Bytes::from(encoded.bytes));
    };
    let Ok(Value::Object(mut object)) = json::parse(&encoded.bytes) else {
        return Err(ApiError::internal("failed to decode the dry-run result"));
    };
    if let Some(metadata) = metadata_mut(&mut object) {
        metadata.insert("resourceVersion", version);
    }
    Ok(Bytes::from(Value::Object(object).to_vec()))
}

fn already_exists(resource: &RegisteredResource, object: &Map, current: Option<&[u8]>) -> ApiError {
    let mut subject = subject(resource, metadata_str(object, "name").unwrap_or_default());
    // With `generateName`, kube-apiserver reports the storage group rather than the URL's group.
    if metadata_str(object, "generateName").is_some_and(|prefix| !prefix.is_empty()) {
        subject.group = resource.kind.storage_group();
    }
    let mut error = ApiError::already_exists(subject);
    let current = current.and_then(|body| json::parse(body).ok());
    if current.is_some_and(|object| object.at(&["metadata", "deletionTimestamp"]).is_some()) {
        error.message = format!("object is being deleted: {}", error.message);
    }
    error
}

/// Sets the server-managed metadata (`rest.FillObjectMetaSystemFields`).
fn set_system_fields(
    cx: &Context,
    resource: &RegisteredResource,
    object: &mut Map,
    dry_run: bool,
) -> Result<(), ApiError> {
    let Some(metadata) = metadata_mut(object) else { return Err(ApiError::bad_request("metadata must be an object")) };
    drop_self_link(metadata, dry_run);
    metadata.put("uid", cx.server.entropy().uid());
    metadata.put("creationTimestamp", format_time(cx.server.clock().now()));
    if resource.kind.strategy.counts_generation() {
        metadata.put("generation", 1_i64);
    }
    if resource.kind.strategy.names_itself()
        && metadata.get("name").and_then(Value::as_str).unwrap_or_default().is_empty()
    {
        metadata.insert("name", cx.server.entropy().uid());
    }
    Ok(())
}

/// Rejects an object of the wrong kind, which decoding does not detect for custom resources. The error also covers
/// embedded resources and list types, but not field values.
pub(super) fn check_kind(resource: &RegisteredResource, old: Option<&Map>, object: &Map) -> Result<(), ApiError> {
    let given = object.get("kind").and_then(Value::as_str).unwrap_or_default();
    if given == resource.kind.kind {
        return Ok(());
    }
    let mut errors = vec![FieldError::invalid(&Path::new("kind"), given, format!("must be {}", resource.kind.kind))];
    errors.extend(resource.version().schema.validate_parts(old, object));
    Err(ApiError::invalid(&resource.kind.group, given, metadata_str(object, "name").unwrap_or_default(), &errors))
}

/// Rejects a resourceVersion on create, ignoring an unparsable one. kube-apiserver checks this last, in the storage
/// layer, which a dry run does not reach.
fn check_no_version(object: &Map) -> Result<(), ApiError> {
    let given = metadata_str(object, "resourceVersion").unwrap_or_default();
    match given.parse::<u64>() {
        Ok(0) | Err(_) => Ok(()),
        Ok(_) => Err(ApiError::new(500, "", "resourceVersion should not be set on objects to be created")),
    }
}

pub(super) fn validate(cx: &Context, resource: &RegisteredResource, object: &Map) -> Result<(), ApiError> {
    check_kind(resource, None, object)?;
    let empty = Map::new();
    let metadata = object.get("metadata").and_then(Value::as_object).unwrap_or(&empty);
    let mut errors = resource.version().schema.validate(None, object);
    errors.extend(resource.kind.strategy.validate(Operation::Create, object));
    for text in resource.version().schema.drop_gated_errors(None, object, &mut errors) {
        cx.warn(text);
    }
    if resource.kind.strategy.metadata_checks().core {
        errors.extend(rules::validate_core_finalizers(metadata));
    }
    // If the strategy does not validate metadata, the generic checks run only after everything else has passed.
    if errors.is_empty() || resource.kind.strategy.validates_metadata() {
        let rule = resource.kind.strategy.name_rule();
        errors.splice(0..0, rules::validate_create(metadata, resource.kind.namespaced, rule));
    }
    // Only updates have warnings, which are about unchanged values.
    resource.version().schema.validate_rules(None, object, &mut errors);
    if errors.is_empty() {
        return Ok(());
    }
    let name = metadata.get("name").and_then(Value::as_str).unwrap_or_default();
    Err(ApiError::invalid(resource.kind.storage_group(), &resource.kind.kind, name, &errors))
}
