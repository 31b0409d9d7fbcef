//! The canonical form of numbers in custom resources.
//!
//! Kubernetes decodes integer literals that fit in 64 bits as integers and all other numbers as floats, so `1.0` is
//! written back as `1`. Like Go's `encoding/json`, this module uses decimal notation from 1e-6 up to 1e21 and exponents
//! outside that range.

use crate::json::{Map, Number, Value};

/// Converts every number in an object to its canonical form.
pub fn normalise_numbers(object: &mut Map) {
    for (_, value) in object.iter_mut() {
        normalise(value);
    }
}

/// Canonicalizes numbers but keeps integral floats as floats, so `1e3` becomes `1000.0`. The stored value is the
/// integer `1000`, so a client that sends `1e3` again changes the number's type.
pub fn normalise_keeping_floats(object: &mut Map) {
    for (_, value) in object.iter_mut() {
        normalise_value_keeping_floats(value);
    }
}

fn normalise_value_keeping_floats(value: &mut Value) {
    match value {
        Value::Number(number) => {
            let float = number.as_i64().is_none();
            if float || number.as_str() == "-0" {
                let canonical = canonical_number(number);
                let integral = float && canonical.as_i64().is_some();
                *number = Number::from_f64(number.as_f64()).filter(|_| integral).unwrap_or(canonical);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(normalise_value_keeping_floats),
        Value::Object(map) => normalise_keeping_floats(map),
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Converts the integral floats left by [`normalise_keeping_floats`] to integers. Returns whether there were any.
pub fn convert_integral_floats(value: &mut Value) -> bool {
    match value {
        Value::Number(number) if number.as_i64().is_none() => {
            let canonical = canonical_number(number);
            let integral = canonical.as_i64().is_some();
            *number = canonical;
            integral
        }
        Value::Array(items) => items.iter_mut().fold(false, |any, item| convert_integral_floats(item) | any),
        Value::Object(map) => map.iter_mut().fold(false, |any, (_, field)| convert_integral_floats(field) | any),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Converts every number in a value to its canonical form.
pub(super) fn normalise(value: &mut Value) {
    match value {
        Value::Number(number) => {
            if number.as_i64().is_none() || number.as_str() == "-0" {
                *number = canonical_number(number);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(normalise),
        Value::Object(map) => normalise_numbers(map),
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Formats a number that is not a 64-bit integer the way Go encodes a `float64`.
pub fn canonical_number(number: &Number) -> Number {
    let value = number.as_f64();
    if value == 0.0 {
        // Drop the sign of negative zero, because it would be decoded as the integer 0 anyway.
        return Number::from(0_i64);
    }
    let magnitude = value.abs();
    let text = if !(1e-6..1e21).contains(&magnitude) { exponent_form(value) } else { format!("{value}") };
    Number::parse(&text).unwrap_or_else(|| number.clone())
}

/// Formats with a signed, unpadded exponent, such as `1e+21` or `1.5e-7`.
fn exponent_form(value: f64) -> String {
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((mantissa, exponent)) if !exponent.starts_with('-') => format!("{mantissa}e+{exponent}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::parse;

    #[track_caller]
    fn check(input: &str, expect: &str) {
        let mut object = Map::from_iter([("n".to_owned(), parse(input.as_bytes()).expect("a number"))]);
        normalise_numbers(&mut object);
        assert_eq!(object.get("n").expect("still there").to_string(), expect);
        let once = object.clone();
        normalise_numbers(&mut object);
        assert_eq!(object, once, "normalisation is idempotent");
    }

    #[test]
    fn integral_floats_are_kept_until_converted() {
        for (text, kept, converted, changed) in [
            ("1", "1", "1", false),
            ("1e3", "1000.0", "1000", true),
            ("2.0", "2.0", "2", true),
            ("-0.0", "-0.0", "0", true),
            ("-0", "0", "0", false),
            ("0.50", "0.5", "0.5", false),
            ("1e21", "1e+21", "1e+21", false),
            ("9223372036854775808", "9223372036854776000", "9223372036854776000", false),
        ] {
            let mut object = Map::new();
            object.insert("n", crate::json::parse(text.as_bytes()).expect(text));
            normalise_keeping_floats(&mut object);
            let mut value = Value::Object(object);
            assert_eq!(value.get("n").map(Value::to_string).as_deref(), Some(kept), "{text}");
            assert_eq!(convert_integral_floats(&mut value), changed, "{text}");
            assert_eq!(value.get("n").map(Value::to_string).as_deref(), Some(converted), "{text}");
        }
    }

    #[test]
    fn formats_numbers_like_go() {
        check("1", "1");
        check("1.0", "1");
        check("-0", "0");
        check("-0.0", "0");
        check("1e3", "1000");
        check("9223372036854775807", "9223372036854775807");
        check("9223372036854775808", "9223372036854776000");
        check("1e21", "1e+21");
        check("123456789012345678901234567890", "1.2345678901234568e+29");
        check("0.00000015", "1.5e-7");
        check("0.000001", "0.000001");
        check("3.50", "3.5");
        check("1e308", "1e+308");
    }
}
