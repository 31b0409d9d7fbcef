//! Operators, `size` and the functions of optional values.

use super::describe;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value, compare, equal};

/// The interpreter implements the logical and conditional operators, `or` and `orValue`, because they skip operands.
pub(super) const SIGNATURES: &str = "
    _&&_ _||_(bool, bool) bool
    _?_:_(bool, A, A) A
    !_(bool) bool
    -_(T) T for double int
    _==_ _!=_(A, A) bool
    _<_ _<=_ _>_ _>=_(T, T) bool for comparable
    _<_ _<=_ _>_ _>=_(int, T) bool for uint double
    _<_ _<=_ _>_ _>=_(uint, T) bool for int double
    _<_ _<=_ _>_ _>=_(double, T) bool for int uint
    _+_(T, T) T for int uint double string bytes duration
    _+_(list<A>, list<A>) list<A>
    _-_(T, T) T for int uint double duration
    _*_ _/_(T, T) T for int uint double
    _%_(T, T) T for int uint
    _[_](list<A>, int) A
    _[_](map<A, B>, A) B
    _[_] _[?_](optional<list<A>>, int) optional<A>
    _[_] _[?_](optional<map<A, B>>, A) optional<B>
    _[?_](list<A>, int) optional<A>
    _[?_](map<A, B>, A) optional<B>
    @in(A, list<A>) bool
    @in(A, map<A, B>) bool
    size .size(T) int for string bytes
    size .size(list<A>) int
    size .size(map<A, B>) int
    optional.of optional.ofNonZeroValue(A) optional<A>
    optional.none() optional<A>
    .value(optional<A>) A
    .hasValue(optional<A>) bool
    .or(optional<A>, optional<A>) optional<A>
    .orValue(optional<A>, A) A
";

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    Ok(match (name, arguments) {
        ("_==_", [left, right]) => Value::Bool(equal(left, right, budget)?),
        ("_!=_", [left, right]) => Value::Bool(!equal(left, right, budget)?),
        ("!_", [Value::Bool(value)]) => Value::Bool(!value),
        ("_<_", [left, right]) => Value::Bool(compare(left, right, budget)?.is_lt()),
        ("_<=_", [left, right]) => Value::Bool(compare(left, right, budget)?.is_le()),
        ("_>_", [left, right]) => Value::Bool(compare(left, right, budget)?.is_gt()),
        ("_>=_", [left, right]) => Value::Bool(compare(left, right, budget)?.is_ge()),
        ("-_", [Value::Int(value)]) => Value::Int(value.checked_neg().ok_or_else(overflow)?),
        ("-_", [Value::Double(value)]) => Value::Double(-value),
        ("_+_" | "_-_" | "_*_" | "_/_" | "_%_", [left, right]) => arithmetic(name, left, right, budget)?,
        ("_[_]" | "_[?_]", [Value::Optional(None, _), _]) => Value::NONE,
        ("_[_]" | "_[?_]", [Value::Optional(Some(container), _), key]) => {
            Value::optional(index(container, key, budget)?)?
        }
        ("_[?_]", [container, key]) => Value::optional(index(container, key, budget)?)?,
        ("_[_]", [container, key]) => index(container, key, budget)?.ok_or_else(|| {
            let problem = if matches!(container, Value::List(_)) { "index out of bounds" } else { "no such key" };
            EvalError::failed(format!("{problem}: {}", describe(key)))
        })?,
        ("@in", [wanted, Value::List(list)]) => {
            for position in 0..list.len() {
                if equal(&list.get(position, budget)?, wanted, budget)? {
                    return Ok(Value::Bool(true));
                }
            }
            Value::Bool(false)
        }
        ("@in", [key, Value::Map(map)]) => Value::Bool(map.get(key, budget)?.is_some()),
        ("size", [Value::String(text)]) => {
            budget.charge_scan(text.len())?;
            Value::count(text.chars().count())
        }
        ("size", [Value::Bytes(bytes)]) => Value::count(bytes.len()),
        ("size", [Value::List(list)]) => Value::count(list.len()),
        ("size", [Value::Map(map)]) => Value::count(map.len()),
        ("optional.of", [value]) => Value::optional(Some(value.clone()))?,
        ("optional.ofNonZeroValue", [value]) => Value::optional((!is_zero(value)).then(|| value.clone()))?,
        ("optional.none", []) => Value::NONE,
        ("hasValue", [Value::Optional(value, _)]) => Value::Bool(value.is_some()),
        ("value", [Value::Optional(value, _)]) => {
            value.as_deref().cloned().ok_or_else(|| EvalError::failed("optional.none() dereference"))?
        }
        _ => return Err(EvalError::NoOverload),
    })
}

