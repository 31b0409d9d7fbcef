//! Reports typing mistakes that the API server would accept silently or explain badly.

use allotment_api::catalog::GROUP;
use allotment_core::kind_schema::{KindSchema, Mistakes};
use allotment_machinery::field::FieldError;
use allotment_machinery::json::Value;

use crate::{Denial, Write, warnings};

/// kubectl has already converted the number, so the message cannot show what the user wrote.
const QUOTE_THE_VERSION: &str =
    "must be a string: quote the version, as in \"1.30\", because YAML reads an unquoted 1.30 as the number 1.3";

/// Returns a warning for each unknown field that the write adds and that resembles a known one. Profiles, Seeds and
/// Shoots preserve unknown fields, so the API server reports none.
pub fn misspelled_fields(write: &Write<'_>) -> Vec<String> {
    let Some(schema) = KindSchema::find(GROUP, write.kind) else { return Vec::new() };
    warnings::bounded(added(schema, write.object, write.old, |mistakes| mistakes.misspelled), 0, "")
}

/// Denies a version that is a number. Call it before schema validation, whose error does not say how to fix it.
///
/// # Errors
/// Lists the fields that need quotes.
pub fn check_quoted_versions(group: &str, kind: &str, object: &Value, old: &Value) -> Result<(), Denial> {
    // Almost every write ends here, without the cost of loading the schemas.
    if !object.get("spec").is_some_and(has_numeric_version) {
        return Ok(());
    }
    let Some(schema) = KindSchema::find(group, kind) else { return Ok(()) };
    let errors: Vec<FieldError> = added(schema, object, old, |mistakes| mistakes.unquoted)
        .iter()
        .filter(|(path, _)| path.to_string().ends_with(".version"))
        .map(|(path, value)| FieldError::type_invalid(path, value, QUOTE_THE_VERSION))
        .collect();
    if errors.is_empty() { Ok(()) } else { Err(Denial::Invalid(errors)) }
}

/// Returns the selected mistakes of `object` that `old` does not have.
fn added<T: PartialEq>(schema: &KindSchema, object: &Value, old: &Value, select: fn(Mistakes) -> Vec<T>) -> Vec<T> {
    let mut found = select(schema.mistakes(object));
    if !found.is_empty() {
        let stored = select(schema.mistakes(old));
        found.retain(|mistake| !stored.contains(mistake));
    }
    found
}

fn has_numeric_version(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            (name == "version" && matches!(value, Value::Number(_))) || has_numeric_version(value)
        }),
        Value::Array(items) => items.iter().any(has_numeric_version),
        _ => false,
    }
}
