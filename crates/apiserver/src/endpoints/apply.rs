//! The server-side apply handler.
//!
//! [`allotment_machinery::apply`] does the merge. The surrounding checks run in the same order as in kube-apiserver's
//! patch handler.

use allotment_machinery::apply::{Applied, Conflicts, Managers, UpdateError, Versions, format_gvk, set_managers};
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::{metadata_mut, metadata_str};
use allotment_machinery::schema::normalise_numbers;

use super::managed_fields::{self, KindVersions};
use super::options::{FieldValidation, WriteOptions};
use super::store::{self, subject};
use super::update::{MAX_ATTEMPTS, MODIFIED, RevisionSource, replace_tracked};
use super::{Call, Output, conversion, create, decode, metadata};
use crate::registry::RegisteredResource;
use crate::status::{ApiError, Cause};

/// A decoded apply configuration.
pub(super) struct Configuration {
    pub(super) object: Map,
    /// Duplicate-key errors from strict decoding.
    strict_errors: Vec<String>,
    validation: FieldValidation,
}

impl Configuration {
    /// Decodes the request body.
    pub(super) fn read(call: &Call<'_>, validation: FieldValidation) -> Result<Self, ApiError> {
        let decode_error =
            |reason: &dyn std::fmt::Display| ApiError::bad_request(format!("error decoding YAML: {reason}"));
        let (value, strict_errors) = parse(&call.body).map_err(|reason| decode_error(&reason))?;
        let mut object = match value {
            Value::Object(object) => object,
            Value::Null => Map::new(),
            other => {
                let kind = other.go_kind();
                return Err(decode_error(&format_args!(
                    "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {kind} into Go value of type \
                     map[string]interface {{}}"
                )));
            }
        };
        normalise_numbers(&mut object);
        Ok(Configuration { object, strict_errors, validation })
    }

    /// Rejects a configuration whose kind does not match the endpoint.
    pub(super) fn check_kind(&self, api_version: &str, kind: &str) -> Result<(), ApiError> {
        let text = |name: &str| self.object.get(name).and_then(Value::as_str).unwrap_or_default();
        let mut given_version = text("apiVersion");
        let mut given_kind = text("kind");
        if (given_version, given_kind) == (api_version, kind) {
            return Ok(());
        }
        if given_version.matches('/').count() > 1 {
            (given_version, given_kind) = ("", "");
        }
        Err(ApiError::bad_request(format!("invalid object type: {}", format_gvk(given_version, given_kind))))
    }

    /// Rejects a configuration that sets `metadata.managedFields`.
    pub(super) fn reject_managed_fields(&mut self) -> Result<(), ApiError> {
        match managed_fields::take_entries(&mut self.object) {
            Some(Value::Array(_)) => Err(ApiError::bad_request("metadata.managedFields must be nil")),
            _ => Ok(()),
        }
    }

    /// Ignores, warns about or rejects strict decoding errors, according to `fieldValidation`.
    pub(super) fn report_strict_errors(&self, call: &Call<'_>) -> Result<(), ApiError> {
        if self.strict_errors.is_empty() {
            return Ok(());
        }
        match self.validation {
            FieldValidation::Ignore => {}
            FieldValidation::Warn => self.strict_errors.iter().for_each(|text| call.cx.warn(text.as_str())),
            FieldValidation::Strict => {
                let lines: String = self.strict_errors.iter().map(|text| format!("\n  {text}")).collect();
                return Err(ApiError::bad_request(format!(
                    "error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal errors:{lines}"
                )));
            }
        }
        Ok(())
    }
}

/// Parses a YAML or JSON body. Also returns an error message for each duplicate key.
fn parse(body: &[u8]) -> Result<(Value, Vec<String>), String> {
    // The JSON parser is faster. Fall back to YAML for duplicate keys, because the errors need line numbers.
    if body.first() == Some(&b'{')
        && let Ok(parsed) = json::parse_with_duplicates(body)
        && parsed.duplicates.is_empty()
    {
        return Ok((parsed.value, Vec::new()));
    }
    let Some(document) = decode::first_yaml_document(body)? else { return Ok((Value::Null, Vec::new())) };
    Ok((document.value, document.duplicates.iter().map(ToString::to_string).collect()))
}

