//! Durations in the format of Go's `time.ParseDuration` and `metav1.Duration`, such as `5m`, `1h30m` or `-1.5s`.
//!
//! Command-line flags and schemas with `format: duration` use variants of it, which are also parsed here.

use std::fmt;
use std::str::FromStr;

/// A signed duration with nanosecond precision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Duration {
    nanos: i64,
}

/// An error parsing a duration, with Go's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// The syntax is invalid or the value overflows.
    #[error("time: invalid duration {0:?}")]
    Invalid(String),
    /// A number without a unit.
    #[error("time: missing unit in duration {0:?}")]
    MissingUnit(String),
    /// A number with an unknown unit.
    #[error("time: unknown unit {unit:?} in duration {text:?}")]
    UnknownUnit {
        unit: String,
        /// The full input.
        text: String,
    },
}

const SECOND: u64 = 1_000_000_000;
const HOUR: u64 = 3600 * SECOND;
const DAY: u64 = 24 * HOUR;

/// The units and range of one duration syntax.
struct Syntax {
    /// Each unit's name and its length in nanoseconds.
    units: &'static [(&'static str, u64)],
    max_nanos: u128,
}

const GO_SYNTAX: Syntax = Syntax {
    units: &[
        ("ns", 1),
        ("us", 1_000),
        ("µs", 1_000),
        ("μs", 1_000),
        ("ms", 1_000_000),
        ("s", SECOND),
        ("m", 60 * SECOND),
        ("h", HOUR),
    ],
    max_nanos: 1 << 63,
};

const FLAG_SYNTAX: Syntax = Syntax {
    units: &[("ms", 1_000_000), ("s", SECOND), ("m", 60 * SECOND), ("h", HOUR), ("d", DAY)],
    max_nanos: u64::MAX as u128 * 1_000_000,
};

impl Duration {
    /// Creates a duration from nanoseconds.
    pub const fn from_nanos(nanos: i64) -> Self {
        Duration { nanos }
    }

    /// Creates a duration from seconds, saturating on overflow.
    pub const fn from_secs(seconds: i64) -> Self {
        Duration { nanos: seconds.saturating_mul(SECOND as i64) }
    }

    /// Returns the duration in nanoseconds.
    pub const fn as_nanos(self) -> i64 {
        self.nanos
    }

    /// Returns the duration in seconds, truncated toward zero.
    pub const fn as_secs(self) -> i64 {
        self.nanos / SECOND as i64
    }

    /// Returns whether the duration is less than zero.
    pub const fn is_negative(self) -> bool {
        self.nanos < 0
    }

    /// Converts to a standard library duration. Returns `None` if it is negative.
    pub fn to_std(self) -> Option<std::time::Duration> {
        u64::try_from(self.nanos).ok().map(std::time::Duration::from_nanos)
    }
}

impl From<Duration> for jiff::SignedDuration {
    fn from(duration: Duration) -> Self {
        jiff::SignedDuration::from_nanos(duration.nanos)
    }
}

impl FromStr for Duration {
    type Err = DurationError;

    fn from_str(text: &str) -> Result<Self, DurationError> {
        let invalid = || DurationError::Invalid(text.to_owned());
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let negative = text.starts_with('-');
        if unsigned == "0" {
            return Ok(Duration::default());
        }
        let total = i128::try_from(parse_components(text, unsigned, &GO_SYNTAX)?).map_err(|_| invalid())?;
        i64::try_from(if negative { -total } else { total }).map(Duration::from_nanos).map_err(|_| invalid())
    }
}

/// Parses the value of a command-line flag: whole numbers with the units `ms`, `s`, `m`, `h` and `d`, and no sign.
pub fn parse_flag(text: &str) -> Option<std::time::Duration> {
    if text.contains('.') {
        return None;
    }
    let nanos = parse_components(text, text, &FLAG_SYNTAX).ok()?;
    u64::try_from(nanos / 1_000_000).ok().map(std::time::Duration::from_millis)
}

/// Parses a field with `format: duration`. It accepts Go's syntax and words, as in `2 days`.
pub fn parse_schema_format(text: &str) -> Option<Duration> {
    if let Ok(duration) = text.parse() {
        return Some(duration);
    }
    let mut total = None;
    for (digits, size) in components_in_words(text) {
        total = Some(digits.parse::<i64>().ok()?.checked_mul(size.cast_signed())?.checked_add(total.unwrap_or(0))?);
    }
    total.map(Duration::from_nanos)
}

