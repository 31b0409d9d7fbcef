//! String functions. Positions count code points.

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{List, Outcome, Value};

pub(super) const SIGNATURES: &str = "
    .contains .startsWith .endsWith(string, string) bool
    .charAt .substring(string, int) string
    .substring(string, int, int) string
    .indexOf .lastIndexOf(string, string) int
    .indexOf .lastIndexOf(string, string, int) int
    .lowerAscii .upperAscii .trim strings.quote(string) string
    .replace(string, string, string) string
    .replace(string, string, string, int) string
    .split(string, string) list<string>
    .split(string, string, int) list<string>
    .join(list<string>) string
    .join(list<string>, string) string
";

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let (text, rest) = match (name, arguments) {
        ("join", [Value::List(list)]) => return join(list, "", budget),
        ("join", [Value::List(list), Value::String(separator)]) => return join(list, separator, budget),
        ("startsWith" | "endsWith", [Value::String(text), Value::String(part)]) => {
            budget.charge_scan(part.len())?;
            return Ok(Value::Bool(if name == "startsWith" {
                text.starts_with(&**part)
            } else {
                text.ends_with(&**part)
            }));
        }
        (_, [Value::String(text), rest @ ..]) => (&**text, rest),
        _ => return Err(EvalError::NoOverload),
    };
    // Searching takes time in proportion to both the text and the substring.
    budget.charge(text.len() + if let [Value::String(part), ..] = rest { part.len() } else { 0 })?;
    Ok(match (name, rest) {
        ("contains", [Value::String(part)]) => Value::Bool(text.contains(&**part)),
        ("charAt", [Value::Int(index)]) => {
            Value::string(text[byte_offset(text, *index)?..].chars().take(1).collect::<String>())
        }
        ("substring", [Value::Int(start)]) => Value::string(&text[byte_offset(text, *start)?..]),
        ("substring", [Value::Int(start), Value::Int(end)]) if start > end => {
            return Err(EvalError::failed(format!("invalid substring range. start: {start}, end: {end}")));
        }
        ("substring", [Value::Int(start), Value::Int(end)]) => {
            Value::string(&text[byte_offset(text, *start)?..byte_offset(text, *end)?])
        }
        ("indexOf", [Value::String(part)]) => position(text, text.find(&**part)),
        ("lastIndexOf", [Value::String(part)]) => position(text, text.rfind(&**part)),
        ("indexOf" | "lastIndexOf", [Value::String(part), Value::Int(start)]) => {
            search_from(text, part, *start, name == "indexOf")?
        }
        ("lowerAscii", []) => Value::string(text.to_ascii_lowercase()),
        ("upperAscii", []) => Value::string(text.to_ascii_uppercase()),
        ("trim", []) => Value::string(text.trim()),
        ("strings.quote", []) => Value::string(quote(text)),
        ("replace", [Value::String(old), Value::String(new)]) => replace(text, old, new, usize::MAX, budget)?,
        ("replace", [Value::String(old), Value::String(new), Value::Int(count)]) => {
            replace(text, old, new, limit(*count), budget)?
        }
        ("split", [Value::String(separator)]) => split(text, separator, usize::MAX, budget)?,
        ("split", [Value::String(separator), Value::Int(count)]) => split(text, separator, limit(*count), budget)?,
        _ => return Err(EvalError::NoOverload),
    })
}

/// Converts a count for which a negative number means no limit.
pub(super) fn limit(count: i64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

fn out_of_range(index: i64) -> EvalError {
    EvalError::failed(format!("index out of range: {index}"))
}

fn byte_offset(text: &str, index: i64) -> Result<usize, EvalError> {
    let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
    usize::try_from(index).ok().and_then(|index| offsets.nth(index)).ok_or_else(|| out_of_range(index))
}

fn position(text: &str, offset: Option<usize>) -> Value<'static> {
    offset.map_or(Value::Int(-1), |offset| Value::count(text[..offset].chars().count()))
}

fn search_from(text: &str, part: &str, start: i64, forward: bool) -> Outcome<'static> {
    if part.is_empty() {
        return Ok(Value::Int(start));
    }
    if start < 0 {
        return Err(out_of_range(start));
    }
    let found = byte_offset(text, start).ok().filter(|offset| *offset < text.len()).and_then(|offset| {
        if forward {
            text[offset..].find(part).map(|found| offset + found)
        } else {
            text[..text.floor_char_boundary(offset + part.len())].rfind(part)
        }
    });
    Ok(position(text, found))
}

fn replace(text: &str, old: &str, new: &str, count: usize, budget: &mut Budget) -> Outcome<'static> {
    budget.charge(text.matches(old).take(count).count().saturating_mul(new.len()))?;
    Ok(Value::string(text.replacen(old, new, count)))
}

fn split(text: &str, separator: &str, count: usize, budget: &mut Budget) -> Outcome<'static> {
    let mut parts = Vec::new();
    let mut push = |part: &str| budget.charge_items(1).map(|()| parts.push(Value::string(part)));
    if separator.is_empty() {
        for (index, (start, symbol)) in text.char_indices().enumerate().take(count) {
            push(&text[start..if index + 1 == count { text.len() } else { start + symbol.len_utf8() }])?;
        }
    } else {
        text.splitn(count, separator).try_for_each(push)?;
    }
    Value::list(parts)
}

fn join(list: &List<'_>, separator: &str, budget: &mut Budget) -> Outcome<'static> {
    let mut joined = String::new();
    for index in 0..list.len() {
        let Value::String(item) = list.get(index, budget)? else { return Err(EvalError::NoOverload) };
        budget.charge(item.len() + separator.len())?;
        joined.extend([if index == 0 { "" } else { separator }, &item]);
    }
    Ok(Value::string(joined))
}

fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for symbol in text.chars() {
        match "\x07\x08\x0c\n\r\t\x0b\\\"".find(symbol) {
            Some(index) => quoted.extend(['\\', char::from(b"abfnrtv\\\""[index])]),
            None => quoted.push(symbol),
        }
    }
    quoted + "\""
}
