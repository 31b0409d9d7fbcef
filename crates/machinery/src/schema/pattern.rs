//! The `pattern` keyword, in the syntax of Go's `regexp` package (RE2).
//!
//! Patterns are rewritten for the `regex` crate. In Go, `\d`, `\w`, `\s` and `\b` are ASCII-only, and brackets and `&&`
//! are literals inside a character class. Matching takes linear time. A compiled pattern can be large, so it is built
//! on first use.

use std::sync::OnceLock;

use regex::{Regex, RegexBuilder};

/// Size limit of a compiled pattern. The Kubernetes name patterns need a few dozen kilobytes.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Size limit of the lazy DFA cache, per thread.
const MAX_CACHE_BYTES: usize = 256 << 10;

/// Maximum nesting depth of groups.
const MAX_NESTING: u32 = 100;

/// A validated, lazily compiled regular expression.
#[derive(Clone, Debug)]
pub struct Pattern {
    source: Box<str>,
    compiled: OnceLock<Option<Box<Regex>>>,
}

impl Pattern {
    /// Validates a pattern.
    ///
    /// # Errors
    /// Returns the compile error, with Go's message where there is an equivalent.
    pub fn new(source: &str) -> Result<Self, String> {
        compile(source)?;
        Ok(Pattern { source: source.into(), compiled: OnceLock::new() })
    }

    /// Returns the original pattern.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Returns whether the pattern matches anywhere in `text`.
    pub fn is_match(&self, text: &str) -> bool {
        let compiled = self.compiled.get_or_init(|| compile(&self.source).ok().map(Box::new));
        compiled.as_ref().is_some_and(|regex| regex.is_match(text))
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Pattern {}

impl std::hash::Hash for Pattern {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.source.hash(state);
    }
}

fn compile(source: &str) -> Result<Regex, String> {
    RegexBuilder::new(&from_go(source))
        .size_limit(MAX_COMPILED_BYTES)
        .dfa_size_limit(MAX_CACHE_BYTES)
        .nest_limit(MAX_NESTING)
        .build()
        .map_err(|error| error_message(source, &error))
}

/// Translates common errors to Go's messages. Other errors keep the message of the `regex` crate.
fn error_message(source: &str, error: &regex::Error) -> String {
    match error {
        regex::Error::CompiledTooBig(limit) => {
            format!("the compiled pattern exceeds {limit} bytes; use smaller or fewer nested repetitions")
        }
        regex::Error::Syntax(text) if text.contains("unclosed group") => {
            format!("error parsing regexp: missing closing ): `{source}`")
        }
        regex::Error::Syntax(text) if text.contains("unopened group") => {
            format!("error parsing regexp: unexpected ): `{source}`")
        }
        regex::Error::Syntax(text) if text.contains("unclosed character class") => {
            let from = source.find('[').unwrap_or(0);
            format!("error parsing regexp: missing closing ]: `{}`", &source[from..])
        }
        regex::Error::Syntax(text) if text.contains("repetition operator missing expression") => {
            let from = source.find(['*', '+', '?']).unwrap_or(0);
            let operator: String = source[from..].chars().take(1).collect();
            format!("error parsing regexp: missing argument to repetition operator: `{operator}`")
        }
        regex::Error::Syntax(text) if text.contains("look-around") => {
            let around = ["(?=", "(?!", "(?<=", "(?<!"].into_iter().find(|around| source.contains(around));
            let construct: String = around.unwrap_or("(?").chars().take(3).collect();
            format!("error parsing regexp: invalid or unsupported Perl syntax: `{construct}`")
        }
        regex::Error::Syntax(text) => {
            let last = text.lines().last().unwrap_or(text);
            format!("error parsing regexp: {}", last.trim_start_matches("error: "))
        }
        other => format!("error parsing regexp: {other}"),
    }
}

/// Rewrites the constructs that Go and the `regex` crate interpret differently.
fn from_go(source: &str) -> String {
    let mut out = String::with_capacity(source.len() + 8);
    let mut characters = source.chars().peekable();
    let mut in_class = false;
    // A `]` directly after `[` or `[^` is a literal.
    let mut class_opened = false;
    while let Some(character) = characters.next() {
        let at_class_start = std::mem::take(&mut class_opened);
        match character {
            '\\' => match characters.next() {
                Some(escaped) => push_escape(escaped, in_class, &mut characters, &mut out),
                None => out.push('\\'),
            },
            '[' if !in_class => {
                in_class = true;
                class_opened = true;
                out.push('[');
                if characters.next_if_eq(&'^').is_some() {
                    out.push('^');
                }
            }
            '[' if characters.peek() == Some(&':') => out.push('['),
            ']' if in_class && at_class_start => out.push_str("\\]"),
            ']' if in_class && out.ends_with(':') && out.rfind("[:").is_some_and(|from| from + 2 < out.len()) => {
                out.push(']');
            }
            ']' if in_class => {
                in_class = false;
                out.push(']');
            }
            '[' | '&' | '~' if in_class => out.extend(['\\', character]),
            other => out.push(other),
        }
    }
    out
}

fn push_escape(escaped: char, in_class: bool, rest: &mut std::iter::Peekable<std::str::Chars<'_>>, out: &mut String) {
    match (escaped, in_class) {
        ('d', false) => out.push_str("[0-9]"),
        ('d', true) => out.push_str("0-9"),
        ('D', false) => out.push_str("[^0-9]"),
        ('D', true) => out.push_str("[^0-9]"),
        ('w', false) => out.push_str("[0-9A-Za-z_]"),
        ('w', true) => out.push_str("0-9A-Za-z_"),
        ('W', _) => out.push_str("[^0-9A-Za-z_]"),
        ('s', false) => out.push_str("[\\t\\n\\x0C\\r ]"),
        ('s', true) => out.push_str("\\t\\n\\x0C\\r "),
        ('S', _) => out.push_str("[^\\t\\n\\x0C\\r ]"),
        ('b', false) => out.push_str("(?-u:\\b)"),
        ('B', false) => out.push_str("(?-u:\\B)"),
        ('Q', false) => push_quoted(rest, out),
        (other, _) => out.extend(['\\', other]),
    }
}

/// Translates `\Q…\E`, whose content is literal.
fn push_quoted(rest: &mut std::iter::Peekable<std::str::Chars<'_>>, out: &mut String) {
    let mut quoted = String::new();
    while let Some(character) = rest.next() {
        if character == '\\' && rest.next_if_eq(&'E').is_some() {
            break;
        }
        quoted.push(character);
    }
    out.push_str(&regex::escape(&quoted));
}
