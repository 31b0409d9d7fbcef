//! Looks up list entries by key without copying the keys.

/// The positions of a list's entries, sorted by key.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyIndex {
    order: Vec<u32>,
}

impl KeyIndex {
    /// Indexes the first `u32::MAX` entries. Among equal keys, lookups return the first.
    pub(super) fn new<T>(list: &[T], key: impl Fn(&T) -> &str) -> Self {
        KeyIndex::of_keys(&list.iter().map(key).collect::<Vec<_>>())
    }

    fn of_keys(keys: &[&str]) -> Self {
        let mut order: Vec<u32> = (0..u32::try_from(keys.len()).unwrap_or(u32::MAX)).collect();
        order.sort_by_key(|index| keys[*index as usize]);
        KeyIndex { order }
    }

    /// Returns the position of `target` in `list`, which must be the indexed list.
    pub(super) fn find<T>(&self, list: &[T], key: impl Fn(&T) -> &str, target: &str) -> Option<usize> {
        let rank =
            self.order.partition_point(|index| list.get(*index as usize).is_some_and(|entry| key(entry) < target));
        let index = *self.order.get(rank)? as usize;
        (key(list.get(index)?) == target).then_some(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_first_of_equal_keys() {
        let list = ["c", "a", "b", "a", "c"];
        let index = KeyIndex::new(&list, |text| text);
        let find = |target| index.find(&list, |text| text, target);
        assert_eq!([find("a"), find("b"), find("c")], [Some(1), Some(2), Some(0)]);
        assert_eq!([find(""), find("aa"), find("d")], [None, None, None]);
    }
}
