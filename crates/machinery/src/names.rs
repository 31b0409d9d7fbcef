//! Validation of names, label keys and label values, with the messages of `k8s.io/apimachinery/pkg/util/validation` and
//! `pkg/api/validate/content`.
//!
//! Each function returns a list of messages and does not allocate for valid input. Callers such as [`crate::metadata`]
//! and [`crate::selector`] add the field path.

use crate::text::truncate;

/// Maximum length of a DNS label, a label value, or the name part of a label key, in bytes.
pub const LABEL_MAX_LENGTH: usize = 63;
/// Maximum length of a DNS subdomain, in bytes.
pub const SUBDOMAIN_MAX_LENGTH: usize = 253;
/// Number of random characters appended to a `generateName`.
pub(crate) const GENERATED_SUFFIX_LENGTH: usize = 5;
/// Length in bytes to which a `generateName` is truncated, so that the generated name fits in a DNS label.
pub const MAX_GENERATE_NAME_LENGTH: usize = LABEL_MAX_LENGTH - GENERATED_SUFFIX_LENGTH;

const LABEL_TOO_LONG: &str = "must be no more than 63 characters";
const SUBDOMAIN_TOO_LONG: &str = "must be no more than 253 characters";
const NO_DOTS: &str = "must not contain dots";
const LABEL_MESSAGE: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must \
    start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is \
    '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const DNS1035_MESSAGE: &str = "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an \
    alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for \
    validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";

/// Builds the message for an invalid subdomain or label key prefix.
macro_rules! subdomain_message {
    ($prefix:literal) => {
        concat!(
            $prefix,
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must ",
            "start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is ",
            r"'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
        )
    };
}

/// Builds the message for an invalid label name or a key with too many slashes.
macro_rules! label_key_message {
    ($subject:literal, $end:literal) => {
        concat!(
            $subject,
            " must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric ",
            "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is ",
            "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
            $end
        )
    };
}

const LABEL_VALUE_MESSAGE: &str = "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or \
    '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used \
    for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";

/// Validation messages. The list is empty if the value is valid.
pub type ErrorMessages = Vec<&'static str>;

/// The format that a kind requires for object names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRule {
    /// A DNS-1123 subdomain: most kinds.
    Subdomain,
    /// A DNS-1123 label: namespaces, services.
    Label,
    /// A DNS-1035 label.
    Dns1035Label,
    /// A URL path segment: RBAC kinds.
    PathSegment,
}

impl NameRule {
    /// Validates an object name.
    pub fn check(self, name: &str) -> ErrorMessages {
        match self {
            NameRule::Subdomain => dns1123_subdomain(name),
            NameRule::Label => dns1123_label(name),
            NameRule::Dns1035Label => dns1035_label(name),
            NameRule::PathSegment => path_segment(name),
        }
    }

    /// Validates a `generateName` prefix. As in Kubernetes, it may end with a dash.
    pub(crate) fn check_generate_name(self, generate_name: &str) -> ErrorMessages {
        if self == NameRule::PathSegment {
            return path_segment_prefix(generate_name);
        }
        match generate_name.strip_suffix('-') {
            // Kubernetes replaces the dash and the character before it with `a`. If that character is invalid,
            // validation of the generated name rejects it.
            Some(base) if !base.is_empty() => {
                let cut = base.char_indices().next_back().map_or(0, |(index, _)| index);
                self.check(&[&base[..cut], "a"].concat())
            }
            _ => self.check(generate_name),
        }
    }
}

/// Appends `suffix` to `generate_name`, truncating the prefix so that the result fits in a DNS label.
pub fn generated(generate_name: &str, suffix: &str) -> String {
    [truncate(generate_name, MAX_GENERATE_NAME_LENGTH), suffix].concat()
}

/// Validates a DNS-1123 label, such as `my-name` or `123-abc`.
pub fn dns1123_label(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.len() > LABEL_MAX_LENGTH {
        errors.push(LABEL_TOO_LONG);
    }
    if !is_lower_label(value) {
        errors.push(if is_lower_subdomain(value) { NO_DOTS } else { LABEL_MESSAGE });
    }
    errors
}

/// Validates a DNS-1123 subdomain, such as `example.com`.
pub fn dns1123_subdomain(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.len() > SUBDOMAIN_MAX_LENGTH {
        errors.push(SUBDOMAIN_TOO_LONG);
    }
    if !is_lower_subdomain(value) {
        errors.push(subdomain_message!(""));
    }
    errors
}

/// Validates a DNS-1035 label, which is a DNS-1123 label that starts with a letter.
pub fn dns1035_label(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.len() > LABEL_MAX_LENGTH {
        errors.push(LABEL_TOO_LONG);
    }
    if !(is_lower_label(value) && value.starts_with(|first: char| first.is_ascii_lowercase())) {
        errors.push(DNS1035_MESSAGE);
    }
    errors
}

