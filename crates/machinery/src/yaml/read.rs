//! Builds JSON values from YAML parser events, using an explicit stack instead of recursion.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};

use super::{Document, DuplicateKey, MAX_EXPANSION, MAX_NODES, YamlError, repair, resolve};
use crate::field::MAX_ERRORS;
use crate::json::{self, MAX_DEPTH, Map, Value};

/// Most mappings have so few keys that a scan finds a duplicate faster than an index does.
const MAX_SCANNED_KEYS: usize = 16;
/// The length of text that counts as one node, because it takes about as much memory.
const BYTES_PER_NODE: usize = 64;
/// Maximum number of syntax errors to repair. Each repair parses the text again.
const MAX_REPAIRS: usize = 16;

pub(super) fn too_many_nodes() -> String {
    format!("the input has more than {MAX_NODES} keys and values; split it into several files")
}

/// Returns the event parser. Like go-yaml, it accepts flow collections and quoted scalars with too little indentation.
pub(super) fn events(text: &str) -> Parser<'_, StrInput<'_>> {
    // The parser looks ahead, so its limits are above ours. Otherwise its less helpful error would come first.
    let options = granit_parser::options! {
        emit_comments: false,
        flow_nesting_limit: 2 * MAX_DEPTH,
        block_nesting_limit: 2 * MAX_DEPTH,
    };
    Parser::new_from_str_with_options(text, options)
}

/// Parses concatenated JSON values. Returns `None` if the input is not JSON or has too many nodes.
pub(super) fn json_stream(text: &str, nodes_left: &mut usize) -> Option<Vec<Document>> {
    let mut documents = Vec::new();
    let mut rest = text.trim_start();
    if !rest.starts_with(['{', '[']) {
        return None;
    }
    // Lines are counted from the previous document, so that the text is scanned only once.
    let mut line = 1;
    let mut counted = 0;
    while !rest.is_empty() {
        let (parsed, length) = json::parse_first_within(rest, nodes_left)?;
        let start = text.len() - rest.len();
        line += text[counted..start].matches('\n').count();
        counted = start;
        let duplicates = parsed.duplicates.into_iter().map(|path| {
            let key = path.rsplit('.').next().unwrap_or_default().to_owned();
            DuplicateKey { line: 0, key, path }
        });
        let number = documents.len() + 1;
        documents.push(Document { number, line, duplicates: duplicates.collect(), value: parsed.value });
        rest = rest[length..].trim_start();
    }
    documents.retain(|document| !document.value.is_null());
    Some(documents)
}

/// Parses a stream of YAML documents.
pub(super) fn yaml_stream(text: &str, nodes_left: &mut usize) -> Result<Vec<Document>, YamlError> {
    let mut text = Cow::Borrowed(text);
    let mut repairs = 0;
    loop {
        let mut reader = Reader { nodes_left: *nodes_left, ..Reader::default() };
        let documents = read_documents(&text, &mut reader);
        if reader.has_syntax_error
            && repairs < MAX_REPAIRS
            && let Some(repaired) = repair::repaired(&text)
        {
            repairs += 1;
            text = Cow::Owned(repaired);
            continue;
        }
        *nodes_left = reader.nodes_left;
        return documents;
    }
}

fn read_documents(text: &str, reader: &mut Reader) -> Result<Vec<Document>, YamlError> {
    let mut parser = events(text);
    let mut documents = Vec::new();
    let mut number = 0;
    let mut first_line = 1;
    while let Some(event) = parser.next_event() {
        reader.has_syntax_error = event.is_err();
        let (event, span) = event.map_err(|error| YamlError { line: error.marker().line(), problem: error.info() })?;
        reader.line = span.start.line();
        match event {
            Event::DocumentStart { .. } => {
                number += 1;
                first_line = reader.line;
                reader.anchors.clear();
                reader.expansion = 0;
            }
            Event::DocumentEnd { .. } => {
                let value = reader.root.take().unwrap_or_default();
                let duplicates = std::mem::take(&mut reader.duplicates);
                if !value.is_null() {
                    documents.push(Document { number, line: first_line, value, duplicates });
                }
            }
            Event::Alias { anchor_id, .. } => reader.alias(anchor_id)?,
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                reader.scalar(value, style, anchor_id, tag.as_deref())?
            }
            Event::SequenceStart { anchor_id, .. } => reader.open(Content::List(Vec::new()), anchor_id)?,
            Event::MappingStart { anchor_id, .. } => reader.open(Content::Map(Mapping::default()), anchor_id)?,
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => reader.close()?,
            _ => {}
        }
    }
    Ok(documents)
}

