//! Timestamps that preserve their original text and are parsed once.

use std::borrow::Cow;
use std::fmt;

use allotment_machinery::time;
use k8s_openapi::jiff::Timestamp;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::limits;

/// An RFC 3339 timestamp. Invalid text is preserved instead of failing to decode, so that admission can reject it and
/// suggest a correction.
#[derive(Clone, Debug)]
pub struct Date {
    text: Box<str>,
    at: Option<Timestamp>,
}

impl Date {
    /// Parses a timestamp and keeps its text.
    pub fn new(text: impl Into<Box<str>>) -> Self {
        let text = text.into();
        let at = parse_strict(&text).or_else(|| parse_far_future(&text));
        Date { text, at }
    }

    /// Creates a date from a timestamp, with a precision of one second.
    pub fn of(at: Timestamp) -> Self {
        Date::new(time::format(at))
    }

    /// Returns the original text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the parsed timestamp, or `None` if the text is invalid.
    pub fn at(&self) -> Option<Timestamp> {
        self.at
    }
}

/// Parses strict RFC 3339. Kubernetes also accepts a decimal comma, a one-digit hour and a 24-hour offset, but other
/// consumers of profiles do not.
fn parse_strict(text: &str) -> Option<Timestamp> {
    let offset = text.len().checked_sub("+00:00".len()).and_then(|start| text.get(start..));
    let offset = offset.and_then(|offset| offset.strip_prefix(['+', '-']));
    let is_valid_offset = offset.is_none_or(|offset| offset < "24:00" && !offset.ends_with("60"));
    let has_two_digit_hour = text.as_bytes().get("2006-01-02T15".len()) == Some(&b':');
    if is_valid_offset && has_two_digit_hour && !text.contains(',') { time::parse(text).ok() } else { None }
}

/// Clamps the last days of the year 9999 to [`Timestamp::MAX`]. They are out of range, but commonly mean "never".
fn parse_far_future(text: &str) -> Option<Timestamp> {
    let rest = text.strip_prefix("9999-12-3")?;
    parse_strict(&format!("9998-12-3{rest}")).map(|_| Timestamp::MAX)
}

impl PartialEq for Date {
    /// Compares by instant, regardless of format. Invalid dates are compared by text.
    fn eq(&self, other: &Self) -> bool {
        match (self.at, other.at) {
            (Some(left), Some(right)) => left == right,
            (None, None) => self.text == other.text,
            _ => false,
        }
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for Date {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Date::new)
    }
}

impl JsonSchema for Date {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Date".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "maxLength": limits::MAX_VALUE_LENGTH})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_strict_rfc_3339() {
        for (text, is_valid) in [
            ("2099-08-08T23:59:59Z", true),
            ("2099-08-08T23:59:59.5Z", true),
            ("2099-08-08T23:59:59+23:59", true),
            ("2099-08-08T23:59:59-23:59", true),
            ("2099-08-08T23:59:59,5Z", false),
            ("2099-08-08T23:59:59+24:00", false),
            ("2099-08-08T23:59:59-24:00", false),
            ("2099-08-08T23:59:59+01:60", false),
            ("2099-08-08T3:59:59Z", false),
            ("2099-08-08t23:59:59z", false),
            ("9999-12-31T23:59:59,5Z", false),
        ] {
            assert_eq!(Date::new(text).at().is_some(), is_valid, "{text}");
        }
    }

    #[test]
    fn accepts_end_of_year_9999() {
        for (text, is_valid) in [
            ("9999-12-31T23:59:59Z", true),
            ("9999-12-31T23:59:59.999+02:00", true),
            ("9999-12-30T22:30:00Z", true),
            ("9999-12-31", false),
            ("9999-12-32T00:00:00Z", false),
            ("9999-12-3xT00:00:00Z", false),
            ("2026-12-31T23:59:60Z", false),
        ] {
            let date = Date::new(text);
            assert_eq!((date.at().is_some(), date.text()), (is_valid, text));
            assert!(!is_valid || date.at() > Date::new("9999-12-29T00:00:00Z").at(), "{text}");
        }
    }
}
