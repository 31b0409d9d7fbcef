//! JSON values that preserve number literals, with a depth-limited parser and a compact serializer.
//!
//! Kubernetes distinguishes `1` from `1.0`, preserves large integers, and reports duplicate keys in strict decoding.
//! General-purpose JSON types lose this information.

mod map;
mod number;
mod parse;
mod plain;
pub mod scan;
mod write;

use std::cmp::Ordering;

pub(crate) use map::Key;
pub use map::Map;
pub use number::Number;
pub(crate) use parse::parse_first_within;
pub use parse::{JsonError, JsonErrorKind, MAX_DEPTH, Parsed, parse, parse_first, parse_with_duplicates};
pub use write::{write_compact, write_string};

/// A JSON value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Value {
    /// `null`
    #[default]
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number with its original literal.
    Number(Number),
    /// A string, unescaped.
    String(String),
    /// An array.
    Array(Vec<Value>),
    /// An object; keys are kept sorted.
    Object(Map),
}

impl Value {
    /// Returns whether arrays and objects are nested more than `levels` deep.
    pub fn is_deeper_than(&self, levels: usize) -> bool {
        let exceeds = |inner: &Value| inner.is_deeper_than(levels - 1);
        match self {
            Value::Array(items) => levels == 0 || items.iter().any(exceeds),
            Value::Object(map) => levels == 0 || map.iter().any(|(_, value)| exceeds(value)),
            _ => false,
        }
    }

    /// Returns the map if this is an object.
    pub fn as_object(&self) -> Option<&Map> {
        match self {
            Value::Object(map) => Some(map),
            _ => None,
        }
    }

    /// Returns the mutable map if this is an object.
    pub fn as_object_mut(&mut self) -> Option<&mut Map> {
        match self {
            Value::Object(map) => Some(map),
            _ => None,
        }
    }

    /// Returns the items if this is an array.
    pub fn as_array(&self) -> Option<&[Value]> {
        match self {
            Value::Array(items) => Some(items),
            _ => None,
        }
    }

    /// Returns the mutable items if this is an array.
    pub fn as_array_mut(&mut self) -> Option<&mut Vec<Value>> {
        match self {
            Value::Array(items) => Some(items),
            _ => None,
        }
    }

    /// Returns the contents if this is a string.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value if this is a boolean.
    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Value::Bool(value) => Some(*value),
            _ => None,
        }
    }

    /// Returns the value if this is an integer literal that fits in an `i64`.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Value::Number(number) => number.as_i64(),
            _ => None,
        }
    }

    /// Returns whether this is `null`.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Returns the field `key` if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&Value> {
        self.as_object()?.get(key)
    }

    /// Returns the mutable field `key` if this is an object that has it.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Value> {
        self.as_object_mut()?.get_mut(key)
    }

    /// Returns a nested field, as in `value.at(&["metadata", "name"])`.
    pub fn at(&self, path: &[&str]) -> Option<&Value> {
        path.iter().try_fold(self, |value, key| value.get(key))
    }

    /// Returns the OpenAPI type name, as used in Kubernetes messages.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_integer() => "integer",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }
    }

    /// Returns the type name that Go's JSON decoder uses in errors.
    pub fn go_kind(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "bool",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }
    }

    /// Serializes the value as compact JSON.
    pub fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(256);
        write_compact(self, &mut out);
        out
    }
}

impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.to_vec()))
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::String(text.to_owned())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Value::String(text)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Value::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Value::Number(Number::from(value))
    }
}

impl From<Map> for Value {
    fn from(map: Map) -> Self {
        Value::Object(map)
    }
}

impl From<Vec<Value>> for Value {
    fn from(items: Vec<Value>) -> Self {
        Value::Array(items)
    }
}

/// Builds a [`Value`] from literal syntax: `json!({"a": 1, "b": [x, null]})`. Keys are string literals
/// or expressions in parentheses; leaves are anything that converts into a [`Value`].
#[macro_export]
macro_rules! json {
    (null) => { $crate::json::Value::Null };
    ([ $($item:tt),* $(,)? ]) => { $crate::json::Value::Array(vec![ $( $crate::json!($item) ),* ]) };
    ({ $($key:tt : $value:tt),* $(,)? }) => {
        $crate::json::Value::Object($crate::json::Map::from_iter([
            $( (::std::string::String::from($key), $crate::json!($value)) ),*
        ]))
    };
    ($leaf:expr) => { $crate::json::Value::from($leaf) };
}

/// Returns the position of `key` in entries that are sorted by key.
///
/// A scan of a few entries is faster than a binary search, because the lengths alone rule out most of them.
pub(crate) fn position_of<K: AsRef<str>, V>(entries: &[(K, V)], key: &str) -> Option<usize> {
    const MAX_SCANNED: usize = 24;
    if entries.len() > MAX_SCANNED {
        return search(entries, key);
    }
    entries.iter().position(|(candidate, _)| is_same_key(candidate.as_ref().as_bytes(), key.as_bytes()))
}

// Not inlined, so that the scan calls no function and has no registers to save.
#[inline(never)]
fn search<K: AsRef<str>, V>(entries: &[(K, V)], key: &str) -> Option<usize> {
    entries.binary_search_by(|(candidate, _)| compare_keys(candidate.as_ref(), key)).ok()
}

/// Compares like `==`. For a field name, a call to `memcmp` costs more than the comparison.
#[inline(always)]
fn is_same_key(left: &[u8], right: &[u8]) -> bool {
    if left.len() != right.len() {
        return false;
    }
    match right.len() {
        0..4 => left.iter().zip(right).all(|(left, right)| left == right),
        4..8 => has_same_blocks::<4>(left, right),
        8..16 => has_same_blocks::<8>(left, right),
        _ => has_same_blocks::<16>(left, right),
    }
}