#[derive(Default)]
struct Reader {
    stack: Vec<Frame>,
    root: Option<Value>,
    anchors: BTreeMap<usize, Anchored>,
    duplicates: Vec<DuplicateKey>,
    /// The line of the current event.
    line: usize,
    /// The size of all values so far, including aliases.
    produced: Size,
    nodes_left: usize,
    has_syntax_error: bool,
    /// Nodes and bytes stored for anchors or added by aliases.
    expansion: usize,
}

#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    bytes: usize,
}

struct Anchored {
    value: Value,
    size: Size,
    depth: usize,
}

struct Frame {
    content: Content,
    anchor: usize,
    /// The value of [`Reader::produced`] when this collection started.
    produced_at_start: Size,
}

enum Content {
    List(Vec<Value>),
    Map(Mapping),
}

#[derive(Default)]
struct Mapping {
    entries: Vec<(String, Value)>,
    /// The keys after the first [`MAX_SCANNED_KEYS`].
    indexed: BTreeSet<String>,
    key: Option<Key>,
    /// The values of merge keys, each with the number of entries before it.
    merged: Vec<(usize, Vec<Map>)>,
}

enum Key {
    Name(String),
    Merge,
}

impl Reader {
    fn error<T>(&self, problem: impl Into<String>) -> Result<T, YamlError> {
        Err(YamlError { line: self.line, problem: problem.into() })
    }

    fn open(&mut self, content: Content, anchor: usize) -> Result<(), YamlError> {
        if self.stack.len() >= MAX_DEPTH {
            return self.error(format!("nested deeper than {MAX_DEPTH} levels"));
        }
        self.stack.push(Frame { content, anchor, produced_at_start: self.produced });
        self.produce(Size { nodes: 1, bytes: 0 })
    }

    fn produce(&mut self, size: Size) -> Result<(), YamlError> {
        self.produced.nodes += size.nodes;
        self.produced.bytes += size.bytes;
        self.nodes_left = self.nodes_left.saturating_sub(size.nodes + size.bytes / BYTES_PER_NODE);
        if self.nodes_left == 0 { self.error(too_many_nodes()) } else { Ok(()) }
    }

    fn close(&mut self) -> Result<(), YamlError> {
        let Some(frame) = self.stack.pop() else { return self.error("unexpected end of a mapping or sequence") };
        let value = match frame.content {
            Content::List(items) => Value::Array(items),
            Content::Map(mapping) => Value::Object(mapping.finish()),
        };
        let start = frame.produced_at_start;
        let end = self.produced;
        let size = Size { nodes: end.nodes - start.nodes, bytes: end.bytes - start.bytes };
        self.store_anchor(frame.anchor, &value, size)?;
        self.value(value, false)
    }

    fn scalar(
        &mut self,
        text: Cow<'_, str>,
        style: ScalarStyle,
        anchor: usize,
        tag: Option<&Tag>,
    ) -> Result<(), YamlError> {
        let size = Size { nodes: 1, bytes: text.len() };
        self.produce(size)?;
        let plain = matches!(style, ScalarStyle::Plain { .. });
        let is_merge = text == "<<" && tag.map_or(plain, |tag| tag.suffix() == "merge");
        let value = match tag {
            None if plain => match resolve::plain(&text) {
                Some(value) => value,
                None => return self.error(format!("{text} cannot be represented in JSON")),
            },
            None => Value::String(text.into_owned()),
            Some(tag) => self.tagged(text, tag)?,
        };
        self.store_anchor(anchor, &value, size)?;
        self.value(value, is_merge)
    }

    fn tagged(&self, text: Cow<'_, str>, tag: &Tag) -> Result<Value, YamlError> {
        let suffix = tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default();
        let value = match &*suffix {
            "null" => resolve::plain(&text).filter(Value::is_null),
            "bool" => resolve::plain(&text).filter(|value| matches!(value, Value::Bool(_))),
            "int" => {
                resolve::plain(&text).filter(|value| matches!(value, Value::Number(number) if number.is_integer()))
            }
            "float" => resolve::plain(&text).filter(|value| matches!(value, Value::Number(_))),
            "binary" => {
                let Ok(bytes) = STANDARD.decode(text.replace(['\n', '\r'], "")) else {
                    return self.error("!!binary value contains invalid base64 data");
                };
                Some(Value::String(String::from_utf8_lossy(&bytes).into_owned()))
            }
            // Other tags have no JSON equivalent.
            _ => return Ok(Value::String(text.into_owned())),
        };
        match value {
            Some(value) => Ok(value),
            None => self.error(format!("cannot read {text:?} as !!{suffix}")),
        }
    }

