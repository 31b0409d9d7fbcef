//! Validation of the `format` keyword. Unknown formats are preserved but ignored.
//!
//! The supported formats come from `k8s.io/apiextensions-apiserver/pkg/apiserver/validation`, and their rules from
//! `k8s.io/kube-openapi/pkg/validation/strfmt`.

use std::borrow::Cow;
use std::net::{Ipv4Addr, Ipv6Addr};

use crate::{duration, names};

/// The supported string formats, without dashes: `date-time` is listed as `datetime`.
const STRING_FORMATS: [&str; 26] = [
    "bsonobjectid",
    "byte",
    "cidr",
    "creditcard",
    "date",
    "datetime",
    "duration",
    "email",
    "hexcolor",
    "hostname",
    "ipv4",
    "ipv6",
    "isbn",
    "isbn10",
    "isbn13",
    "k8slongname",
    "k8sshortname",
    "mac",
    "password",
    "rgbcolor",
    "ssn",
    "uri",
    "uuid",
    "uuid3",
    "uuid4",
    "uuid5",
];

fn strip_dashes(format: &str) -> Cow<'_, str> {
    match format {
        // Every condition in a status has this format.
        "date-time" => Cow::Borrowed("datetime"),
        _ if format.contains('-') => Cow::Owned(format.replace('-', "")),
        _ => Cow::Borrowed(format),
    }
}

/// Returns whether `format` is validated for the type `kind`, which is empty if unspecified.
pub(super) fn is_known(kind: &str, format: &str) -> bool {
    match kind {
        "" | "string" => STRING_FORMATS.contains(&&*strip_dashes(format)),
        "integer" => matches!(format, "int32" | "int64"),
        "number" => matches!(format, "float" | "double"),
        _ => false,
    }
}

/// Returns `format` if it is validated for the type, and an empty string otherwise.
pub(super) fn effective<'a>(kind: &str, format: &'a str) -> &'a str {
    if !format.is_empty() && is_known(kind, format) { format } else { "" }
}

/// Returns whether `text` matches `format`. An unknown format matches everything.
pub fn matches(format: &str, text: &str) -> bool {
    match &*strip_dashes(format) {
        "bsonobjectid" => text.len() == 24 && all_hex(text),
        "byte" => is_base64(text),
        "cidr" => is_cidr(text),
        "creditcard" => is_credit_card(text),
        "date" => is_date(text),
        "datetime" => is_date_time(text),
        "duration" => duration::matches_schema_format(text),
        "email" => is_email(text),
        "hexcolor" => {
            let digits = text.strip_prefix('#').unwrap_or(text);
            matches!(digits.len(), 3 | 6) && all_hex(digits)
        }
        "hostname" => is_hostname(text),
        "ipv4" => is_ipv4(text),
        "ipv6" => text.contains(':') && is_ip(text),
        "isbn" => is_isbn10(text) || is_isbn13(text),
        "isbn10" => is_isbn10(text),
        "isbn13" => is_isbn13(text),
        "k8slongname" => names::dns1123_subdomain(text).is_empty(),
        "k8sshortname" => names::dns1123_label(text).is_empty(),
        "mac" => is_mac(text),
        "rgbcolor" => is_rgb_color(text),
        "ssn" => is_social_security_number(text),
        "uri" => is_request_uri(text),
        "uuid" => is_uuid(text, None, false),
        "uuid3" => is_uuid(text, Some('3'), false),
        "uuid4" => is_uuid(text, Some('4'), true),
        "uuid5" => is_uuid(text, Some('5'), true),
        _ => true,
    }
}

fn all_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn all_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_base64(text: &str) -> bool {
    let body = text.strip_suffix("==").or_else(|| text.strip_suffix('=')).unwrap_or(text);
    let letters = body.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'+' || byte == b'/');
    !text.is_empty() && text.len().is_multiple_of(4) && letters
}

fn is_date(text: &str) -> bool {
    let Some([year, month, day]) = three_numbers(text, 4, b'-') else { return false };
    jiff::civil::Date::new(year, month as i8, day as i8).is_ok()
}

