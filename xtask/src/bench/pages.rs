//! Renders the results of a run into the generated parts of the documentation.
//!
//! A part lies between `<!-- bench: NAME -->` and `<!-- /bench -->`. Its name is that of a table, `run` for the
//! description of the run, or `headlines`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::results::{Outcome, Report, Row, Target};

const PAGES: [&str; 3] = ["docs/reference/benchmarks.md", "docs/operations/sizing.md", "README.md"];
const START: &str = "<!-- bench: ";
const START_CLOSE: &str = " -->\n";
const END: &str = "<!-- /bench -->";
const COLUMNS: [&str; 5] = ["`NAME`", "Measurement", "Target", "Result", "Peer"];

type Cells = [String; COLUMNS.len()];
type Parts<'a> = BTreeMap<&'a str, String>;

/// Returns the new text of each page under `root`. Fails unless the pages have exactly the parts that the run fills.
pub(super) fn render(root: &Path, description: &str, reports: &[Report<'_>]) -> Result<Vec<(PathBuf, String)>> {
    let (parts, mut pages) = (render_parts(description, reports), Vec::new());
    for page in PAGES {
        let text = std::fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?;
        pages.push((root.join(page), replace_parts(&text, &parts).with_context(|| format!("cannot update {page}"))?));
    }
    for name in parts.keys() {
        let marker = format!("{START}{name}{START_CLOSE}");
        ensure!(pages.iter().any(|(_, text)| text.contains(&marker)), "no page has the part {name}");
    }
    Ok(pages)
}

fn render_parts<'a>(description: &str, reports: &[Report<'a>]) -> Parts<'a> {
    let mut tables: BTreeMap<&str, Vec<Cells>> = BTreeMap::new();
    let (mut measured, mut not_run) = (Vec::<&Row>::new(), 0);
    for report in reports {
        let (table, name) = (tables.entry(report.table).or_default(), format!("`{}`", report.name));
        match &report.outcome {
            Outcome::Measured(rows) => {
                table.extend(rows.iter().map(|row| render_row(&name, row)));
                measured.extend(rows);
            }
            Outcome::NotRun(reason) => {
                table.push([name, format!("Not run: {reason}"), String::new(), String::new(), String::new()]);
                not_run += 1;
            }
        }
    }
    let targets = || measured.iter().flat_map(|row| &row.targets);
    let missed = targets().filter(|target| !target.met).count();
    let mut tally = format!("The run missed {missed} of its {} targets.", targets().count());
    if not_run > 0 {
        tally += &format!(" {not_run} of the {} benchmarks did not run.", reports.len());
    }
    let headlines: Vec<Cells> = measured.iter().filter(|row| row.headline).map(|row| render_row("", row)).collect();
    let mut parts: Parts<'a> = tables.into_iter().map(|(name, rows)| (name, render_table(&rows))).collect();
    parts.insert("headlines", format!("{}\n{tally}\n", render_table(&headlines)));
    parts.insert("run", description.to_owned());
    parts
}

fn render_row(name: &str, row: &Row) -> Cells {
    let render = |target: &Target| format!("{} ({})", target.text, if target.met { "met" } else { "**missed**" });
    let targets: Vec<String> = row.targets.iter().map(render).collect();
    [name.to_owned(), row.measurement.clone(), targets.join("<br>"), row.result.clone(), row.peers.join("<br>")]
}

/// Omits the columns that are empty in every row.
fn render_table(rows: &[Cells]) -> String {
    let used: Vec<_> = (0..COLUMNS.len()).filter(|column| rows.iter().any(|row| !row[*column].is_empty())).collect();
    let line = |cells: &Cells| {
        let cells: Vec<&str> = used.iter().map(|column| cells[*column].as_str()).collect();
        format!("| {} |\n", cells.join(" | "))
    };
    let (header, body) = (line(&COLUMNS.map(str::to_owned)), rows.iter().map(line).collect::<String>());
    format!("{header}{}|\n{body}", "|---".repeat(used.len()))
}

