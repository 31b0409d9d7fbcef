//! YAML output in the style of `kubectl -o yaml`: unindented lists, plain scalars where possible, and literal blocks
//! for multi-line strings.

use super::resolve;
use crate::json::{Map, Value, write_string};

/// Maximum length of an implicit key. YAML allows 1024 characters, including quotes and escapes.
const MAX_SIMPLE_KEY_BYTES: usize = 128;

/// Serializes `value` as one YAML document, with a trailing newline and no `---` marker.
pub fn to_string(value: &Value) -> String {
    let mut out = String::new();
    write(value, &mut out);
    out
}

/// Appends `value` as one YAML document, with a trailing newline and no `---` marker.
pub fn write(value: &Value, out: &mut String) {
    match value {
        Value::Object(map) if !map.is_empty() => write_mapping(map, 0, out),
        Value::Array(items) if !items.is_empty() => write_sequence(items, 0, out),
        other => {
            write_scalar(other, 0, out);
            out.push('\n');
        }
    }
}

/// Writes a mapping. The first entry continues the current line, and later ones are indented by `indent`.
fn write_mapping(map: &Map, indent: usize, out: &mut String) {
    for (index, (key, value)) in map.iter().enumerate() {
        if index > 0 {
            pad(indent, out);
        }
        write_key(key, indent, out);
        match value {
            Value::Object(map) if !map.is_empty() => {
                out.push('\n');
                pad(indent + 2, out);
                write_mapping(map, indent + 2, out);
            }
            Value::Array(items) if !items.is_empty() => {
                out.push('\n');
                pad(indent, out);
                write_sequence(items, indent, out);
            }
            other => {
                out.push(' ');
                write_scalar(other, indent + 2, out);
                out.push('\n');
            }
        }
    }
}

/// Writes a sequence. The first item continues the current line, and later ones are indented by `indent`.
fn write_sequence(items: &[Value], indent: usize, out: &mut String) {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            pad(indent, out);
        }
        out.push_str("- ");
        match item {
            Value::Object(map) if !map.is_empty() => write_mapping(map, indent + 2, out),
            Value::Array(items) if !items.is_empty() => write_sequence(items, indent + 2, out),
            other => {
                write_scalar(other, indent + 2, out);
                out.push('\n');
            }
        }
    }
}

fn pad(indent: usize, out: &mut String) {
    out.extend(std::iter::repeat_n(' ', indent));
}

/// Writes a scalar or an empty collection. `indent` applies to the lines of a literal block.
fn write_scalar(value: &Value, indent: usize, out: &mut String) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(number.as_str()),
        Value::String(text) if fits_block(text) => write_block(text, indent, out),
        Value::String(text) => write_flow_string(text, out),
        Value::Array(_) => out.push_str("[]"),
        Value::Object(_) => out.push_str("{}"),
    }
}

/// Writes a key and its colon. Long keys use the explicit `? ` syntax, because parsers limit their lookahead.
fn write_key(key: &str, indent: usize, out: &mut String) {
    let is_long = key.len() > MAX_SIMPLE_KEY_BYTES;
    if is_long {
        out.push_str("? ");
    }
    write_flow_string(key, out);
    if is_long {
        out.push('\n');
        pad(indent, out);
    }
    out.push(':');
}

fn write_flow_string(text: &str, out: &mut String) {
    let resolves_to_string =
        matches!(resolve::plain(text), Some(Value::String(_))) && !resolve::is_timestamp_or_base60(text);
    if !text.chars().all(is_plain_character) || !resolves_to_string {
        double_quoted(text, out);
    } else if is_plain(text) {
        out.push_str(text);
    } else {
        out.push('\'');
        out.push_str(&text.replace('\'', "''"));
        out.push('\'');
    }
}

/// Returns whether the character can appear unescaped in a single-line scalar.
fn is_plain_character(character: char) -> bool {
    !character.is_control() && !is_special_break(character)
}

fn is_special_break(character: char) -> bool {
    matches!(character, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns whether a printable string is syntactically valid as a plain scalar.
fn is_plain(text: &str) -> bool {
    let bytes = text.as_bytes();
    let safe_start = match bytes {
        [b'-', second, ..] => second.is_ascii_graphic() && !text.starts_with("---"),
        [first, ..] => first.is_ascii_alphanumeric() || b"_/.$(+^;~\\<".contains(first) || !first.is_ascii(),
        [] => false,
    };
    // Quote strings that resemble special keys or document markers.
    let reserved = matches!(text, "<<" | "=") || text.starts_with("...");
    safe_start
        && !reserved
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !text.contains(" #")
        && !text.starts_with(char::is_whitespace)
        && !text.ends_with(char::is_whitespace)
}

fn double_quoted(text: &str, out: &mut String) {
    if text.chars().any(needs_yaml_escape) {
        out.push('"');
        for character in text.chars() {
            match character {
                '"' => out.push_str("\\\""),
                '\\' => out.push_str("\\\\"),
                '\n' => out.push_str("\\n"),
                '\t' => out.push_str("\\t"),
                special if needs_yaml_escape(special) || special.is_control() => {
                    out.push_str(&format!("\\u{:04x}", u32::from(special)));
                }
                plain => out.push(plain),
            }
        }
        out.push('"');
        return;
    }
    let mut bytes = Vec::with_capacity(text.len() + 2);
    write_string(text, &mut bytes);
    out.push_str(&String::from_utf8_lossy(&bytes));
}

/// Returns whether YAML requires an escape for a character that JSON leaves unescaped.
fn needs_yaml_escape(character: char) -> bool {
    is_special_break(character) || matches!(character, '\u{7f}'..='\u{9f}')
}

/// Returns whether a multi-line string round-trips as a literal block.
fn fits_block(text: &str) -> bool {
    text.contains('\n')
        && !text.starts_with([' ', '\n'])
        && text.chars().all(|character| character == '\n' || is_plain_character(character))
        && text.lines().all(|line| !line.ends_with(' ') && !line.starts_with(['\t', '\u{a0}']))
}

fn write_block(text: &str, indent: usize, out: &mut String) {
    let body = text.trim_end_matches('\n');
    out.push('|');
    match text.len() - body.len() {
        0 => out.push('-'),
        1 => {}
        _ => out.push('+'),
    }
    for line in body.split('\n') {
        out.push('\n');
        if !line.is_empty() {
            pad(indent, out);
            out.push_str(line);
        }
    }
    // The caller writes the first trailing newline.
    out.extend(std::iter::repeat_n('\n', (text.len() - body.len()).saturating_sub(1)));
}