/// Validates a name for use as a URL path segment. Does not check its length or reject an empty name.
pub fn path_segment(value: &str) -> ErrorMessages {
    match value {
        "." => vec!["may not be '.'"],
        ".." => vec!["may not be '..'"],
        _ => path_segment_prefix(value),
    }
}

/// Validates the prefix of a path segment name.
pub(crate) fn path_segment_prefix(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.contains('/') {
        errors.push("may not contain '/'");
    }
    if value.contains('%') {
        errors.push("may not contain '%'");
    }
    errors
}

/// Validates a qualified name, such as `name` or `example.com/name`. Label keys, finalizers and condition types use
/// this format.
pub fn qualified_name(value: &str) -> ErrorMessages {
    qualified(value, is_lower_subdomain)
}

/// Validates an annotation key, which is a case-insensitive qualified name.
pub(crate) fn annotation_key(value: &str) -> ErrorMessages {
    qualified(value, is_subdomain_in_any_case)
}

fn qualified(value: &str, is_prefix: fn(&str) -> bool) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    let name = match value.split_once('/') {
        None => value,
        Some((_, name)) if name.contains('/') => {
            errors.push(label_key_message!(
                "a valid label key",
                " with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')"
            ));
            return errors;
        }
        Some((prefix, name)) => {
            if prefix.is_empty() {
                errors.push("prefix part must be non-empty");
            } else {
                if prefix.len() > SUBDOMAIN_MAX_LENGTH {
                    errors.push("prefix part must be no more than 253 bytes");
                }
                if !is_prefix(prefix) {
                    errors.push(subdomain_message!("prefix part "));
                }
            }
            name
        }
    };
    if name.is_empty() {
        errors.push("name part must be non-empty");
    } else if name.len() > LABEL_MAX_LENGTH {
        errors.push("name part must be no more than 63 bytes");
    }
    if !is_label_name(name) {
        errors.push(label_key_message!("name part", ""));
    }
    errors
}

/// Validates a label value, which may be empty.
pub fn label_value(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.len() > LABEL_MAX_LENGTH {
        errors.push("must be no more than 63 bytes");
    }
    if !(value.is_empty() || is_label_name(value)) {
        errors.push(LABEL_VALUE_MESSAGE);
    }
    errors
}

/// Validates a data key of a ConfigMap or Secret.
pub fn config_map_key(value: &str) -> ErrorMessages {
    let mut errors = ErrorMessages::new();
    if value.len() > SUBDOMAIN_MAX_LENGTH {
        errors.push(SUBDOMAIN_TOO_LONG);
    }
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    if value.is_empty() || !value.bytes().all(plain) {
        errors.push(
            "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or \
             'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')",
        );
    }
    // Keys become file names, so they must not refer to the current or parent directory.
    match value {
        "." => errors.push("must not be '.'"),
        ".." => errors.push("must not be '..'"),
        _ if value.starts_with("..") => errors.push("must not start with '..'"),
        _ => {}
    }
    errors
}

/// Matches `[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?`.
fn is_label_name(value: &str) -> bool {
    bounded_by(value, |byte| byte.is_ascii_alphanumeric(), |byte| matches!(byte, b'-' | b'_' | b'.'))
}

/// Matches `[a-z0-9]([-a-z0-9]*[a-z0-9])?`.
fn is_lower_label(value: &str) -> bool {
    bounded_by(value, |byte| byte.is_ascii_lowercase() || byte.is_ascii_digit(), |byte| byte == b'-')
}

fn is_lower_subdomain(value: &str) -> bool {
    value.split('.').all(is_lower_label)
}

fn is_subdomain_in_any_case(value: &str) -> bool {
    value.split('.').all(|label| bounded_by(label, |byte| byte.is_ascii_alphanumeric(), |byte| byte == b'-'))
}

