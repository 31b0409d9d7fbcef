//! Decodes request bodies: parsing, type checks, normalization and `fieldValidation`.

use std::collections::BTreeSet;

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_machinery::yaml;
use bytes::Bytes;

use super::options::FieldValidation;
use super::{field_order, metadata};
use crate::builtin;
use crate::negotiation::BodyMedia;
use crate::protobuf;
use crate::registry::{DecodeError, RegisteredResource};
use crate::server::Context;
use crate::service::MAX_BODY_BYTES;
use crate::shares::may_have_aliases;
use crate::status::ApiError;

/// Maximum strict decoding errors per body, as in `sigs.k8s.io/json`. This bounds the response to a body that consists
/// of unknown fields.
pub(super) const MAX_STRICT_ERRORS: usize = 100;

/// A parsed body and its strict decoding errors.
pub(super) struct Parsed {
    pub(super) value: Value,
    pub(super) strict_errors: Vec<StrictError>,
}

/// A flaw in a body that `fieldValidation` ignores, warns about or rejects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum StrictError {
    /// The path of a repeated field in a JSON object.
    #[error("duplicate field {0:?}")]
    Duplicate(String),
    /// The path of a field that the kind does not have.
    #[error("unknown field {0:?}")]
    Unknown(String),
    /// The message for a flaw in a YAML body or a JSON patch, which is never sorted by position.
    #[error("{0}")]
    Other(String),
}

impl StrictError {
    fn path(&self) -> Option<&str> {
        match self {
            StrictError::Duplicate(path) | StrictError::Unknown(path) => Some(path),
            StrictError::Other(_) => None,
        }
    }
}

/// Returns the message that rejects a body with these errors.
pub(super) fn strict_decoding_message(strict_errors: &[StrictError]) -> String {
    let messages: Vec<String> = strict_errors.iter().map(ToString::to_string).collect();
    format!("strict decoding error: {}", messages.join(", "))
}

/// Parses a body in the given media type.
pub(super) fn parse(media: BodyMedia, body: &Bytes, resource: &RegisteredResource) -> Result<Parsed, String> {
    match media {
        BodyMedia::Json => {
            let parsed = json::parse_with_duplicates(body).map_err(|error| json_error_message(body, &error))?;
            let strict_errors = parsed.duplicates.into_iter().map(StrictError::Duplicate).collect();
            Ok(Parsed { value: parsed.value, strict_errors })
        }
        BodyMedia::Yaml => parse_yaml(body),
        BodyMedia::Protobuf => {
            let value = parse_protobuf(body, &resource.api_version(), &resource.kind.kind)?;
            Ok(Parsed { value, strict_errors: Vec::new() })
        }
    }
}

fn json_error_message(body: &[u8], error: &json::JsonError) -> String {
    if body.is_empty() {
        return "unexpected end of JSON input".to_owned();
    }
    error.to_string()
}

/// Parses a YAML body. Like kube-apiserver, uses only the first document.
fn parse_yaml(body: &[u8]) -> Result<Parsed, String> {
    let Some(document) = first_yaml_document(body)? else {
        return Ok(Parsed { value: Value::Null, strict_errors: Vec::new() });
    };
    let strict_errors = document.duplicates.iter().map(|key| StrictError::Other(key.to_string())).collect();
    Ok(Parsed { value: document.value, strict_errors })
}

/// Parses the first document of a YAML body. Aliases must not expand it beyond the size limit of bodies.
pub(super) fn first_yaml_document(body: &[u8]) -> Result<Option<yaml::Document>, String> {
    let text = yaml::decode(body).map_err(|error| format!("yaml: {error}"))?;
    let document = yaml::parse_stream(&text).map_err(|error| error.to_string())?.into_iter().next();
    if may_have_aliases(body) && document.as_ref().is_some_and(|it| it.value.to_vec().len() > MAX_BODY_BYTES) {
        return Err(format!("yaml: the document has more than {MAX_BODY_BYTES} bytes once its aliases are expanded"));
    }
    Ok(document)
}

fn parse_protobuf(body: &[u8], api_version: &str, kind: &str) -> Result<Value, String> {
    protobuf::decode(body, api_version, kind).map_err(|error| error.to_string())
}

