//! Timestamps in the formats of `metav1.Time` and `metav1.MicroTime`. See [`crate::env::Clock`] for the current time
//! and [`crate::duration`] for durations.

use jiff::Timestamp;
use jiff::civil;
use jiff::tz::Offset;

use crate::gotext::go_quote;

const SECONDS: &str = "2006-01-02T15:04:05Z07:00";
const MICROS: &str = "2006-01-02T15:04:05.000000Z07:00";

/// An error parsing a timestamp, with the message of Go's `time` package.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// The input does not match the layout.
    #[error("parsing time {} as {}: cannot parse {} as {}", go_quote(.text), go_quote(.layout), go_quote(.rest), go_quote(.part))]
    Shape {
        /// The full input.
        text: String,
        /// The expected Go time layout.
        layout: &'static str,
        /// The unparsed remainder of the input.
        rest: String,
        /// The layout element that failed to match.
        part: &'static str,
    },
    /// A component is out of range, or the input has trailing text.
    #[error("parsing time {}: {problem}", go_quote(.text))]
    Value {
        /// The full input.
        text: String,
        problem: String,
    },
}

/// Parses a `metav1.Time`: RFC 3339 with any offset and optional fractional seconds.
pub fn parse(text: &str) -> Result<Timestamp, TimeError> {
    Cursor { text, rest: text.as_bytes(), layout: SECONDS }.time(false)
}

/// Parses a `metav1.MicroTime`: RFC 3339 with exactly six fractional digits.
pub fn parse_micro(text: &str) -> Result<Timestamp, TimeError> {
    Cursor { text, rest: text.as_bytes(), layout: MICROS }.time(true)
}

/// Formats a time as `2006-01-02T15:04:05Z`, truncated to seconds.
pub fn format(time: Timestamp) -> String {
    let civil = Offset::UTC.to_datetime(time);
    let year = civil.year();
    // Every write formats times, and the formatter takes ten times the instructions of filling in the digits.
    let mut text = *b"0000-00-00T00:00:00Z";
    let mut fill = |at: usize, number: i8| {
        text[at] += number.unsigned_abs() / 10;
        text[at + 1] += number.unsigned_abs() % 10;
    };
    fill(0, (year / 100) as i8);
    fill(2, (year % 100) as i8);
    fill(5, civil.month());
    fill(8, civil.day());
    fill(11, civil.hour());
    fill(14, civil.minute());
    fill(17, civil.second());
    let text = std::str::from_utf8(&text).unwrap_or_default();
    if year < 0 { format!("{year:04}{}", &text[4..]) } else { text.to_owned() }
}

/// Formats a time as `2006-01-02T15:04:05.000000Z`, truncated to microseconds.
pub fn format_micro(time: Timestamp) -> String {
    let mut text = format(time);
    text.pop();
    let micros = Offset::UTC.to_datetime(time).subsec_nanosecond() / 1_000;
    text + &format!(".{micros:06}Z")
}

/// A parser that consumes layout elements in the same order as Go, so that it reports the same errors.
struct Cursor<'a> {
    text: &'a str,
    rest: &'a [u8],
    layout: &'static str,
}

