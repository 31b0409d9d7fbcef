//! Conversions between JSON and CEL values.

use allotment_machinery::duration;
use allotment_machinery::json;
use allotment_machinery::schema::Shape;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};

use super::{List, Map, Outcome, Value};
use crate::budget::{Budget, UNIT};
use crate::declaration::Declaration;
use crate::error::EvalError;
use crate::library::Timestamp;

impl<'a> Value<'a> {
    /// Wraps a JSON value. Its declaration, if it has one, selects the type of numbers and formatted strings.
    pub(crate) fn from_json(
        value: &'a json::Value,
        declaration: Option<Declaration<'a>>,
        budget: &mut Budget,
    ) -> Outcome<'a> {
        let declaration = declaration.filter(|declaration| declaration.schema.shape != Shape::Any);
        let shape = declaration.map_or(Shape::Any, |declaration| declaration.schema.shape);
        if let json::Value::Number(number) = value {
            budget.charge(number.as_str().len())?;
        }
        Ok(match (value, shape) {
            (json::Value::Null, _) if declaration.is_none_or(|declaration| declaration.schema.nullable) => Value::Null,
            (json::Value::Null, _) => {
                return Err(EvalError::failed("invalid data, got null for schema with nullable=false"));
            }
            (json::Value::Bool(value), Shape::Any | Shape::Boolean) => Value::Bool(*value),
            (json::Value::Number(number), Shape::Number) => Value::Double(number.as_f64()),
            (json::Value::Number(number), Shape::Any) => {
                number.as_i64().map_or_else(|| Value::Double(number.as_f64()), Value::Int)
            }
            (json::Value::Number(number), Shape::Integer | Shape::IntOrString) => {
                Value::Int(number.as_i64().ok_or_else(|| EvalError::failed("invalid data, expected int, got float64"))?)
            }
            (json::Value::String(text), Shape::Any | Shape::IntOrString) => Value::borrowed(text),
            (json::Value::String(text), Shape::String) => {
                return formatted(text, declaration.map_or("", |declaration| declaration.schema.format()), budget);
            }
            (json::Value::Array(items), Shape::Any | Shape::Array) => Value::List(List::Json(items, declaration)),
            (json::Value::Object(map), Shape::Any | Shape::Object) => Value::Map(Map::Json(map, declaration)),
            _ => return Err(wrong_type(value, shape)),
        })
    }

    pub(crate) fn to_json(&self, budget: &mut Budget) -> Result<json::Value, EvalError> {
        let unsupported = || EvalError::failed(format!("a value of type {} has no JSON form", self.type_name()));
        budget.charge(UNIT)?;
        Ok(match self {
            Value::Null => json::Value::Null,
            Value::Bool(value) => json::Value::Bool(*value),
            Value::Int(value) => json::Value::from(*value),
            Value::Uint(value) => json::Value::Number(json::Number::parse(&value.to_string()).ok_or_else(unsupported)?),
            Value::Double(value) => json::Value::Number(json::Number::from_f64(*value).ok_or_else(unsupported)?),
            Value::String(text) => {
                budget.charge(text.len())?;
                json::Value::from(&**text)
            }
            Value::List(list) => {
                let items = (0..list.len()).map(|index| list.get(index, budget)?.to_json(budget));
                json::Value::Array(items.collect::<Result<_, _>>()?)
            }
            Value::Map(map) => {
                let mut entries = Vec::new();
                for key in map.keys() {
                    let (Value::String(name), Some(value)) = (&key, map.get(&key, budget)?) else {
                        return Err(unsupported());
                    };
                    budget.charge(name.len())?;
                    entries.push((name.to_string(), value.to_json(budget)?));
                }
                json::Value::Object(entries.into_iter().collect())
            }
            _ => return Err(unsupported()),
        })
    }
}

fn wrong_type(value: &json::Value, shape: Shape) -> EvalError {
    let expected = if shape == Shape::IntOrString { "integer or string" } else { shape.type_name() };
    EvalError::failed(format!("invalid data, expected {expected}, got {}", value.type_name()))
}

fn formatted<'a>(text: &'a str, format: &str, budget: &mut Budget) -> Outcome<'a> {
    if !matches!(format, "byte" | "duration" | "date" | "date-time") {
        return Ok(Value::borrowed(text));
    }
    budget.charge(if format == "byte" { text.len() / 4 } else { text.len() })?;
    let value = match format {
        "byte" => STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok().map(|bytes| Value::Bytes(bytes.into())),
        "duration" => duration::parse_schema_format(text).map(|parsed| Value::Duration(parsed.as_nanos())),
        "date" => Timestamp::parse(&format!("{text}T00:00:00Z")).map(Value::Timestamp),
        _ => Timestamp::parse(&text.to_ascii_uppercase()).map(Value::Timestamp),
    };
    value.ok_or_else(|| EvalError::failed(format!("Invalid {format} formatted string {text}")))
}