/// Decodes the object in a create or update request.
pub(super) fn object(
    cx: &Context,
    resource: &RegisteredResource,
    media: BodyMedia,
    body: &Bytes,
    validation: FieldValidation,
) -> Result<Map, ApiError> {
    let Parsed { value, strict_errors } =
        parse(media, body, resource).map_err(|cause| unrecognised(resource, body, &cause))?;
    let mut object = match value {
        Value::Object(map) => map,
        Value::Null => Map::new(),
        other => {
            let cause = format!("json: cannot unmarshal {} into Go value of type map", other.type_name());
            return Err(unrecognised(resource, body, &cause));
        }
    };
    check_type(resource, &mut object)?;
    let decode_error = |reason: &str| {
        let kind = &resource.kind.kind;
        let version = &resource.version().name;
        ApiError::bad_request(format!("{kind} in version {version:?} cannot be handled as a {kind}: {reason}"))
    };
    let mut strict_errors =
        normalize(resource, &mut object, strict_errors).map_err(|error| decode_error(&error.message))?;
    if media == BodyMedia::Json && !resource.kind.custom && strict_errors.len() > 1 {
        sort_by_position(body, &mut strict_errors);
    }
    match effective_validation(media, validation) {
        FieldValidation::Ignore => {}
        FieldValidation::Warn => strict_errors.iter().for_each(|error| cx.warn(error.to_string())),
        FieldValidation::Strict if strict_errors.is_empty() => {}
        FieldValidation::Strict => return Err(decode_error(&strict_decoding_message(&strict_errors))),
    }
    Ok(object)
}

/// Protobuf has no strict decoding, so it drops the fields of a later Kubernetes version silently.
fn effective_validation(media: BodyMedia, requested: FieldValidation) -> FieldValidation {
    if media == BodyMedia::Protobuf { FieldValidation::Ignore } else { requested }
}

/// Type-checks, prunes and defaults a parsed object. Returns the strict decoding errors, including `duplicates`.
pub(super) fn normalize(
    resource: &RegisteredResource,
    object: &mut Map,
    duplicates: Vec<StrictError>,
) -> Result<Vec<StrictError>, DecodeError> {
    let mut unknown = Vec::new();
    let cause = metadata::decode(object, &mut unknown).err();
    if let Some(cause) = cause.as_ref().filter(|cause| resource.kind.custom || cause.at_once) {
        return Err(cause.clone());
    }
    // The schema does not apply to another custom kind. Validation rejects the object later.
    let other_kind = resource.kind.custom && object.get("kind").and_then(Value::as_str) != Some(&resource.kind.kind);
    if other_kind {
        return Ok(collect_strict_errors(true, duplicates, &unknown));
    }
    let decoded = resource.version().schema.decode(object);
    // If neither error aborts Go's decoder, it reports the first.
    let schema_aborts = decoded.as_ref().is_err_and(|error| error.at_once);
    if let Some(cause) = cause
        && !schema_aborts
    {
        return Err(cause);
    }
    unknown.extend(decoded?.unknown);
    resource.version().schema.check_defaults(object)?;
    resource.version().schema.default(object);
    resource.kind.strategy.default(object);
    Ok(collect_strict_errors(resource.kind.custom, duplicates, &unknown))
}

/// Normalizes a custom resource after an apply. Nulls are kept, so validation can reject them where they are not
/// allowed.
pub(super) fn normalize_applied(resource: &RegisteredResource, object: &mut Map) -> Result<(), DecodeError> {
    metadata::decode(object, &mut Vec::new())?;
    resource.version().schema.check_defaults(object)?;
    resource.version().schema.default_applied(object);
    Ok(())
}

/// Sorts errors by their position in the body, which is the order kube-apiserver uses for built-in kinds. For custom
/// resources it groups them by type instead.
fn sort_by_position(body: &[u8], strict_errors: &mut [StrictError]) {
    let paths: Vec<String> = strict_errors.iter().filter_map(StrictError::path).map(str::to_owned).collect();
    let offsets = field_order::find_offsets(body, paths.iter().map(String::as_str));
    strict_errors.sort_by_cached_key(|error| {
        let Some(offsets) = error.path().and_then(|path| offsets.get(path)) else { return usize::MAX };
        if matches!(error, StrictError::Duplicate(_)) { offsets.second } else { offsets.first }
    });
}

