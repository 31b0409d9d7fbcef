//! The functions and operators that fail in kube-apiserver for arguments that the language allows.

use allotment_machinery::schema::Shape;

use super::equality::{check_set_operands, contains, equal};
use crate::budget::Budget;
use crate::check::Type;
use crate::declaration::Declaration;
use crate::error::EvalError;
use crate::library::{Function, FunctionKind as Kind, Overload, describe};
use crate::value::{List, Outcome, Value, compare};

/// Calls a function as kube-apiserver does. `overload` is set if the static types allow only one.
pub(crate) fn call<'a>(
    function: &Function,
    overload: Option<&Overload>,
    arguments: &[Value<'a>],
    budget: &mut Budget,
) -> Outcome<'a> {
    let holds = match (function.kind, arguments) {
        (Kind::Equal | Kind::NotEqual, [_, Value::Null]) => return function.call(arguments, budget),
        (Kind::Equal, [left, right]) => equal(left, right, budget)?.ok_or(EvalError::NoOverload)?,
        (Kind::NotEqual, [left, right]) => equal(left, right, budget)? != Some(true),
        (Kind::In, [wanted, Value::List(list)]) => contains(list, wanted, budget)?,
        (Kind::SetsContains, [Value::List(left), Value::List(right)]) => contains_all(left, right, budget)?,
        (Kind::SetsEquivalent, [Value::List(left), Value::List(right)]) => {
            contains_all(left, right, budget)? && contains_all(right, left, budget)?
        }
        (Kind::Add, [Value::List(left), Value::List(right)]) => return concat(left, right, budget).map(Value::List),
        (kind, _) => {
            check_arguments(kind, overload.and_then(|overload| overload.parameters.first()), arguments, budget)?;
            return function.call(arguments, budget);
        }
    };
    Ok(Value::Bool(holds))
}

/// Rejects arguments that the libraries would accept. `declared` is the static type of the first one.
fn check_arguments(
    kind: Kind,
    declared: Option<&Type<'_>>,
    arguments: &[Value<'_>],
    budget: &mut Budget,
) -> Result<(), EvalError> {
    let fits = match (kind, arguments, declared) {
        (Kind::Format, [_, values], _) => return check_printable(values, budget),
        (Kind::Aggregate, [Value::List(list)], _) if list.len() > 0 => {
            let first = list.get(0, budget)?;
            match declared {
                Some(Type::List(item)) => !has_lost_type(&first, item),
                _ => compare(&first, &first, budget) != Err(EvalError::NoOverload),
            }
        }
        (Kind::Conversion, [value], Some(declared)) => !has_lost_type(value, declared),
        _ => true,
    };
    if fits { Ok(()) } else { Err(EvalError::NoOverload) }
}

/// Returns whether a value is still in its JSON form, although its static type is one that only a schema can give it.
fn has_lost_type(value: &Value<'_>, declared: &Type<'_>) -> bool {
    matches!(
        (value, declared),
        (Value::Int(_), Type::Double) | (Value::String(_), Type::Bytes | Type::Duration | Type::Timestamp)
    )
}

/// Fails if a value contains an object with a null or unknown field.
fn check_printable(value: &Value<'_>, budget: &mut Budget) -> Result<(), EvalError> {
    match value {
        Value::List(list) => (0..list.len()).try_for_each(|index| check_printable(&list.get(index, budget)?, budget)),
        Value::Map(map) => map.keys().try_for_each(|key| match map.get(&key, budget)? {
            Some(field) => check_printable(&field, budget),
            None => Err(EvalError::failed(format!("cannot format the null or unknown field {}", describe(&key)))),
        }),
        _ => Ok(()),
    }
}

fn contains_all(list: &List<'_>, wanted: &List<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    for index in 0..wanted.len() {
        if !contains(list, &wanted.get(index, budget)?, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Implements `+`. The result has the schema of `left`, so reading an added item fails unless it is a JSON value of
/// that schema's type.
fn concat<'a>(left: &List<'a>, right: &List<'a>, budget: &mut Budget) -> Result<List<'a>, EvalError> {
    check_set_operands(left, right, budget)?;
    let joined = left.concat(right, budget)?;
    let Some(element) = left.declaration().and_then(Declaration::element) else { return Ok(joined) };
    for index in left.len()..joined.len() {
        match (element.schema.shape, joined.get(index, budget)?) {
            (Shape::Any, _)
            | (Shape::Boolean, Value::Bool(_))
            | (Shape::Integer | Shape::Number | Shape::IntOrString, Value::Int(_))
            | (Shape::Number, Value::Double(_))
            | (Shape::String | Shape::IntOrString, Value::String(_))
            | (Shape::Array, Value::List(_))
            | (Shape::Object, Value::Map(_)) => {}
            _ => return Ok(joined.invalid_from(index)),
        }
    }
    Ok(joined)
}
