//! Equality and ordering of values, including the semantics of Kubernetes' list types.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use allotment_machinery::json;
use allotment_machinery::schema::ListType;

use super::{List, Map, Value};
use crate::budget::{Budget, UNIT};
use crate::declaration::Declaration;
use crate::error::EvalError;

/// Implements `==`. Values of different types are unequal, except for numbers.
pub(crate) fn equal(left: &Value<'_>, right: &Value<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    budget.charge(1)?;
    match (left, right) {
        (Value::List(left), Value::List(right)) => equal_lists(left, right, budget),
        (Value::Map(left), Value::Map(right)) if left.len() != right.len() => Ok(false),
        (Value::Map(Map::Json(left, left_type)), Value::Map(Map::Json(right, right_type))) => {
            equal_objects((left, *left_type), (right, *right_type), budget)
        }
        (Value::Map(left), Value::Map(right)) => equal_maps(left, right, budget),
        (Value::Optional(Some(left), _), Value::Optional(Some(right), _)) => equal(left, right, budget),
        _ => equal_scalars(left, right, budget),
    }
}

fn equal_scalars(left: &Value<'_>, right: &Value<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    Ok(match (left, right) {
        (Value::Null, Value::Null) | (Value::Optional(None, _), Value::Optional(None, _)) => true,
        (Value::String(left), Value::String(right)) if left.len() != right.len() => false,
        (Value::Type(left), Value::Type(right)) | (Value::Format(left), Value::Format(right)) => left == right,
        (Value::Ip(left), Value::Ip(right)) => left == right,
        (Value::Cidr(left), Value::Cidr(right)) => left == right,
        (Value::Quantity(left), Value::Quantity(right)) => left.amount == right.amount,
        (Value::Semver(left), Value::Semver(right)) => left.compare(right, budget)?.is_eq(),
        (Value::Url(left), Value::Url(right)) => {
            budget.charge_scan(left.length)?;
            left == right
        }
        _ => match compare(left, right, budget) {
            Err(EvalError::CostLimit) => return Err(EvalError::CostLimit),
            order => order.is_ok_and(Ordering::is_eq),
        },
    })
}

/// Implements `<` and the other ordering operators.
pub(crate) fn compare(left: &Value<'_>, right: &Value<'_>, budget: &mut Budget) -> Result<Ordering, EvalError> {
    let mut bytes =
        |left: &[u8], right: &[u8]| budget.charge_scan(left.len().min(right.len())).map(|()| left.cmp(right));
    let doubles = |left: f64, right: f64| {
        left.partial_cmp(&right).ok_or_else(|| EvalError::failed("NaN values cannot be ordered"))
    };
    match (left, right) {
        (Value::Bool(left), Value::Bool(right)) => Ok(left.cmp(right)),
        (Value::Int(left), Value::Int(right)) | (Value::Duration(left), Value::Duration(right)) => Ok(left.cmp(right)),
        (Value::Uint(left), Value::Uint(right)) => Ok(left.cmp(right)),
        (Value::Int(left), Value::Uint(right)) => Ok(i128::from(*left).cmp(&i128::from(*right))),
        (Value::Uint(left), Value::Int(right)) => Ok(i128::from(*left).cmp(&i128::from(*right))),
        (Value::Double(left), Value::Double(right)) => doubles(*left, *right),
        (Value::Double(left), Value::Int(right)) => doubles(*left, *right as f64),
        (Value::Double(left), Value::Uint(right)) => doubles(*left, *right as f64),
        (Value::Int(left), Value::Double(right)) => doubles(*left as f64, *right),
        (Value::Uint(left), Value::Double(right)) => doubles(*left as f64, *right),
        (Value::String(left), Value::String(right)) => bytes(left.as_bytes(), right.as_bytes()),
        (Value::Bytes(left), Value::Bytes(right)) => bytes(left, right),
        (Value::Timestamp(left), Value::Timestamp(right)) => Ok(left.nanos().cmp(&right.nanos())),
        _ => Err(EvalError::NoOverload),
    }
}