/// Builds the deduplicated list of strict decoding errors, with duplicate fields first.
fn collect_strict_errors(custom: bool, duplicates: Vec<StrictError>, unknown: &[String]) -> Vec<StrictError> {
    let mut seen = BTreeSet::new();
    if !custom {
        // A typed decoder skips unknown fields, so it never reports them as duplicates.
        seen.extend(unknown.iter().cloned().map(StrictError::Duplicate));
    }
    let unknown = unknown.iter().cloned().map(StrictError::Unknown);
    let mut strict_errors = Vec::new();
    for error in duplicates.into_iter().chain(unknown) {
        if strict_errors.len() == MAX_STRICT_ERRORS {
            break;
        }
        if seen.insert(error.clone()) {
            strict_errors.push(error);
        }
    }
    strict_errors
}

fn unrecognised(resource: &RegisteredResource, body: &[u8], cause: &str) -> ApiError {
    // Never echo the body, which may contain secrets.
    let suffix = if body.is_empty() { " (<empty>)" } else { "" };
    let kind = &resource.kind.kind;
    ApiError::bad_request(format!(
        "the object provided is unrecognized (must be of type {kind}): couldn't get version/kind; json parse error: \
         {cause}{suffix}"
    ))
}

/// Checks `apiVersion` and `kind` against the URL and defaults them.
fn check_type(resource: &RegisteredResource, object: &mut Map) -> Result<(), ApiError> {
    let text = |name: &str| object.get(name).and_then(Value::as_str).unwrap_or_default();
    let api_version = resource.api_version();
    let kind = resource.kind.kind.as_str();
    let given_version = text("apiVersion");
    let given_kind = text("kind");
    if !given_kind.is_empty() && given_kind != kind {
        let short = given_version.rsplit('/').next().unwrap_or_default();
        // Validation rejects an object of another custom kind later.
        let other_custom = resource.kind.custom && short == resource.version().name;
        if !other_custom {
            let message = format!(
                "{given_kind} in version {short:?} cannot be handled as a {kind}: the kind does not match the request \
                 URL"
            );
            return Err(ApiError::bad_request(message));
        }
    }
    if resource.kind.custom && given_kind.is_empty() {
        let message = format!("the object provided is unrecognized (must be of type {kind}): Object 'Kind' is missing");
        return Err(ApiError::bad_request(message));
    }
    if (resource.kind.custom || !given_version.is_empty()) && given_version != api_version {
        let message = format!(
            "the API version in the data ({given_version}) does not match the expected API version ({api_version})"
        );
        return Err(ApiError::bad_request(message));
    }
    let lacks_version = given_version.is_empty();
    let lacks_kind = given_kind.is_empty();
    if lacks_version {
        object.put("apiVersion", api_version);
    }
    if lacks_kind {
        object.put("kind", kind);
    }
    Ok(())
}

/// Decodes the body of a create on a subresource that has its own kind, such as Eviction. The subresource's handler
/// validates the content.
pub(super) fn subresource_object(
    call: &super::Call<'_>,
    subresource: &crate::registry::Subresource,
    validation: FieldValidation,
) -> Result<Value, ApiError> {
    let media = call.body_media()?;
    let kind = subresource.kind;
    let api_version = match subresource.group_version {
        Some((group, version)) => format!("{group}/{version}"),
        None => call.resource.api_version(),
    };
    let parsed = match media {
        BodyMedia::Protobuf => {
            parse_protobuf(&call.body, &api_version, kind).map(|value| Parsed { value, strict_errors: Vec::new() })
        }
        _ => parse(media, &call.body, call.resource),
    };
    let Parsed { value, strict_errors: duplicates } =
        parsed.map_err(|cause| unrecognised(call.resource, &call.body, &cause))?;
    let mut object = match value {
        Value::Object(map) => map,
        Value::Null => Map::new(),
        _ => return Err(unrecognised(call.resource, &call.body, "the body is not an object")),
    };
    let text = |field: &str| object.get(field).and_then(Value::as_str).filter(|text| !text.is_empty());
    let given_version = text("apiVersion").unwrap_or(&api_version);
    let given = text("kind").unwrap_or(kind);
    if (given_version, given) != (&api_version, kind) {
        let short = given_version.rsplit('/').next().unwrap_or_default();
        let message = format!(
            "{given} in version {short:?} cannot be handled as a {kind}: the kind does not match the request URL"
        );
        return Err(ApiError::bad_request(message));
    }
    let version = api_version.rsplit('/').next().unwrap_or_default();
    let decode_error = |reason: &str| {
        ApiError::bad_request(format!("{kind} in version {version:?} cannot be handled as a {kind}: {reason}"))
    };
    object.put("apiVersion", api_version.as_str());
    object.put("kind", kind);
    let unknown = match builtin::message_for_kind(&api_version, kind) {
        Some(message) => {
            let decoded = builtin::decode_as_of(message, call.cx.tenant.registry().minor(), &mut object);
            decoded.map_err(|error| decode_error(&error.message))?.unknown
        }
        None => Vec::new(),
    };
    let strict_errors = collect_strict_errors(false, duplicates, &unknown);
    match effective_validation(media, validation) {
        FieldValidation::Strict if !strict_errors.is_empty() => {
            return Err(decode_error(&strict_decoding_message(&strict_errors)));
        }
        FieldValidation::Warn => strict_errors.iter().for_each(|error| call.cx.warn(error.to_string())),
        _ => {}
    }
    let namespace = metadata_str(&object, "namespace").unwrap_or_default();
    if !namespace.is_empty() && namespace != call.cx.info.namespace {
        let message = "the namespace of the provided object does not match the namespace sent on the request";
        return Err(ApiError::bad_request(message));
    }
    Ok(Value::Object(object))
}

