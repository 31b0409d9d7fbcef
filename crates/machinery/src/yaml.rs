//! Conversion between YAML and JSON values, compatible with `sigs.k8s.io/yaml`.
//!
//! Plain scalars follow go-yaml v2 (YAML 1.1), which kubectl and kube-apiserver use: `yes`, `no`, `on`, `off`, `y` and
//! `n` are booleans, and `010` is octal. Valid JSON number literals such as `1.0` are preserved, and timestamps are
//! strings. Merge keys (`<<`) and concatenated JSON are supported.
//!
//! The parser limits input size, the number of nodes, nesting depth ([`crate::json::MAX_DEPTH`]) and alias expansion.

mod encoding;
mod file;
mod lines;
mod read;
mod repair;
mod resolve;
mod write;

pub use encoding::{EncodingError, decode, decode_lossy};
pub use file::{DocumentError, list_items_with_paths, parse_each};
pub use lines::FieldLines;
pub use write::{to_string, write};

use crate::json::Value;

/// Maximum input size in bytes. It is far above any real manifest and still limits memory use.
pub const MAX_LENGTH: usize = 32 * 1024 * 1024;
/// Maximum number of keys, scalars and collections in one input. A node can take two bytes of text but a hundred of
/// memory, so the size limit alone is not enough. Dense manifests reach this limit at about 20 MB.
pub const MAX_NODES: usize = 3_000_000;
/// Maximum total of nodes and string bytes that the anchors of a document store and its aliases add. Real manifests
/// alias a few values, but nested aliases grow exponentially.
pub(crate) const MAX_EXPANSION: usize = 4 * 1024 * 1024;

/// One document of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The 1-based position in the stream, counting empty documents.
    pub number: usize,
    /// The 1-based line on which the document starts.
    pub line: usize,
    pub value: Value,
    /// The repeated keys. The last occurrence wins.
    pub duplicates: Vec<DuplicateKey>,
}

/// A repeated key in a mapping.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: key {key:?} already set in map")]
pub struct DuplicateKey {
    /// The 1-based line of the repetition, or 0 if it is unknown.
    pub line: usize,
    pub key: String,
    /// The key's path, such as `spec.containers[0].name`.
    pub path: String,
}

/// An error for YAML that is invalid or cannot be represented as JSON.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("yaml: line {line}: {problem}")]
pub struct YamlError {
    /// The 1-based line number.
    pub line: usize,
    pub problem: String,
}

/// Parses a multi-document stream, skipping empty and `null` documents.
pub fn parse_stream(text: &str) -> Result<Vec<Document>, YamlError> {
    let mut nodes_left = MAX_NODES;
    parse_within(&encoding::without_marks(text.into()), &mut nodes_left)
}

/// Parses like [`parse_stream`], and subtracts the nodes from `nodes_left`. Fails when the count reaches zero.
fn parse_within(text: &str, nodes_left: &mut usize) -> Result<Vec<Document>, YamlError> {
    if text.len() > MAX_LENGTH {
        let problem = format!("input of {} bytes exceeds the limit of {MAX_LENGTH} bytes", text.len());
        return Err(YamlError { line: 1, problem });
    }
    let before = *nodes_left;
    match read::json_stream(text, nodes_left) {
        Some(documents) => Ok(documents),
        None if *nodes_left == 0 => Err(YamlError { line: 1, problem: read::too_many_nodes() }),
        None => {
            *nodes_left = before;
            read::yaml_stream(text, nodes_left)
        }
    }
}

/// Parses a single document. Returns `null` for empty input.
pub fn parse(text: &str) -> Result<Value, YamlError> {
    let mut documents = parse_stream(text)?.into_iter();
    let first = documents.next();
    match documents.next() {
        Some(second) => {
            let problem = "expected a single document".to_owned();
            Err(YamlError { line: second.line, problem })
        }
        None => Ok(first.map(|document| document.value).unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests;
