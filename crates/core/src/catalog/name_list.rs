//! The released path of the list formatter. It is a wrapper, because cargo-semver-checks cannot follow a re-export
//! from another crate.

/// Joins the first `max` items and counts the rest: `team/a, team/b and 3 more`. Buffers at most `max` items.
pub fn join_truncated<T: ToString>(items: impl IntoIterator<Item = T>, max: usize) -> String {
    allotment_machinery::text::join_truncated(items, max)
}
