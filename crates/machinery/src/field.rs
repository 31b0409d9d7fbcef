//! Field paths and validation errors, with the messages of `k8s.io/apimachinery/pkg/util/validation/field`.

mod lazy_path;

use std::fmt;

use crate::gotext::go_quote;
use crate::json::Value;
use crate::text::truncate_with;

pub use self::lazy_path::LazyPath;

/// Maximum number of errors to report for one request. It prevents an invalid body from producing a much larger
/// response.
pub const MAX_ERRORS: usize = 100;

/// Length at which values and details in messages are truncated.
const MAX_VALUE_BYTES: usize = 64 * 1024;

/// Length at which paths are truncated. Real paths are at most a few hundred bytes long.
const MAX_PATH_BYTES: usize = 4 * 1024;

/// Records a field path for a warning, unless `paths` already has [`MAX_ERRORS`] entries.
pub fn record_path(paths: &mut Vec<String>, path: impl FnOnce() -> String) {
    if paths.len() < MAX_ERRORS {
        paths.push(truncate_with(path(), MAX_PATH_BYTES, "…"));
    }
}

/// A path to a field: `spec.containers[0].env[NAME].value`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    text: String,
}

impl Path {
    /// Returns the path of the object itself, which displays as `<nil>` like in Kubernetes.
    pub fn root() -> Self {
        Path::default()
    }

    /// Creates the path of the top-level field `name`.
    pub fn new(name: &str) -> Self {
        Path::from_string(name.to_owned())
    }

    fn from_string(text: String) -> Self {
        Path { text: truncate_with(text, MAX_PATH_BYTES, "…") }
    }

    /// Returns the path of the child field `name`.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        if self.is_full() {
            return self.clone();
        }
        let mut text = self.text.clone();
        if !text.is_empty() {
            text.push('.');
        }
        text.push_str(name);
        Path::from_string(text)
    }

    /// Returns the path of the list item at `index`.
    #[must_use]
    pub fn index(&self, index: usize) -> Self {
        if self.is_full() { self.clone() } else { Path::from_string(format!("{}[{index}]", self.text)) }
    }

    /// Returns the path of the map entry `key`.
    #[must_use]
    pub fn key(&self, key: &str) -> Self {
        if self.is_full() { self.clone() } else { Path::from_string(format!("{}[{key}]", self.text)) }
    }

    /// Returns whether the path has reached its length limit. Clients control the names, and each step copies the path.
    fn is_full(&self) -> bool {
        self.text.len() > MAX_PATH_BYTES
    }

    /// Returns whether this is [`Path::root`].
    pub fn is_root(&self) -> bool {
        self.text.is_empty()
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.text.is_empty() { "<nil>" } else { &self.text })
    }
}

/// A validation error for one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    pub path: Path,
    pub kind: FieldErrorKind,
    /// A human-readable explanation. May be empty.
    pub detail: String,
}

/// The type of a field error, with the offending value where the message includes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldErrorKind {
    /// A required field is missing.
    Required,
    /// The value is invalid.
    Invalid(BadValue),
    /// The value is not one of the supported values.
    NotSupported(BadValue),
    /// The value is invalid and is omitted from the message.
    InvalidOmitted,
    /// The value must be unique but is repeated.
    Duplicate(BadValue),
    /// The field must not be set or changed.
    Forbidden,
    /// The value is too long and is omitted from the message.
    TooLong,
    /// The list or map has too many items.
    TooMany(BadValue),
    /// The value is of the wrong type.
    TypeInvalid(BadValue),
    /// The referenced value does not exist.
    NotFound(BadValue),
    /// An internal error that is unrelated to the input.
    Internal,
}

/// The offending value, formatted for a message. Strings are quoted, and objects and lists are JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadValue(String);

impl From<&str> for BadValue {
    fn from(text: &str) -> Self {
        BadValue::raw(go_quote(text))
    }
}

impl From<&String> for BadValue {
    fn from(text: &String) -> Self {
        BadValue::from(text.as_str())
    }
}

impl From<i64> for BadValue {
    fn from(value: i64) -> Self {
        BadValue(value.to_string())
    }
}

impl From<&Value> for BadValue {
    fn from(value: &Value) -> Self {
        match value {
            Value::String(text) => BadValue::from(text.as_str()),
            other => BadValue::raw(other.to_string()),
        }
    }
}

impl BadValue {
    /// Uses `text` without quoting, truncating it if it is too long. Messages omit an empty text.
    pub fn raw(text: impl Into<String>) -> Self {
        BadValue(truncate_with(text.into(), MAX_VALUE_BYTES, "…"))
    }
}

impl FieldError {
    fn new(path: &Path, kind: FieldErrorKind, detail: impl Into<String>) -> Self {
        FieldError { path: path.clone(), kind, detail: truncate_with(detail.into(), MAX_VALUE_BYTES, "…") }
    }

