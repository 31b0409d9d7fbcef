//! One object in a file: its position, and the checks that the API server runs before admission.

use std::sync::{Arc, OnceLock};

use allotment_core::kind_schema::KindSchema;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_machinery::metadata::validate_always;
use allotment_machinery::names;
use allotment_machinery::schema::normalise_numbers;
use allotment_machinery::yaml::{self, FieldLines, YamlError};
use anyhow::{Result, anyhow, ensure};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// The API server's limit on a request body.
const MAX_SPEC_BYTES: usize = 3 << 20;

/// An object in a file.
#[derive(Debug)]
pub struct Manifest {
    pub value: Value,
    pub origin: Origin,
    /// A message for each repeated key.
    pub duplicates: Vec<String>,
}

/// The position of an object in a file.
#[derive(Debug)]
pub struct Origin {
    document: Arc<Source>,
    /// The object's path in a List, or an empty string.
    item: String,
}

/// The text of a document.
#[derive(Debug)]
struct Source {
    file: Arc<str>,
    /// The whole file.
    text: Arc<String>,
    /// The line and offset at which the document starts.
    line: usize,
    offset: usize,
    /// Only messages need these, so they are computed on first use.
    lines: OnceLock<FieldLines>,
}

/// Parses a file, and calls `on_manifest` for each document or List item.
pub(super) fn parse(file: &str, text: String, mut on_manifest: impl FnMut(Manifest)) -> Result<(), YamlError> {
    let file = Arc::<str>::from(file);
    let text = Arc::new(text);
    let mut line_ends = text.match_indices('\n');
    let mut line = 1;
    let mut offset = 0;
    for document in yaml::parse_each(&text) {
        let document = document.map_err(|error| with_hint(error.error, &text))?;
        for (end, _) in line_ends.by_ref().take(document.line.saturating_sub(line)) {
            (line, offset) = (line + 1, end + 1);
        }
        let source = Arc::new(Source { file: file.clone(), text: text.clone(), line, offset, lines: OnceLock::new() });
        for (item, yaml::Document { value, duplicates, .. }) in yaml::list_items_with_paths(document) {
            let duplicates = duplicates.iter().map(|key| match key.path.as_str() {
                "kind" => "kind: appears twice; separate the objects with a `---` line".to_owned(),
                path => format!("{path}: key {:?} already set in map; using the last value", key.key),
            });
            let origin = Origin { document: source.clone(), item };
            on_manifest(Manifest { value, origin, duplicates: duplicates.collect() });
        }
    }
    Ok(())
}

/// Mentions a no-break space up to the error's line. Text from web pages has them, and editors show them as spaces.
fn with_hint(mut error: YamlError, text: &str) -> YamlError {
    if let Some(index) = text.lines().take(error.line).position(|line| line.contains('\u{a0}')) {
        error.problem +=
            &format!("; line {} has a no-break space (U+00A0), which is not whitespace in YAML", index + 1);
    }
    error
}

impl Origin {
    pub fn file(&self) -> &str {
        &self.document.file
    }

    /// Appends the line of the field whose path starts the message, or else the line of the object.
    pub fn with_line(&self, message: &str) -> String {
        let Source { text, line, offset, lines, .. } = &*self.document;
        let relative = lines.get_or_init(|| FieldLines::new(&text[*offset..])).line(&format!("{}{message}", self.item));
        format!("{message} (line {})", line + relative - 1)
    }
}

impl Manifest {
    pub fn kind(&self) -> &str {
        self.text(&["kind"])
    }