/// Returns whether `text` has the syntax of `format: duration`. A duration in words may be out of range.
pub(crate) fn matches_schema_format(text: &str) -> bool {
    text.parse::<Duration>().is_ok() || components_in_words(text).next().is_some()
}

/// Finds each number that is followed by a known unit, and returns its digits and the unit's length in nanoseconds.
fn components_in_words(text: &str) -> impl Iterator<Item = (&str, u64)> {
    // The abbreviations of each unit, and the prefix of its full name.
    const UNITS: [(&[&str], &str, u64); 8] = [
        (&["ns"], "nano", 1),
        (&["us", "µs"], "micro", 1_000),
        (&["ms"], "milli", 1_000_000),
        (&["s"], "sec", SECOND),
        (&["m"], "min", 60 * SECOND),
        (&["h", "hr"], "hour", HOUR),
        (&["d"], "day", DAY),
        (&["w", "wk"], "week", 7 * DAY),
    ];
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            let start = rest.find(|character: char| character.is_ascii_digit())?;
            let after = rest[start..].trim_start_matches(|character: char| character.is_ascii_digit());
            let digits = &rest[start..rest.len() - after.len()];
            let unit = after.trim_start();
            rest = unit.trim_start_matches(|character: char| character.is_ascii_alphabetic() || character == 'µ');
            let unit = unit[..unit.len() - rest.len()].to_ascii_lowercase();
            let known = UNITS.iter().find(|(short, word, _)| short.contains(&&*unit) || unit.starts_with(word));
            if let Some((_, _, size)) = known {
                return Some((digits, *size));
            }
        }
    })
}

/// Adds up the one or more components of `rest`, which is `text` without its sign. Returns nanoseconds.
fn parse_components(text: &str, mut rest: &str, syntax: &Syntax) -> Result<u128, DurationError> {
    let mut total = 0;
    loop {
        let (part, after) = parse_component(text, rest, syntax)?;
        total += part;
        if total > syntax.max_nanos {
            return Err(DurationError::Invalid(text.to_owned()));
        }
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

/// Parses one number and unit from the start of `rest`. Returns the nanoseconds and the remaining input.
fn parse_component<'a>(text: &str, rest: &'a str, syntax: &Syntax) -> Result<(u128, &'a str), DurationError> {
    let invalid = || DurationError::Invalid(text.to_owned());
    let end = |text: &str, stop: fn(char) -> bool| text.find(stop).unwrap_or(text.len());
    let (whole, after) = rest.split_at(end(rest, |character| !character.is_ascii_digit()));
    let (fraction, after) = match after.strip_prefix('.') {
        Some(after) => after.split_at(end(after, |character| !character.is_ascii_digit())),
        None => ("", after),
    };
    if whole.is_empty() && fraction.is_empty() {
        return Err(invalid());
    }
    let (unit, after) = after.split_at(end(after, |character| character == '.' || character.is_ascii_digit()));
    if unit.is_empty() {
        return Err(DurationError::MissingUnit(text.to_owned()));
    }
    let Some(&(_, size)) = syntax.units.iter().find(|(name, _)| *name == unit) else {
        return Err(DurationError::UnknownUnit { unit: unit.to_owned(), text: text.to_owned() });
    };
    let whole = if whole.is_empty() { 0 } else { whole.parse::<u64>().map_err(|_| invalid())? };
    Ok((u128::from(whole) * u128::from(size) + u128::from(fraction_of(size, fraction)), after))
}

/// Multiplies `size` by `0.<digits>`, with the same floating-point arithmetic as Go.
fn fraction_of(size: u64, digits: &str) -> u64 {
    let mut number = 0u64;
    let mut scale = 1.0f64;
    for digit in digits.bytes().map(|digit| u64::from(digit - b'0')) {
        // Digits that overflow 63 bits are below nanosecond precision.
        match number.checked_mul(10).and_then(|number| number.checked_add(digit)) {
            Some(next) if next <= 1 << 63 => (number, scale) = (next, scale * 10.0),
            _ => break,
        }
    }
    (number as f64 * (size as f64 / scale)) as u64
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.nanos.unsigned_abs();
        if self.nanos < 0 {
            f.write_str("-")?;
        }
        match nanos {
            0 => f.write_str("0s"),
            1..1_000 => write!(f, "{nanos}ns"),
            1_000..1_000_000 => write_decimal(f, nanos, 1_000, "µs"),
            1_000_000..SECOND => write_decimal(f, nanos, 1_000_000, "ms"),
            _ => {
                let minutes = nanos / SECOND / 60;
                if minutes >= 60 {
                    write!(f, "{}h", minutes / 60)?;
                }
                if minutes > 0 {
                    write!(f, "{}m", minutes % 60)?;
                }
                write_decimal(f, nanos % (60 * SECOND), SECOND, "s")
            }
        }
    }
}