impl Cursor<'_> {
    fn time(mut self, micros: bool) -> Result<Timestamp, TimeError> {
        let year = self.number(4, 4, "2006")?;
        self.literal("-")?;
        let month = self.number_in_range(2, 1..=12, "01", "month")?;
        self.literal("-")?;
        let day = self.number(2, 2, "02")?;
        self.literal("T")?;
        // Go accepts a single-digit hour.
        let hour = self.number_in_range(1, 0..=23, "15", "hour")?;
        self.literal(":")?;
        let minute = self.number_in_range(2, 0..=59, "04", "minute")?;
        self.literal(":")?;
        let second = self.number_in_range(2, 0..=59, "05", "second")?;
        let nanos = if micros { self.micros()? } else { self.any_fraction() };
        let offset = self.offset()?;
        if !self.rest.is_empty() {
            let extra = String::from_utf8_lossy(self.rest).into_owned();
            return Err(self.value_error(&format!("extra text: {}", go_quote(&extra))));
        }
        let out_of_range = || self.value_error("day out of range");
        let date = civil::Date::new(year, month as i8, day as i8).map_err(|_| out_of_range())?;
        let clock = civil::Time::new(hour as i8, minute as i8, second as i8, nanos).map_err(|_| out_of_range())?;
        offset.to_timestamp(date.to_datetime(clock)).map_err(|_| out_of_range())
    }

    fn shape_error(&self, part: &'static str) -> TimeError {
        let rest = String::from_utf8_lossy(self.rest).into_owned();
        TimeError::Shape { text: self.text.to_owned(), layout: self.layout, rest, part }
    }

    fn value_error(&self, problem: &str) -> TimeError {
        TimeError::Value { text: self.text.to_owned(), problem: problem.to_owned() }
    }

    fn literal(&mut self, literal: &'static str) -> Result<(), TimeError> {
        self.rest = self.rest.strip_prefix(literal.as_bytes()).ok_or_else(|| self.shape_error(literal))?;
        Ok(())
    }

    /// Parses a number of `min` to `max` digits. `max` must not exceed four.
    fn number(&mut self, min: usize, max: usize, part: &'static str) -> Result<i16, TimeError> {
        let length = self.rest.iter().take(max).take_while(|byte| byte.is_ascii_digit()).count();
        if length < min {
            return Err(self.shape_error(part));
        }
        let (digits, rest) = self.rest.split_at(length);
        self.rest = rest;
        Ok(digits.iter().fold(0, |number, digit| number * 10 + i16::from(digit - b'0')))
    }

    /// Parses a number of up to two digits and checks that it is in `range`.
    fn number_in_range(
        &mut self,
        min: usize,
        range: std::ops::RangeInclusive<i16>,
        part: &'static str,
        name: &str,
    ) -> Result<i16, TimeError> {
        let number = self.number(min, 2, part)?;
        if range.contains(&number) { Ok(number) } else { Err(self.value_error(&format!("{name} out of range"))) }
    }

    /// Parses optional fractional seconds after a period or comma, truncated to nanoseconds.
    fn any_fraction(&mut self) -> i32 {
        let [b'.' | b',', digits @ ..] = self.rest else { return 0 };
        let length = digits.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if length > 0 {
            self.rest = &digits[length..];
        }
        nanos(&digits[..length])
    }

    /// Parses a period or comma and exactly six digits. Returns nanoseconds.
    fn micros(&mut self) -> Result<i32, TimeError> {
        let Some(([b'.' | b',', digits @ ..], rest)) = self.rest.split_first_chunk::<7>() else {
            return Err(self.shape_error(".000000"));
        };
        if !digits.iter().all(u8::is_ascii_digit) {
            return Err(self.shape_error(".000000"));
        }
        self.rest = rest;
        Ok(nanos(digits))
    }

    fn offset(&mut self) -> Result<Offset, TimeError> {
        if let Some(rest) = self.rest.strip_prefix(b"Z") {
            self.rest = rest;
            return Ok(Offset::UTC);
        }
        let Some(([sign @ (b'+' | b'-'), h1, h2, b':', m1, m2], rest)) = self.rest.split_first_chunk::<6>() else {
            return Err(self.shape_error("Z07:00"));
        };
        if ![h1, h2, m1, m2].iter().all(|digit| digit.is_ascii_digit()) {
            return Err(self.shape_error("Z07:00"));
        }
        let number = |tens: &u8, ones: &u8| i32::from(tens - b'0') * 10 + i32::from(ones - b'0');
        let hours = number(h1, h2);
        let minutes = number(m1, m2);
        if hours > 24 {
            return Err(self.value_error("time zone offset hour out of range"));
        }
        if minutes > 60 {
            return Err(self.value_error("time zone offset minute out of range"));
        }
        self.rest = rest;
        let seconds = hours * 3600 + minutes * 60;
        Offset::from_seconds(if *sign == b'-' { -seconds } else { seconds })
            .map_err(|_| self.value_error("time zone offset hour out of range"))
    }
}

