//! One-line descriptions of built-in types and fields, for the OpenAPI documents and `kubectl explain`.
//!
//! Unlike the type table, `descriptions.txt` is not generated from Kubernetes. Edit it directly.

use std::collections::BTreeMap;
use std::sync::LazyLock;

const TABLE: &str = include_str!("descriptions.txt");

/// Descriptions by message and field name. An empty message name marks the fallback for a field of any message. An
/// empty field name marks the description of the message itself.
static DESCRIPTIONS: LazyLock<BTreeMap<(&'static str, &'static str), &'static str>> = LazyLock::new(|| {
    let mut descriptions = BTreeMap::new();
    let mut message = "";
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, text) = line.split_once(' ').unwrap_or((line, ""));
        match name.strip_prefix('=') {
            Some(name) => {
                message = name;
                descriptions.insert((message, ""), text);
            }
            None => {
                descriptions.insert((message, name), text);
            }
        }
    }
    descriptions.retain(|_, text| !text.is_empty());
    descriptions
});

/// Returns the description of `field`, or of `message` itself if `field` is empty.
pub(crate) fn describe(message: &str, field: &str) -> Option<&'static str> {
    let specific = DESCRIPTIONS.get(&(message, field));
    specific.or_else(|| DESCRIPTIONS.get(&("", field)).filter(|_| !field.is_empty())).copied()
}

/// Returns the raw description table, for use in digests.
pub(crate) fn descriptions() -> &'static str {
    TABLE
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::types;

    fn has_field(message: &'static types::Message, name: &str) -> bool {
        message.fields.iter().any(|field| match (field.name, &field.ty) {
            (".", types::Type::Message(inner)) => types::message(inner).is_some_and(|inner| has_field(inner, name)),
            (field_name, _) => field_name == name,
        })
    }

    #[test]
    fn descriptions_name_existing_fields() {
        for (message, field) in DESCRIPTIONS.keys().filter(|(message, _)| !message.is_empty()) {
            let found = types::message(message).unwrap_or_else(|| panic!("unknown message {message}"));
            assert!(field.is_empty() || has_field(found, field), "{message} has no {field}");
        }
    }

    #[test]
    fn descriptions_are_short_sentences() {
        for ((message, field), text) in DESCRIPTIONS.iter() {
            assert!(text.ends_with('.') && text.len() < 300, "{message}.{field}: {text}");
        }
    }

    #[test]
    fn common_fields_share_a_description() {
        assert_eq!(describe("core/v1.ConfigMap", "metadata"), describe("core/v1.Secret", "metadata"));
        assert!(describe("core/v1.ConfigMap", "").is_some());
        assert_eq!(describe("core/v1.ConfigMap", "nope"), None);
        assert_eq!(describe("core/v1.Nope", ""), None);
    }
}