/// Parses three numbers with a separator between them. The first has `first_digits` digits, and the others have two.
fn three_numbers(text: &str, first_digits: usize, separator: u8) -> Option<[i16; 3]> {
    let number = |digits: &[u8]| {
        let append = |number: i16, digit: &u8| digit.is_ascii_digit().then(|| number * 10 + i16::from(digit - b'0'));
        digits.iter().try_fold(0, append)
    };
    let (first, rest) = text.as_bytes().split_at_checked(first_digits)?;
    if rest.len() != 6 || rest[0] != separator || rest[3] != separator {
        return None;
    }
    Some([number(first)?, number(&rest[1..3])?, number(&rest[4..])?])
}

/// Matches RFC 3339, without checking the range of the offset.
fn is_date_time(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let Some((date, time)) = lower.split_once('t') else { return false };
    if !is_date(date) || !time.is_char_boundary(8.min(time.len())) || time.len() < 9 {
        return false;
    }
    let (clock, rest) = time.split_at(8);
    let Some([0..=23, 0..=59, 0..=59]) = three_numbers(clock, 2, b':') else { return false };
    let zone = match rest.strip_prefix(['.', ',']) {
        Some(fraction) => {
            let zone = fraction.trim_start_matches(|character: char| character.is_ascii_digit());
            if zone.len() == fraction.len() {
                return false;
            }
            zone
        }
        None => rest,
    };
    zone == "z" || is_offset(zone)
}

fn is_offset(zone: &str) -> bool {
    let Some((hours, minutes)) = zone.strip_prefix(['+', '-']).and_then(|zone| zone.split_once(':')) else {
        return false;
    };
    hours.len() == 2 && minutes.len() == 2 && all_digits(hours) && all_digits(minutes)
}

/// Matches an RFC 5322 address with an optional display name, such as `Ada <ada@example.com>`.
fn is_email(text: &str) -> bool {
    let text = text.trim();
    let address = match text.strip_suffix('>') {
        Some(front) => match front.rsplit_once('<') {
            Some((name, address)) if !name.contains(['<', '>', '@', ',']) => address,
            _ => return false,
        },
        None => text,
    };
    let Some((local, domain)) = address.rsplit_once('@') else { return false };
    let quoted = local.len() >= 2 && local.starts_with('"') && local.ends_with('"');
    let literal = domain.starts_with('[') && domain.ends_with(']') && is_ip(domain.trim_matches(['[', ']']));
    (quoted || is_dot_atom(local)) && (literal || is_dot_atom(domain))
}

fn is_dot_atom(text: &str) -> bool {
    text.split('.').all(|atom| {
        let plain = |character: char| {
            character.is_ascii_alphanumeric() || !character.is_ascii() || "!#$%&'*+-/=?^_`{|}~".contains(character)
        };
        !atom.is_empty() && atom.chars().all(plain)
    })
}

fn is_hostname(text: &str) -> bool {
    let letter = |character: char| {
        character.is_ascii_alphanumeric()
            || character.is_alphabetic()
            || "$+<=>^`|~".contains(character)
            || (!character.is_ascii()
                && !character.is_alphanumeric()
                && !character.is_whitespace()
                && !character.is_control())
    };
    let short = |label: &str| label.len() <= 63;
    if text.len() > 255 || !text.split('.').all(short) {
        return false;
    }
    let labels: Vec<&str> = text.split('.').collect();
    let Some((last, front)) = labels.split_last() else { return false };
    let inner = |label: &str| label.chars().all(|character| letter(character) || character == '-');
    let label_ok =
        |label: &&str| !label.is_empty() && inner(label) && label.starts_with(letter) && label.ends_with(letter);
    if front.is_empty() {
        // A single-label name may contain one dash, directly after the first character.
        let mut characters = last.chars();
        return characters.next().is_some_and(letter) && {
            let rest = characters.as_str();
            let rest = rest.strip_prefix('-').unwrap_or(rest);
            rest.chars().all(letter)
        };
    }
    let top = last.chars().count() >= 2 && last.chars().all(|character| character.is_alphabetic());
    top && front.iter().all(label_ok)
}

