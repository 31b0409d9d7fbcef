//! Reads manifest files as kubectl does: text encodings, independent documents and Lists.

use std::borrow::Cow;

use super::{Document, DuplicateKey, YamlError, parse_stream};
use crate::json::{self, Value};

/// An error for a file that is neither UTF-8 nor UTF-16 with a byte order mark.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding} text; save the file as UTF-8")]
pub struct EncodingError {
    line: usize,
    encoding: &'static str,
}

/// A syntax error in one document of a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("document {number}: {error}")]
pub struct DocumentError {
    /// The document's 1-based position, counting empty documents.
    pub number: usize,
    pub error: YamlError,
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Removes the marks, including those of concatenated files.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let invalid_at = |bytes: &[u8], offset: usize| EncodingError {
        line: bytes[..offset].split(|byte| *byte == b'\n').count(),
        encoding: "UTF-8",
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => Cow::Owned(decode_utf16(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(decode_utf16(rest, u16::from_be_bytes)?),
        _ => Cow::Borrowed(str::from_utf8(bytes).map_err(|error| invalid_at(bytes, error.valid_up_to()))?),
    };
    // The parser takes NUL for the end of the input, and would drop the rest.
    if let Some(offset) = text.find('\0') {
        return Err(invalid_at(text.as_bytes(), offset));
    }
    if !text.contains('\u{feff}') {
        return Ok(text);
    }
    Ok(Cow::Owned(text.trim_start_matches('\u{feff}').replace("\n\u{feff}", "\n")))
}

/// Parses one document at a time, and continues after a syntax error. Skips empty documents.
pub fn parse_each(text: &str) -> impl Iterator<Item = Result<Document, DocumentError>> {
    let (mut rest, mut documents_before, mut lines_before) = (text, 0, 0);
    let next = move || {
        if rest.trim_start().is_empty() {
            return None;
        }
        let part;
        (part, rest) = rest.split_at(first_document_length(rest));
        let mut count = 1;
        let results = match parse_stream(part) {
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
pub fn list_items(mut document: Document) -> Vec<Document> {
    let text = |field: &str| document.value.get(field).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (api_version, kind) = (text("apiVersion"), text("kind"));
    let Some(item_kind) = kind.strip_suffix("List") else { return vec![document] };
    let items = match document.value.get_mut("items") {
        Some(Value::Array(items)) => std::mem::take(items),
        Some(Value::Null) => Vec::new(),
        None if item_kind.is_empty() => Vec::new(),
        // An ordinary kind may also end in "List".
        _ => return vec![document],
    };
    let item = |(index, mut value): (usize, Value)| {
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
        Document { number: document.number, line: document.line, value, duplicates: duplicates.collect() }
    };
    items.into_iter().enumerate().map(item).collect()
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let invalid_after = |text: &str| EncodingError { line: text.split('\n').count(), encoding: "UTF-16" };
    let (pairs, remainder) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let character = character.map_err(|_| invalid_after(&text))?;
        text.push(character);
    }
    if remainder.is_empty() { Ok(text) } else { Err(invalid_after(&text)) }
}

/// Returns the offset of the next `---` line or of the next concatenated JSON object.
fn first_document_length(text: &str) -> usize {
    let trimmed = text.trim_start();
    if trimmed.starts_with('{')
        && let Ok((_, length)) = json::parse_first(trimmed)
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
