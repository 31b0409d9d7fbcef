//! Reproduces the errors of Go's JSON decoder, which some validation messages quote.

/// Maximum nesting depth. It is low because the scanner is recursive.
const MAX_DEPTH: usize = 200;

/// Returns Go's error for unmarshaling `text` into a map, or `None` if that succeeds.
pub(crate) fn unmarshal_error(text: &[u8]) -> Option<String> {
    let mut scanner = Scanner { text, offset: 0 };
    if let Err(message) = scanner.document() {
        return Some(message);
    }
    let first = text.iter().find(|byte| !byte.is_ascii_whitespace())?;
    let found = match first {
        b'{' | b'n' => return None,
        b'[' => "array",
        b'"' => "string",
        b't' | b'f' => "bool",
        _ => "number",
    };
    Some(format!("json: cannot unmarshal {found} into Go value of type map[string]interface {{}}"))
}

struct Scanner<'a> {
    text: &'a [u8],
    offset: usize,
}

type Scan = Result<(), String>;

impl Scanner<'_> {
    fn document(&mut self) -> Scan {
        self.value(0)?;
        self.skip_whitespace();
        match self.peek() {
            None => Ok(()),
            Some(byte) => Err(invalid(byte, "after top-level value")),
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.offset).copied()
    }

    fn skip_whitespace(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\r' | b'\n')) {
            self.offset += 1;
        }
    }

    fn next(&mut self) -> Result<u8, String> {
        let byte = self.peek().ok_or_else(|| "unexpected end of JSON input".to_owned())?;
        self.offset += 1;
        Ok(byte)
    }

    fn value(&mut self, depth: usize) -> Scan {
        if depth > MAX_DEPTH {
            return Err("exceeded max depth".to_owned());
        }
        self.skip_whitespace();
        match self.next()? {
            b'{' => self.object(depth),
            b'[' => self.array(depth),
            b'"' => self.string(),
            b'n' => self.literal("null"),
            b't' => self.literal("true"),
            b'f' => self.literal("false"),
            byte @ (b'-' | b'0'..=b'9') => self.number(byte),
            other => Err(invalid(other, "looking for beginning of value")),
        }
    }

    fn literal(&mut self, word: &str) -> Scan {
        for expected in word.bytes().skip(1) {
            let byte = self.next()?;
            if byte != expected {
                return Err(invalid(byte, &format!("in literal {word} (expecting '{}')", char::from(expected))));
            }
        }
        Ok(())
    }

    fn string(&mut self) -> Scan {
        loop {
            match self.next()? {
                b'"' => return Ok(()),
                b'\\' => match self.next()? {
                    b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => {}
                    b'u' => {
                        for _ in 0..4 {
                            let byte = self.next()?;
                            if !byte.is_ascii_hexdigit() {
                                return Err(invalid(byte, "in \\u hexadecimal character escape"));
                            }
                        }
                    }
                    other => return Err(invalid(other, "in string escape code")),
                },
                control if control < 0x20 => return Err(invalid(control, "in string literal")),
                _ => {}
            }
        }
    }

    fn digits(&mut self) -> usize {
        let start = self.offset;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.offset += 1;
        }
        self.offset - start
    }

    fn require_digits(&mut self, context: &str) -> Scan {
        if self.digits() > 0 {
            return Ok(());
        }
        let byte = self.next()?;
        Err(invalid(byte, context))
    }

    fn number(&mut self, first: u8) -> Scan {
        let lead = if first == b'-' { self.next()? } else { first };
        match lead {
            b'0' => {}
            b'1'..=b'9' => {
                self.digits();
            }
            other => return Err(invalid(other, "in numeric literal")),
        }
        if self.peek() == Some(b'.') {
            self.offset += 1;
            self.require_digits("after decimal point in numeric literal")?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.offset += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.offset += 1;
            }
            self.require_digits("in exponent of numeric literal")?;
        }
        Ok(())
    }

    fn array(&mut self, depth: usize) -> Scan {
        self.skip_whitespace();
        if self.peek() == Some(b']') {
            self.offset += 1;
            return Ok(());
        }
        loop {
            self.value(depth + 1)?;
            self.skip_whitespace();
            match self.next()? {
                b']' => return Ok(()),
                b',' => {}
                other => return Err(invalid(other, "after array element")),
            }
        }
    }

    fn object(&mut self, depth: usize) -> Scan {
        self.skip_whitespace();
        if self.peek() == Some(b'}') {
            self.offset += 1;
            return Ok(());
        }
        loop {
            self.skip_whitespace();
            match self.next()? {
                b'"' => self.string()?,
                other => return Err(invalid(other, "looking for beginning of object key string")),
            }
            self.skip_whitespace();
            match self.next()? {
                b':' => {}
                other => return Err(invalid(other, "after object key")),
            }
            self.value(depth + 1)?;
            self.skip_whitespace();
            match self.next()? {
                b'}' => return Ok(()),
                b',' => {}
                other => return Err(invalid(other, "after object key:value pair")),
            }
        }
    }
}

fn invalid(byte: u8, context: &str) -> String {
    let quoted = match byte {
        b'\'' => "'\\''".to_owned(),
        b'"' => "'\"'".to_owned(),
        _ => format!("{:?}", char::from(byte)),
    };
    format!("invalid character {quoted} {context}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_match_go() {
        for (text, expect) in [
            ("", "unexpected end of JSON input"),
            ("{", "unexpected end of JSON input"),
            ("notjson", "invalid character 'o' in literal null (expecting 'u')"),
            ("x", "invalid character 'x' looking for beginning of value"),
            ("{}x", "invalid character 'x' after top-level value"),
            ("{a}", "invalid character 'a' looking for beginning of object key string"),
            (r#"{"a"1}"#, "invalid character '1' after object key"),
            (r#"{"a":[1 2]}"#, "invalid character '2' after array element"),
            (r#"{"a":1 "b"}"#, "invalid character '\"' after object key:value pair"),
            ("[1.x]", "invalid character 'x' after decimal point in numeric literal"),
            ("[-x]", "invalid character 'x' in numeric literal"),
            (r#""\q""#, "invalid character 'q' in string escape code"),
            ("[]", "json: cannot unmarshal array into Go value of type map[string]interface {}"),
            ("1.5e3", "json: cannot unmarshal number into Go value of type map[string]interface {}"),
        ] {
            assert_eq!(unmarshal_error(text.as_bytes()).as_deref(), Some(expect), "{text}");
        }
        assert_eq!(unmarshal_error(br#" {"a": [1, -0.5e+3, true, null, {"b": "\u00e9\n"}, [], {}]} "#), None);
        assert_eq!(unmarshal_error(b"null"), None, "Go leaves the map nil");
        assert!(
            unmarshal_error(&b"[".repeat(1_000_000)).is_some(),
            "deep nesting is rejected without a stack overflow"
        );
    }
}