/// Compares two texts of the same length, which is at least `N`. The last block overlaps the others.
#[inline(always)]
fn has_same_blocks<const N: usize>(left: &[u8], right: &[u8]) -> bool {
    let mut blocks = left.as_chunks::<N>().0.iter().zip(right.as_chunks::<N>().0);
    left.last_chunk::<N>() == right.last_chunk::<N>() && blocks.all(|(left, right)| left == right)
}

/// Orders keys like [`str::cmp`]. Most keys differ in their first byte, which saves a call to `memcmp`.
#[inline]
pub(crate) fn compare_keys(left: &str, right: &str) -> Ordering {
    left.as_bytes().first().cmp(&right.as_bytes().first()).then_with(|| left.cmp(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_round_trip(input: &str, expect: &str) {
        let value = parse(input.as_bytes()).expect(input);
        assert_eq!(value.to_string(), expect);
        assert_eq!(parse(expect.as_bytes()).expect(expect), value);
    }

    #[test]
    fn keys_differ_in_any_byte() {
        for length in 0..50 {
            let key = vec![b'a'; length];
            assert!(is_same_key(&key, &key));
            assert!(!is_same_key(&key, &vec![b'a'; length + 1]));
            for at in 0..length {
                let mut other = key.clone();
                other[at] = b'b';
                assert!(!is_same_key(&key, &other), "byte {at} of {length}");
            }
        }
    }

    #[test]
    fn pairs_the_fields_of_two_objects() {
        let left = json!({"a": "1", "ab": "2", "c": "3"});
        let right = json!({"": "4", "ab": "5", "d": "6"});
        let left = left.as_object().expect("an object");
        let right = right.as_object().expect("an object");
        let expected = ["", "a", "ab", "c", "d"].map(|key| (key, left.get(key), right.get(key)));
        assert_eq!(left.pair_with(right).collect::<Vec<_>>(), expected);
        assert_eq!(Map::new().pair_with(&Map::new()).count(), 0);
    }

    #[test]
    fn preserves_number_literals() {
        assert_round_trip(
            r#"{"a":1,"b":1.0,"c":1e3,"d":-0,"e":123456789012345678901234567890}"#,
            r#"{"a":1,"b":1.0,"c":1e3,"d":-0,"e":123456789012345678901234567890}"#,
        );
    }

    #[test]
    fn keys_are_sorted_and_the_last_duplicate_wins() {
        assert_round_trip(r#"{ "b" : 1, "a" : 2, "b" : 3 }"#, r#"{"a":2,"b":3}"#);
        let parsed = parse_with_duplicates(br#"{"x":{"b":1,"b":2},"y":[{"c":1,"c":1}]}"#).expect("parses");
        assert_eq!(parsed.duplicates, ["x.b", "y[0].c"]);
        let parsed = parse_with_duplicates(br#"[0,[{"\u0061":{"b":1,"b":2,"b":3}}]]"#).expect("parses");
        assert_eq!(parsed.duplicates, ["[1][0].a.b"]);
        let parsed = parse_with_duplicates(br#"{"":{"a":1,"a":2},"b":{"":1,"":2},"b":1}"#).expect("parses");
        assert_eq!(parsed.duplicates, [".a", "b.", "b"]);
        let fields: Vec<String> = (0..50_000).map(|n| format!("\"a{n}\":1,\"a{n}\":1")).collect();
        let bomb = format!("{{\"{}\":{{{}}}}}", "k".repeat(1 << 20), fields.join(","));
        let parsed = parse_with_duplicates(bomb.as_bytes()).expect("parses");
        let size: usize = parsed.duplicates.iter().map(String::len).sum();
        assert!(size < 1 << 20, "duplicates take {size} bytes");
    }

    #[test]
    fn strings_are_unescaped_and_escaped_again() {
        assert_round_trip(
            r#"["\u0041\n\t\"\\\/","\ud83d\ude00","\u0001","é"]"#,
            "[\"A\\n\\t\\\"\\\\/\",\"😀\",\"\\u0001\",\"é\"]",
        );
        assert_eq!(parse(br#""\ud800""#).expect("a lone surrogate is replaced"), Value::from("\u{fffd}"));
    }

    #[test]
    fn limits_depth() {
        let deep = [b"[".repeat(MAX_DEPTH), b"]".repeat(MAX_DEPTH)].concat();
        assert!(parse(&deep).is_ok());
        let wide = format!("[{}0]", r#"[],{},[1],{"a":1},"#.repeat(MAX_DEPTH));
        assert!(parse(wide.as_bytes()).is_ok(), "siblings add no depth");
        let deeper = b"[".repeat(10_000);
        assert_eq!(parse(&deeper).expect_err("too deep").kind, JsonErrorKind::TooDeep);
    }

    #[test]
    fn reports_offset_of_syntax_errors() {
        for (input, offset) in [
            ("", 0),
            ("{", 1),
            ("[1,]", 3),
            ("{\"a\" 1}", 5),
            ("01", 1),
            ("1 2", 2),
            ("nul", 0),
            ("\"a", 2),
            ("\"\u{1}\"", 1),
            ("[1", 2),
            ("-", 1),
            ("1.", 2),
            ("{\"a\":1,}", 7),
            ("\"\\x\"", 2),
        ] {
            let error = parse(input.as_bytes()).expect_err(input);
            assert_eq!(error.offset, offset, "{input}: {error}");
        }
        assert_eq!(parse(b"\"\xff\"").expect_err("not UTF-8").kind, JsonErrorKind::NotUtf8);
    }
}
