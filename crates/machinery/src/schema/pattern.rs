//! The `pattern` keyword, in the syntax of Go's `regexp` package (RE2).
//!
//! Patterns are rewritten for the `regex` crate. In Go, `\d`, `\w`, `\s` and `\b` are ASCII-only, brackets and `&&`
//! are literals inside a character class, and so is a brace that starts no repetition. Matching takes linear time. A
//! compiled pattern can be large, so it is built on first use.

use std::str::Chars;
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
        self.regex().is_some_and(|regex| regex.is_match(text))
    }

    /// Returns the byte ranges of the non-overlapping matches in `text`. Each step may scan the rest of `text`.
    pub fn find_all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = std::ops::Range<usize>> + 'a {
        self.regex().into_iter().flat_map(move |regex| regex.find_iter(text)).map(|found| found.range())
    }

    fn regex(&self) -> Option<&Regex> {
        self.compiled.get_or_init(|| compile(&self.source).ok().map(Box::new)).as_deref()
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
    let mut rest = source.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' => drop(push_escape(&mut rest, false, &mut out)),
            '[' => push_class(&mut rest, &mut out),
            '{' if !starts_with_bounds(rest.as_str()) => out.push_str("\\{"),
            other => out.push(other),
        }
    }
    out
}

/// Returns whether `text` continues a `{` as a repetition: `2}`, `2,}` or `2,3}`. Any other brace is a literal.
fn starts_with_bounds(text: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let rest = text.trim_start_matches(is_digit);
    text.starts_with(is_digit) && rest.strip_prefix(',').unwrap_or(rest).trim_start_matches(is_digit).starts_with('}')
}

/// Translates a character class after its `[`. A `-` is a literal unless it joins two single characters.
fn push_class(rest: &mut Chars<'_>, out: &mut String) {
    out.push('[');
    if rest.as_str().starts_with('^') {
        out.extend(rest.next());
    }
    // A `]` directly after `[` or `[^` is a literal.
    let mut is_first = true;
    while !rest.as_str().is_empty() && (std::mem::take(&mut is_first) || !rest.as_str().starts_with(']')) {
        let text = rest.as_str();
        let name =
            text.strip_prefix("[:").map(|name| name.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '^'));
        if let Some(after) = name.and_then(|after| after.strip_prefix(":]")) {
            out.push_str(&text[..text.len() - after.len()]);
            *rest = after.chars();
        } else if push_member(rest, out) && rest.as_str().strip_prefix('-').is_some_and(|end| !end.starts_with(']')) {
            out.extend(rest.next());
            push_member(rest, out);
        }
    }
    out.extend(rest.next());
}

/// Translates one member of a class. Returns whether it is a single character.
fn push_member(rest: &mut Chars<'_>, out: &mut String) -> bool {
    match rest.next() {
        Some('\\') => return push_escape(rest, true, out),
        Some(special @ ('[' | ']' | '&' | '~' | '-' | '^' | ':')) => out.extend(['\\', special]),
        other => out.extend(other),
    }
    true
}

/// Translates an escape after its backslash. Returns whether it stands for a single character.
fn push_escape(rest: &mut Chars<'_>, in_class: bool, out: &mut String) -> bool {
    let text = rest.as_str();
    let octal = text.bytes().take(3).take_while(|digit| (b'0'..=b'7').contains(digit)).count();
    let Some(escaped) = rest.next() else {
        out.push('\\');
        return false;
    };
    match (escaped, in_class) {
        ('d', _) => out.push_str("[0-9]"),
        ('D', _) => out.push_str("[^0-9]"),
        ('w', _) => out.push_str("[0-9A-Za-z_]"),
        ('W', _) => out.push_str("[^0-9A-Za-z_]"),
        ('s', _) => out.push_str("[\\t\\n\\x0C\\r ]"),
        ('S', _) => out.push_str("[^\\t\\n\\x0C\\r ]"),
        ('b', false) => out.push_str("(?-u:\\b)"),
        ('B', false) => out.push_str("(?-u:\\B)"),
        ('Q', false) => {
            let (quoted, after) = rest.as_str().split_once("\\E").unwrap_or((rest.as_str(), ""));
            out.push_str(&regex::escape(quoted));
            *rest = after.chars();
        }
        ('<' | '>', _) => out.push(escaped),
        ('0'..='7', _) if escaped == '0' || octal > 1 => {
            let code = text.bytes().take(octal).fold(0, |code, digit| code * 8 + u32::from(digit - b'0'));
            out.push_str(&format!("\\x{{{code:x}}}"));
            *rest = text[octal..].chars();
        }
        ('p' | 'P' | 'x' | 'u' | 'U', _) if rest.as_str().starts_with('{') => {
            let (name, after) = text.split_at(text.find('}').map_or(text.len(), |end| end + 1));
            out.extend(["\\", &name.replacen("p{^", "P{", 1)]);
            *rest = after.chars();
        }
        ('p' | 'P', _) => out.extend(['\\', escaped].into_iter().chain(rest.next())),
        ('x', _) => out.extend(['\\', escaped].into_iter().chain(rest.take(2))),
        (other, _) => out.extend(['\\', other]),
    }
    !"dDwWsSpP".contains(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_the_same_as_in_go() {
        let cases = [
            (r"^[\w-.]+$", "a-.", "a/"),
            (r"^[\d-z]+$", "1-z", "a"),
            (r"^[+--]+$", "+,-", "."),
            (r"^[a-c--]+$", "b-", "d"),
            (r"^[]^[&&]+$", "]^[&", "a"),
            (r"^[[:alpha:]][_:]$", "a:", "1:"),
            (r"^[^\x00-\x{1f}\pN]$", "a", "1"),
            (r"^{a}b{,2}c{2}d{1,}$", "{a}b{,2}ccd", "{a}bbccd"),
            (r"^\<\101\0\>$", "<A\0>", "A\0"),
            (r"^\p{^Greek}\Q.\E$", "a.", "α."),
        ];
        for (source, matching, other) in cases {
            let pattern = Pattern::new(source).expect(source);
            assert!(pattern.is_match(matching) && !pattern.is_match(other), "{source}");
        }
        for source in ["[a", "[]", "[a-", "[z-a]", r"\1", "a\\"] {
            assert!(Pattern::new(source).is_err(), "{source}");
        }
    }
}
