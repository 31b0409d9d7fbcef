//! The limits that Go puts on repetitions in a regular expression. Our pattern parser does not have them.

use crate::error::EvalError;

/// Maximum count of a repetition, multiplied by the counts of the repetitions around it.
const MAX_COUNT: usize = 1000;

/// Rejects `a**`, `a{1001}` and `(a{100}){11}`. `pattern` must be valid otherwise.
pub fn check_repetitions(pattern: &str) -> Result<(), EvalError> {
    let invalid = |problem| Err(EvalError::failed(format!("error parsing regexp: invalid {problem}: `{pattern}`")));
    // The largest counts within the last operand, the current group and each enclosing group.
    let mut operand = 1_usize;
    let mut group = 1;
    let mut outer = Vec::new();
    let mut rest = pattern;
    let mut is_repeated = false;
    while !rest.is_empty() {
        if let Some((count, after)) = repetition(rest) {
            operand = operand.saturating_mul(count);
            if is_repeated {
                return invalid("nested repetition operator");
            }
            if operand > MAX_COUNT {
                return invalid("repeat count");
            }
            (rest, is_repeated) = (after.strip_prefix('?').unwrap_or(after), true);
            continue;
        }
        group = group.max(std::mem::replace(&mut operand, 1));
        if rest.starts_with('(') {
            outer.push(std::mem::replace(&mut group, 1));
        } else if rest.starts_with(')') {
            operand = std::mem::replace(&mut group, outer.pop().unwrap_or(1));
        }
        (rest, is_repeated) = (rest.strip_prefix('[').map_or_else(|| skip_literal(rest), skip_class), false);
    }
    Ok(())
}

/// Reads a repetition operator. Returns its largest stated count, and the text after it.
fn repetition(text: &str) -> Option<(usize, &str)> {
    if let Some(after) = text.strip_prefix(['*', '+', '?']) {
        return Some((1, after));
    }
    let text = text.strip_prefix('{')?;
    let (bounds, after) = text.split_at(text.find(|symbol: char| !symbol.is_ascii_digit() && symbol != ',')?);
    let (min, max) = bounds.split_once(',').unwrap_or((bounds, ""));
    let min = min.parse().ok()?;
    Some((if max.is_empty() { min } else { max.parse().ok()? }, after.strip_prefix('}')?))
}

/// Skips a character, an escape or a quoted text.
fn skip_literal(text: &str) -> &str {
    let after = |end| text.split_once(end).map_or("", |(_, after)| after);
    match text.as_bytes() {
        [b'\\', b'Q', ..] => after("\\E"),
        [b'\\', b'x', b'{', ..] => after("}"),
        _ => text.strip_prefix('\\').unwrap_or(text).strip_prefix(|_: char| true).unwrap_or_default(),
    }
}

/// Skips a character class after its `[`. The first member can be a literal `]`.
fn skip_class(text: &str) -> &str {
    let mut rest = text.strip_prefix('^').unwrap_or(text);
    while !rest.is_empty() {
        let is_name = |symbol: char| symbol.is_ascii_lowercase() || symbol == '^';
        let named = rest.strip_prefix("[:").and_then(|name| name.trim_start_matches(is_name).strip_prefix(":]"));
        rest = named.unwrap_or_else(|| skip_literal(rest));
        if let Some(after) = rest.strip_prefix(']') {
            return after;
        }
    }
    rest
}
