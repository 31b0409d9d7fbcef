//! Finds the parts of JSON text without parsing or validating them. Truncated text has no result.

use super::plain::plain_length;

/// Returns the key and the JSON of each field of the object that `json` starts with. Keys keep their escapes.
pub fn fields(json: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = after(json, '{');
    std::iter::from_fn(move || {
        let (key, tail) = split_key(rest?)?;
        let (value, tail) = split_value(tail)?;
        rest = after(tail, ',');
        Some((key, value))
    })
}

/// Returns the JSON of an object's field.
pub fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    Some(split_value(seek(object, name)?)?.0)
}

/// Returns the text from the value of an object's field onward, without looking for the end of that value.
pub fn seek<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = after(object, '{')?;
    loop {
        let (key, tail) = split_key(rest)?;
        if key == name {
            return Some(tail);
        }
        rest = after(split_value(tail)?.1, ',')?;
    }
}

/// Returns the JSON of each item of an array.
pub fn items(array: &str) -> impl Iterator<Item = &str> {
    let mut rest = after(array, '[');
    std::iter::from_fn(move || {
        let (item, tail) = split_value(rest?)?;
        rest = after(tail, ',');
        Some(item)
    })
}

/// Returns the contents of a JSON string, with its escapes.
pub fn unquote(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"')
}

fn after(json: &str, punctuation: char) -> Option<&str> {
    json.trim_ascii_start().strip_prefix(punctuation)
}

/// Returns the first key and the text after its colon.
fn split_key(json: &str) -> Option<(&str, &str)> {
    let (key, tail) = split_value(json)?;
    Some((unquote(key)?, after(tail, ':')?))
}

/// Returns the first value and the text after it.
fn split_value(json: &str) -> Option<(&str, &str)> {
    let json = json.trim_ascii_start();
    json.split_at_checked(value_length(json.as_bytes())?)
}

/// Returns the length of the value that `json` starts with, which is part of an object or an array.
pub(crate) fn value_length(json: &[u8]) -> Option<usize> {
    if !matches!(json.first()?, b'"' | b'{' | b'[') {
        let is_end = |byte: &u8| matches!(byte, b',' | b'}' | b']') || byte.is_ascii_whitespace();
        return json.iter().position(is_end).filter(|length| *length > 0);
    }
    let mut at = 0;
    let mut depth = 0_usize;
    loop {
        match json.get(at)? {
            b'"' => at = closing_quote(json, at + 1)?,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
        if depth == 0 {
            return Some(at);
        }
    }
}

fn closing_quote(json: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += plain_length(json.get(at..)?);
        match json.get(at)? {
            b'"' => return Some(at),
            b'\\' => at += 2,
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = r#" { "a" : 1,"b":"\",\"c\":\\" , "c" : [ 2.5 ,{"c": ["]"]},null ]}"#;

    #[test]
    fn finds_fields_and_items() {
        assert_eq!((field(JSON, "a"), field(JSON, "d"), field("{}", "a")), (Some("1"), None, None));
        assert_eq!(fields(JSON).map(|(key, _)| key).collect::<Vec<_>>(), ["a", "b", "c"]);
        assert_eq!(items(field(JSON, "c").unwrap()).collect::<Vec<_>>(), ["2.5", r#"{"c": ["]"]}"#, "null"]);
        assert_eq!((items("[ ]").count(), items("null").count()), (0, 0));
    }

    #[test]
    fn truncated_value_is_not_found() {
        for end in 0..JSON.len() - 1 {
            assert_eq!(field(&JSON[..end], "c"), None, "{}", &JSON[..end]);
        }
    }
}
