//! Output formatting. Data goes to stdout, and everything else goes to stderr.

use std::borrow::Cow;
use std::io::Write;

use allotment_machinery::{json, yaml};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use serde_json::Value;

use crate::cli::Format;
use crate::exit::Outcome;

/// Writes lines to stdout. A closed pipe, as with `| head`, is not an error.
pub(crate) fn data(text: &str) -> Outcome {
    Ok(write_stdout(text).map(|_| ())?)
}

/// Writes lines to stdout. Returns `false` if the pipe is closed.
pub(crate) fn write_stdout(text: &str) -> std::io::Result<bool> {
    let mut out = std::io::stdout().lock();
    let written =
        out.write_all(text.as_bytes()).and_then(|()| if text.ends_with('\n') { Ok(()) } else { out.write_all(b"\n") });
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(false),
        written => written.map(|()| true),
    }
}

/// Returns whether stdout still has a reader, without writing to it. Assumes that it does if polling fails.
pub(crate) fn is_stdout_open() -> bool {
    let out = std::io::stdout();
    let mut fds = [PollFd::new(&out, PollFlags::empty())];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    match poll(&mut fds, Some(&now)) {
        Ok(_) => !fds[0].revents().intersects(PollFlags::ERR | PollFlags::NVAL),
        Err(_) => true,
    }
}

/// Writes lines to stderr, escaping terminal control characters.
pub(crate) fn note(text: &str) {
    let text = text.split('\n').map(sanitize).collect::<Vec<_>>().join("\n");
    // A failure to write to stderr cannot be reported.
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

/// Returns whether a character is invisible or controls a terminal. All such code points fit in four hex digits.
fn needs_escape(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Escapes line breaks, terminal controls and text direction overrides, so that untrusted text is safe to print.
pub(crate) fn sanitize(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let escape = |c: char| if needs_escape(c) { c.escape_default().to_string() } else { c.to_string() };
    Cow::Owned(text.chars().map(escape).collect())
}

/// Formats `value` as indented JSON, with terminal control characters escaped.
pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<String> {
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
pub(crate) fn lines<'a>(lines: impl IntoIterator<Item = &'a String>) -> String {
    lines.into_iter().map(|line| sanitize(line)).collect::<Vec<_>>().join("\n")
}

/// Formats `value` as YAML, preserving field order and quoting like kubectl.
pub(crate) fn yaml(value: &impl Serialize) -> anyhow::Result<String> {
    let value = json::parse(&serde_json::to_vec(value)?)?;
    Ok(yaml::to_string(&value))
}

/// Formats `value` as indented JSON, preserving number text.
pub(crate) fn pretty(value: &json::Value) -> String {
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

/// Writes one object as JSON, YAML or its name. The default and `wide` formats write the result of `line`.
pub(crate) fn object(
    value: &impl Serialize,
    format: Option<Format>,
    name: &str,
    line: impl FnOnce() -> String,
) -> Outcome {
    match format {
        Some(Format::Json) => data(&json(value)?),
        Some(Format::Yaml) => data(&yaml(&ordered(value)?)?),
        Some(Format::Name) => data(name),
        Some(Format::Wide) | None => data(&line()),
    }
}

/// Serializes `value` with `apiVersion`, `kind`, `metadata` and `spec` first.
pub(crate) fn ordered(value: &impl Serialize) -> anyhow::Result<Value> {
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

/// Formats a count with its noun, such as `1 Cluster` or `2 Clusters`.
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats a table with aligned columns, like kubectl.
pub(crate) fn table(heading: &[&str], rows: &[Vec<String>]) -> String {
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
