//! Finds the line of a field, for error messages. Values carry no positions, so this parses the document again.

use std::collections::BTreeMap;

use granit_parser::Event;

use super::read::events;

/// The fields whose value identifies a list entry in a path, as in `versions[1.30.2]`.
const ENTRY_KEYS: [&str; 2] = ["name", "version"];

/// The line of every field and list entry in one document.
#[derive(Debug, Default)]
pub struct FieldLines {
    /// The 1-based line of each node. The root is first.
    lines: Vec<usize>,
    /// Nodes by their parent, and their key or index.
    children: BTreeMap<(usize, Box<str>), usize>,
}

/// A collection whose end has not been reached.
struct Open {
    node: usize,
    next: Next,
}

enum Next {
    Entry(usize),
    Key,
    Value { node: usize, is_entry_key: bool },
}

impl FieldLines {
    /// Indexes the first document in `text`, up to the first syntax error.
    pub fn new(text: &str) -> Self {
        let mut index = FieldLines::default();
        let mut stack = Vec::<Open>::new();
        for (event, span) in events(text).map_while(Result::ok) {
            let line = span.start.line();
            match event {
                Event::DocumentEnd { .. } => break,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => stack.truncate(stack.len().saturating_sub(1)),
                Event::Scalar { value, .. } => _ = index.add(&mut stack, &value, line),
                Event::Alias { .. } => _ = index.add(&mut stack, "", line),
                Event::SequenceStart { .. } | Event::MappingStart { .. } => {
                    let next = if matches!(event, Event::MappingStart { .. }) { Next::Key } else { Next::Entry(0) };
                    let node = index.add(&mut stack, "", line);
                    stack.push(Open { node, next });
                }
                _ => {}
            }
        }
        index
    }

    /// Returns the line of a path such as `spec.regions[0].name`, or else of its closest ancestor in the document.
    /// The path ends at a colon or space outside brackets.
    pub fn line(&self, path: &str) -> usize {
        let mut node = 0;
        let mut rest = path;
        loop {
            let (key, after) = match rest.strip_prefix('[') {
                Some(inner) => inner.split_once(']').unwrap_or_default(),
                None => rest.split_at(rest.find(['.', '[', ':', ' ']).unwrap_or(rest.len())),
            };
            match self.children.get(&(node, key.into())).filter(|_| !key.is_empty()) {
                Some(child) => (node, rest) = (*child, after.strip_prefix('.').unwrap_or(after)),
                None => return self.lines.get(node).copied().unwrap_or(1),
            }
        }
    }

    /// Records a key, value or list entry, and returns its node. A key and its value are one node.
    fn add(&mut self, stack: &mut [Open], text: &str, line: usize) -> usize {
        let new = self.lines.len();
        let Some((open, ancestors)) = stack.split_last_mut() else {
            self.lines.push(line);
            return new;
        };
        match open.next {
            Next::Entry(position) => {
                self.children.entry((open.node, position.to_string().into())).or_insert(new);
                open.next = Next::Entry(position + 1);
            }
            Next::Key => {
                self.children.insert((open.node, text.into()), new);
                open.next = Next::Value { node: new, is_entry_key: ENTRY_KEYS.contains(&text) };
            }
            Next::Value { node, is_entry_key } => {
                if let (true, Some(Open { node: list, next: Next::Entry(_) })) = (is_entry_key, ancestors.last()) {
                    self.children.entry((*list, text.into())).or_insert(open.node);
                }
                open.next = Next::Key;
                return node;
            }
        }
        self.lines.push(line);
        new
    }
}
