//! The commands that show, simulate and change the placement of Shoots.

pub(super) mod explain;
pub(super) mod map;
pub(super) mod migrate;
pub(super) mod simulate;
mod state;

use allotment_core::catalog::join_truncated;
use allotment_core::placement::views::BindingSource;

/// Maximum number of names in a table cell. JSON output is not truncated.
const MAX_NAMES: usize = 6;

fn names(names: &[String]) -> String {
    if names.is_empty() { "<none>".to_owned() } else { join_truncated(names, MAX_NAMES) }
}

fn bindings(sources: &[BindingSource]) -> String {
    let texts = sources.iter().map(ToString::to_string);
    texts.reduce(|group, project| format!("{group} and {project}")).unwrap_or_else(|| "<none>".to_owned())
}
