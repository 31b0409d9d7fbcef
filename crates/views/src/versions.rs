//! Formats profile versions as a table with their expiry dates, profiles and Shoots.

use allotment_api::catalog::Date;
use allotment_core::catalog::{Expiring, ProfileName, join_truncated};
use jiff::{SignedDuration, Timestamp};

use crate::format;

/// Maximum number of names in a table cell.
const MAX_NAMES: usize = 5;

/// Formats one row per version.
pub fn table(rows: &[Expiring], now: Timestamp) -> String {
    let row = |row: &Expiring| {
        let remaining = row.expires.as_ref().and_then(Date::at).map(|at| relative_time(now.duration_until(at)));
        let profile = |name: &ProfileName| match name.namespace.as_str() {
            "" => name.name.clone(),
            namespace => format!("{namespace}/{}", name.name),
        };
        let profiles: Vec<String> = row.profiles.iter().map(profile).collect();
        vec![
            version_name(row),
            row.expires.as_ref().map_or("never", Date::text).to_owned(),
            remaining.unwrap_or_default(),
            abbreviate(&profiles),
            abbreviate(&row.shoots),
        ]
    };
    format::table(&["VERSION", "EXPIRES", "IN", "PROFILES", "SHOOTS"], &rows.iter().map(row).collect::<Vec<_>>())
}

/// Formats the component and its version, such as `kubernetes 1.36.2`.
pub fn version_name(row: &Expiring) -> String {
    format!("{} {}", row.image.as_deref().unwrap_or("kubernetes"), row.version)
}

/// Joins the first few names and counts the rest.
pub(crate) fn abbreviate(names: &[String]) -> String {
    if names.is_empty() { "-".to_owned() } else { join_truncated(names, MAX_NAMES) }
}

/// Formats a time offset in its largest unit, such as `12d` or `3h ago`.
pub(crate) fn relative_time(span: SignedDuration) -> String {
    let minutes = span.unsigned_abs().as_secs() / 60;
    let text = match minutes {
        0..60 => format!("{minutes}m"),
        60..1440 => format!("{}h", minutes / 60),
        _ => format!("{}d", minutes / 1440),
    };
    if span.is_negative() || span.is_zero() { format!("{text} ago") } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_offsets_in_the_largest_unit() {
        let check = |minutes: i64, expect: &str| {
            assert_eq!(relative_time(SignedDuration::from_mins(minutes)), expect, "{minutes}");
        };
        check(59, "59m");
        check(-60, "1h ago");
        check(0, "0m ago");
        check(1439, "23h");
        check(1440 * 30, "30d");
        check(-1440 * 400, "400d ago");
    }

    #[test]
    fn truncates_long_lists() {
        let names = |count: usize| (0..count).map(|number| format!("n{number}")).collect::<Vec<_>>();
        assert_eq!(abbreviate(&names(0)), "-");
        assert_eq!(abbreviate(&names(2)), "n0, n1");
        assert_eq!(abbreviate(&names(7)), "n0, n1, n2, n3, n4 and 2 more");
    }
}
