//! A measured number with its unit.

use std::fmt;
use std::ops::Sub;
use std::time::Duration;

#[derive(Clone, Copy)]
pub(crate) struct Figure {
    /// Times are in seconds, and sizes in bytes.
    pub(crate) value: f64,
    units: Units,
}

/// The suffixes in which a figure can be shown, in ascending order of their factors.
type Units = &'static [(f64, &'static str)];

const TIME: Units = &[(1e-6, " µs"), (1e-3, " ms"), (1.0, " s")];
const BINARY_SIZE: Units = &[(1024.0, " KiB"), (1_048_576.0, " MiB"), (1_073_741_824.0, " GiB")];
const DECIMAL_SIZE: Units = &[(1e3, " KB"), (1e6, " MB"), (1e9, " GB")];

pub(crate) fn millis(value: u64) -> Figure {
    Duration::from_millis(value).into()
}

pub(crate) fn seconds(value: f64) -> Figure {
    Figure { value, units: TIME }
}

pub(crate) fn kibibytes(value: u64) -> Figure {
    Figure { value: value as f64 * 1024.0, units: BINARY_SIZE }
}

/// Returns the difference between two sizes in KiB. It is negative if the size shrank.
pub(crate) fn growth(before: u64, after: u64) -> Figure {
    kibibytes(after) - kibibytes(before)
}

pub(crate) fn kilobytes(value: u64) -> Figure {
    Figure { value: value as f64 * 1e3, units: DECIMAL_SIZE }
}

pub(crate) fn megabytes(value: u64) -> Figure {
    kilobytes(value * 1000)
}

pub(crate) fn per_second(value: f64) -> Figure {
    Figure { value, units: &[(1.0, "/s")] }
}

pub(crate) fn rate(count: usize, time: Duration) -> Figure {
    per_second(count as f64 / time.as_secs_f64())
}

pub(crate) fn plain(value: f64) -> Figure {
    Figure { value, units: &[(1.0, "")] }
}

pub(crate) fn p50(samples: &[impl Into<Figure> + Copy]) -> Figure {
    percentile(samples, 0.5)
}

pub(crate) fn p99(samples: &[impl Into<Figure> + Copy]) -> Figure {
    percentile(samples, 0.99)
}

pub(crate) fn maximum(samples: &[impl Into<Figure> + Copy]) -> Figure {
    percentile(samples, 1.0)
}

/// Without samples, the result is not a number, which a row rejects.
fn percentile(samples: &[impl Into<Figure> + Copy], share: f64) -> Figure {
    let mut sorted: Vec<Figure> = samples.iter().map(|sample| (*sample).into()).collect();
    sorted.sort_by(|a, b| a.value.total_cmp(&b.value));
    let index = (sorted.len().saturating_sub(1) as f64 * share).round() as usize;
    sorted.get(index).copied().unwrap_or(plain(f64::NAN))
}

/// Formats a size of a benchmark, as in `10,000`.
pub(crate) fn grouped(count: usize) -> String {
    if count < 1000 { count.to_string() } else { format!("{},{:03}", grouped(count / 1000), count % 1000) }
}

impl Figure {
    /// Divides a total among `count` items.
    pub(crate) fn per(self, count: usize) -> Figure {
        Figure { value: self.value / count as f64, ..self }
    }

    /// Shows the figure in the units of another one, such as MB instead of MiB.
    pub(crate) fn in_units_of(self, other: Figure) -> Figure {
        Figure { units: other.units, ..self }
    }
}

impl From<Duration> for Figure {
    fn from(time: Duration) -> Figure {
        seconds(time.as_secs_f64())
    }
}

impl Sub for Figure {
    type Output = Figure;

    fn sub(self, other: Figure) -> Figure {
        Figure { value: self.value - other.value, ..self }
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.value < 0.0 {
            return write!(f, "-{}", Figure { value: -self.value, ..*self });
        }
        let (factor, suffix) = self.units.iter().rfind(|(factor, _)| self.value >= *factor).unwrap_or(&self.units[0]);
        let value = self.value / factor;
        if value >= 100.0 {
            return write!(f, "{}{suffix}", grouped(value.round() as usize));
        }
        let precision = 10_f64.powi(1 + i32::from(value < 10.0) + i32::from(value < 1.0));
        write!(f, "{}{suffix}", (value * precision).round() / precision)
    }
}
