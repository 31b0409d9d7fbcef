//! Conversions between types.

use allotment_machinery::duration::Duration;
use allotment_machinery::text::truncate;

use super::Timestamp;
use super::operators::overflow;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

pub(super) const SIGNATURES: &str = "
    bool(T) bool for bool string
    bytes(T) bytes for bytes string
    double(T) double for double int uint string
    int(T) int for int uint double string duration timestamp
    uint(T) uint for uint int double string
    string(T) string for comparable
    string(T) string for ip cidr
    duration(T) duration for duration int string
    timestamp(T) timestamp for timestamp int string
    dyn(A) dyn
    type(A) type
";

/// The names of the conversions. kube-apiserver evaluates them during compilation if their argument is constant.
pub(crate) const CONVERSIONS: [&str; 10] =
    ["bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"];

/// 2^63, the first double that exceeds the range of `int`.
const INT_LIMIT: f64 = 9_223_372_036_854_775_808.0;

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let [value] = arguments else { return Err(EvalError::NoOverload) };
    let unsigned_overflow = || EvalError::failed("unsigned integer overflow");
    Ok(match (name, value) {
        ("type", _) => Value::Type(value.type_name()),
        ("dyn", _)
        | ("bool", Value::Bool(_))
        | ("bytes", Value::Bytes(_))
        | ("double", Value::Double(_))
        | ("int", Value::Int(_))
        | ("uint", Value::Uint(_))
        | ("duration", Value::Duration(_))
        | ("timestamp", Value::Timestamp(_))
        | ("string", Value::String(_)) => value.clone(),
        (_, Value::String(text)) => {
            budget.charge(text.len())?;
            from_string(name, text).ok_or_else(|| {
                let target = match name {
                    "duration" => "google.protobuf.Duration",
                    "timestamp" => "google.protobuf.Timestamp",
                    other => other,
                };
                EvalError::failed(format!("type conversion error from 'string' to '{target}'"))
            })?
        }
        ("string", Value::Bytes(bytes)) => {
            budget.charge(bytes.len())?;
            let invalid = |_| EvalError::failed("invalid UTF-8 in bytes, cannot convert to string");
            Value::string(str::from_utf8(bytes).map_err(invalid)?)
        }
        ("string", _) => {
            budget.charge_items(2)?;
            Value::string(scalar_text(value).ok_or(EvalError::NoOverload)?)
        }
        ("double", Value::Int(value)) => Value::Double(*value as f64),
        ("double", Value::Uint(value)) => Value::Double(*value as f64),
        ("int", Value::Uint(value)) => Value::Int(i64::try_from(*value).map_err(|_| overflow())?),
        ("int", Value::Double(value)) if value.abs() < INT_LIMIT => Value::Int(*value as i64),
        ("int", Value::Double(_)) => return Err(overflow()),
        ("int", Value::Duration(nanos)) => Value::Int(*nanos),
        ("int", Value::Timestamp(time)) => Value::Int(time.seconds),
        ("uint", Value::Int(value)) => Value::Uint(u64::try_from(*value).map_err(|_| unsigned_overflow())?),
        ("uint", Value::Double(value)) if (0.0..2.0 * INT_LIMIT).contains(value) => Value::Uint(*value as u64),
        ("uint", Value::Double(_)) => return Err(unsigned_overflow()),
        ("timestamp", Value::Int(seconds)) => {
            Value::Timestamp(Timestamp::new(i128::from(*seconds) * 1_000_000_000, 0)?)
        }
        _ => return Err(EvalError::NoOverload),
    })
}

fn from_string(target: &str, text: &str) -> Option<Value<'static>> {
    Some(match (target, text) {
        ("bool", "1" | "t" | "T" | "true" | "True" | "TRUE") => Value::Bool(true),
        ("bool", "0" | "f" | "F" | "false" | "False" | "FALSE") => Value::Bool(false),
        ("bytes", _) => Value::Bytes(text.as_bytes().into()),
        ("double", _) => {
            let is_in_range = |value: &f64| value.is_finite() || !text.contains(|symbol: char| symbol.is_ascii_digit());
            Value::Double(text.parse().ok().filter(is_in_range)?)
        }
        ("int", _) => Value::Int(text.parse().ok()?),
        ("uint", _) if !text.starts_with('+') => Value::Uint(text.parse().ok()?),
        ("duration", _) => Value::Duration(text.parse::<Duration>().ok()?.as_nanos()),
        ("timestamp", _) => Value::Timestamp(Timestamp::parse(text)?),
        _ => return None,
    })
}

/// Converts a value of fixed size to a string.
pub(super) fn scalar_text(value: &Value<'_>) -> Option<String> {
    Some(match value {
        Value::Bool(value) => value.to_string(),
        Value::Int(value) => value.to_string(),
        Value::Uint(value) => value.to_string(),
        Value::Double(value) => double_text(*value),
        Value::Duration(nanos) => format!("{}s", (nanos / 1_000_000_000) as f64 + (nanos % 1_000_000_000) as f64 / 1e9),
        Value::Timestamp(time) => time.to_string(),
        Value::Ip(address) => address.to_string(),
        Value::Cidr(cidr) => cidr.to_string(),
        _ => return None,
    })
}

/// Formats a key for an error message.
pub(crate) fn describe(value: &Value<'_>) -> String {
    match value {
        Value::String(text) => truncate(text, 256).to_owned(),
        other => scalar_text(other).unwrap_or_else(|| other.type_name().to_owned()),
    }
}

/// Formats a double like Go's `%g`.
fn double_text(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let scientific = format!("{value:e}");
    match scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?))) {
        Some((digits, exponent)) if !(-4..6).contains(&exponent) => format!("{digits}e{exponent:+03}"),
        _ => value.to_string(),
    }
}
