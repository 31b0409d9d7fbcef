//! The descriptions of built-in types and their fields, which `kubectl explain` shows.
//!
//! The generated table stays in the binary's read-only data. The first document that is rendered builds a small index.

use std::sync::LazyLock;

use allotment_machinery::json::{self, Map, Value};

pub(super) const TABLE: &str = include_str!("descriptions.txt");

/// A schema whose `apiVersion` and `kind` have the descriptions that all kinds share.
pub(super) const ANY_KIND: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.Status";
/// A schema whose `metadata` has the standard description.
pub(super) const ANY_OBJECT: &str = "io.k8s.api.core.v1.ConfigMap";
/// A schema whose `metadata` has the standard description for lists.
pub(super) const ANY_LIST: &str = "io.k8s.api.core.v1.SecretList";

/// The lines of each schema, sorted by its name.
static SECTIONS: LazyLock<Box<[&'static str]>> = LazyLock::new(|| TABLE.split("\n=").skip(1).collect());

/// Returns the description of `field` in the named schema, or of the schema itself if `field` is empty.
pub(super) fn describe(schema: &str, field: &str) -> Option<Value> {
    let index = SECTIONS.binary_search_by_key(&schema, |section| section.split(' ').next().unwrap_or_default()).ok()?;
    let name = if field.is_empty() { schema } else { field };
    let text = SECTIONS[index].lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    json::parse(text.as_bytes()).ok().filter(|text| text.as_str() != Some(""))
}

/// Sets the `description` keyword of `target` to the result of [`describe`], if there is one.
pub(super) fn add_description(target: &mut Map, schema: &str, field: &str) {
    if let Some(text) = describe(schema, field) {
        target.insert("description", text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_every_description() {
        for section in SECTIONS.iter() {
            let mut lines = section.lines().map(|line| line.split_once(' ').expect("a name and a text"));
            let (schema, text) = lines.next().expect("a header");
            assert_eq!(describe(schema, "").is_some(), text != "\"\"", "{schema}");
            for (field, text) in lines {
                assert_eq!(describe(schema, field), json::parse(text.as_bytes()).ok(), "{schema}.{field}");
            }
        }
        assert_eq!((describe(ANY_OBJECT, "dat"), describe("io.k8s.api.core.v1.Nope", "")), (None, None));
    }
}