/// Parses an IPv4 address. Like Kubernetes, it allows leading zeros.
fn parse_ipv4(text: &str) -> Option<Ipv4Addr> {
    let mut octets = [0; 4];
    let mut parts = text.split('.');
    for octet in &mut octets {
        let part = parts.next()?;
        if part.len() > 3 || !all_digits(part) {
            return None;
        }
        *octet = part.parse::<u16>().ok().and_then(|value| u8::try_from(value).ok())?;
    }
    parts.next().is_none().then(|| Ipv4Addr::from(octets))
}

fn is_ip(text: &str) -> bool {
    parse_ipv4(text).is_some() || text.parse::<Ipv6Addr>().is_ok()
}

fn is_ipv4(text: &str) -> bool {
    text.contains('.') && is_ip(text)
}

fn is_cidr(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let max = if parse_ipv4(address).is_some() {
        32
    } else if address.parse::<Ipv6Addr>().is_ok() {
        128
    } else {
        return false;
    };
    length.len() <= 3 && all_digits(length) && length.parse::<u16>().is_ok_and(|length| length <= max)
}

/// Matches 6, 8 or 20 octets, separated by colons or dashes, or in pairs separated by dots.
fn is_mac(text: &str) -> bool {
    let octets = |separator: char, digits: usize| {
        let parts: Vec<&str> = text.split(separator).collect();
        let shaped = parts.iter().all(|part| part.len() == digits && all_hex(part));
        shaped.then_some(parts.len() * digits / 2)
    };
    let count = octets(':', 2).or_else(|| octets('-', 2)).or_else(|| octets('.', 4));
    matches!(count, Some(6 | 8 | 20))
}

fn is_rgb_color(text: &str) -> bool {
    let Some(inner) = text.strip_prefix("rgb(").and_then(|rest| rest.strip_suffix(')')) else { return false };
    let parts: Vec<&str> = inner.split(',').map(str::trim).collect();
    let channel = |part: &&str| {
        let plain = !part.starts_with('0') || part.len() == 1;
        all_digits(part) && plain && part.len() <= 3 && part.parse::<u16>().is_ok_and(|value| value <= 255)
    };
    parts.len() == 3 && parts.iter().all(channel)
}

fn is_social_security_number(text: &str) -> bool {
    let separator = |character: char| character == '-' || character == ' ';
    // The upstream pattern makes separators optional, but its length check requires them.
    if text.len() != 11 {
        return false;
    }
    let rest = match (text.get(..3), text.get(3..)) {
        (Some(area), Some(rest)) if all_digits(area) => rest.strip_prefix(separator).unwrap_or(rest),
        _ => return false,
    };
    match (rest.get(..2), rest.get(2..)) {
        (Some(group), Some(rest)) if all_digits(group) => {
            let serial = rest.strip_prefix(separator).unwrap_or(rest);
            serial.len() == 4 && all_digits(serial)
        }
        _ => false,
    }
}

