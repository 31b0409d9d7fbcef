//! Prints objects in the selected format. Data goes to stdout, and everything else goes to stderr.

use allotment_client::access::kubeconfig_file::protect_stdout;
use allotment_client::calls::errors;
use allotment_system::exit::{Failure, Outcome};
use allotment_system::terminal::with_target_flags;
use allotment_views::format::ordered;
use serde::Serialize;

use crate::cli::{ExplainFormat, Format};

pub(crate) use allotment_machinery::printable::{counted, sanitize};
pub(crate) use allotment_system::terminal::{data, is_stdout_open, note};
pub(crate) use allotment_views::format::{json, lines, pretty, table, yaml};

/// Writes text that contains a credential. If stdout is a file, only its owner can then read it.
pub(crate) fn credential(text: &str) -> Outcome {
    protect_stdout()?;
    data(text)
}

/// Renders a report as JSON or YAML, or else returns the result of `text`.
pub(crate) fn render(
    format: ExplainFormat,
    report: &impl Serialize,
    text: impl FnOnce() -> String,
) -> anyhow::Result<String> {
    Ok(match format {
        ExplainFormat::Json => json(report)?,
        ExplainFormat::Yaml => yaml(report)?,
        ExplainFormat::Text => with_target_flags(text()),
    })
}

/// Writes the result of [`render`].
pub(crate) fn report(format: ExplainFormat, report: &impl Serialize, text: impl FnOnce() -> String) -> Outcome {
    data(&render(format, report, text)?)
}

/// Writes a list as JSON, YAML or names, or else calls `write_table` with whether the format is `wide`. The last two
/// replace an empty list with the note `if_empty`.
pub(crate) fn list<T: Serialize>(
    format: Option<Format>,
    items: &[T],
    name: fn(&T) -> &str,
    if_empty: &str,
    write_table: impl FnOnce(bool) -> Outcome,
) -> Outcome {
    match format {
        Some(Format::Json) => data(&json(&items)?),
        Some(Format::Yaml) => data(&yaml(&items)?),
        _ if items.is_empty() => {
            note(if_empty);
            Ok(())
        }
        Some(Format::Name) => data(&lines(&items.iter().map(|item| name(item).to_owned()).collect::<Vec<_>>())),
        Some(Format::Wide) | None => write_table(format.is_some()),
    }
}

/// Writes one object as JSON, YAML or its name. The default and `wide` formats write the result of `line`.
pub(crate) fn object(
    value: &impl Serialize,
    format: Option<Format>,
    name: &str,
    line: impl FnOnce() -> String,
) -> Outcome {
    match format {
        Some(Format::Json) => data(&json(value)?),
        Some(Format::Yaml) => data(&yaml(&ordered(value)?)?),
        Some(Format::Name) => data(name),
        Some(Format::Wide) | None => data(&line()),
    }
}

/// Adds a line with the next step to a failure, and keeps its exit code.
pub(crate) fn with_hint(failure: &Failure, hint: &str) -> Failure {
    let cause = errors::describe(&failure.error);
    Failure::new(failure.code, format!("{cause}\nhint: {hint}"))
}
