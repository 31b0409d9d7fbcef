//! Shortens text and formats lists for messages.

/// Returns the longest prefix of `text` that has at most `max_bytes` and ends at a character boundary.
pub fn truncate(text: &str, max_bytes: usize) -> &str {
    &text[..text.floor_char_boundary(max_bytes)]
}

/// Formats an error of `serde_json` without its position, for JSON that the user never saw.
pub fn without_position(error: &dyn std::error::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(&*text, |(message, _)| message).to_owned()
}

/// Truncates `text` like [`truncate`], and appends `marker` if that removed anything.
pub fn truncate_with(text: impl Into<String> + AsRef<str>, max_bytes: usize, marker: &str) -> String {
    if text.as_ref().len() <= max_bytes { text.into() } else { [truncate(text.as_ref(), max_bytes), marker].concat() }
}

/// Joins all items: `a, b and c`.
pub fn join_and<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

/// Joins the first `max` items and counts the rest: `team/a, team/b and 3 more`. Buffers at most `max` items.
pub fn join_truncated<T: ToString>(items: impl IntoIterator<Item = T>, max: usize) -> String {
    let mut items = items.into_iter();
    let shown = items.by_ref().take(max).map(|item| item.to_string()).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_at_character_boundaries() {
        for (text, max_bytes, expected) in
            [("abc", 5, "abc"), ("abc", 2, "ab"), ("aé", 2, "a"), ("é", 1, ""), ("", 0, "")]
        {
            assert_eq!(truncate(text, max_bytes), expected, "{text:?} at {max_bytes}");
        }
    }

    #[test]
    fn marks_only_truncated_text() {
        for (text, max_bytes, expected) in [("abc", 3, "abc"), ("abc", 2, "ab…"), ("aé", 2, "a…"), ("", 0, "")] {
            assert_eq!(truncate_with(text, max_bytes, "…"), expected, "{text:?} at {max_bytes}");
        }
    }

    #[test]
    fn joins_the_last_item_with_and() {
        assert_eq!([0, 1, 2, 3].map(|count| join_and(0..count)), ["", "0", "0 and 1", "0, 1 and 2"]);
    }

    #[test]
    fn counts_omitted_items() {
        let check = |count: usize, expect: &str| assert_eq!(join_truncated(0..count, 2), expect);
        check(0, "");
        check(1, "0");
        check(2, "0, 1");
        check(3, "0, 1 and 1 more");
        check(9, "0, 1 and 7 more");
    }
}