/// Decodes the `DeleteOptions` in a request body. Rejects type mismatches and ignores unknown fields.
pub(super) fn delete_options(value: Value) -> Result<Value, ApiError> {
    let mut options = match value {
        Value::Object(map) => map,
        Value::Null => Map::new(),
        _ => return Err(ApiError::bad_request("DeleteOptions must be an object")),
    };
    if let Some(message) = builtin::message_for_kind("v1", "DeleteOptions") {
        builtin::decode_with_metadata(message, &mut options).map_err(|error| ApiError::bad_request(error.message))?;
    }
    Ok(Value::Object(options))
}

/// Decodes `DeleteOptions` from a protobuf body.
pub(super) fn protobuf_options(body: &[u8]) -> Result<Value, String> {
    parse_protobuf(body, "v1", "DeleteOptions")
}

#[cfg(test)]
mod tests {
    use super::StrictError::{Duplicate, Unknown};
    use super::*;

    #[test]
    fn sorts_strict_errors_by_position() {
        let body = br#"{"metadata":{"foo":1},"data":{"k":"1","k":"2"},"bar":true}"#;
        let mut strict_errors = [Duplicate("data.k".into()), Unknown("bar".into()), Unknown("metadata.foo".into())];
        sort_by_position(body, &mut strict_errors);
        assert_eq!(
            strict_errors.map(|error| error.to_string()),
            ["unknown field \"metadata.foo\"", "duplicate field \"data.k\"", "unknown field \"bar\""]
        );
    }

    #[test]
    fn sorts_fields_whose_names_need_escapes() {
        let mut strict_errors = [Unknown("c".into()), Unknown("a\"b".into())];
        sort_by_position(br#"{"a\"b":1,"c":2}"#, &mut strict_errors);
        assert_eq!(strict_errors, [Unknown("a\"b".into()), Unknown("c".into())]);
    }

    #[test]
    fn deduplicates_and_limits_strict_errors() {
        let join = |errors: Vec<StrictError>| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let paths = |list: &[&str]| -> Vec<String> { list.iter().map(|path| (*path).to_owned()).collect() };
        assert_eq!(
            join(collect_strict_errors(false, vec![Duplicate("a".into()), Duplicate("b".into())], &paths(&["b", "c"]))),
            "duplicate field \"a\", unknown field \"b\", unknown field \"c\""
        );
        assert_eq!(
            join(collect_strict_errors(true, vec![Duplicate("b".into())], &paths(&["b"]))),
            "duplicate field \"b\", unknown field \"b\"",
            "custom resources are parsed completely before unknown fields are pruned"
        );
        let many: Vec<String> = (0..300_000).map(|index| format!("f{index}")).collect();
        let duplicates = many.iter().cloned().map(Duplicate).collect();
        assert_eq!(collect_strict_errors(false, duplicates, &many).len(), MAX_STRICT_ERRORS);
    }
}
