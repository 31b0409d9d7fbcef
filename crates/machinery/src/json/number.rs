//! JSON numbers that preserve their literals.

/// A JSON number literal. Equality compares the text. Use [`Number::as_f64`] or [`Number::as_i64`] to compare values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Number {
    text: Box<str>,
}

impl Number {
    /// Wraps a literal that the parser has already validated.
    pub(super) fn from_grammar(text: &str) -> Self {
        Number { text: text.into() }
    }

    /// Parses a JSON number literal.
    pub fn parse(text: &str) -> Option<Self> {
        match super::parse(text.as_bytes()) {
            Ok(super::Value::Number(number)) if number.as_str() == text => Some(number),
            _ => None,
        }
    }

    /// Converts a float. Returns `None` for NaN and infinities, which JSON cannot represent.
    pub fn from_f64(value: f64) -> Option<Self> {
        value.is_finite().then(|| Number { text: format!("{value:?}").into() })
    }

    /// Returns the original literal.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the literal has no fraction or exponent.
    pub fn is_integer(&self) -> bool {
        !self.text.contains(['.', 'e', 'E'])
    }

    /// Returns the value if the literal is an integer that fits in an `i64`.
    pub fn as_i64(&self) -> Option<i64> {
        self.text.parse().ok()
    }

    /// Returns the nearest float.
    pub fn as_f64(&self) -> f64 {
        self.text.parse().unwrap_or(f64::NAN)
    }
}

impl From<i64> for Number {
    fn from(value: i64) -> Self {
        Number { text: value.to_string().into() }
    }
}

impl From<u64> for Number {
    fn from(value: u64) -> Self {
        Number { text: value.to_string().into() }
    }
}

impl std::fmt::Display for Number {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}
