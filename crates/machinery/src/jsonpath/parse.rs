//! The JSONPath parser. Filters cannot be nested, which limits recursion to one level.

use super::{Comparison, Filter, JsonPathError, MAX_LENGTH, MAX_STEPS, Operand, Step};
use crate::json::{Number, Value};

/// An error message for the parser's current offset.
type Problem = &'static str;

pub(super) fn steps(text: &str) -> Result<Vec<Step>, JsonPathError> {
    let mut parser = Parser { text, offset: 0 };
    let result = if text.len() > MAX_LENGTH { Err("path is too long") } else { parser.expression() };
    result.map_err(|problem| JsonPathError { text: text.to_owned(), offset: parser.offset, problem })
}

struct Parser<'a> {
    text: &'a str,
    offset: usize,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    fn eat(&mut self, token: &str) -> bool {
        let found = self.rest().starts_with(token);
        if found {
            self.offset += token.len();
        }
        found
    }

    fn expect(&mut self, token: &str, problem: Problem) -> Result<(), Problem> {
        if self.eat(token) { Ok(()) } else { Err(problem) }
    }

    fn skip_space(&mut self) {
        while self.eat(" ") {}
    }

    fn expression(&mut self) -> Result<Vec<Step>, Problem> {
        let braced = self.eat("{");
        let _ = self.eat("$");
        let steps = self.path(true)?;
        if steps.is_empty() {
            return Err("expected '.' or '['");
        }
        if braced {
            self.expect("}", "expected '}'")?;
        }
        if self.offset < self.text.len() {
            return Err("unexpected character");
        }
        Ok(steps)
    }

    /// Parses as many steps as possible.
    fn path(&mut self, allow_filters: bool) -> Result<Vec<Step>, Problem> {
        let mut steps = Vec::new();
        loop {
            if self.eat(".") {
                steps.push(if self.eat("*") { Step::Wildcard } else { Step::Field(self.name()?) });
            } else if self.eat("[") {
                steps.push(self.bracket(allow_filters)?);
                self.expect("]", "expected ']'")?;
            } else {
                return Ok(steps);
            }
            if steps.len() > MAX_STEPS {
                return Err("too many steps");
            }
        }
    }

    /// Parses the field name after a dot. A backslash escapes the next character.
    fn name(&mut self) -> Result<String, Problem> {
        let mut name = String::new();
        let mut characters = self.rest().char_indices();
        let mut length = self.rest().len();
        while let Some((index, character)) = characters.next() {
            match character {
                '\\' => name.push(characters.next().ok_or("expected a character after the backslash")?.1),
                '.' | '[' | ']' | '{' | '}' | '(' | ')' | '=' | '!' | '<' | '>' | ' ' | '\'' | '"' | '?' | '@'
                | ',' => {
                    length = index;
                    break;
                }
                plain => name.push(plain),
            }
        }
        if name.is_empty() {
            return Err("expected a field name");
        }
        self.offset += length;
        Ok(name)
    }

    fn bracket(&mut self, allow_filters: bool) -> Result<Step, Problem> {
        match self.peek() {
            Some(b'*') => {
                self.offset += 1;
                Ok(Step::Wildcard)
            }
            Some(b'\'' | b'"') => self.quoted().map(Step::Field),
            Some(b'?') if allow_filters => {
                self.offset += 1;
                self.filter().map(Step::Filter)
            }
            Some(b'?') => Err("nested filters are not supported"),
            Some(b'-' | b':' | b'0'..=b'9') => {
                let from = self.integer()?;
                if self.eat(":") {
                    return Ok(Step::Slice(from, self.integer()?));
                }
                from.map(Step::Index).ok_or("expected an index")
            }
            _ => Err("expected an index, a quoted name, '*' or a filter"),
        }
    }

    fn integer(&mut self) -> Result<Option<i64>, Problem> {
        let rest = self.rest();
        let digits = rest.strip_prefix('-').unwrap_or(rest);
        let end = digits.find(|character: char| !character.is_ascii_digit()).unwrap_or(digits.len());
        let length = rest.len() - digits.len() + end;
        if length == 0 {
            return Ok(None);
        }
        let number = rest[..length].parse().map_err(|_| "index must be a 64-bit integer")?;
        self.offset += length;
        Ok(Some(number))
    }

    /// Parses a single- or double-quoted string. A backslash escapes the next character.
    fn quoted(&mut self) -> Result<String, Problem> {
        let mut characters = self.rest().char_indices();
        let quote = characters.next().map(|(_, quote)| quote);
        let mut text = String::new();
        while let Some((index, character)) = characters.next() {
            if Some(character) == quote {
                self.offset += index + 1;
                return Ok(text);
            }
            match character {
                '\\' => text.extend(characters.next().map(|(_, character)| character)),
                plain => text.push(plain),
            }
        }
        self.offset = self.text.len();
        Err("missing closing quote")
    }

    fn filter(&mut self) -> Result<Filter, Problem> {
        self.expect("(", "expected '(' to open the filter")?;
        self.skip_space();
        self.expect("@", "expected '@' at the start of the filter")?;
        let left = self.path(false)?;
        self.skip_space();
        let comparisons = [
            ("==", Comparison::Equal),
            ("!=", Comparison::NotEqual),
            ("<=", Comparison::LessOrEqual),
            (">=", Comparison::GreaterOrEqual),
            ("<", Comparison::Less),
            (">", Comparison::Greater),
        ];
        let mut test = None;
        if let Some((_, comparison)) = comparisons.into_iter().find(|(token, _)| self.eat(token)) {
            self.skip_space();
            test = Some((comparison, self.operand()?));
            self.skip_space();
        }
        self.expect(")", "expected ')' to close the filter")?;
        Ok(Filter { left, test })
    }

    fn operand(&mut self) -> Result<Operand, Problem> {
        if matches!(self.peek(), Some(b'\'' | b'"')) {
            return Ok(Operand::Literal(Value::String(self.quoted()?)));
        }
        if self.eat("@") {
            return Ok(Operand::Path(self.path(false)?));
        }
        let rest = self.rest();
        let end = rest.find([')', ' ']).unwrap_or(rest.len());
        let literal = match &rest[..end] {
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            number => Number::parse(number).map(Value::Number).ok_or("expected a quoted string or a number")?,
        };
        self.offset += end;
        Ok(Operand::Literal(literal))
    }
}
