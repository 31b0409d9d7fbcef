//! A depth-limited JSON parser (RFC 8259) for UTF-8 input.

use std::borrow::Cow;

use super::plain::plain_length;
use super::{Key, Map, Number, Value};
use crate::field::{LazyPath, record_path};

/// Maximum nesting depth of arrays and objects. It fits known real-world schemas, which use two levels per nested
/// property, and is safe on a small thread stack. It leaves room above 256 for `managedFields` and for a list.
pub const MAX_DEPTH: usize = 272;

/// Length up to which a literal without an exponent cannot overflow an `f64`.
const SAFE_DIGITS: usize = 300;

/// Extra initial capacity, in bytes, for a string that contains escapes.
const ESCAPE_CAPACITY: usize = 64;

/// A JSON syntax error and its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind} at byte {offset}")]
pub struct JsonError {
    /// The byte offset in the input.
    pub offset: usize,
    pub kind: JsonErrorKind,
}

/// The cause of a [`JsonError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonErrorKind {
    /// The input is truncated.
    #[error("unexpected end of JSON input")]
    UnexpectedEnd,
    /// A character is not valid at this position.
    #[error("unexpected character {0:?}")]
    Unexpected(char),
    /// The input continues after the value.
    #[error("unexpected text after the value")]
    Trailing,
    /// The nesting exceeds [`MAX_DEPTH`].
    #[error("nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// A number overflows an `f64`, so clients could not decode it.
    #[error("a number is out of range")]
    NumberRange,
    /// The input is not valid UTF-8.
    #[error("invalid UTF-8")]
    NotUtf8,
}

/// A parsed value and the paths of its duplicate keys.
#[derive(Debug)]
pub struct Parsed {
    /// The value, in which the last occurrence of each key wins.
    pub value: Value,
    /// Unique paths such as `spec.containers[0].name`, in input order.
    pub duplicates: Vec<String>,
}

/// Parses `input` as exactly one JSON value. If a key repeats, the last occurrence wins.
pub fn parse(input: &[u8]) -> Result<Value, JsonError> {
    Ok(parse_with_duplicates(input)?.value)
}

/// Parses like [`parse`] and also reports duplicate keys, for strict decoding.
pub fn parse_with_duplicates(input: &[u8]) -> Result<Parsed, JsonError> {
    let text = std::str::from_utf8(input)
        .map_err(|error| JsonError { offset: error.valid_up_to(), kind: JsonErrorKind::NotUtf8 })?;
    let mut parser = Parser::new(text, usize::MAX);
    parser.skip_space();
    let value = parser.value(&LazyPath::Root)?;
    parser.skip_space();
    if parser.offset < text.len() {
        return Err(parser.error(JsonErrorKind::Trailing));
    }
    Ok(Parsed { value, duplicates: parser.duplicates })
}

/// Parses the first value in a stream of concatenated JSON. Also returns the number of bytes consumed.
pub fn parse_first(text: &str) -> Result<(Parsed, usize), JsonError> {
    let mut parser = Parser::new(text, usize::MAX);
    parser.skip_space();
    let value = parser.value(&LazyPath::Root)?;
    Ok((Parsed { value, duplicates: parser.duplicates }, parser.offset))
}

/// Parses like [`parse_first`], and subtracts the keys and values from `nodes_left`. Returns `None` if the input is
/// invalid or the count reaches zero.
pub(crate) fn parse_first_within(text: &str, nodes_left: &mut usize) -> Option<(Parsed, usize)> {
    let mut parser = Parser::new(text, *nodes_left);
    parser.skip_space();
    let value = parser.value(&LazyPath::Root);
    *nodes_left = parser.nodes_left;
    Some((Parsed { value: value.ok()?, duplicates: parser.duplicates }, parser.offset))
}

