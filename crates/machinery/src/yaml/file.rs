//! Reads manifest files as kubectl does: independent documents and Lists.

use super::{Document, DuplicateKey, MAX_NODES, YamlError, parse_within};
use crate::json::{self, Value};

/// A syntax error in one document of a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("document {number}: {error}")]
pub struct DocumentError {
    /// The document's 1-based position, counting empty documents.
    pub number: usize,
    pub error: YamlError,
}

/// Parses one document at a time, and continues after a syntax error. Skips empty documents. Ends with an
/// error when the documents together reach [`MAX_NODES`].
pub fn parse_each(text: &str) -> impl Iterator<Item = Result<Document, DocumentError>> {
    let mut rest = text;
    let mut documents_before = 0;
    let mut lines_before = 0;
    let mut nodes_left = MAX_NODES;
    let next = move || {
        if nodes_left == 0 || rest.trim_start().is_empty() {
            return None;
        }
        let part;
        (part, rest) = rest.split_at(first_document_length(rest));
        let mut count = 1;
        let results = match parse_within(part, &mut nodes_left) {
            Ok(documents) => {
                let shift = |mut document: Document| {
                    count = document.number;
                    document.number += documents_before;
                    document.line += lines_before;
                    document.duplicates.iter_mut().filter(|key| key.line > 0).for_each(|key| key.line += lines_before);
                    Ok(document)
                };
                documents.into_iter().map(shift).collect()
            }
            Err(mut error) => {
                error.line += lines_before;
                vec![Err(DocumentError { number: documents_before + 1, error })]
            }
        };
        documents_before += count;
        if !rest.is_empty() {
            lines_before += part.matches('\n').count();
        }
        Some(results)
    };
    std::iter::from_fn(next).flatten()
}

/// Expands a List into its items, which keep the List's number and line. Returns any other document unchanged.
/// Also returns the path of each item in the document, such as `items[2].`.
pub fn list_items_with_paths(document: Document) -> Vec<(String, Document)> {
    let mut items = Vec::new();
    expand(String::new(), document, &mut items);
    items
}

fn expand(path: String, mut document: Document, expanded: &mut Vec<(String, Document)>) {
    let text = |field: &str| document.value.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let api_version = text("apiVersion");
    let kind = text("kind");
    let Some(item_kind) = kind.strip_suffix("List") else { return expanded.push((path, document)) };
    let items = match document.value.get_mut("items") {
        Some(Value::Array(items)) => std::mem::take(items),
        Some(Value::Null) => Vec::new(),
        None if item_kind.is_empty() => Vec::new(),
        // An ordinary kind may also end in "List".
        _ => return expanded.push((path, document)),
    };
    for (index, mut value) in items.into_iter().enumerate() {
        if let Some(fields) = value.as_object_mut().filter(|_| !item_kind.is_empty()) {
            // Items of a typed list may omit these fields.
            fields.get_or_insert_with("apiVersion", || api_version.as_str().into());
            fields.get_or_insert_with("kind", || item_kind.into());
        }
        let prefix = format!("items[{index}].");
        let duplicates = document
            .duplicates
            .iter()
            .filter_map(|key| Some(DuplicateKey { path: key.path.strip_prefix(&prefix)?.to_owned(), ..key.clone() }));
        let item = Document { number: document.number, line: document.line, value, duplicates: duplicates.collect() };
        expand(format!("{path}{prefix}"), item, expanded);
    }
}

/// Returns the offset of the next `---` line or of the next concatenated JSON object.
fn first_document_length(text: &str) -> usize {
    let trimmed = text.trim_start();
    if trimmed.starts_with('{')
        && let Some((_, length)) = json::parse_first_within(trimmed, &mut { MAX_NODES })
        && trimmed[length..].trim_start().starts_with('{')
    {
        return text.len() - trimmed.len() + length;
    }
    // Comments and directives before the first marker are not a document.
    let is_preamble = |line: &&str| matches!(line.trim_start().chars().next(), None | Some('#' | '%'));
    let start: usize = text.split_inclusive('\n').take_while(is_preamble).map(str::len).sum();
    let mut markers = text[start..].match_indices("\n---").map(|(offset, _)| start + offset + 1);
    markers.find(|marker| text.as_bytes().get(marker + 3).is_none_or(u8::is_ascii_whitespace)).unwrap_or(text.len())
}
