//! Writes values as compact JSON, indented JSON or YAML.

use allotment_machinery::json::Value;
use allotment_machinery::yaml;

use crate::negotiation::{Accept, Media};

/// Maximum spaces in the text of one object. Indentation can make a deeply nested object 250 times larger. Such an object
/// is written as compact JSON, which is also YAML.
const MAX_INDENTATION: usize = 8 << 20;

/// Encodes a whole document.
pub(super) fn document(value: &Value, accept: Accept) -> Vec<u8> {
    match accept.media {
        Media::Json if accept.pretty && can_indent(value) => pretty(value).into(),
        Media::Yaml if can_indent(value) => yaml::to_string(value).into(),
        Media::Json | Media::Yaml => {
            let mut bytes = value.to_vec();
            bytes.push(b'\n');
            bytes
        }
    }
}

/// Appends an item of a list that is a field of the document.
pub(super) fn write_item(item: Value, accept: Accept, out: &mut Vec<u8>) {
    match accept.media {
        Media::Json if accept.pretty && can_indent(&item) => {
            let mut text = String::from("\n    ");
            pretty_into(&item, 2, &mut text);
            out.extend_from_slice(text.as_bytes());
        }
        Media::Json => out.extend_from_slice(&item.to_vec()),
        Media::Yaml if can_indent(&item) => {
            out.extend_from_slice(yaml::to_string(&Value::Array(vec![item])).as_bytes())
        }
        Media::Yaml => [&b"- "[..], &item.to_vec(), b"\n"].iter().for_each(|part| out.extend_from_slice(part)),
    }
}

fn can_indent(value: &Value) -> bool {
    fn spaces(value: &Value, indent: usize) -> usize {
        indent
            + match value {
                Value::Array(items) => items.iter().map(|item| spaces(item, indent + 2)).sum(),
                Value::Object(map) => map.iter().map(|(_, value)| spaces(value, indent + 2)).sum(),
                Value::String(text) => indent * memchr::memchr_iter(b'\n', text.as_bytes()).count(),
                _ => 0,
            }
    }
    spaces(value, 0) <= MAX_INDENTATION
}

/// Formats JSON with one field per line.
pub(super) fn pretty(value: &Value) -> String {
    let mut out = String::new();
    pretty_into(value, 0, &mut out);
    out.push('\n');
    out
}

fn pretty_into(value: &Value, depth: usize, out: &mut String) {
    let line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth));
    };
    match value {
        Value::Array(items) if !items.is_empty() => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                line(out, depth + 1);
                pretty_into(item, depth + 1, out);
            }
            line(out, depth);
            out.push(']');
        }
        Value::Object(map) if !map.is_empty() => {
            out.push('{');
            for (index, (key, value)) in map.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                line(out, depth + 1);
                out.push_str(&Value::from(key).to_string());
                out.push_str(": ");
                pretty_into(value, depth + 1, out);
            }
            line(out, depth);
            out.push('}');
        }
        other => out.push_str(&other.to_string()),
    }
}