/// Converts the first nine fractional digits to nanoseconds.
fn nanos(digits: &[u8]) -> i32 {
    (0..9).fold(0, |nanos, index| nanos * 10 + digits.get(index).map_or(0, |digit| i32::from(digit - b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(input: &str, seconds: &str, micros: &str) {
        let time = parse(input).expect(input);
        assert_eq!((format(time).as_str(), format_micro(time).as_str()), (seconds, micros));
        assert_eq!(parse_micro(micros).map(format_micro).as_deref(), Ok(micros));
    }

    #[test]
    fn formats_in_utc() {
        check("2006-01-02T15:04:05Z", "2006-01-02T15:04:05Z", "2006-01-02T15:04:05.000000Z");
        check("2006-01-02T15:04:05+01:30", "2006-01-02T13:34:05Z", "2006-01-02T13:34:05.000000Z");
        check("2024-02-29T23:59:59.123456+00:00", "2024-02-29T23:59:59Z", "2024-02-29T23:59:59.123456Z");
        check("2024-02-29T23:59:59.1234567891-00:00", "2024-02-29T23:59:59Z", "2024-02-29T23:59:59.123456Z");
        check("1960-01-01T00:00:00.5Z", "1960-01-01T00:00:00Z", "1960-01-01T00:00:00.500000Z");
        check("0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "0001-01-01T00:00:00.000000Z");
    }

    #[test]
    fn formats_like_the_formatter() {
        let seconds = Timestamp::MIN.as_second()..=Timestamp::MAX.as_second();
        for second in seconds.step_by(100_000_007) {
            let time = Timestamp::from_second(second).expect("in range");
            let civil = Offset::UTC.to_datetime(time);
            let expected = format!("{:04}{}", civil.year(), civil.strftime("-%m-%dT%H:%M:%SZ"));
            assert_eq!(format(time), expected);
        }
    }

    #[test]
    fn rejects_non_rfc_3339_input() {
        for input in [
            "",
            "2006-01-02",
            "2006-01-02T15:04:05",
            "2006-01-02 15:04:05Z",
            "2006-01-02t15:04:05z",
            "2006-1-2T15:04:05Z",
            "2006-13-02T15:04:05Z",
            "2023-02-29T15:04:05Z",
            "2023-08-8T00:00:00ZZ",
            "2006-01-02T24:04:05Z",
            "2006-01-02T15:04:60Z",
            "2006-01-02T15:04:05.Z",
            "2006-01-02T15:04:05+0100",
            "2006-01-02T15:04:05+25:00",
            "2006-01-02T15:04:05Z ",
            "éééééééééééééééééééé",
        ] {
            assert!(parse(input).is_err(), "{input}");
        }
    }

    #[test]
    fn errors_match_go() {
        for (input, message) in [
            ("nope", "parsing time \"nope\" as \"2006-01-02T15:04:05Z07:00\": cannot parse \"nope\" as \"2006\""),
            ("2006-01-02", "parsing time \"2006-01-02\" as \"2006-01-02T15:04:05Z07:00\": cannot parse \"\" as \"T\""),
            ("2006-13-02T", "parsing time \"2006-13-02T\": month out of range"),
            ("2023-02-29T00:00:00Z", "parsing time \"2023-02-29T00:00:00Z\": day out of range"),
            ("2006-01-02T15:04:05Zx", "parsing time \"2006-01-02T15:04:05Zx\": extra text: \"x\""),
        ] {
            assert_eq!(parse(input).expect_err(input).to_string(), message);
        }
        for (input, message) in [
            (
                "2020-01-01T00:00:00Z",
                "parsing time \"2020-01-01T00:00:00Z\" as \"2006-01-02T15:04:05.000000Z07:00\": cannot parse \"Z\" as \".000000\"",
            ),
            (
                "2020-01-01T00:00:00.123456789Z",
                "parsing time \"2020-01-01T00:00:00.123456789Z\" as \"2006-01-02T15:04:05.000000Z07:00\": cannot parse \"789Z\" as \"Z07:00\"",
            ),
        ] {
            assert_eq!(parse_micro(input).expect_err(input).to_string(), message);
        }
    }

    #[test]
    fn micro_times_have_six_digits() {
        assert!(parse_micro("2006-01-02T15:04:05.123456+02:00").is_ok());
        for input in ["2006-01-02T15:04:05Z", "2006-01-02T15:04:05.123Z", "2006-01-02T15:04:05.1234567Z"] {
            assert!(parse_micro(input).is_err(), "{input}");
        }
    }
}
