//! Rewrites whitespace that go-yaml accepts and the parser rejects. Values and line numbers stay the same.

use granit_parser::{ErrorKind, Event, StructureStyle};

use super::read::events;

/// Returns the text without its first syntax error, or `None` if go-yaml also rejects it.
pub(super) fn repaired(text: &str) -> Option<String> {
    let error = events(text).find_map(Result::err)?;
    let repaired = match error.kind() {
        // As in `"a"# comment`.
        ErrorKind::CommentNotSeparated => {
            let (before, rest) = text.split_at_checked(error.marker().byte_offset()?)?;
            let (indicator, comment) = rest.split_once('#')?;
            format!("{before}{indicator} #{comment}")
        }
        ErrorKind::TabInBlockIndentation => without_flow_tabs(text)?,
        _ => return None,
    };
    (repaired != text).then_some(repaired)
}

/// Replaces the tabs that indent lines inside `[...]` and `{...}`.
fn without_flow_tabs(text: &str) -> Option<String> {
    let replace_tabs = |line: &str| {
        let content = line.trim_start_matches([' ', '\t']);
        " ".repeat(line.len() - content.len()) + content
    };
    // This copy has the same offsets, and shows where the flow collections are. Its block scalars may be damaged.
    let spaced: String = text.split_inclusive('\n').map(replace_tabs).collect();
    let mut repaired = String::with_capacity(text.len());
    let mut flow_depth = 0_usize;
    for item in events(&spaced) {
        let (event, position) = match item {
            Ok((event, span)) => (event, span.start),
            Err(error) => (Event::stream_end(), *error.marker()),
        };
        let source = if flow_depth > 0 { &spaced } else { text };
        repaired.push_str(source.get(repaired.len()..position.byte_offset()?).unwrap_or_default());
        match event {
            Event::SequenceStart { style, .. } | Event::MappingStart { style, .. } => {
                flow_depth += usize::from(flow_depth > 0 || style == StructureStyle::Flow);
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => flow_depth = flow_depth.saturating_sub(1),
            Event::StreamEnd { .. } => break,
            _ => {}
        }
    }
    repaired.push_str(text.get(repaired.len()..)?);
    Some(repaired)
}
