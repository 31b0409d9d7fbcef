//! Resolves fields such as `maxSurge`, which are a number or a percentage.

use allotment_machinery::json::Value;

/// Resolves a value against `total`, rounding down. A missing value is zero.
pub(crate) fn floor(value: &Value, total: i64) -> i64 {
    resolve(value, total, 0)
}

/// Like [`floor`], rounding up.
pub(crate) fn ceil(value: &Value, total: i64) -> i64 {
    resolve(value, total, 99)
}

fn resolve(value: &Value, total: i64, rounding: i64) -> i64 {
    let percent = || value.as_str()?.strip_suffix('%')?.parse::<i64>().ok();
    let scaled = || Some(percent()?.saturating_mul(total).saturating_add(rounding) / 100);
    value.as_i64().or_else(scaled).unwrap_or_default().clamp(0, i32::MAX.into())
}
