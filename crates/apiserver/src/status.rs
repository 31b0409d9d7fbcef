//! API errors, serialized as a Kubernetes `Status` with reason, details and causes.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, MAX_ERRORS};
use allotment_machinery::gotext::go_quote;
use allotment_machinery::json;
use allotment_machinery::json::Value;

/// Maximum total size of the field errors in one response. Each can include a large value.
const MAX_ERROR_BYTES: usize = 1 << 20;

/// An error to return to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The HTTP status.
    pub code: u16,
    /// The machine-readable reason. Empty if Kubernetes sets none.
    pub reason: &'static str,
    /// A human-readable description.
    pub message: String,
    /// Boxed to keep `Result`s small.
    pub details: Option<Box<Details>>,
}

/// The `details` of a Status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The object's name.
    pub name: String,
    /// Its API group.
    pub group: String,
    /// Its kind, or resource.
    pub kind: String,
    /// Its UID.
    pub uid: String,
    /// The individual errors.
    pub causes: Vec<Cause>,
    /// The number of seconds to wait before retrying.
    pub retry_after_seconds: u32,
    /// A token that continues an expired list without consistency. Serialized in the Status metadata.
    pub continue_token: String,
}

/// One cause of an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The machine-readable reason.
    pub reason: String,
    /// A human-readable description.
    pub message: String,
    /// The field, as a path.
    pub field: String,
}

/// The resource that an error names: `roles.rbac.authorization.k8s.io "x" not found`.
#[derive(Clone, Copy, Debug)]
pub struct ErrorSubject<'a> {
    /// API group; empty for the core group.
    pub group: &'a str,
    /// Plural resource name, or the kind where Kubernetes names kinds.
    pub resource: &'a str,
    /// Object name; may be empty.
    pub name: &'a str,
}

impl ErrorSubject<'_> {
    fn qualified(&self) -> String {
        if self.group.is_empty() { self.resource.to_owned() } else { format!("{}.{}", self.resource, self.group) }
    }

    fn details(&self) -> Details {
        Details {
            name: self.name.to_owned(),
            group: self.group.to_owned(),
            kind: self.resource.to_owned(),
            ..Details::default()
        }
    }
}

impl ApiError {
    /// Builds a 429 error that asks the client to retry after one second.
    pub fn too_many_requests(message: &str) -> Self {
        let details = Details { retry_after_seconds: 1, ..Details::default() };
        ApiError { details: Some(Box::new(details)), ..ApiError::new(429, "TooManyRequests", message) }
    }

    /// Builds an error without details.
    pub fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        ApiError { code, reason, message: message.into(), details: None }
    }

    /// Adds an empty `details: {}` if the error has no details.
    #[must_use]
    pub(crate) fn with_details(mut self) -> Self {
        self.details.get_or_insert_default();
        self
    }

    fn with_subject(code: u16, reason: &'static str, subject: ErrorSubject<'_>, message: String) -> Self {
        ApiError { code, reason, message, details: Some(Box::new(subject.details())) }
    }

    /// Builds a 404 error for a missing object.
    pub fn not_found(subject: ErrorSubject<'_>) -> Self {
        let message = format!("{} {} not found", subject.qualified(), go_quote(subject.name));
        ApiError::with_subject(404, "NotFound", subject, message)
    }

    /// Builds a 409 error for a name that is in use.
    pub fn already_exists(subject: ErrorSubject<'_>) -> Self {
        let message = format!("{} {} already exists", subject.qualified(), go_quote(subject.name));
        ApiError::with_subject(409, "AlreadyExists", subject, message)
    }

    /// Builds a 409 error for a concurrent modification or a failed precondition.
    pub fn conflict(subject: ErrorSubject<'_>, detail: &str) -> Self {
        let resource = subject.qualified();
        let name = go_quote(subject.name);
        let message = format!("Operation cannot be fulfilled on {resource} {name}: {detail}");
        ApiError::with_subject(409, "Conflict", subject, message)
    }

    /// Builds a 403 error.
    pub fn forbidden(subject: ErrorSubject<'_>, detail: &str) -> Self {
        let message = match (subject.resource, subject.name) {
            ("", _) => format!("forbidden: {detail}"),
            (_, "") => format!("{} is forbidden: {detail}", subject.qualified()),
            (_, name) => format!("{} {} is forbidden: {detail}", subject.qualified(), go_quote(name)),
        };
        ApiError::with_subject(403, "Forbidden", subject, message)
    }

    /// Builds a 422 error from field errors. `kind` is the kind, not the resource.
    pub fn invalid(group: &str, kind: &str, name: &str, errors: &[FieldError]) -> Self {
        let subject = ErrorSubject { group, resource: kind, name };
        let (list, causes) = format_errors(errors);
        let message = format!("{} {} is invalid: {list}", subject.qualified(), go_quote(name));
        let details = Details { causes, ..subject.details() };
        ApiError { code: 422, reason: "Invalid", message, details: Some(Box::new(details)) }
    }

    /// Builds a 400 error.
    pub fn bad_request(message: impl Into<String>) -> Self {
        ApiError::new(400, "BadRequest", message)
    }

    /// Builds a 401 error.
    pub fn unauthorized() -> Self {
        ApiError::new(401, "Unauthorized", "Unauthorized")
    }

    /// Builds a 500 error. The message must not contain secrets.
    pub fn internal(message: impl Into<String>) -> Self {
        let text = message.into();
        let details =
            Details { causes: vec![Cause { message: text.clone(), ..Cause::default() }], ..Details::default() };
        ApiError {
            code: 500,
            reason: "InternalError",
            message: format!("Internal error occurred: {text}"),
            details: Some(Box::new(details)),
        }
    }

    /// Builds a 404 error for a path that matches no resource.
    pub fn unknown_resource() -> Self {
        ApiError::new(404, "NotFound", "the server could not find the requested resource").with_details()
    }

    /// Builds a 405 error.
    pub fn method_not_allowed() -> Self {
        let message = "the server does not allow this method on the requested resource";
        ApiError::new(405, "MethodNotAllowed", message).with_details()
    }

    /// Builds a 410 error for a compacted revision.
    pub fn expired(message: impl Into<String>) -> Self {
        ApiError::new(410, "Expired", message)
    }

    /// Builds a 413 error.
    pub fn too_large(message: impl std::fmt::Display) -> Self {
        ApiError::new(413, "RequestEntityTooLarge", format!("Request entity too large: {message}"))
    }

    /// Builds a 503 error that asks the client to retry after one second.
    pub fn unavailable(message: impl Into<String>) -> Self {
        let details = Details { retry_after_seconds: 1, ..Details::default() };
        ApiError { details: Some(Box::new(details)), ..ApiError::new(503, "ServiceUnavailable", message) }
    }

    /// Returns the error as a `Status` object.
    pub fn to_value(&self) -> Value {
        let mut status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": (self.message.as_str()), "code": (i64::from(self.code))
        });
        if let Some(map) = status.as_object_mut() {
            if !self.reason.is_empty() {
                map.insert("reason", self.reason);
            }
            if let Some(details) = &self.details {
                map.insert("details", details.to_value());
                if !details.continue_token.is_empty() {
                    map.insert("metadata", json!({ "continue": (details.continue_token.as_str()) }));
                }
            }
        }
        status
    }
}

