//! Parses and formats durations in Go's syntax, such as `90s`, `1h30m` or `500ms`, plus `d` for days.

use std::time::Duration;

/// Parses a duration. Errors include examples of the syntax.
pub fn parse(text: &str) -> Result<Duration, String> {
    let invalid = || format!("\"{text}\" is not a valid duration; use a value such as 90s, 5m or 1h30m");
    let mut rest = text;
    let mut total = Duration::ZERO;
    if rest.is_empty() {
        return Err(invalid());
    }
    if rest.starts_with('-') && parse(&rest[1..]).is_ok() {
        return Err(format!("\"{text}\" is negative; use a duration such as 90s, 5m or 1h30m"));
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit()).filter(|end| *end > 0).ok_or_else(invalid)?;
        let count: u64 = rest[..digits].parse().map_err(|_| invalid())?;
        rest = &rest[digits..];
        let unit = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let millis: u64 = match &rest[..unit] {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            _ => return Err(invalid()),
        };
        rest = &rest[unit..];
        let part = count.checked_mul(millis).map(Duration::from_millis).ok_or_else(invalid)?;
        total = total.checked_add(part).ok_or_else(invalid)?;
    }
    Ok(total)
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