pub(super) fn overflow() -> EvalError {
    EvalError::failed("integer overflow")
}

pub(super) fn arithmetic<'a>(operator: &str, left: &Value<'a>, right: &Value<'a>, budget: &mut Budget) -> Outcome<'a> {
    Ok(match (operator, left, right) {
        (_, Value::Int(left), Value::Int(right)) => Value::Int(
            integers(operator, *left, *right).ok_or_else(|| by_zero(operator, *right == 0).unwrap_or_else(overflow))?,
        ),
        (_, Value::Uint(left), Value::Uint(right)) => {
            Value::Uint(integers(operator, *left, *right).ok_or_else(|| {
                by_zero(operator, *right == 0).unwrap_or_else(|| EvalError::failed("unsigned integer overflow"))
            })?)
        }
        ("_+_" | "_-_", Value::Duration(left), Value::Duration(right)) => {
            Value::Duration(integers(operator, *left, *right).ok_or_else(overflow)?)
        }
        ("_+_", Value::Double(left), Value::Double(right)) => Value::Double(left + right),
        ("_-_", Value::Double(left), Value::Double(right)) => Value::Double(left - right),
        ("_*_", Value::Double(left), Value::Double(right)) => Value::Double(left * right),
        ("_/_", Value::Double(left), Value::Double(right)) => Value::Double(left / right),
        ("_+_", Value::String(left), Value::String(right)) => {
            budget.charge(left.len() + right.len())?;
            Value::string([&**left, &**right].concat())
        }
        ("_+_", Value::Bytes(left), Value::Bytes(right)) => {
            budget.charge(left.len() + right.len())?;
            Value::Bytes([&**left, &**right].concat().into())
        }
        ("_+_", Value::List(left), Value::List(right)) => Value::List(left.concat(right, budget)?),
        _ => return Err(EvalError::NoOverload),
    })
}

fn by_zero(operator: &str, is_zero: bool) -> Option<EvalError> {
    is_zero.then(|| EvalError::failed(if operator == "_/_" { "division by zero" } else { "modulus by zero" }))
}

/// Computes with 128 bits. Returns `None` if the result is undefined or does not fit.
fn integers<T: Into<i128> + TryFrom<i128>>(operator: &str, left: T, right: T) -> Option<T> {
    let (left, right): (i128, i128) = (left.into(), right.into());
    let result = match operator {
        "_+_" => left + right,
        "_-_" => left - right,
        "_*_" => left.checked_mul(right)?,
        "_/_" => left.checked_div(right)?,
        // The remainder is undefined if the quotient overflows.
        _ => T::try_from(left.checked_div(right)?).ok().map(|_| left % right)?,
    };
    T::try_from(result).ok()
}

fn index<'a>(container: &Value<'a>, key: &Value<'a>, budget: &mut Budget) -> Result<Option<Value<'a>>, EvalError> {
    let (list, position) = match (container, key) {
        (Value::Map(map), _) => return map.get(key, budget),
        (Value::List(list), Value::Int(position)) => (list, *position),
        (Value::List(list), Value::Uint(position)) => (list, *position as i64),
        (Value::List(list), Value::Double(position)) if position.fract() == 0.0 => (list, *position as i64),
        (Value::List(_), _) => return Err(EvalError::NoOverload),
        _ => return Ok(None),
    };
    let position = usize::try_from(position).ok().filter(|position| *position < list.len());
    position.map(|position| list.get(position, budget)).transpose()
}

fn is_zero(value: &Value<'_>) -> bool {
    match value {
        Value::Null | Value::Bool(false) | Value::Int(0) | Value::Uint(0) | Value::Duration(0) => true,
        Value::Double(value) => *value == 0.0,
        Value::String(text) => text.is_empty(),
        Value::Bytes(bytes) => bytes.is_empty(),
        Value::Timestamp(time) => time.is_zero(),
        Value::List(list) => list.len() == 0,
        Value::Map(map) => map.len() == 0,
        _ => false,
    }
}
