//! Decides which paths of an Ingress can reach the host.
//!
//! Controllers paste a path into their configuration, and their older versions do not escape it:
//!
//! | Controller | Form | Characters that would end it |
//! |---|---|---|
//! | ingress-nginx | `location PATH {` | White space, `;`, `{` and `}` |
//! | ingress-nginx | `location ~* "^PATH" {` and `rewrite "(?i)PATH" …;` | `"`, and a last `\` |
//! | Traefik | ``PathRegexp(`PATH`)`` | A backtick |
//!
//! nginx also refuses its whole configuration for one invalid expression, which would stop the changes of all clusters.
//! So a pattern must have a small syntax in which everything is valid for PCRE.

use std::iter::Peekable;
use std::str::Chars;

/// The limit for a pattern. It also keeps groups below the depth that PCRE allows.
pub(super) const MAX_LENGTH: usize = 256;
/// The punctuation that means the same in a plain path and in a pattern, or matches itself there.
const PLAIN: &str = "/._~%-";
/// The further punctuation that is literal in a pattern.
const LITERAL: &str = "!&,:=@";
/// The characters that can follow a backslash. nginx itself would replace `\n`, `\r`, `\t` and `\\`.
const ESCAPED: &str = "dDsSwW$()*+-./?[]^_|";

/// The form of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathForm {
    Plain,
    /// A regular expression that cannot change a controller's configuration.
    Pattern,
    Unsafe,
}

impl PathForm {
    pub(super) fn of(path: &str) -> Self {
        if path.chars().all(is_plain) {
            return PathForm::Plain;
        }
        // nginx reads a first `=`, `~` or `@` as the kind of the location.
        if path.starts_with('/') && path.len() <= MAX_LENGTH && is_pattern(path) {
            return PathForm::Pattern;
        }
        PathForm::Unsafe
    }
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || PLAIN.contains(character)
}

fn is_pattern(path: &str) -> bool {
    let mut rest = path.chars().peekable();
    let mut depth = 0_usize;
    // Whether the previous item can have a quantifier.
    let mut is_repeatable = false;
    while let Some(character) = rest.next() {
        is_repeatable = match character {
            '*' | '+' | '?' if is_repeatable => {
                // The quantifier can be lazy.
                rest.next_if_eq(&'?');
                false
            }
            '(' => {
                // A group can only be non-capturing or a lookahead. Other forms set options or call other groups.
                if rest.next_if_eq(&'?').is_some() && !matches!(rest.next(), Some(':' | '=' | '!')) {
                    return false;
                }
                depth += 1;
                false
            }
            ')' if depth > 0 => {
                depth -= 1;
                true
            }
            '|' | '^' | '$' => false,
            '[' if skip_class(&mut rest) => true,
            '\\' if rest.next().is_some_and(|escaped| ESCAPED.contains(escaped)) => true,
            _ if is_plain(character) || LITERAL.contains(character) => true,
            _ => return false,
        };
    }
    depth == 0
}

/// Consumes a class such as `[^/]` or `[a-z0-9_-]` after its first bracket, and returns whether it is valid.
fn skip_class(rest: &mut Peekable<Chars<'_>>) -> bool {
    let starts_with_dot = rest.peek() == Some(&'.');
    rest.next_if_eq(&'^');
    let mut items = 0;
    while let Some(character) = rest.next() {
        let is_valid = match character {
            ']' => return items > 0,
            // Between two items, a hyphen would form a range.
            '-' => items == 0 || rest.peek() == Some(&']'),
            '\\' => matches!(rest.next(), Some('d' | 'w' | '-' | '/' | '.')),
            _ if character.is_ascii_alphanumeric() && rest.next_if_eq(&'-').is_some() => {
                rest.peek() == Some(&']')
                    || rest.next().is_some_and(|end| end.is_ascii_alphanumeric() && character <= end)
            }
            _ => is_plain(character) || "+?".contains(character),
        };
        items += 1;
        // PCRE rejects `[.a.]` as a collating element of POSIX.
        let may_end_with_dot = matches!(character, '.' | '\\') && rest.peek() == Some(&']');
        if !is_valid || (starts_with_dot && items > 1 && may_end_with_dot) {
            return false;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_usual_patterns() {
        assert_eq!(PathForm::of("/.well-known/acme-challenge/a_B-9"), PathForm::Plain);
        let patterns = r"/api(/|$)(.*) /(.+?)\.js$ /v[0-9]+/?(.*) /users/[^/]+ /[a-z0-9_-]* /[a-] /[-a] /[.] /[\w\-.]+
                         /((?!api).*) /(?:a|b)/\d+ /* /a:b@c";
        for path in patterns.split_whitespace() {
            assert_eq!(PathForm::of(path), PathForm::Pattern, "{path}");
        }
    }

    #[test]
    fn rejects_what_could_leave_its_place_in_a_configuration() {
        for character in "\"'`;{}#<> \t\r\n\0ä".chars() {
            for path in [format!("/a{character}"), format!("/[{character}]"), format!("/\\{character}")] {
                assert_eq!(PathForm::of(&path), PathForm::Unsafe, "{path:?}");
            }
        }
        for path in [r"/a\", r"/a\\", r"/a\n", "=/a", &"/a?".repeat(MAX_LENGTH)] {
            assert_eq!(PathForm::of(path), PathForm::Unsafe, "{path}");
        }
    }

    #[test]
    fn rejects_what_nginx_could_not_compile() {
        let patterns = r"/(a /a) /)( /a** /a*?? /(*FAIL) /a|* /$+ /(?i)a /(?R) /(?<=a+) /\1 /[a /[] /[^] /[z-a] /[\d-z]
                         /[a-\d] /[[:alpha:]] /[:alpha:] /[.a.] /[..] /[.a\.] /[=a=] /a]";
        for path in patterns.split_whitespace() {
            assert_eq!(PathForm::of(path), PathForm::Unsafe, "{path}");
        }
    }
}