fn replace_parts(page: &str, parts: &Parts<'_>) -> Result<String> {
    let mut pieces = page.split(START);
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once(START_CLOSE).context("a marker is not closed")?;
        let (_, prose) = rest.split_once(END).with_context(|| format!("the part {name} has no {END}"))?;
        let content = parts.get(name).with_context(|| format!("no benchmark fills the part {name}"))?;
        text += &format!("{START}{name}{START_CLOSE}\n{content}\n{END}{prose}");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn reports() -> [Report<'static>; 2] {
        let rows = json!([
            {"measurement": "Grants", "result": "9/s", "peers": ["old: 6/s"], "headline": true,
                "targets": [{"text": "≥ 5/s", "met": true}, {"text": "≥ 2× old", "met": false}]},
            {"measurement": "CPU", "result": "1 ms", "peers": [], "headline": false,
                "targets": [{"text": "< 2 ms", "met": true}]},
        ]);
        [
            Report { name: "grants", table: "platform", outcome: Outcome::Measured(from_value(rows).unwrap()) },
            Report { name: "routes", table: "operators", outcome: Outcome::NotRun("no input") },
        ]
    }

    #[test]
    fn tables_show_each_verdict_and_what_did_not_run() {
        let parts = render_parts("", &reports());
        let platform = "| `NAME` | Measurement | Target | Result | Peer |\n|---|---|---|---|---|\n\
            | `grants` | Grants | ≥ 5/s (met)<br>≥ 2× old (**missed**) | 9/s | old: 6/s |\n\
            | `grants` | CPU | < 2 ms (met) | 1 ms |  |\n";
        assert_eq!(parts["platform"], platform);
        assert_eq!(parts["operators"], "| `NAME` | Measurement |\n|---|---|\n| `routes` | Not run: no input |\n");
    }

    #[test]
    fn headlines_count_the_targets_of_all_rows() {
        let expected = "| Measurement | Target | Result | Peer |\n|---|---|---|---|\n\
            | Grants | ≥ 5/s (met)<br>≥ 2× old (**missed**) | 9/s | old: 6/s |\n\n\
            The run missed 1 of its 3 targets. 1 of the 2 benchmarks did not run.\n";
        assert_eq!(render_parts("", &reports())["headlines"], expected);
    }

    #[test]
    fn replaces_only_the_marked_parts() {
        let page = |text: &str| format!("Before\n<!-- bench: run -->\n\n{text}\n\n<!-- /bench -->\nAfter\n").repeat(2);
        assert_eq!(replace_parts(&page("Old"), &render_parts("New\n", &[])).unwrap(), page("New"));
    }

    #[test]
    fn rejects_a_part_that_is_open_or_would_keep_old_figures() {
        let error = |page: &str| replace_parts(page, &render_parts("", &[])).unwrap_err().to_string();
        assert_eq!(error("<!-- bench: gone -->\n<!-- /bench -->"), "no benchmark fills the part gone");
        let open = "<!-- bench: run -->\nProse\n<!-- bench: headlines -->\n<!-- /bench -->";
        assert_eq!(error(open), "the part run has no <!-- /bench -->");
    }

    #[test]
    fn the_real_pages_take_their_own_tables_and_no_others() {
        let root = crate::run::root();
        let page = std::fs::read_to_string(root.join(PAGES[0])).unwrap();
        let report = |table| Report { name: "any", table, outcome: Outcome::NotRun("no input") };
        let names = page.split(START).skip(1).map(|piece| piece.split_once(START_CLOSE).unwrap().0);
        let mut reports: Vec<_> = names.map(report).collect();
        assert!(render(&root, "Monday\n", &reports).unwrap().iter().all(|(_, text)| text.contains("Monday")));
        reports.push(report("new"));
        assert_eq!(render(&root, "", &reports).unwrap_err().to_string(), "no page has the part new");
    }
}
