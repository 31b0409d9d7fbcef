//! Path elements: their ordering, serialization and display format.

use std::cmp::Ordering;
use std::fmt;

use super::scalar;
use crate::json::{self, Value, compare_keys};

/// The length that fits most serialized keys and values, such as a finalizer or the UID of an owner.
const TYPICAL_TEXT_BYTES: usize = 48;

/// One element of a field path, which selects a child of a map or list.
///
/// Elements sort as in `FieldsV1`: field names first, then keys, values and indexes.
#[derive(Clone, Debug)]
pub enum PathElement {
    /// A field of a map.
    Field(Box<str>),
    /// An item of an associative list, identified by its key fields. The fields are sorted by name.
    Key(Box<[(Box<str>, Value)]>),
    /// An item of a set, identified by its value.
    Value(Value),
    /// An item of a list, identified by its index.
    Index(i64),
}

/// An error parsing a path element.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElementError {
    /// The type prefix is unknown, possibly because a newer version wrote it.
    #[error("unknown path element type")]
    UnknownKind,
    /// The syntax is invalid.
    #[error("{0}")]
    Malformed(String),
}

impl PathElement {
    /// Creates an element that selects the field `name`.
    pub fn field(name: &str) -> Self {
        PathElement::Field(name.into())
    }

    /// Creates an element that selects the list item with these key fields.
    pub fn key(mut fields: Vec<(Box<str>, Value)>) -> Self {
        fields.sort_by(|left, right| left.0.cmp(&right.0));
        PathElement::Key(fields.into())
    }

    /// Returns the field name if this element selects a field.
    pub fn name(&self) -> Option<&str> {
        match self {
            PathElement::Field(name) => Some(name),
            _ => None,
        }
    }

    /// Parses a `FieldsV1` key, such as `f:spec`, `k:{"name":"a"}`, `v:1` or `i:0`. Numbers in keys and values are
    /// parsed as floats, as in structured-merge-diff.
    ///
    /// # Errors
    /// Fails if the prefix is unknown or the syntax is invalid.
    pub fn parse(text: &str) -> Result<Self, ElementError> {
        let malformed = |message: String| ElementError::Malformed(message);
        let bytes = text.as_bytes();
        if bytes.len() < 2 {
            return Err(malformed("key must be 2 characters long:".to_owned()));
        }
        if bytes[1] != b':' {
            return Err(malformed(format!("missing colon: {text}")));
        }
        let value = |rest: &str| {
            let (mut parsed, _) = json::parse_first(rest).map_err(|error| malformed(error.to_string()))?;
            scalar::to_floats(&mut parsed.value);
            Ok(parsed.value)
        };
        let rest = text.get(2..).unwrap_or_default();
        match bytes[0] {
            b'f' => Ok(PathElement::field(rest)),
            b'v' => Ok(PathElement::Value(value(rest)?)),
            b'k' => match value(rest)? {
                Value::Object(map) => Ok(PathElement::key(map.into_iter().map(|(k, v)| (k.into(), v)).collect())),
                other => Err(malformed(format!("list key must be an object, got {}", other.type_name()))),
            },
            b'i' => rest
                .parse()
                .map(PathElement::Index)
                .map_err(|_| malformed(format!("{rest:?} is not a valid list index"))),
            _ => Err(ElementError::UnknownKind),
        }
    }

    /// Serializes the element in the format that [`PathElement::parse`] accepts.
    pub fn text(&self) -> String {
        match self {
            PathElement::Field(name) => ["f:", &**name].concat(),
            PathElement::Key(fields) => {
                let mut out = String::with_capacity(TYPICAL_TEXT_BYTES);
                out.push_str("k:{");
                for (index, (name, value)) in fields.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    scalar::write_json_string(name, false, &mut out);
                    out.push(':');
                    scalar::write_json(value, &mut out);
                }
                out.push('}');
                out
            }
            PathElement::Value(value) => {
                let mut out = String::with_capacity(TYPICAL_TEXT_BYTES);
                out.push_str("v:");
                scalar::write_json(value, &mut out);
                out
            }
            PathElement::Index(index) => format!("i:{index}"),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            PathElement::Field(_) => 0,
            PathElement::Key(_) => 1,
            PathElement::Value(_) => 2,
            PathElement::Index(_) => 3,
        }
    }
}

