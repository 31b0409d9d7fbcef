//! Formats long lists for messages.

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
    use super::join_truncated;

    #[test]
    fn counts_omitted_items() {
        let check = |count: usize, expect: &str| {
            assert_eq!(join_truncated((0..count).map(|number| number.to_string()), 2), expect);
        };
        check(0, "");
        check(1, "0");
        check(2, "0, 1");
        check(3, "0, 1 and 1 more");
        check(9, "0, 1 and 7 more");
    }
}