/// Matches the syntax of Go's `url.ParseRequestURI`: an absolute path or a URI with a scheme.
fn is_request_uri(text: &str) -> bool {
    if text.is_empty() || text.chars().any(|character| character.is_ascii_control()) {
        return false;
    }
    let rest = match text.split_once(':') {
        Some((scheme, rest)) if is_scheme(scheme) => {
            // Without a leading slash, the URI is opaque.
            if !rest.starts_with('/') {
                return true;
            }
            rest
        }
        _ => text,
    };
    rest.starts_with('/') && has_valid_escapes(rest) && has_valid_authority(rest)
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

fn has_valid_escapes(text: &str) -> bool {
    let path = text.split(['?', '#']).next().unwrap_or(text);
    path.split('%').skip(1).all(|after| after.get(..2).is_some_and(all_hex))
}

fn has_valid_authority(rest: &str) -> bool {
    let Some(rest) = rest.strip_prefix("//") else { return true };
    let authority = rest.split(['/', '?']).next().unwrap_or(rest);
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    let port = match host.strip_prefix('[') {
        Some(inside) => match inside.split_once(']') {
            Some((address, port)) if address.parse::<Ipv6Addr>().is_ok() => port.strip_prefix(':').unwrap_or(port),
            _ => return false,
        },
        None => host.rsplit_once(':').map_or("", |(_, port)| port),
    };
    let forbidden = |character: char| " \"<>\\^`{|}".contains(character) && !host.starts_with('[');
    !host.contains(forbidden) && (port.is_empty() || all_digits(port))
}

fn is_uuid(text: &str, version: Option<char>, with_variant: bool) -> bool {
    let mut rest = text;
    let mut groups = Vec::with_capacity(5);
    for (index, length) in [8, 4, 4, 4, 12].into_iter().enumerate() {
        if index > 0 {
            rest = rest.strip_prefix('-').unwrap_or(rest);
        }
        let (Some(group), Some(after)) = (rest.get(..length), rest.get(length..)) else { return false };
        if !all_hex(group) {
            return false;
        }
        groups.push(group);
        rest = after;
    }
    let version_matches = version.is_none_or(|version| groups[2].starts_with(version));
    let variant_matches = !with_variant || groups[3].starts_with(['8', '9', 'a', 'b', 'A', 'B']);
    rest.is_empty() && version_matches && variant_matches
}

fn without_separators(text: &str) -> String {
    text.chars().filter(|character| *character != '-' && *character != ' ').collect()
}

fn is_isbn10(text: &str) -> bool {
    let text = without_separators(text);
    if text.len() != 10 || !text.get(..9).is_some_and(all_digits) {
        return false;
    }
    let mut sum = 0;
    for (weight, byte) in (1..).zip(text.bytes()) {
        sum += weight
            * match byte {
                b'0'..=b'9' => u32::from(byte - b'0'),
                b'X' => 10,
                _ => return false,
            };
    }
    sum % 11 == 0
}

fn is_isbn13(text: &str) -> bool {
    let text = without_separators(text);
    if text.len() != 13 || !all_digits(&text) {
        return false;
    }
    let weighted = text.bytes().enumerate().map(|(index, byte)| u32::from(byte - b'0') * [1, 3][index % 2]);
    weighted.sum::<u32>() % 10 == 0
}

/// Matches a card number with a known issuer prefix and a valid Luhn checksum. Ignores non-digits.
fn is_credit_card(text: &str) -> bool {
    let digits: Vec<u32> = text.chars().filter_map(|character| character.to_digit(10)).collect();
    let number: String = digits.iter().map(u32::to_string).collect();
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| number.starts_with(prefix));
    let issued = match digits.len() {
        13 => has_prefix(&["4"]),
        14 => has_prefix(&["300", "301", "302", "303", "304", "305", "36", "38"]),
        15 => has_prefix(&["34", "37", "2131", "1800"]),
        16 => has_prefix(&["4", "51", "52", "53", "54", "55", "6011", "65", "35"]),
        _ => false,
    };
    let sum: u32 = digits
        .iter()
        .rev()
        .enumerate()
        .map(|(index, digit)| if index % 2 == 1 { digit * 2 / 10 + digit * 2 % 10 } else { *digit })
        .sum();
    issued && sum.is_multiple_of(10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_match_those_that_jiff_parses() {
        for year in ["0000", "1900", "2023", "2024", "9999"] {
            for month in 0..=13 {
                for day in 0..=32 {
                    let text = format!("{year}-{month:02}-{day:02}");
                    assert_eq!(is_date(&text), text.parse::<jiff::civil::Date>().is_ok(), "{text}");
                }
            }
        }
        for text in ["", "2024-1-01", "2024-01-011", "24-01-01", "2024/01/01", "+024-01-01", "2024-01-é", "20240101"] {
            assert!(!is_date(text), "{text}");
        }
    }

    #[test]
    fn date_times_have_a_clock_in_range() {
        for clock in ["00:00:00Z", "23:59:59.5+99:00"] {
            assert!(matches("date-time", &format!("2024-01-01T{clock}")), "{clock}");
        }
        for clock in ["24:00:00Z", "00:60:00Z", "00:00:60Z", "0:000:00Z", "00-00-00Z", "00:00:0aZ", "00:00:00"] {
            assert!(!matches("date-time", &format!("2024-01-01T{clock}")), "{clock}");
        }
    }

    #[test]
    fn isbn10_rejects_multibyte_characters() {
        assert!(is_isbn10("0-306-40615-2"));
        assert!(!is_isbn10("12345678é"));
    }
}