    /// Returns a string field, or an empty string.
    pub fn text(&self, path: &[&str]) -> &str {
        self.value.at(path).and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns an error that names the file, the object, and the line of each message.
    pub fn error(&self, messages: &[String]) -> anyhow::Error {
        let subject = format!("{} {}", self.kind(), self.text(&["metadata", "name"]));
        let messages: Vec<String> = messages.iter().map(|message| self.origin.with_line(message)).collect();
        anyhow!("{}: {}: {}", self.origin.file(), subject.trim_end(), messages.join("; "))
    }

    /// Returns the object as kubectl would send it, without its status, if it matches the schema of its kind. The name
    /// is optional.
    pub fn validated(&self) -> Result<serde_json::Value> {
        let group = self.text(&["apiVersion"]).split('/').next().unwrap_or_default();
        let schema = KindSchema::find(group, self.kind()).ok_or_else(|| self.error(&["unknown kind".to_owned()]))?;
        let mistakes = schema.mistakes(&self.value);
        let has_two_objects = |message: &&String| message.starts_with("kind:");
        let mut errors: Vec<String> = self.duplicates.iter().filter(has_two_objects).cloned().collect();
        errors.extend(self.header_errors(schema).into_iter().chain(mistakes.unknown).chain(self.size_error()));
        errors.extend(mistakes.unquoted.iter().map(unquoted_error));
        if errors.is_empty() {
            errors.extend(schema.violations(&self.value).iter().map(ToString::to_string));
        }
        ensure!(errors.is_empty(), self.error(&errors));
        for warning in self.duplicates.iter().chain(&mistakes.misspelled) {
            super::warn(&format!("{}: {}", self.origin.file(), self.origin.with_line(warning)));
        }
        let mut object = self.value.as_object().cloned().unwrap_or_default();
        object.remove("status");
        normalise_numbers(&mut object);
        let mut object = Value::Object(object);
        remove_null_fields(&mut object);
        let mut object: serde_json::Value = serde_json::from_slice(&object.to_vec())?;
        if !object["metadata"].is_object() {
            object["metadata"] = serde_json::json!({});
        }
        Ok(object)
    }

    /// Returns an error if the spec is too large to apply. Decoding it would also take much memory.
    pub fn size_error(&self) -> Option<String> {
        let bytes = self.value.get("spec").map_or(0, |spec| spec.to_vec().len());
        (bytes > MAX_SPEC_BYTES)
            .then(|| format!("spec: Too long: has {bytes} bytes, but the API server accepts at most {MAX_SPEC_BYTES}"))
    }

    /// Decodes the metadata.
    pub fn metadata(&self) -> Result<ObjectMeta, String> {
        let Some(metadata) = self.value.get("metadata").filter(|metadata| !metadata.is_null()) else {
            return Ok(ObjectMeta::default());
        };
        serde_json::from_slice(&metadata.to_vec()).map_err(|error| format!("metadata: {}", decode_error(&error)))
    }

    /// Validates `apiVersion` and `metadata`.
    pub fn header_errors(&self, schema: &KindSchema) -> Vec<String> {
        let mut errors = Vec::new();
        let api_version = self.text(&["apiVersion"]);
        let served = schema.api_versions();
        if !served.iter().any(|served| served == api_version) {
            errors.push(format!("apiVersion: {api_version:?} is not served: use {}", served.join(" or ")));
        }
        let metadata = |field: &str| self.value.at(&["metadata", field]).filter(|value| !value.is_null());
        for field in ["name", "namespace"] {
            let Some(given) = metadata(field) else { continue };
            let Some(text) = given.as_str() else {
                errors.push(format!("metadata.{field}: Invalid value: must be a string: put it in quotes"));
                continue;
            };
            let faults = match field {
                _ if text.is_empty() => continue,
                "name" => names::dns1123_subdomain(text),
                _ => names::dns1123_label(text),
            };
            errors.extend(faults.iter().map(|fault| format!("metadata.{field}: Invalid value: {text:?}: {fault}")));
        }
        for field in ["labels", "annotations"] {
            let all = metadata(field).and_then(Value::as_object).into_iter().flat_map(|all| all.iter());
            for (key, _) in all.filter(|(_, value)| value.as_str().is_none()) {
                errors.push(format!("metadata.{field}[{key}]: Invalid value: must be a string: put it in quotes"));
            }
        }
        // Prefer the more specific metadata errors from above.
        errors.extend(self.metadata().err().filter(|_| errors.iter().all(|error| !error.starts_with("metadata."))));
        let all = self.value.get("metadata").and_then(Value::as_object);
        errors.extend(all.into_iter().flat_map(validate_always).map(|error| error.to_string()));
        errors
    }
}

/// Removes the fields that have no value, as the API server does before admission.
fn remove_null_fields(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|_, value| {
            remove_null_fields(value);
            !value.is_null()
        }),
        Value::Array(items) => items.iter_mut().for_each(remove_null_fields),
        _ => {}
    }
}

/// Describes a number or boolean in a string field.
pub(crate) fn unquoted_error((path, value): &(Path, Value)) -> String {
    let detail = match value {
        Value::Number(number) if path.to_string().ends_with(".version") => {
            format!("must be a string, not a number: quote the version as \"{number}\"")
        }
        _ => "expected a string: put it in quotes".to_owned(),
    };
    FieldError::invalid(path, value, detail).to_string()
}

/// Formats a decoding error without its position, which refers to internal JSON rather than the user's file.
pub fn decode_error(error: &serde_json::Error) -> String {
    let text = allotment_machinery::text::without_position(error);
    if expects_string(&text) { format!("{text}: put it in quotes") } else { text }
}

/// Recognizes serde's message for a number or a boolean in place of a string. Its errors have no type for that.
fn expects_string(message: &str) -> bool {
    message.starts_with("invalid type: ") && message.ends_with("expected a string")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_in_place_of_a_string_gets_advice() {
        let error = serde_json::from_str::<String>("1.35").unwrap_err();
        assert_eq!(decode_error(&error), "invalid type: floating point `1.35`, expected a string: put it in quotes");
    }
}