/// Writes `nanos` in units of `size`, without trailing zeros in the fraction.
fn write_decimal(f: &mut fmt::Formatter<'_>, nanos: u64, size: u64, unit: &str) -> fmt::Result {
    write!(f, "{}", nanos / size)?;
    if !nanos.is_multiple_of(size) {
        let width = size.ilog10() as usize;
        let digits = format!("{:0width$}", nanos % size);
        write!(f, ".{}", digits.trim_end_matches('0'))?;
    }
    f.write_str(unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[track_caller]
    fn check(input: &str, nanos: i64, printed: &str) {
        let duration: Duration = input.parse().expect(input);
        assert_eq!((duration.as_nanos(), duration.to_string().as_str()), (nanos, printed), "{input}");
    }

    #[test]
    fn parses_and_formats_like_go() {
        check("0", 0, "0s");
        check("5m", 300_000_000_000, "5m0s");
        check("12h", 43_200_000_000_000, "12h0m0s");
        check("1h30m", 5_400_000_000_000, "1h30m0s");
        check("-1.5h", -5_400_000_000_000, "-1h30m0s");
        check("+.5s", 500_000_000, "500ms");
        check("1.s", 1_000_000_000, "1s");
        check("90s", 90_000_000_000, "1m30s");
        check("1h0.25s", 3_600_250_000_000, "1h0m0.25s");
        check("1µs1us1μs", 3_000, "3µs");
        check("1500ns", 1_500, "1.5µs");
        check("0.3333333333333333333h", 1_200_000_000_000, "20m0s");
        check("0.830103483285477580700h", 2_988_372_539_827, "49m48.372539827s");
        check("-9223372036854775808ns", i64::MIN, "-2562047h47m16.854775808s");
    }

    #[test]
    fn errors_match_go() {
        for (input, message) in [
            ("", "time: invalid duration \"\""),
            ("-", "time: invalid duration \"-\""),
            (".", "time: invalid duration \".\""),
            (".s", "time: invalid duration \".s\""),
            ("5", "time: missing unit in duration \"5\""),
            ("1h5", "time: missing unit in duration \"1h5\""),
            ("5d", "time: unknown unit \"d\" in duration \"5d\""),
            ("5 m", "time: unknown unit \" m\" in duration \"5 m\""),
            ("9223372036854775808ns", "time: invalid duration \"9223372036854775808ns\""),
            ("99999999999h", "time: invalid duration \"99999999999h\""),
            ("10000000000000000000000s", "time: invalid duration \"10000000000000000000000s\""),
        ] {
            assert_eq!(input.parse::<Duration>().expect_err(input).to_string(), message);
        }
    }

    #[test]
    fn flags_take_whole_numbers_and_days() {
        for (text, millis) in
            [("90s", 90_000), ("1h30m", 5_400_000), ("250ms", 250), ("0s", 0), ("999999d", 999_999 * 86_400_000)]
        {
            assert_eq!(parse_flag(text), Some(std::time::Duration::from_millis(millis)), "{text}");
        }
        for text in
            ["", "0", "5", "s", "5 m", "-5m", "+5m", "1.5h", "1us", "99999999999999999999h", "9999999999999999h"]
        {
            assert_eq!(parse_flag(text), None, "{text}");
        }
    }

    #[test]
    fn schema_format_takes_words() {
        for (text, matches, seconds) in [
            ("-1.5h", true, Some(-5400)),
            ("2 days", true, Some(172_800)),
            ("1 Week, 3 apples and 5min", true, Some(605_100)),
            ("99999999999 weeks", true, None),
            ("3 apples", false, None),
            ("", false, None),
        ] {
            let parsed = parse_schema_format(text).map(Duration::as_secs);
            assert_eq!((matches_schema_format(text), parsed), (matches, seconds), "{text}");
        }
    }

    proptest! {
        #[test]
        fn durations_round_trip(nanos: i64) {
            let duration = Duration::from_nanos(nanos);
            prop_assert_eq!(duration.to_string().parse(), Ok(duration));
        }
    }
}