struct Parser<'a> {
    text: &'a str,
    offset: usize,
    depth: usize,
    /// The fields of all open objects. Each object is allocated once, when its size is known.
    fields: Vec<(Key, Value)>,
    duplicates: Vec<String>,
    nodes_left: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, nodes_left: usize) -> Self {
        let fields = Vec::with_capacity(64);
        Parser { text, offset: 0, depth: 0, fields, duplicates: Vec::new(), nodes_left }
    }

    fn count_node(&mut self) -> Result<(), JsonError> {
        self.nodes_left = self.nodes_left.saturating_sub(1);
        if self.nodes_left == 0 { Err(self.unexpected()) } else { Ok(()) }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    fn error(&self, kind: JsonErrorKind) -> JsonError {
        JsonError { offset: self.offset, kind }
    }

    /// Returns the error for the current character or the end of the input.
    #[cold]
    fn unexpected(&self) -> JsonError {
        match self.text.get(self.offset..).and_then(|rest| rest.chars().next()) {
            Some(character) => self.error(JsonErrorKind::Unexpected(character)),
            None => self.error(JsonErrorKind::UnexpectedEnd),
        }
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.offset += 1;
        }
    }

    // Inlined into the loops over fields and items, so that a string costs no call.
    #[inline(always)]
    fn value(&mut self, at: &LazyPath<'_>) -> Result<Value, JsonError> {
        self.count_node()?;
        match self.peek() {
            Some(b'{') => self.object(at),
            Some(b'[') => self.array(at),
            Some(b'"') => self.string().map(|text| Value::String(text.into_owned())),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.word("true", Value::Bool(true)),
            Some(b'f') => self.word("false", Value::Bool(false)),
            Some(b'n') => self.word("null", Value::Null),
            _ => Err(self.unexpected()),
        }
    }

    fn word(&mut self, word: &str, value: Value) -> Result<Value, JsonError> {
        if !self.text[self.offset..].starts_with(word) {
            return Err(self.unexpected());
        }
        self.offset += word.len();
        Ok(value)
    }

    /// Enters an array or an object.
    fn open(&mut self) -> Result<(), JsonError> {
        if self.depth == MAX_DEPTH {
            return Err(self.error(JsonErrorKind::TooDeep));
        }
        self.depth += 1;
        self.offset += 1;
        self.skip_space();
        Ok(())
    }

    /// Leaves an array or an object if `bracket` is next. Returns whether it was.
    fn close(&mut self, bracket: u8) -> bool {
        let is_end = self.peek() == Some(bracket);
        if is_end {
            self.depth -= 1;
            self.offset += 1;
        }
        is_end
    }

    /// Consumes a comma or a colon, and the space after it.
    fn separator(&mut self, separator: u8) -> Result<(), JsonError> {
        if self.peek() != Some(separator) {
            return Err(self.unexpected());
        }
        self.offset += 1;
        self.skip_space();
        Ok(())
    }

    #[inline(never)]
    fn array(&mut self, at: &LazyPath<'_>) -> Result<Value, JsonError> {
        self.open()?;
        let mut items = Vec::new();
        if self.close(b']') {
            return Ok(Value::Array(items));
        }
        loop {
            let item = self.value(&LazyPath::Index(at, items.len()))?;
            items.push(item);
            self.skip_space();
            if self.close(b']') {
                return Ok(Value::Array(items));
            }
            self.separator(b',')?;
        }
    }

    #[inline(never)]
    fn object(&mut self, at: &LazyPath<'_>) -> Result<Value, JsonError> {
        self.open()?;
        if self.close(b'}') {
            return Ok(Value::Object(Map::new()));
        }
        let start = self.fields.len();
        loop {
            if self.peek() != Some(b'"') {
                return Err(self.unexpected());
            }
            self.count_node()?;
            let key = self.string()?;
            self.skip_space();
            self.separator(b':')?;
            let value = self.value(&LazyPath::Field(at, &key))?;
            self.fields.push((Key::new(&*key), value));
            self.skip_space();
            if self.close(b'}') {
                return Ok(Value::Object(self.finish_object(start, at)));
            }
            self.separator(b',')?;
        }
    }

    fn finish_object(&mut self, start: usize, at: &LazyPath<'_>) -> Map {
        let mut found = Vec::new();
        let map = Map::from_unsorted(self.fields.split_off(start), |key| found.push(key.to_owned()));
        found.dedup();
        for key in &found {
            record_path(&mut self.duplicates, || LazyPath::Field(at, key).to_string());
        }
        map
    }

    fn digits(&mut self) -> Result<(), JsonError> {
        if !matches!(self.peek(), Some(b'0'..=b'9')) {
            return Err(self.unexpected());
        }
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.offset += 1;
        }
        Ok(())
    }

    fn number(&mut self) -> Result<Value, JsonError> {
        let start = self.offset;
        if self.peek() == Some(b'-') {
            self.offset += 1;
        }
        if self.peek() == Some(b'0') {
            self.offset += 1;
            if matches!(self.peek(), Some(b'0'..=b'9')) {
                return Err(self.unexpected());
            }
        } else {
            self.digits()?;
        }
        if self.peek() == Some(b'.') {
            self.offset += 1;
            self.digits()?;
        }
        let mut large = self.offset - start > SAFE_DIGITS;
        if matches!(self.peek(), Some(b'e' | b'E')) {
            large = true;
            self.offset += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.offset += 1;
            }
            self.digits()?;
        }
        let number = Number::from_grammar(&self.text[start..self.offset]);
        if large && number.as_f64().is_infinite() {
            return Err(JsonError { offset: start, kind: JsonErrorKind::NumberRange });
        }
        Ok(Value::Number(number))
    }

    #[inline(always)]
    fn string(&mut self) -> Result<Cow<'a, str>, JsonError> {
        self.offset += 1;
        let start = self.offset;
        self.skip_plain();
        if self.peek() == Some(b'"') {
            let text = &self.text[start..self.offset];
            self.offset += 1;
            return Ok(Cow::Borrowed(text));
        }
        self.escaped_string(start).map(Cow::Owned)
    }

    /// Parses the rest of a string whose contents begin at `start`, from its first special byte.
    #[inline(never)]
    fn escaped_string(&mut self, start: usize) -> Result<String, JsonError> {
        // A string with one escape usually has more, so reserve extra capacity.
        let plain = &self.text[start..self.offset];
        let mut text = String::with_capacity(2 * plain.len() + ESCAPE_CAPACITY);
        text.push_str(plain);
        loop {
            match self.peek() {
                Some(b'"') => {
                    self.offset += 1;
                    return Ok(text);
                }
                Some(b'\\') => {
                    self.offset += 1;
                    text.push(self.escape()?);
                }
                _ => return Err(self.unexpected()),
            }
            let start = self.offset;
            self.skip_plain();
            text.push_str(&self.text[start..self.offset]);
        }
    }

    /// Advances to the next quote, backslash or control character.
    #[inline(always)]
    fn skip_plain(&mut self) {
        self.offset += plain_length(&self.text.as_bytes()[self.offset..]);
    }

    fn escape(&mut self) -> Result<char, JsonError> {
        let character = match self.peek() {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => {
                self.offset += 1;
                return self.unicode_escape();
            }
            _ => return Err(self.unexpected()),
        };
        self.offset += 1;
        Ok(character)
    }

    /// Parses the digits of a `\u` escape, combining surrogate pairs. An unpaired surrogate becomes U+FFFD, as in Go.
    fn unicode_escape(&mut self) -> Result<char, JsonError> {
        let first = self.hex4()?;
        if (0xd800..0xdc00).contains(&first) && self.text[self.offset..].starts_with("\\u") {
            let checkpoint = self.offset;
            self.offset += 2;
            let second = self.hex4()?;
            if (0xdc00..0xe000).contains(&second) {
                let code = 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00);
                return Ok(char::from_u32(code).unwrap_or('\u{fffd}'));
            }
            self.offset = checkpoint;
        }
        Ok(char::from_u32(first).unwrap_or('\u{fffd}'))
    }

    fn hex4(&mut self) -> Result<u32, JsonError> {
        let mut code = 0;
        for _ in 0..4 {
            let digit = self.peek().and_then(|byte| char::from(byte).to_digit(16));
            code = code * 16 + digit.ok_or_else(|| self.unexpected())?;
            self.offset += 1;
        }
        Ok(code)
    }
}