/// Formats field errors as a message and a list of causes, truncated to the limits.
fn format_errors(errors: &[FieldError]) -> (String, Vec<Cause>) {
    // Deduplicate the message, but keep every cause.
    let mut seen = BTreeSet::new();
    let mut messages = Vec::new();
    let mut causes = Vec::new();
    let mut bytes = 0;
    for error in errors.iter().take(MAX_ERRORS) {
        let text = error.to_string();
        bytes += text.len();
        if bytes > MAX_ERROR_BYTES && !causes.is_empty() {
            break;
        }
        causes.push(Cause { reason: error.reason().to_owned(), message: error.body(), field: error.path.to_string() });
        if seen.insert(text.clone()) {
            messages.push(text);
        }
    }
    if causes.len() < errors.len() {
        messages.push(format!("and {} more", errors.len() - causes.len()));
    }
    let list = if messages.len() == 1 { messages.remove(0) } else { format!("[{}]", messages.join(", ")) };
    (if errors.is_empty() { String::new() } else { list }, causes)
}

impl Details {
    fn to_value(&self) -> Value {
        let mut map = allotment_machinery::json::Map::new();
        let mut set = |key: &str, text: &str| {
            if !text.is_empty() {
                map.insert(key, text);
            }
        };
        set("name", &self.name);
        set("group", &self.group);
        set("kind", &self.kind);
        set("uid", &self.uid);
        if !self.causes.is_empty() {
            map.insert("causes", self.causes.iter().map(Cause::to_value).collect::<Vec<_>>());
        }
        if self.retry_after_seconds > 0 {
            map.insert("retryAfterSeconds", i64::from(self.retry_after_seconds));
        }
        Value::Object(map)
    }
}

impl Cause {
    fn to_value(&self) -> Value {
        let fields = [("reason", &self.reason), ("message", &self.message), ("field", &self.field)];
        let present = fields.into_iter().filter(|(_, text)| !text.is_empty());
        Value::Object(present.map(|(key, text)| (key.to_owned(), Value::from(text.as_str()))).collect())
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::field::Path;

    use super::*;

    #[test]
    fn truncates_long_error_lists() {
        let long = "x".repeat(60_000);
        for (value, count, max_size) in [("short", 50_000, 100_000), (long.as_str(), 500, 3 << 20)] {
            let path = |index| Path::new("spec").child("list").index(index);
            let errors: Vec<FieldError> =
                (0..count).map(|index| FieldError::invalid(&path(index), value, "is wrong")).collect();
            let error = ApiError::invalid("", "ConfigMap", "c", &errors);
            let size = error.to_value().to_vec().len();
            assert!(size < max_size, "{size} bytes");
            assert!(error.message.contains("spec.list[0]: Invalid value"), "the first errors are reported");
            let reported = error.details.expect("has details").causes.len();
            assert!(
                error.message.ends_with(&format!("and {} more]", count - reported)),
                "the omitted errors are counted"
            );
        }
    }

    #[test]
    fn deduplicates_the_message_but_not_the_causes() {
        let error = FieldError::required(&Path::new("a"), "");
        let status = ApiError::invalid("g", "K", "n", &[error.clone(), error]);
        assert_eq!(status.message, "K.g \"n\" is invalid: a: Required value");
        assert_eq!(status.details.expect("has details").causes.len(), 2);
    }
}