/// Handles an apply to an object or a subresource.
pub(super) async fn apply(call: &Call<'_>) -> Result<Output, ApiError> {
    let Call { cx, resource, .. } = call;
    let (options, force) = WriteOptions::parse_apply(call.query)?;
    let key = store::request_key(call)?;
    let mut config = Configuration::read(call, options.field_validation)?;
    let mut checked = false;
    let mut attempts = 0..MAX_ATTEMPTS;
    while !attempts.is_empty() {
        let current = store::find(cx, &key).await?;
        if current.is_none() && !cx.info.subresource.is_empty() {
            return Err(ApiError::not_found(subject(resource, &key.name)));
        }
        if !std::mem::replace(&mut checked, true) {
            config.check_kind(&resource.api_version(), &resource.kind.kind)?;
            config.reject_managed_fields()?;
        }
        let Some(current) = current else {
            let object = merge(call, &config, None, None, force)?;
            create::authorize_create(cx).await?;
            match create::store_named(cx, resource, object, options.dry_run).await? {
                Some(body) => return Ok(Output::Object { code: 201, body }),
                // A concurrent request created the object.
                None => {
                    attempts.next();
                    continue;
                }
            }
        };
        let mut old = conversion::decode(cx, resource, &current.body()).await?;
        let merged = |old: &mut Map| {
            let entries = managed_fields::take_entries(old);
            let merged = merge(call, &config, Some(&*old), entries.as_ref(), force);
            managed_fields::put_entries(old, entries);
            merged
        };
        let object = conversion::with_field_manager(cx, resource, &mut old, merged).await??;
        match replace_tracked(cx, resource, current, old, object, options, RevisionSource::Patched).await {
            Ok(body) => return Ok(Output::Object { code: 200, body }),
            Err(failure) => failure.retry(&mut attempts)?,
        }
    }
    Err(ApiError::conflict(subject(resource, &key.name), MODIFIED))
}

/// Merges the configuration into `old`, or into an empty object. Returns the normalized result with its managedFields.
/// The caller has moved the managedFields of `old` into `entries`.
fn merge(
    call: &Call<'_>,
    config: &Configuration,
    old: Option<&Map>,
    entries: Option<&Value>,
    force: bool,
) -> Result<Map, ApiError> {
    let Call { cx, resource, .. } = call;
    let empty = managed_fields::empty_object(resource);
    let managers = Managers::decode(entries)
        .map_err(|error| field_manager_error(format!("failed to decode managed fields: {error}")))?;
    let versions = KindVersions::new(cx, resource);
    let api_version = resource.api_version();
    let now = managed_fields::now(cx);
    let writer = managed_fields::writer(cx, &versions as &dyn Versions, &api_version, &now);
    let result = writer.apply(old.unwrap_or(&*empty), &empty, &config.object, managers, force).map_err(apply_error)?;
    let Applied { mut object, changed, managers } = result;
    if changed {
        normalize(resource, &config.object, &mut object)?;
    }
    set_managers(&mut object, &managers);
    config.report_strict_errors(call)?;
    if old.is_none() {
        check_new(call, &mut object)?;
    }
    create::check_path_namespace(resource, &mut object, &cx.info.namespace)?;
    metadata::check_name(&object, &cx.info.name)?;
    Ok(object)
}

/// Normalizes a merged object according to its schema.
fn normalize(resource: &RegisteredResource, config: &Map, object: &mut Map) -> Result<(), ApiError> {
    let result = if resource.kind.custom {
        decode::normalize_applied(resource, object)
    } else {
        decode::normalize(resource, object, Vec::new()).map(|_| ())
    };
    resource.version().schema.drop_empty(object);
    result.map_err(|error| {
        let name = |field: &str| metadata_str(config, field).unwrap_or_default();
        let kind = format_gvk(&resource.api_version(), &resource.kind.kind);
        field_manager_error(format!(
            "failed to convert new object ({}/{}; {kind}) to proper version: unable to convert unstructured object to \
             {kind}: {}",
            name("namespace"),
            name("name"),
            error.message
        ))
    })
}

/// Prepares an object that apply creates: rejects a UID and removes the resourceVersion.
fn check_new(call: &Call<'_>, object: &mut Map) -> Result<(), ApiError> {
    let name = &call.cx.info.name;
    if let Some(uid) = metadata_str(object, "uid").filter(|uid| !uid.is_empty()) {
        let reason = format!("uid mismatch: the provided object specified uid {uid}, and no existing object was found");
        return Err(ApiError::conflict(subject(call.resource, name), &reason));
    }
    if let Some(metadata) = metadata_mut(object) {
        metadata.remove("resourceVersion");
    }
    Ok(())
}

/// Builds a 500 error without a reason, as kube-apiserver does for field manager failures.
pub(super) fn field_manager_error(message: String) -> ApiError {
    ApiError::new(500, "", message)
}

/// Converts a field manager error into an API error.
pub(super) fn apply_error(error: UpdateError) -> ApiError {
    match error {
        UpdateError::Failed(message) => field_manager_error(message),
        UpdateError::Conflicts(conflicts) => conflict(&conflicts),
    }
}

/// Builds a 409 error with a cause for each field that another manager owns.
fn conflict(conflicts: &Conflicts) -> ApiError {
    let mut error = ApiError::new(409, "Conflict", conflicts.to_string());
    error.details.get_or_insert_default().causes = conflicts
        .0
        .iter()
        .map(|conflict| Cause {
            reason: "FieldManagerConflict".to_owned(),
            message: conflict.message(),
            field: conflict.field(),
        })
        .collect();
    error
}
