//! The tables of `allot top`, as text or JSON.

mod hosts;
mod options;
mod rows;
mod shares;
mod storage;
mod table;

use allotment_machinery::printable::sanitize;
use jiff::Timestamp;
use serde_json::Value;

pub use self::options::{Options, Section, SortBy};
use crate::overview::Overview;

/// Returns an object with a field for each section.
pub fn as_value(overview: &Overview, options: &Options, now: Timestamp) -> Value {
    table::as_value(&rows::sections(overview, options, now), &overview.omissions)
}

/// Formats the sections as tables, which are shortened to `width` columns.
pub fn as_text(overview: &Overview, options: &Options, is_wide: bool, width: Option<usize>, now: Timestamp) -> String {
    let mut sections = rows::sections(overview, options, now);
    if let Some(width) = width {
        sections.iter_mut().for_each(|section| section.fit(width));
    }
    let text = table::as_text(&sections, is_wide);
    match overview.storage.as_ref().and_then(|report| report.store_problem.as_ref()) {
        Some(problem) => {
            let warning = format!("WARNING: {}", sanitize(problem));
            format!("{}\n\n{text}", table::wrap(&warning, width.unwrap_or(usize::MAX)))
        }
        None => text,
    }
}
