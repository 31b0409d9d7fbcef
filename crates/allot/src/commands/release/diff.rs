//! `allot release diff`

use std::sync::Arc;

use allotment_core::releases::{ChangeType, FieldChange, ObjectId, Release, compare_releases};
use allotment_payload::is_local;
use allotment_system::exit::{Failure, Outcome};
use anyhow::Context as _;
use serde_json::{Value, json};

use super::load;
use super::selection::{check_outcome, print};
use crate::cli::ReleaseDiff;
use crate::output;

/// Text output shortens longer values.
const MAX_VALUE_CHARS: usize = 160;

pub(super) async fn run(arguments: &ReleaseDiff) -> Outcome {
    check_outcome(report(arguments).await)
}

/// Prints the differences and returns their number.
async fn report(arguments: &ReleaseDiff) -> Result<usize, Failure> {
    let (mut selector, _) = arguments.selector.resolve()?;
    let first = load(&arguments.from).await?;
    let before = first.select(&selector).with_context(|| arguments.from.clone())?;

    let to = arguments.to.as_ref().unwrap_or(&arguments.from);
    let mut second = if *to == arguments.from { first.clone() } else { load(to).await? };
    // A local payload's release image is its path, which would make any two copies differ.
    if is_local(&first) || is_local(&second) {
        Arc::make_mut(&mut second).info.image.clone_from(&first.info.image);
    }
    selector.profile = arguments.to_profile.clone().unwrap_or(selector.profile);
    let after = second.select(&selector).with_context(|| to.clone())?;

    let changes = compare_releases(&before, &after);
    let side = |release: &Release| json!({"version": release.info.version, "digest": release.info.digest, "profile": release.profile});
    print(arguments.output, &json!({"from": side(&before), "to": side(&after), "items": changes}), || {
        output::lines(&lines(&Vec::from_iter(changes.iter().map(|it| (it.change, &it.id, &it.fields[..])))))
    })?;
    Ok(changes.len())
}

/// Describes each object with its changed fields, and then counts the objects.
pub(super) fn lines(changes: &[(ChangeType, &ObjectId, &[FieldChange])]) -> Vec<String> {
    let mut lines = Vec::new();
    for &(change, id, fields) in changes {
        let sign = match change {
            ChangeType::Added => '+',
            ChangeType::Removed => '-',
            ChangeType::Changed => '~',
            ChangeType::Deleted => '!',
        };
        lines.push(format!("{sign} {id}"));
        for field in fields {
            lines.push(format!(
                "    {}: {} -> {}",
                field.path,
                shorten(field.before.as_ref()),
                shorten(field.after.as_ref())
            ));
        }
    }
    if !changes.is_empty() {
        let [added, changed, removed, deleted] =
            [ChangeType::Added, ChangeType::Changed, ChangeType::Removed, ChangeType::Deleted]
                .map(|wanted| changes.iter().filter(|(change, ..)| *change == wanted).count());
        let deleted = if deleted == 0 { String::new() } else { format!(", {deleted} deleted") };
        lines.push(format!("{added} added, {changed} changed, {removed} removed{deleted}"));
    }
    lines
}

fn shorten(value: Option<&Value>) -> String {
    let text = value.map_or_else(|| "(unset)".to_owned(), Value::to_string);
    match text.char_indices().nth(MAX_VALUE_CHARS) {
        Some((end, _)) => format!("{}... (see -o yaml)", &text[..end]),
        None => text,
    }
}