/// Compares lists. The order is ignored if the left one has the list type `set` or `map`.
fn equal_lists(left: &List<'_>, right: &List<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    if left.len() != right.len() {
        return Ok(false);
    }
    let positions = left.unordered_type().map(|list_type| match_items(left, right, list_type, budget)).transpose()?;
    for index in 0..left.len() {
        let Some(position) = positions.as_ref().map_or(Some(index), |positions| positions[index]) else {
            return Ok(false);
        };
        if !equal(&left.get(position, budget)?, &right.get(index, budget)?, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns, for each item of `right`, the position of the item of `left` with the same identity.
fn match_items(
    left: &List<'_>,
    right: &List<'_>,
    list_type: &ListType,
    budget: &mut Budget,
) -> Result<Vec<Option<usize>>, EvalError> {
    let mut positions = BTreeMap::new();
    for index in 0..left.len() {
        positions.insert(identity(&left.get(index, budget)?, list_type, budget)?, index);
    }
    let find = |index| Ok(positions.get(&identity(&right.get(index, budget)?, list_type, budget)?).copied());
    (0..right.len()).map(find).collect()
}

type Object<'a> = (&'a json::Map, Option<Declaration<'a>>);

/// Compares JSON objects of the same size, including the fields that expressions cannot select.
fn equal_objects(left: Object<'_>, right: Object<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    for ((name, left_value), (right_name, right_value)) in left.0.iter().zip(right.0.iter()) {
        budget.charge_scan(name.len())?;
        if name != right_name || left_value.is_null() != right_value.is_null() {
            return Ok(false);
        }
        if left_value.is_null() {
            continue;
        }
        let left_value = Value::from_json(left_value, left.1.and_then(|object| object.field(name)), budget)?;
        let right_value = Value::from_json(right_value, right.1.and_then(|object| object.field(name)), budget)?;
        if !equal(&left_value, &right_value, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn equal_maps(left: &Map<'_>, right: &Map<'_>, budget: &mut Budget) -> Result<bool, EvalError> {
    for key in left.keys() {
        let (Some(left), Some(right)) = (left.get(&key, budget)?, right.get(&key, budget)?) else { return Ok(false) };
        if !equal(&left, &right, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the bytes that identify an item in a list of type `set` or `map`.
pub(crate) fn identity(item: &Value<'_>, list_type: &ListType, budget: &mut Budget) -> Result<Vec<u8>, EvalError> {
    let mut out = Vec::new();
    budget.charge(UNIT)?;
    match (list_type, item) {
        (ListType::Map(keys), Value::Map(Map::Json(object, _))) => {
            for key in keys {
                budget.charge_scan(key.len())?;
                let value = object.get(key).map_or(Ok(Value::Null), |value| Value::from_json(value, None, budget))?;
                encode(&value, &mut out, budget)?;
            }
        }
        _ => encode(item, &mut out, budget)?,
    }
    Ok(out)
}

/// Appends an encoding that is the same for equal values of the types that a schema can declare.
fn encode(value: &Value<'_>, out: &mut Vec<u8>, budget: &mut Budget) -> Result<(), EvalError> {
    let mut write = |tag: u8, bytes: &[u8]| {
        budget.charge(UNIT + bytes.len())?;
        out.push(tag);
        out.extend((bytes.len() as u32).to_le_bytes());
        out.extend(bytes);
        Ok::<(), EvalError>(())
    };
    match value {
        Value::Bool(value) => write(b'b', &[u8::from(*value)]),
        Value::Int(value) => write(b'i', &i128::from(*value).to_le_bytes()),
        Value::Uint(value) => write(b'i', &i128::from(*value).to_le_bytes()),
        Value::Double(value) if value.fract() == 0.0 && value.abs() < 1e30 => {
            write(b'i', &(*value as i128).to_le_bytes())
        }
        Value::Double(value) => write(b'f', &value.to_le_bytes()),
        Value::String(text) => write(b's', text.as_bytes()),
        Value::Bytes(bytes) => write(b'y', bytes),
        Value::Duration(nanos) => write(b'd', &nanos.to_le_bytes()),
        Value::Timestamp(time) => write(b't', &time.nanos().to_le_bytes()),
        Value::List(list) => {
            write(b'l', &list.len().to_le_bytes())?;
            (0..list.len()).try_for_each(|index| encode(&list.get(index, budget)?, out, budget))
        }
        Value::Map(map) => {
            write(b'm', &map.len().to_le_bytes())?;
            let map = if let Map::Json(object, _) = map { &Map::Json(object, None) } else { map };
            map.keys().try_for_each(|key| {
                encode(&key, out, budget)?;
                encode(&map.get(&key, budget)?.unwrap_or(Value::Null), out, budget)
            })
        }
        other => write(b'o', other.type_name().as_bytes()),
    }
}