    /// Creates a "Required value" error.
    pub fn required(path: &Path, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::Required, detail)
    }

    /// Creates an "Invalid value" error.
    pub fn invalid(path: &Path, value: impl Into<BadValue>, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::Invalid(value.into()), detail)
    }

    /// Creates an "Invalid value" error that omits the value.
    pub fn invalid_omitted(path: &Path, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::InvalidOmitted, detail)
    }

    /// Creates an "Unsupported value" error that lists the `supported` values in the given order.
    pub fn not_supported(path: &Path, value: impl Into<BadValue>, supported: &[&str]) -> Self {
        let list: Vec<String> = supported.iter().map(|text| go_quote(text)).collect();
        let detail = if list.is_empty() { String::new() } else { format!("supported values: {}", list.join(", ")) };
        FieldError::new(path, FieldErrorKind::NotSupported(value.into()), detail)
    }

    /// Creates a "Duplicate value" error.
    pub fn duplicate(path: &Path, value: impl Into<BadValue>) -> Self {
        FieldError::new(path, FieldErrorKind::Duplicate(value.into()), "")
    }

    /// Creates a "Forbidden" error.
    pub fn forbidden(path: &Path, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::Forbidden, detail)
    }

    /// Creates a "Too long" error for a limit of `max` bytes.
    pub fn too_long(path: &Path, max: usize) -> Self {
        let noun = if max == 1 { "byte" } else { "bytes" };
        FieldError::new(path, FieldErrorKind::TooLong, format!("may not be more than {max} {noun}"))
    }

    /// Creates a "Too many" error.
    pub fn too_many(path: &Path, actual: usize, max: usize) -> Self {
        let formatted = BadValue(actual.to_string());
        let noun = if max == 1 { "item" } else { "items" };
        FieldError::new(path, FieldErrorKind::TooMany(formatted), format!("must have at most {max} {noun}"))
    }

    /// Creates an "Invalid value" error for a type mismatch.
    pub fn type_invalid(path: &Path, value: impl Into<BadValue>, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::TypeInvalid(value.into()), detail)
    }

    /// Creates a "Not found" error.
    pub fn not_found(path: &Path, value: impl Into<BadValue>) -> Self {
        FieldError::new(path, FieldErrorKind::NotFound(value.into()), "")
    }

    /// Replaces the detail message.
    #[must_use]
    pub fn with_detail(self, detail: impl Into<String>) -> Self {
        FieldError { detail: truncate_with(detail.into(), MAX_VALUE_BYTES, "…"), ..self }
    }

    /// Creates an "Internal error".
    pub fn internal(path: &Path, detail: impl Into<String>) -> Self {
        FieldError::new(path, FieldErrorKind::Internal, detail)
    }

    /// Returns the machine-readable reason for a `StatusCause`.
    pub fn reason(&self) -> &'static str {
        match self.kind {
            FieldErrorKind::Required => "FieldValueRequired",
            FieldErrorKind::Invalid(_) | FieldErrorKind::InvalidOmitted => "FieldValueInvalid",
            FieldErrorKind::NotSupported(_) => "FieldValueNotSupported",
            FieldErrorKind::Duplicate(_) => "FieldValueDuplicate",
            FieldErrorKind::Forbidden => "FieldValueForbidden",
            FieldErrorKind::TooLong => "FieldValueTooLong",
            FieldErrorKind::TooMany(_) => "FieldValueTooMany",
            FieldErrorKind::TypeInvalid(_) => "FieldValueTypeInvalid",
            FieldErrorKind::NotFound(_) => "FieldValueNotFound",
            FieldErrorKind::Internal => "InternalError",
        }
    }

    /// Returns the message without the path, as used in a `StatusCause`.
    pub fn body(&self) -> String {
        let (title, value) = match &self.kind {
            FieldErrorKind::Required => ("Required value", None),
            FieldErrorKind::InvalidOmitted => ("Invalid value", None),
            FieldErrorKind::Invalid(value) | FieldErrorKind::TypeInvalid(value) => ("Invalid value", Some(value)),
            FieldErrorKind::NotSupported(value) => ("Unsupported value", Some(value)),
            FieldErrorKind::Duplicate(value) => ("Duplicate value", Some(value)),
            FieldErrorKind::Forbidden => ("Forbidden", None),
            FieldErrorKind::TooLong => ("Too long", None),
            FieldErrorKind::TooMany(value) => ("Too many", Some(value)),
            FieldErrorKind::NotFound(value) => ("Not found", Some(value)),
            FieldErrorKind::Internal => ("Internal error", None),
        };
        let mut text = title.to_owned();
        if let Some(BadValue(formatted)) = value.filter(|value| !value.0.is_empty()) {
            text.extend([": ", formatted]);
        }
        if !self.detail.is_empty() {
            text.extend([": ", &self.detail]);
        }
        text
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path, self.body())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_match_kubernetes() {
        let path = Path::new("spec").child("names").index(2);
        let message = |error: FieldError| error.to_string();
        assert_eq!(message(FieldError::required(&path, "")), "spec.names[2]: Required value");
        assert_eq!(
            message(FieldError::invalid(&path, "a\"b", "must be x")),
            "spec.names[2]: Invalid value: \"a\\\"b\": must be x"
        );
        assert_eq!(
            message(FieldError::not_supported(&path, "C", &["A", "B"])),
            "spec.names[2]: Unsupported value: \"C\": supported values: \"A\", \"B\""
        );
        assert_eq!(message(FieldError::too_many(&path, 3, 1)), "spec.names[2]: Too many: 3: must have at most 1 item");
        assert_eq!(Path::root().key("x").to_string(), "[x]");
        assert_eq!(Path::root().to_string(), "<nil>");
    }

    #[test]
    fn truncates_long_paths_and_values() {
        let long = "é".repeat(1 << 20);
        let path = Path::new("data").key(&long).child(&long).index(1);
        assert!(path.to_string().len() < 5_000, "a path is {} bytes long", path.to_string().len());
        let error = FieldError::invalid(&path, long.as_str(), long.as_str()).to_string();
        assert!(error.len() < 150_000 && error.ends_with("é…"), "{} bytes", error.len());
        let mut paths = Vec::new();
        (0..1000).for_each(|_| record_path(&mut paths, || long.clone()));
        assert_eq!(paths.len(), MAX_ERRORS);
        assert!(paths.concat().len() < 500_000);
    }
}
