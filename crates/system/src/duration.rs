//! Parses and formats durations in Go's syntax, such as `90s`, `1h30m` or `500ms`, plus `d` for days.

use std::time::Duration;

use allotment_machinery::duration::parse_flag;

/// Parses a duration. Errors include examples of the syntax.
pub fn parse(text: &str) -> Result<Duration, String> {
    parse_flag(text).ok_or_else(|| match text.strip_prefix('-').and_then(parse_flag) {
        Some(_) => format!("\"{text}\" is negative; use a duration such as 90s, 5m or 1h30m"),
        None => format!("\"{text}\" is not a valid duration; use a value such as 90s, 5m or 1h30m"),
    })
}

/// Formats a duration for messages, such as `4.2 ms` or `1.7 s`.
pub fn human(span: Duration) -> String {
    if span < Duration::from_secs(1) {
        format!("{:.1} ms", span.as_secs_f64() * 1e3)
    } else {
        format!("{:.1} s", span.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations() {
        let check = |text: &str, expect: Option<u64>| {
            assert_eq!(parse(text).ok(), expect.map(Duration::from_millis), "{text}");
        };
        check("90s", Some(90_000));
        check("1h30m", Some(5_400_000));
        check("250ms", Some(250));
        check("", None);
        check("5", None);
        check("s", None);
        check("5 m", None);
        check("-5m", None);
        check("99999999999999999999h", None);
        check("9999999999999999h", None);
    }
}
