//! Test helpers that run an object through a strategy in the same order as a write request.

use allotment_machinery::json::{Map, Value};

use crate::registry::{Operation, Strategy};

/// Unwraps a JSON object.
pub(crate) fn object(value: Value) -> Map {
    value.as_object().expect("an object").clone()
}

/// Defaults, prepares and validates `new`, as an update if `old` is set. Asserts that the errors equal `expect`.
#[track_caller]
pub(crate) fn check(strategy: &dyn Strategy, old: Option<Value>, new: Value, expect: &[&str]) {
    let (old, mut new) = (old.map(object), object(new));
    let operation = match &old {
        Some(old) => Operation::Update { old, subresource: "" },
        None => Operation::Create,
    };
    strategy.default(&mut new);
    strategy.prepare(operation, &mut new);
    let errors: Vec<String> = strategy.validate(operation, &new).iter().map(ToString::to_string).collect();
    assert_eq!(errors, expect);
}