/// Returns whether `value` is non-empty, starts and ends with an `edge` byte, and contains only `edge` and `inner`
/// bytes.
fn bounded_by(value: &str, edge: impl Fn(u8) -> bool, inner: impl Fn(u8) -> bool) -> bool {
    match value.as_bytes() {
        [] => false,
        [only] => edge(*only),
        [first, middle @ .., last] => {
            edge(*first) && edge(*last) && middle.iter().all(|byte| edge(*byte) || inner(*byte))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(rule: fn(&str) -> ErrorMessages, good: &[&str], bad: &[(&str, &[&str])]) {
        for value in good {
            assert_eq!(rule(value), ErrorMessages::new(), "{value:?}");
        }
        for (value, prefixes) in bad {
            let errors = rule(value);
            assert_eq!(errors.len(), prefixes.len(), "{value:?}: {errors:?}");
            for (error, prefix) in errors.iter().zip(*prefixes) {
                assert!(error.starts_with(prefix), "{value:?}: {error}");
            }
        }
    }

    #[test]
    fn labels_are_lower_case_and_without_dots() {
        check(
            dns1123_label,
            &["a", "0", "a-b", "123-abc", &"a".repeat(63)],
            &[
                ("", &["a lowercase RFC 1123 label"]),
                ("-a", &["a lowercase RFC 1123 label"]),
                ("a-", &["a lowercase RFC 1123 label"]),
                ("A", &["a lowercase RFC 1123 label"]),
                ("a_b", &["a lowercase RFC 1123 label"]),
                ("ä", &["a lowercase RFC 1123 label"]),
                ("a.b", &["must not contain dots"]),
                ("a..b", &["a lowercase RFC 1123 label"]),
                (&"a".repeat(64), &["must be no more than 63 characters"]),
                (&"A".repeat(64), &["must be no more than 63 characters", "a lowercase RFC 1123 label"]),
            ],
        );
        check(
            dns1035_label,
            &["a", "a1", "a-b"],
            &[("1a", &["a DNS-1035 label"]), ("a.b", &["a DNS-1035 label"]), ("", &["a DNS-1035 label"])],
        );
    }

    #[test]
    fn subdomains_are_labels_joined_by_dots() {
        check(
            dns1123_subdomain,
            &["a", "a.b", "1.2", "a-b.c-d", &"a".repeat(253)],
            &[
                (".a", &["a lowercase RFC 1123 subdomain"]),
                ("a.", &["a lowercase RFC 1123 subdomain"]),
                ("a.-b", &["a lowercase RFC 1123 subdomain"]),
                ("a b", &["a lowercase RFC 1123 subdomain"]),
                ("a\n", &["a lowercase RFC 1123 subdomain"]),
                (&"a".repeat(254), &["must be no more than 253 characters"]),
            ],
        );
    }

    #[test]
    fn messages_match_kubernetes() {
        assert_eq!(
            dns1123_subdomain("BadName"),
            [
                "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
            ]
        );
        assert_eq!(
            dns1123_label("Bad_"),
            [
                "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
            ]
        );
        assert_eq!(
            qualified_name("bad key"),
            [
                "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
            ]
        );
        assert_eq!(
            label_value("bad value!"),
            [
                "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
            ]
        );
    }

    #[test]
    fn qualified_names_have_at_most_one_prefix() {
        let long = "a".repeat(64);
        check(
            qualified_name,
            &["a", "A_b.c-d", "example.com/a", "e/1"],
            &[
                ("", &["name part must be non-empty", "name part must consist"]),
                ("/a", &["prefix part must be non-empty"]),
                ("a/", &["name part must be non-empty", "name part must consist"]),
                ("a/b/c", &["a valid label key must consist"]),
                ("Example.com/x", &["prefix part a lowercase"]),
                (&long, &["name part must be no more than 63 bytes"]),
                (&format!("{}/x", "a".repeat(254)), &["prefix part must be no more than 253 bytes"]),
                ("-a", &["name part must consist"]),
            ],
        );
        check(annotation_key, &["Example.COM/x"], &[("t~x", &["name part must consist"])]);
    }

    #[test]
    fn path_segments_reject_reserved_characters() {
        check(
            path_segment,
            &["System:Any_Thing", "...", "a b"],
            &[
                (".", &["may not be '.'"]),
                ("..", &["may not be '..'"]),
                ("a/b", &["may not contain '/'"]),
                ("a/%", &["may not contain '/'", "may not contain '%'"]),
            ],
        );
        assert_eq!(NameRule::PathSegment.check_generate_name("."), ErrorMessages::new());
    }

    #[test]
    fn config_keys_are_file_names() {
        check(
            config_map_key,
            &["a", ".a", "A_b-c.d"],
            &[
                ("", &["a valid config key"]),
                ("bad key", &["a valid config key"]),
                (".", &["must not be '.'"]),
                ("..", &["must not be '..'"]),
                ("..a", &["must not start with '..'"]),
            ],
        );
    }

    #[test]
    fn generated_names_fit_in_a_label() {
        assert_eq!(NameRule::Subdomain.check_generate_name("gen-"), ErrorMessages::new());
        assert_eq!(NameRule::Label.check_generate_name("a-"), ErrorMessages::new());
        assert_eq!(NameRule::Label.check_generate_name("-").len(), 1);
        assert_eq!(NameRule::Subdomain.check_generate_name("Bad_").len(), 1);
        assert_eq!(
            NameRule::Label.check_generate_name("é-"),
            ErrorMessages::new(),
            "only the generated name is rejected"
        );
        assert_eq!(generated("gen-", "abcde"), "gen-abcde");
        let long = generated(&"a".repeat(100), "bbbbb");
        assert_eq!((long.len(), dns1123_label(&long)), (63, ErrorMessages::new()));
        assert_eq!(generated(&"é".repeat(40), "x"), format!("{}x", "é".repeat(29)));
    }
}
