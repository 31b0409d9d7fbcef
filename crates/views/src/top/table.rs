//! Formats the sections of `allot top` as text or JSON, and fits them to the terminal.

use allotment_machinery::printable::sanitize;
use serde_json::{Value, json};

use crate::format;

/// The spaces between two columns.
const GAP: usize = 3;
/// Cells are shortened to this width before a column is dropped.
const MIN_CELL_WIDTH: usize = 20;

/// One section of the output.
pub(super) struct Table {
    /// The section's key in JSON output.
    pub(super) field: &'static str,
    /// The summary line above the table.
    pub(super) title: String,
    /// Whether the user can list the resource. If not, there are no rows or totals.
    pub(super) visible: bool,
    pub(super) heading: &'static [&'static str],
    /// The number of trailing columns that only `-o wide` shows.
    pub(super) wide: usize,
    pub(super) rows: Vec<Row>,
    /// The number of rows dropped by `--limit`.
    pub(super) omitted: usize,
    /// The totals in JSON output.
    pub(super) totals: Value,
}

/// One row, as table cells and as JSON.
pub(super) struct Row {
    pub(super) cells: Vec<String>,
    pub(super) value: Value,
}

/// Sorts by the key `by` and keeps `limit` items. Also returns the number of dropped items.
pub(super) fn sort_and_limit<T, K: Ord>(items: &[T], limit: usize, by: impl Fn(&T) -> K) -> (Vec<&T>, usize) {
    let mut sorted: Vec<&T> = items.iter().collect();
    sorted.sort_by_cached_key(|item| by(item));
    let kept = if limit == 0 { sorted.len() } else { limit.min(sorted.len()) };
    let omitted = sorted.len() - kept;
    sorted.truncate(kept);
    (sorted, omitted)
}

/// Formats the sections as tables separated by blank lines.
pub(super) fn as_text(sections: &[Table], wide: bool) -> String {
    let mut parts = Vec::new();
    for section in sections {
        let columns = section.heading.len() - if wide { 0 } else { section.wide };
        let cells = |row: &Row| row.cells.iter().take(columns).cloned().collect::<Vec<_>>();
        let rows: Vec<Vec<String>> = section.rows.iter().map(cells).collect();
        let mut text = section.title.clone();
        if !rows.is_empty() {
            text = format!("{text}\n{}", format::table(&section.heading[..columns], &rows));
        }
        if section.omitted > 0 {
            text = format!("{text}\nand {} more; --limit 0 shows all", section.omitted);
        }
        parts.push(text);
    }
    parts.join("\n\n")
}

/// Formats the sections as a JSON object.
pub(super) fn as_value(sections: &[Table], omissions: &[String]) -> Value {
    let mut value = json!({ "unseen": omissions });
    for section in sections {
        let items: Vec<&Value> = section.rows.iter().map(|row| &row.value).collect();
        let mut object = section.totals.clone();
        object["seen"] = json!(section.visible);
        object["items"] = if section.visible { json!(items) } else { Value::Null };
        object["omitted"] = json!(section.omitted);
        value[section.field] = object;
    }
    value
}

impl Table {
    /// Fits the default columns into `width`. Shortens the longest cells, and drops trailing columns if that is not
    /// enough.
    pub(super) fn fit(&mut self, width: usize) {
        let len = |text: &str| sanitize(text).chars().count();
        let widest = |column: usize| {
            self.rows.iter().map(|row| len(&row.cells[column])).fold(self.heading[column].len(), usize::max)
        };
        let mut widths: Vec<usize> = (0..self.heading.len() - self.wide).map(widest).collect();
        let fits = |widths: &[usize], cap: usize| {
            widths.iter().map(|column| cap.min(*column) + GAP).sum::<usize>() <= width + GAP
        };
        while widths.len() > 1 && !fits(&widths, MIN_CELL_WIDTH) {
            widths.pop();
        }
        let cap = (1..=width).rev().find(|cap| fits(&widths, *cap)).unwrap_or(1);
        self.wide = self.heading.len() - widths.len();
        self.title = wrap(&self.title, width);
        for cell in self.rows.iter_mut().flat_map(|row| &mut row.cells) {
            *cell = shorten(&sanitize(cell), cap);
        }
    }
}

/// Breaks text into lines at spaces.
pub(super) fn wrap(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Elides the middle of `text`, because generated names differ at the end.
fn shorten(text: &str, width: usize) -> String {
    let len = text.chars().count();
    if len <= width {
        return text.to_owned();
    }
    let head = width / 3;
    text.chars().take(head).chain(['…']).chain(text.chars().skip(len + head + 1 - width)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(width: usize) -> String {
        let cells = ["allot-clusters/workload-4f9k2", "Ready", "foo-,bar-", "1.36"].map(str::to_owned).to_vec();
        let mut table = Table {
            field: "clusters",
            title: "1 Cluster, 1 ready".to_owned(),
            visible: true,
            heading: &["CLUSTER", "HEALTH", "PREFIXES", "VERSION"],
            wide: 1,
            rows: vec![Row { cells, value: Value::Null }],
            omitted: 0,
            totals: Value::Null,
        };
        table.fit(width);
        as_text(&[table], false)
    }

    #[test]
    fn shortens_cells_before_dropping_columns() {
        assert_eq!(render(50).lines().last(), Some("allot-clusters/workload-4f9k2   Ready    foo-,bar-"));
        assert_eq!(render(43).lines().last(), Some("allot-c…workload-4f9k2   Ready    foo-,bar-"));
        assert_eq!(render(40).lines().last(), Some("allot-clusters/workload-4f9k2   Ready"));
        for width in 8..60 {
            assert!(render(width).lines().all(|line| line.chars().count() <= width), "{}", render(width));
        }
    }
}
