//! Collects the labels of changed Pods, so that only the objects that select them are reconciled.

use allotment_machinery::json::{self, Value};
use allotment_machinery::selector::LabelSelector;
use allotment_store::Entry;
use allotment_workloads::heap_size;

use crate::controllers::index::head;

/// The limits of one collection. Beyond them, comparing costs more than it saves.
const MAX_LABEL_SETS: usize = 128;
const MAX_LABELS_BYTES: usize = 4 << 10;
const MAX_PARSED_BYTES: usize = 64 << 10;

/// The changes since the objects of a controller were last listed in a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Changes {
    /// Any object may be affected.
    #[default]
    Unknown,
    /// Pods with these labels have changed.
    Pods(Vec<Value>),
}

impl Changes {
    /// Returns the change between these versions of a Pod.
    pub(super) fn of_pod<'a>(versions: impl Iterator<Item = &'a Entry>) -> Self {
        let labels = versions.map(|entry| labels(head(entry, &entry.body())));
        labels.collect::<Option<_>>().map_or(Changes::Unknown, Changes::Pods)
    }

    pub(super) fn merge(&mut self, other: &Changes) {
        if let (Changes::Pods(known), Changes::Pods(added)) = (&mut *self, other) {
            for labels in added {
                if !known.contains(labels) {
                    known.push(labels.clone());
                }
            }
            if known.len() <= MAX_LABEL_SETS && known.iter().map(heap_size).sum::<usize>() <= MAX_PARSED_BYTES {
                return;
            }
        }
        *self = Changes::Unknown;
    }

    pub(super) fn affect(&self, selector: &LabelSelector) -> bool {
        match self {
            Changes::Unknown => true,
            Changes::Pods(changed) => changed.iter().any(|labels| selector.matches(labels.as_object())),
        }
    }
}

/// Returns the labels in the start of an object's text, or `None` if they are too large.
fn labels(head: &[u8]) -> Option<Value> {
    const FIELD: &[u8] = b"\"labels\":{";
    // Only annotations precede the labels, and their values are strings.
    let Some(position) = memchr::memmem::find(head, FIELD) else { return Some(Value::Null) };
    let text = &head[position + FIELD.len() - 1..];
    // Labels cannot contain a brace.
    let end = text.iter().take(MAX_LABELS_BYTES).position(|byte| *byte == b'}')?;
    json::parse(&text[..=end]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(app: &str) -> Changes {
        let head = format!(r#"{{"metadata":{{"annotations":{{"labels":"\"labels\":{{"}},"labels":{{"app":"{app}"}},"#);
        labels(head.as_bytes()).map_or(Changes::Unknown, |labels| Changes::Pods(vec![labels]))
    }

    #[test]
    fn affects_only_matching_selectors_until_there_are_too_many_changes() {
        let affected = |changes: &Changes| ["app=a", "app=b", "app=c"].map(|it| changes.affect(&it.parse().unwrap()));
        let mut changes = pod("a");
        (0..2 * MAX_LABEL_SETS).for_each(|_| changes.merge(&pod("b")));
        assert_eq!(affected(&changes), [true, true, false]);
        (0..MAX_LABEL_SETS).for_each(|index| changes.merge(&pod(&index.to_string())));
        assert_eq!(affected(&changes), [true; 3]);
        assert_eq!(pod(&"x".repeat(MAX_LABELS_BYTES)), Changes::Unknown);
    }
}
