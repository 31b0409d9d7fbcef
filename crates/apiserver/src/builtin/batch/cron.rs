//! Validation of CronJob schedules, with the syntax and error messages of `github.com/robfig/cron`.

use allotment_machinery::duration::Duration;

/// The allowed values of a schedule field.
struct Bounds {
    min: u64,
    max: u64,
    names: &'static [&'static str],
}

const MONTHS: &[&str] = &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const DAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// Minute, hour, day of month, month and day of week. The first name corresponds to `min`.
const FIELDS: [Bounds; 5] = [
    Bounds { min: 0, max: 59, names: &[] },
    Bounds { min: 0, max: 23, names: &[] },
    Bounds { min: 1, max: 31, names: &[] },
    Bounds { min: 1, max: 12, names: MONTHS },
    Bounds { min: 0, max: 6, names: DAYS },
];

const DESCRIPTORS: [&str; 7] = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];

/// Returns the parse error of a schedule, or `None` if it is valid.
pub(crate) fn schedule_error(schedule: &str) -> Option<String> {
    parse(schedule).err()
}

fn parse(schedule: &str) -> Result<(), String> {
    let fields = match schedule.strip_prefix("CRON_TZ=").or_else(|| schedule.strip_prefix("TZ=")) {
        Some(rest) => match rest.split_once(' ') {
            Some((_, fields)) => fields.trim(),
            None => return Err("invalid schedule format: runtime error: slice bounds out of range".to_owned()),
        },
        None => schedule,
    };
    if fields.starts_with('@') {
        return parse_descriptor(fields);
    }
    let parts: Vec<&str> = fields.split_whitespace().collect();
    if parts.len() != FIELDS.len() {
        let found = parts.len();
        return Err(format!("expected exactly {} fields, found {found}: [{}]", FIELDS.len(), parts.join(" ")));
    }
    parts.iter().zip(&FIELDS).try_for_each(|(field, bounds)| {
        field.split(',').filter(|range| !range.is_empty()).try_for_each(|range| bounds.range(range))
    })
}

fn parse_descriptor(text: &str) -> Result<(), String> {
    if DESCRIPTORS.contains(&text) {
        return Ok(());
    }
    match text.strip_prefix("@every ") {
        Some(duration) => duration
            .parse::<Duration>()
            .map(|_| ())
            .map_err(|_| format!("failed to parse duration {text}: time: invalid duration {duration:?}")),
        None => Err(format!("unrecognized descriptor: {text}")),
    }
}

impl Bounds {
    /// Validates a range such as `*`, `5`, `mon-fri`, `*/10` or `5-10/2`.
    fn range(&self, range: &str) -> Result<(), String> {
        let (span, step) = range.split_once('/').map_or((range, None), |(span, step)| (span, Some(step)));
        let mut ends = span.split('-');
        let first = ends.next().unwrap_or_default();
        let (start, mut end) = if matches!(first, "*" | "?") {
            (self.min, self.max)
        } else {
            let start = self.parse_number(first)?;
            let end = ends.next().map(|end| self.parse_number(end)).transpose()?;
            if ends.next().is_some() {
                return Err(format!("too many hyphens: {range}"));
            }
            (start, end.unwrap_or(start))
        };
        let step = match step {
            None => 1,
            Some(step) if step.contains('/') => return Err(format!("too many slashes: {range}")),
            Some(step) => {
                // `5/10` means `5-max/10`.
                if !span.contains('-') {
                    end = self.max;
                }
                parse_number(step)?
            }
        };
        match () {
            () if start < self.min => {
                Err(format!("beginning of range ({start}) below minimum ({}): {range}", self.min))
            }
            () if end > self.max => Err(format!("end of range ({end}) above maximum ({}): {range}", self.max)),
            () if start > end => Err(format!("beginning of range ({start}) beyond end of range ({end}): {range}")),
            () if step == 0 => Err(format!("step of range should be a positive number: {range}")),
            () => Ok(()),
        }
    }

    fn parse_number(&self, text: &str) -> Result<u64, String> {
        let lower = text.to_lowercase();
        match self.names.iter().position(|name| *name == lower) {
            Some(index) => Ok(self.min + u64::try_from(index).unwrap_or_default()),
            None => parse_number(text),
        }
    }
}

fn parse_number(text: &str) -> Result<u64, String> {
    match text.parse::<i64>() {
        Ok(value) => u64::try_from(value).map_err(|_| format!("negative number ({value}) not allowed: {text}")),
        Err(error) => {
            let reason = match error.kind() {
                std::num::IntErrorKind::PosOverflow | std::num::IntErrorKind::NegOverflow => "value out of range",
                _ => "invalid syntax",
            };
            Err(format!("failed to parse int from {text}: strconv.Atoi: parsing {text:?}: {reason}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn parses_fields_and_descriptors() {
        for schedule in ["* * * * *", "*/5 0-3,8 1 jan-Mar MON", "0 0 ? * 0", "5/10 * * * *", "@daily", "@every 1h30m"]
        {
            assert_eq!(schedule_error(schedule), None, "{schedule}");
        }
        for (schedule, expect) in [
            ("bad", "expected exactly 5 fields, found 1: [bad]"),
            ("", "expected exactly 5 fields, found 0: []"),
            ("60 * * * *", "end of range (60) above maximum (59): 60"),
            ("* * 0 * *", "beginning of range (0) below minimum (1): 0"),
            ("9-3 * * * *", "beginning of range (9) beyond end of range (3): 9-3"),
            ("*/0 * * * *", "step of range should be a positive number: */0"),
            ("x * * * *", "failed to parse int from x: strconv.Atoi: parsing \"x\": invalid syntax"),
            ("1-2-3 * * * *", "too many hyphens: 1-2-3"),
            ("*/1/2 * * * *", "too many slashes: */1/2"),
            ("@noon", "unrecognized descriptor: @noon"),
        ] {
            assert_eq!(schedule_error(schedule).as_deref(), Some(expect), "{schedule}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(schedule in "[-*/,0-9a-z@= ?]{0,40}") {
            let _ = schedule_error(&schedule);
        }
    }
}