impl Ord for PathElement {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (PathElement::Field(left), PathElement::Field(right)) => compare_keys(left, right),
            _ => self.compare_items(other),
        }
    }
}

impl PathElement {
    /// Orders two elements that are not both fields.
    fn compare_items(&self, other: &Self) -> Ordering {
        match (self, other) {
            (PathElement::Key(left), PathElement::Key(right)) => {
                let pairs = left.iter().zip(right.iter());
                let differing = pairs
                    .map(|((a, x), (b, y))| a.cmp(b).then_with(|| scalar::compare(x, y)))
                    .find(|order| order.is_ne());
                differing.unwrap_or_else(|| left.len().cmp(&right.len()))
            }
            (PathElement::Value(left), PathElement::Value(right)) => scalar::compare(left, right),
            (PathElement::Index(left), PathElement::Index(right)) => left.cmp(right),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for PathElement {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for PathElement {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for PathElement {}

/// Formats the element for messages: `.spec`, `[name="a"]`, `[=1]` or `[0]`.
impl fmt::Display for PathElement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PathElement::Field(name) => write!(f, ".{name}"),
            PathElement::Key(fields) => {
                f.write_str("[")?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    let comma = if index > 0 { "," } else { "" };
                    write!(f, "{comma}{name}={}", scalar::display(value))?;
                }
                f.write_str("]")
            }
            PathElement::Value(value) => write!(f, "[={}]", scalar::display(value)),
            PathElement::Index(index) => write!(f, "[{index}]"),
        }
    }
}

/// Formats a path for messages.
pub(crate) fn format_path(path: &[&PathElement]) -> String {
    path.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    #[track_caller]
    fn check(text: &str, serialized: &str, displayed: &str) {
        let element = PathElement::parse(text).expect(text);
        assert_eq!((element.text().as_str(), element.to_string().as_str()), (serialized, displayed));
        assert_eq!(PathElement::parse(serialized).expect(serialized), element);
    }

    #[test]
    fn serializes_canonically() {
        check("f:spec", "f:spec", ".spec");
        check("f:a.b/c", "f:a.b/c", ".a.b/c");
        check("f:", "f:", ".");
        check(r#"k:{"b":1.0,"a":"x"}"#, r#"k:{"a":"x","b":1}"#, r#"[a="x",b=1]"#);
        check(r#"k:{"p":3000000}"#, r#"k:{"p":3000000}"#, "[p=3e+06]");
        check(r#"v:"<a&b>""#, r#"v:"\u003ca\u0026b\u003e""#, r#"[="<a&b>"]"#);
        check("v:true", "v:true", "[=true]");
        check("v:9007199254740993", "v:9007199254740992", "[=9.007199254740992e+15]");
        check("v:1e21", "v:1e+21", "[=1e+21]");
        check("i:3", "i:3", "[3]");
    }

    #[test]
    fn distinguishes_malformed_elements_from_unknown_types() {
        for text in ["", "f", "fa", "v:", "k:1", "k:{", "i:x", "v:{"] {
            assert!(matches!(PathElement::parse(text), Err(ElementError::Malformed(_))), "{text}");
        }
        assert_eq!(PathElement::parse("x:1"), Err(ElementError::UnknownKind));
        assert!(PathElement::parse("é:1").is_err());
    }

    #[test]
    fn orders_fields_keys_values_then_indexes() {
        let texts = [
            "f:a",
            "f:b",
            r#"k:{"a":1}"#,
            r#"k:{"a":1,"b":1}"#,
            r#"k:{"a":2}"#,
            r#"k:{"a":10}"#,
            r#"k:{"a":"1"}"#,
            r#"k:{"b":1}"#,
            "v:1",
            "v:1.5",
            "v:2",
            r#"v:"a""#,
            "v:false",
            "v:true",
            "v:[]",
            "v:{}",
            "v:null",
            "i:0",
            "i:1",
        ];
        let elements: Vec<PathElement> = texts.iter().map(|text| PathElement::parse(text).expect(text)).collect();
        for pair in elements.windows(2) {
            assert!(pair[0] < pair[1], "{} < {}", pair[0], pair[1]);
        }
        let int = PathElement::Value(json!(1));
        assert_eq!(int, PathElement::parse("v:1").expect("a value"), "integers and floats are compared by value");
    }
}
