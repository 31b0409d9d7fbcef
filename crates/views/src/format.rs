//! Formats values as JSON, YAML, tables and short texts.

use allotment_machinery::{json, yaml};
use std::borrow::Cow;

use allotment_machinery::printable::{needs_escape, sanitize};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

/// Formats `value` as indented JSON, with terminal control characters escaped.
pub fn json(value: &impl Serialize) -> anyhow::Result<String> {
    Ok(escaped(serde_json::to_string_pretty(value)?))
}

/// Replaces control characters with `\u` escapes. They occur only inside strings, so the JSON keeps its meaning.
fn escaped(json: String) -> String {
    let is_plain = |c: char| c == '\n' || !needs_escape(c);
    if json.chars().all(is_plain) {
        return json;
    }
    json.chars().map(|c| if is_plain(c) { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) }).collect()
}

/// Sanitizes and joins lines.
pub fn lines<'a>(lines: impl IntoIterator<Item = &'a String>) -> String {
    lines.into_iter().map(|line| sanitize(line)).collect::<Vec<_>>().join("\n")
}

/// Formats `value` as YAML, preserving field order and quoting like kubectl.
pub fn yaml(value: &impl Serialize) -> anyhow::Result<String> {
    let value = json::parse(&serde_json::to_vec(value)?)?;
    Ok(yaml::to_string(&value))
}

/// Formats `value` as indented JSON, preserving number text.
pub fn pretty(value: &json::Value) -> String {
    let mut out = Vec::new();
    write_pretty(value, 0, &mut out);
    escaped(String::from_utf8_lossy(&out).into_owned())
}

fn write_pretty(value: &json::Value, depth: usize, out: &mut Vec<u8>) {
    let line = |depth: usize, out: &mut Vec<u8>| {
        out.push(b'\n');
        out.extend(std::iter::repeat_n(b' ', 2 * depth));
    };
    match value {
        json::Value::Object(fields) if !fields.is_empty() => {
            for (index, (name, field)) in fields.iter().enumerate() {
                out.push(if index == 0 { b'{' } else { b',' });
                line(depth + 1, out);
                json::write_string(name, out);
                out.extend(b": ");
                write_pretty(field, depth + 1, out);
            }
            line(depth, out);
            out.push(b'}');
        }
        json::Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                out.push(if index == 0 { b'[' } else { b',' });
                line(depth + 1, out);
                write_pretty(item, depth + 1, out);
            }
            line(depth, out);
            out.push(b']');
        }
        other => json::write_compact(other, out),
    }
}

/// Serializes `value` with `apiVersion`, `kind`, `metadata` and `spec` first.
pub fn ordered(value: &impl Serialize) -> anyhow::Result<Value> {
    let value = serde_json::to_value(value)?;
    let Value::Object(mut fields) = value else { return Ok(value) };
    let mut sorted = serde_json::Map::new();
    for first in ["apiVersion", "kind", "metadata", "spec"] {
        if let Some(field) = fields.remove(first) {
            sorted.insert(first.to_owned(), field);
        }
    }
    sorted.append(&mut fields);
    Ok(Value::Object(sorted))
}

/// Formats a table with aligned columns, like kubectl.
pub fn table(heading: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = heading.iter().map(|text| text.chars().count()).collect();
    let rows: Vec<Vec<Cow<'_, str>>> = rows.iter().map(|row| row.iter().map(|cell| sanitize(cell)).collect()).collect();
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |cells: &[&str]| {
        let mut text = String::new();
        for (index, (cell, width)) in cells.iter().zip(&widths).enumerate() {
            if index + 1 == cells.len() {
                text.push_str(cell);
            } else {
                text.push_str(&format!("{cell:<width$}   "));
            }
        }
        text.trim_end().to_owned()
    };
    let mut lines = vec![line(heading)];
    for row in &rows {
        lines.push(line(&row.iter().map(|cell| &**cell).collect::<Vec<_>>()));
    }
    lines.join("\n")
}

/// Formats bytes with a binary suffix and at most one decimal, such as `1.5Mi`.
pub fn size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let number = format!("{:.1}", bytes as f64 / (1u64 << (10 * power)) as f64);
    format!("{}{}", number.trim_end_matches(".0"), ["", "Ki", "Mi", "Gi", "Ti"][power as usize])
}

/// Formats bytes like [`size`], for a text in which a small number would have no unit.
pub fn amount(bytes: u64) -> String {
    if bytes < 1024 { format!("{bytes} B") } else { size(bytes) }
}

/// Formats an age in a single unit, such as `90s` or `4d`.
pub fn age(since: Option<Timestamp>, now: Timestamp) -> String {
    let Some(since) = since else { return "-".to_owned() };
    let secs = now.as_second().saturating_sub(since.as_second()).max(0);
    match secs {
        0..120 => format!("{secs}s"),
        120..7200 => format!("{}m", secs / 60),
        7200..172_800 => format!("{}h", secs / 3600),
        _ => format!("{}d", secs / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters() {
        let check = |text: &str, expect: &str| assert_eq!(sanitize(text), expect, "{text:?}");
        check("spec.machineTypes[m5.large]: Größe", "spec.machineTypes[m5.large]: Größe");
        check("a\u{1b}[2J\nb\u{7}", "a\\u{1b}[2J\\nb\\u{7}");
        check("a\u{202e}b\u{9b}", "a\\u{202e}b\\u{9b}");
        assert_eq!(table(&["A"], &[vec!["x\ny".to_owned()]]), "A\nx\\ny");
        assert_eq!(lines(&["a\nb".to_owned(), "c".to_owned()]), "a\\nb\nc");
    }

    #[test]
    fn pretty_matches_serde_but_preserves_numbers() {
        let text = r#"{"a":[],"b":{},"c":[1,{"d":"\n\""}],"e":null}"#;
        let value = json::parse(text.as_bytes()).expect("JSON");
        let expect: Value = serde_json::from_str(text).expect("JSON");
        assert_eq!(pretty(&value), serde_json::to_string_pretty(&expect).expect("JSON"));
        let number = json::parse(b"[1.10,123456789012345678901]").expect("JSON");
        assert_eq!(pretty(&number), "[\n  1.10,\n  123456789012345678901\n]");
    }

    #[test]
    fn escaped_json_round_trips() {
        let value = serde_json::json!({"a\u{9b}2J": "\u{202e}Größe\u{7f}\u{1b}[2J\n"});
        let text = json(&value).expect("JSON");
        assert_eq!(text, "{\n  \"a\\u009b2J\": \"\\u202eGröße\\u007f\\u001b[2J\\n\"\n}");
        assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), value);
        let parsed = json::parse(text.as_bytes()).expect("JSON");
        assert_eq!(pretty(&parsed), text);
    }

    #[test]
    fn aligns_table_columns() {
        let rows = vec![vec!["a".to_owned(), "b".to_owned()], vec!["longer".to_owned(), "c".to_owned()]];
        assert_eq!(table(&["NAME", "X"], &rows), "NAME     X\na        b\nlonger   c");
    }
}
