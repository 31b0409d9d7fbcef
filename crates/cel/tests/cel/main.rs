//! Tests of expressions and validation rules through the crate's public interface.

mod expressions;
mod hostile;
mod inspect;
mod rules;

use std::sync::Arc;

use allotment_cel::{Budget, Rules, check_rules};
use allotment_machinery::field::Path;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::parse_structural;
use allotment_machinery::{json, yaml};

fn parse(text: &str) -> Value {
    yaml::parse(text).expect(text)
}

/// Returns the schema of a resource that has only `spec`.
fn root_schema(spec: Value) -> Value {
    json!({"type": "object", "properties": {"spec": spec}})
}

fn object(spec: Value) -> Map {
    Map::from_iter([("spec".to_owned(), spec)])
}

/// Returns the errors with which a CRD with this schema is rejected.
fn definition_errors(source: &Value) -> Vec<String> {
    let path = Path::root();
    let schema = parse_structural(source, &path).expect("a structural schema");
    check_rules(source, &schema, true, &path, &mut Budget::default()).iter().map(ToString::to_string).collect()
}

/// Returns the errors of an object, followed by its warnings.
fn object_errors(source: &Value, new: &Map, old: Option<&Map>) -> Vec<String> {
    let schema = parse_structural(source, &Path::root()).expect("a structural schema");
    let mut errors = Vec::new();
    let warnings = Rules::new(source, Arc::new(schema)).expect("rules").validate(new, old, &mut errors);
    errors.iter().map(ToString::to_string).chain(warnings.iter().map(|text| format!("warning: {text}"))).collect()
}
