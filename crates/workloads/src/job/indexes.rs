//! Sets of completion indexes, in the format `1,3-5,7`.

use std::fmt;
use std::ops::Range;

/// A set of indexes, as sorted ranges with gaps between them. Its size does not depend on the number of completions.
#[derive(Clone, Debug, Default)]
pub(super) struct Indexes(Vec<Range<i64>>);

impl Indexes {
    /// Parses a set, without the indexes from `limit` on.
    pub(super) fn parse(text: &str, limit: i64) -> Self {
        let range = |item: &str| {
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            Some(first.parse().ok()?..last.parse::<i64>().ok()?.saturating_add(1).min(limit))
        };
        Indexes::from_ranges(text.split(',').filter_map(range))
    }

    fn from_ranges(ranges: impl Iterator<Item = Range<i64>>) -> Self {
        let mut ranges: Vec<_> = ranges.filter(|range| !range.is_empty()).collect();
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches {
                kept.end = kept.end.max(next.end);
            }
            touches
        });
        Indexes(ranges)
    }

    pub(super) fn with(&self, indexes: impl Iterator<Item = i64>) -> Self {
        Indexes::from_ranges(self.0.iter().cloned().chain(indexes.map(|index| index..index + 1)))
    }

    pub(super) fn union(&self, other: &Indexes) -> Self {
        Indexes::from_ranges(self.0.iter().chain(&other.0).cloned())
    }

    pub(super) fn count(&self) -> i64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn contains(&self, index: i64) -> bool {
        self.0.get(self.0.partition_point(|range| range.end <= index)).is_some_and(|range| range.start <= index)
    }

    /// Returns the indexes below `limit` that are not in the set, in order.
    pub(super) fn missing(&self, limit: i64) -> impl Iterator<Item = i64> {
        let starts = std::iter::once(0).chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([limit]);
        starts.zip(ends).flat_map(|(start, end)| start..end)
    }
}

impl fmt::Display for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let item = |range: &Range<i64>| match (range.start, range.end - 1) {
            (first, last) if last == first => first.to_string(),
            (first, last) if last == first + 1 => format!("{first},{last}"),
            (first, last) => format!("{first}-{last}"),
        };
        f.write_str(&self.0.iter().map(item).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_limits_and_formats_ranges() {
        for (text, added, expect, missing) in [
            ("", vec![], "", vec![0, 1, 2, 3, 4, 5, 6, 7]),
            ("0,2-4", vec![1, 7, 3], "0-4,7", vec![5, 6]),
            ("1,6-2000000000", vec![2], "1,2,6,7", vec![0, 3, 4, 5]),
            ("0-7,9", vec![], "0-7", vec![]),
        ] {
            let set = Indexes::parse(text, 8).with(added.into_iter());
            assert_eq!((set.to_string().as_str(), set.count()), (expect, 8 - missing.len() as i64));
            assert_eq!(set.missing(8).collect::<Vec<_>>(), missing);
            assert_eq!((0..8).filter(|index| !set.contains(*index)).collect::<Vec<_>>(), missing);
        }
    }
}
