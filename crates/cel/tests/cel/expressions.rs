//! The language and its libraries, from the table in `expressions.txt`.

use allotment_cel::{Budget, Environment, EvalError, ResultType};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::schema::{Schema, Shape};

use crate::{definition_errors, object, object_errors, parse, root_schema};

/// Iterates over the rules of the table and their expected errors.
pub(crate) fn table() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("expressions.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(" => ").unwrap_or((line, "")))
}

/// Applies a rule to the sample. Returns an empty string if it holds.
fn verdict(sample: &Value, rule: &str) -> String {
    let mut schema = sample.get("schema").and_then(Value::as_object).expect("a schema").clone();
    schema.insert("x-kubernetes-validations", json!([{"rule": rule, "message": "violated"}]));
    let source = root_schema(schema.into());
    if let Some(error) = definition_errors(&source).first() {
        return format!("invalid: {}", error.split_once("null}: ").map_or(&**error, |(_, detail)| detail));
    }
    let errors = object_errors(&source, &object(sample.get("value").expect("a value").clone()), None);
    errors.first().map(|error| format!("fails: {error}")).unwrap_or_default()
}

pub(crate) fn sample() -> Value {
    parse(include_str!("sample.yaml"))
}

#[test]
fn expressions_have_the_listed_results() {
    let sample = sample();
    let mut wrong = Vec::new();
    for (rule, expected) in table() {
        let actual = verdict(&sample, rule);
        let is_expected = |(stage, text)| actual.starts_with(stage) && actual.contains(text);
        if !expected.split_once(": ").map_or(actual.is_empty(), is_expected) {
            wrong.push(format!("{rule}\n  expected {expected:?}\n  got {actual:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn dynamic_variables_are_checked_during_evaluation() {
    let limit = Schema::of(Shape::Number);
    let environment = Environment::default().with_dynamic("object").with_schema("limit", &limit);
    let values = [&json!({"spec": {"a-b": [1, 2], "gone": null}}), &json!(2)];
    let run = |source: &str| {
        let program = environment.compile(source, &mut Budget::default()).expect(source);
        (program.result_type(), environment.evaluate(&program, &values, &mut Budget::default()))
    };
    assert_eq!(run("object.spec['a-b'].all(x, x <= limit)"), (ResultType::Bool, Ok(json!(true))));
    assert_eq!(run("object.spec.gone"), (ResultType::Dynamic, Ok(Value::Null)));
    assert_eq!(run("{'n': object.spec['a-b'].map(x, x + 1)}"), (ResultType::Other, Ok(json!({"n": [2, 3]}))));
    assert_eq!(run("object.spec + 'a'"), (ResultType::String, Err(EvalError::NoOverload)));
}