    /// Stores an anchored value for later aliases.
    fn store_anchor(&mut self, anchor: usize, value: &Value, size: Size) -> Result<(), YamlError> {
        if anchor == 0 {
            return Ok(());
        }
        self.expand(size)?;
        let anchored = Anchored { value: value.clone(), size, depth: depth(value) };
        self.anchors.insert(anchor, anchored);
        Ok(())
    }

    fn alias(&mut self, anchor: usize) -> Result<(), YamlError> {
        // A recursive alias refers to an anchor that has no value yet.
        let Some(anchored) = self.anchors.get(&anchor) else {
            return self.error("alias refers to an undefined or enclosing anchor");
        };
        let size = anchored.size;
        if self.stack.len() + anchored.depth > MAX_DEPTH {
            return self.error(format!("nested deeper than {MAX_DEPTH} levels"));
        }
        // The limits are checked before the value is copied, because nested aliases grow exponentially.
        self.expand(size)?;
        self.produce(size)?;
        let value = self.anchors.get(&anchor).map(|anchored| anchored.value.clone()).unwrap_or_default();
        self.value(value, false)
    }

    fn expand(&mut self, size: Size) -> Result<(), YamlError> {
        self.expansion += size.nodes + size.bytes;
        if self.expansion > MAX_EXPANSION {
            return self.error("document contains excessive aliasing");
        }
        Ok(())
    }

    /// Adds a completed value to the enclosing collection, or makes it the root.
    fn value(&mut self, value: Value, is_merge_key: bool) -> Result<(), YamlError> {
        let line = self.line;
        let Some(frame) = self.stack.last_mut() else {
            self.root = Some(value);
            return Ok(());
        };
        let mapping = match &mut frame.content {
            Content::List(items) => {
                items.push(value);
                return Ok(());
            }
            Content::Map(mapping) => mapping,
        };
        // The values of a mapping alternate between a key and its value.
        match mapping.key.take() {
            None if is_merge_key => mapping.key = Some(Key::Merge),
            None => {
                let Some(key) = key_text(value) else {
                    return self.error("map key must be a string, number or boolean");
                };
                let duplicate = mapping.contains(&key).then(|| key.clone());
                mapping.key = Some(Key::Name(key));
                if let Some(key) = duplicate
                    && self.duplicates.len() < MAX_ERRORS
                {
                    let path = self.path();
                    self.duplicates.push(DuplicateKey { line, key, path });
                }
            }
            Some(Key::Merge) => {
                let Some(maps) = mergeable(value) else {
                    return self.error("map merge requires map or sequence of maps as the value");
                };
                mapping.merged.push((mapping.entries.len(), maps));
            }
            Some(Key::Name(key)) => mapping.push(key, value),
        }
        Ok(())
    }

    /// Returns the path of the current position.
    fn path(&self) -> String {
        let mut path = String::new();
        for frame in &self.stack {
            match &frame.content {
                Content::List(items) => path.push_str(&format!("[{}]", items.len())),
                Content::Map(Mapping { key: Some(Key::Name(key)), .. }) => {
                    if !path.is_empty() {
                        path.push('.');
                    }
                    path.push_str(key);
                }
                Content::Map(_) => {}
            }
        }
        path
    }
}

impl Mapping {
    fn contains(&self, key: &str) -> bool {
        self.entries.iter().take(MAX_SCANNED_KEYS).any(|(name, _)| name == key) || self.indexed.contains(key)
    }

    fn push(&mut self, key: String, value: Value) {
        if self.entries.len() >= MAX_SCANNED_KEYS {
            self.indexed.insert(key.clone());
        }
        self.entries.push((key, value));
    }

    /// Builds the map. As in go-yaml, a merge overrides the keys before it, and the keys after it override the merge.
    /// Within one merge, earlier maps override later ones.
    fn finish(self) -> Map {
        if self.merged.is_empty() {
            return Map::from_iter(self.entries);
        }
        let mut all = Vec::new();
        let mut explicit = self.entries.into_iter();
        let mut taken = 0;
        for (position, maps) in self.merged {
            all.extend(explicit.by_ref().take(position - taken));
            all.extend(maps.into_iter().rev().flatten());
            taken = position;
        }
        all.into_iter().chain(explicit).collect()
    }
}

fn key_text(key: Value) -> Option<String> {
    match key {
        Value::String(text) => Some(text),
        Value::Number(number) => Some(number.as_str().to_owned()),
        Value::Bool(value) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn mergeable(value: Value) -> Option<Vec<Map>> {
    let map = |value: Value| match value {
        Value::Object(map) => Some(map),
        _ => None,
    };
    match value {
        Value::Object(map) => Some(vec![map]),
        Value::Array(items) => items.into_iter().map(map).collect(),
        _ => None,
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(map) => 1 + map.iter().map(|(_, value)| depth(value)).max().unwrap_or(0),
        _ => 0,
    }
}
