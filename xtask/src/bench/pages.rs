//! Renders the results of a run into the generated parts of the documentation.
//!
//! A part lies between `<!-- bench: NAME -->` and `<!-- /bench -->`. Its name is that of a table, `run` for the
//! description of the run, `commits`, `headlines` or `targets`. Only the last shows targets, on a page for developers.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::results::{Outcome, Report, Row, Target};
use super::{RELEASES, chart};
use crate::markers::{self, Parts};

const PAGES: [&str; 3] = ["docs/reference/benchmarks.md", "docs/dev/benchmark-targets.md", "README.md"];
const CHART: &str = "docs/images/benchmarks.svg";

/// Returns the new text of each page under `root`, and then the chart. Fails unless the pages have exactly the parts that the run fills.
pub(super) fn render(root: &Path, description: &str, reports: &[Report<'_>]) -> Result<Vec<(PathBuf, String)>> {
    let mut pages = markers::render(root, &PAGES, "bench", &render_parts(description, reports))?;
    pages.push((root.join(CHART), chart::render(reports)));
    Ok(pages)
}

fn render_parts<'a>(description: &str, reports: &[Report<'a>]) -> Parts<'a> {
    let mut parts = Parts::new();
    for Report { table, .. } in reports {
        parts.entry(*table).or_insert_with(|| render_results(table, reports));
    }
    parts.insert("run", description.to_owned());
    parts.insert("commits", render_releases());
    parts.insert("headlines", render_headlines(reports));
    parts.insert("targets", render_targets(reports));
    parts
}

fn render_releases() -> String {
    RELEASES.map(|(_, release)| format!("Release {} is commit {:.8}.\n", release.name, release.commit)).concat()
}

fn render_results(table: &str, reports: &[Report<'_>]) -> String {
    let mut lines = Vec::new();
    for report in reports.iter().filter(|report| report.table == table) {
        let name = format!("`{}`", report.name);
        for row in report.rows() {
            lines.push([name.clone(), row.measurement.clone(), row.result.clone(), row.peers.join("<br>")]);
        }
        if let Outcome::NotRun(reason) = report.outcome {
            lines.push([name, format!("Not run: {reason}"), String::new(), String::new()]);
        }
    }
    render_table(["`NAME`", "Measurement", "Result", "Peer"], &lines)
}

fn render_headlines(reports: &[Report<'_>]) -> String {
    let cells =
        |row: &Row| Some([row.headline.clone()?, row.result.clone(), row.peers.first().cloned().unwrap_or_default()]);
    let lines: Vec<_> = reports.iter().flat_map(Report::rows).filter_map(cells).collect();
    render_table(["Measurement", "Allotment", "Peer"], &lines)
}

fn render_targets(reports: &[Report<'_>]) -> String {
    let verdict = |target: &Target| format!("{} ({})", target.text, if target.met { "met" } else { "**missed**" });
    let mut lines = Vec::new();
    for report in reports {
        for row in report.rows().iter().filter(|row| !row.targets.is_empty()) {
            let verdicts: Vec<String> = row.targets.iter().map(verdict).collect();
            lines.push([format!("`{}`", report.name), row.measurement.clone(), verdicts.join("<br>")]);
        }
    }
    format!("{}\n\n{}", render_tally(reports), render_table(["`NAME`", "Measurement", "Target"], &lines))
}

fn render_tally(reports: &[Report<'_>]) -> String {
    let targets = || reports.iter().flat_map(Report::rows).flat_map(|row| &row.targets);
    let missed = targets().filter(|target| !target.met).count();
    let tally = format!("The run missed {missed} of its {} targets.", targets().count());
    match reports.iter().filter(|report| matches!(report.outcome, Outcome::NotRun(_))).count() {
        0 => tally,
        not_run => format!("{tally} {not_run} of the {} benchmarks did not run.", reports.len()),
    }
}

/// Omits the columns that are empty in every row.
fn render_table<const N: usize>(columns: [&str; N], rows: &[[String; N]]) -> String {
    let used: Vec<_> = (0..N).filter(|column| rows.iter().any(|row| !row[*column].is_empty())).collect();
    let line = |cells: &[String; N]| {
        let cells: Vec<&str> = used.iter().map(|column| cells[*column].as_str()).collect();
        format!("| {} |\n", cells.join(" | "))
    };
    let (header, body) = (line(&columns.map(str::to_owned)), rows.iter().map(line).collect::<String>());
    format!("{header}{}|\n{body}", "|---".repeat(used.len()))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn reports() -> [Report<'static>; 2] {
        let rows = json!([
            {"measurement": "Grants", "result": "9/s", "peers": ["old: 6/s", "other: 7/s"], "headline": "Granting",
                "targets": [{"text": "≥ 5/s", "met": true}, {"text": "≥ 2× old", "met": false}]},
            {"measurement": "CPU", "result": "1 ms", "peers": [], "headline": null,
                "targets": [{"text": "< 2 ms", "met": true}]},
            {"measurement": "RSS", "result": "1 MB", "peers": [], "headline": null, "targets": []},
        ]);
        [
            Report { name: "grants", table: "platform", outcome: Outcome::Measured(from_value(rows).unwrap()) },
            Report { name: "routes", table: "operators", outcome: Outcome::NotRun("no input") },
        ]
    }

    #[test]
    fn tables_show_each_result_and_what_did_not_run() {
        let parts = render_parts("", &reports());
        let platform = "| `NAME` | Measurement | Result | Peer |\n|---|---|---|---|\n\
            | `grants` | Grants | 9/s | old: 6/s<br>other: 7/s |\n\
            | `grants` | CPU | 1 ms |  |\n\
            | `grants` | RSS | 1 MB |  |\n";
        assert_eq!(parts["platform"], platform);
        assert_eq!(parts["operators"], "| `NAME` | Measurement |\n|---|---|\n| `routes` | Not run: no input |\n");
    }

    #[test]
    fn targets_show_and_count_each_verdict() {
        let expected = "The run missed 1 of its 3 targets. 1 of the 2 benchmarks did not run.\n\n\
            | `NAME` | Measurement | Target |\n|---|---|---|\n\
            | `grants` | Grants | ≥ 5/s (met)<br>≥ 2× old (**missed**) |\n\
            | `grants` | CPU | < 2 ms (met) |\n";
        assert_eq!(render_parts("", &reports())["targets"], expected);
    }

    #[test]
    fn headlines_have_a_title_and_one_peer() {
        let expected = "| Measurement | Allotment | Peer |\n|---|---|---|\n| Granting | 9/s | old: 6/s |\n";
        assert_eq!(render_parts("", &reports())["headlines"], expected);
    }

    #[test]
    fn the_real_pages_take_their_own_tables_and_no_others() {
        let root = crate::run::root();
        let page = std::fs::read_to_string(root.join(PAGES[0])).unwrap();
        let report = |table| Report { name: "any", table, outcome: Outcome::NotRun("no input") };
        let names = page.split("<!-- bench: ").skip(1).map(|piece| piece.split_once(" -->").unwrap().0);
        let mut reports: Vec<_> = names.map(report).collect();
        for (path, text) in render(&root, "Monday\n", &reports).unwrap().into_iter().take(PAGES.len()) {
            let is_for_developers = path.starts_with(root.join("docs/dev"));
            assert_eq!(text.contains("The run missed 0 of"), is_for_developers, "{}", path.display());
            assert_eq!(text.contains("Monday"), !is_for_developers, "{}", path.display());
        }
        reports.push(report("new"));
        assert_eq!(render(&root, "", &reports).unwrap_err().to_string(), "no page has the part new");
    }
}
