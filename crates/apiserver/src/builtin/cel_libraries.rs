//! Rejects new CEL expressions that use a library of a later Kubernetes version.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};

use super::Minor;

/// Reports the first such expression in a built-in kind. The expressions of `old` are exempt.
pub(super) fn validate(kind: &str, minor: Minor, old: Option<&Map>, object: &Map) -> Option<FieldError> {
    if !["CustomResourceDefinition", "AdmissionPolicy", "WebhookConfiguration"].iter().any(|end| kind.ends_with(end)) {
        return None;
    }
    let mut stored = BTreeSet::new();
    if let Some(old) = old {
        visit(old, false, &Path::root, &mut |source, _| {
            stored.insert(source);
        });
    }
    let mut first = None;
    visit(object, false, &Path::root, &mut |source, path| {
        if first.is_none()
            && !stored.contains(source)
            && let Err(error) = allotment_cel::check_libraries(source, |since| minor.is_before(since))
        {
            first = Some(FieldError::invalid(&path(), source, format!("compilation failed: {error}")));
        }
    });
    first
}

type LazyPath<'a> = &'a dyn Fn() -> Path;

/// Calls `found` for each expression. `is_rule` says whether `object` is an item of a list of expressions.
fn visit<'a>(object: &'a Map, is_rule: bool, parent: LazyPath<'_>, found: &mut dyn FnMut(&'a str, LazyPath<'_>)) {
    const LISTS: &[&str] =
        &["x-kubernetes-validations", "validations", "variables", "auditAnnotations", "matchConditions"];
    for (name, value) in object.iter() {
        let path = || parent().child(name);
        match (name, value) {
            ("metadata" | "default" | "example" | "enum", _) => {}
            ("rule" | "expression" | "messageExpression" | "valueExpression", _) if is_rule => {
                found(value.as_str().unwrap_or_default(), &path);
            }
            ("properties", Value::Object(properties)) => {
                for (key, schema) in properties.iter().filter_map(|(key, schema)| Some((key, schema.as_object()?))) {
                    visit(schema, false, &|| path().key(key), found);
                }
            }
            (_, Value::Object(child)) => visit(child, false, &path, found),
            (_, Value::Array(list)) => {
                for (index, item) in list.iter().filter_map(Value::as_object).enumerate() {
                    visit(item, LISTS.contains(&name), &|| path().index(index), found);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn rejects_a_later_function_unless_the_expression_is_stored() {
        let hooks = json!({"webhooks": [{"matchConditions": [{"expression": "isSemver('1')"}]}]});
        let (kind, hooks) = ("MutatingWebhookConfiguration", hooks.as_object().unwrap());
        let error = validate(kind, Minor::OLDEST, None, hooks).unwrap();
        assert_eq!(error.path.to_string(), "webhooks[0].matchConditions[0].expression");
        assert!(validate(kind, Minor::OLDEST, Some(hooks), hooks).is_none());
    }
}
