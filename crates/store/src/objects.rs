//! The objects of one collection, stored as a chunked list sorted by (namespace, name).
//!
//! Chunks are copy-on-write, so cloning a collection copies one pointer. This lets snapshots run alongside the writer,
//! tenants share a template's collections, and long lists be built outside the lock. Computing a rank takes one
//! addition per chunk, so a page gets its remaining item count cheaply.

use std::cell::Cell;
use std::cmp::Ordering;
use std::sync::Arc;

use crate::Entry;

/// Maximum number of entries in a chunk. Copying a full chunk copies 2 KiB of pointers.
const MAX_CHUNK_LEN: usize = 256;

type Chunk = Vec<Arc<Entry>>;

/// (namespace, name).
pub(crate) type Name<'a> = (&'a str, &'a str);

/// Returns the entry's sort key.
pub(crate) fn name_of(entry: &Entry) -> Name<'_> {
    (&entry.namespace, &entry.name)
}

/// A search for one name.
struct Search<'a> {
    name: Name<'a>,
    /// The address of a string that equals the namespace. Entries share their namespace strings, so most steps of a
    /// search need not compare them.
    equal_namespace: Cell<*const str>,
}

impl<'a> Search<'a> {
    fn new(name: Name<'a>) -> Self {
        Search { name, equal_namespace: Cell::new(std::ptr::from_ref(name.0)) }
    }

    /// Compares an entry's key with the name.
    #[inline]
    fn compare(&self, entry: &Entry) -> Ordering {
        let (namespace, name) = name_of(entry);
        if !std::ptr::eq(namespace, self.equal_namespace.get()) {
            let order = namespace.cmp(self.name.0);
            if order.is_ne() {
                return order;
            }
            self.equal_namespace.set(std::ptr::from_ref(namespace));
        }
        name.cmp(self.name.1)
    }
}

/// A sorted set of entries, cheap to copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Objects {
    chunks: Arc<Vec<Arc<Chunk>>>,
    len: usize,
}

impl Objects {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the chunk index and position of the first entry that fails `before`, like `slice::partition_point`. The
    /// position may equal the chunk's length.
    fn partition(&self, before: impl Fn(&Entry) -> bool) -> (usize, usize) {
        let after = self.chunks.partition_point(|chunk| before(&chunk[0]));
        match after.checked_sub(1) {
            None => (0, 0),
            Some(index) => (index, self.chunks[index].partition_point(|entry| before(entry))),
        }
    }

    /// Counts the entries that satisfy `before`, which must be true for a prefix of the list.
    pub(crate) fn rank(&self, before: impl Fn(&Entry) -> bool) -> usize {
        let (chunk, position) = self.partition(before);
        self.chunks[..chunk].iter().map(|chunk| chunk.len()).sum::<usize>() + position
    }

    pub(crate) fn get(&self, name: Name<'_>) -> Option<&Arc<Entry>> {
        self.lookup(name).0
    }

    /// Returns the entry for `name`, and an equal namespace string from a neighbor that the caller can reuse.
    pub(crate) fn lookup(&self, name: Name<'_>) -> (Option<&Arc<Entry>>, Option<&Arc<str>>) {
        let search = Search::new(name);
        let (index, position) = self.partition(|entry| search.compare(entry).is_lt());
        let Some(chunk) = self.chunks.get(index) else { return (None, None) };
        // At the end of a chunk, the candidate is the first entry of the next chunk.
        let after = chunk.get(position).or_else(|| self.chunks.get(index + 1)?.first());
        let before = position.checked_sub(1).and_then(|position| chunk.get(position));
        let neighbors = [before, after].into_iter().flatten().map(|entry| &entry.namespace);
        (
            after.filter(|entry| search.compare(entry).is_eq()),
            neighbors.into_iter().find(|namespace| ***namespace == *name.0),
        )
    }

    /// Inserts `entry` and returns the entry that it replaces.
    pub(crate) fn put(&mut self, entry: Arc<Entry>) -> Option<Arc<Entry>> {
        let search = Search::new(name_of(&entry));
        let after = self.chunks.partition_point(|chunk| search.compare(&chunk[0]).is_le());
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Arc::new(vec![entry]));
            self.len = 1;
            return None;
        }
        let index = after.saturating_sub(1);
        let chunk = Arc::make_mut(&mut chunks[index]);
        match chunk.binary_search_by(|candidate| search.compare(candidate)) {
            Ok(position) => Some(std::mem::replace(&mut chunk[position], entry)),
            Err(position) => {
                self.len += 1;
                if chunk.len() < MAX_CHUNK_LEN {
                    chunk.insert(position, entry);
                } else if position == MAX_CHUNK_LEN {
                    // Names are often inserted in order, so start a new chunk instead of splitting the full one.
                    chunks.insert(index + 1, Arc::new(vec![entry]));
                } else {
                    let mut upper = chunk.split_off(MAX_CHUNK_LEN / 2);
                    if position <= MAX_CHUNK_LEN / 2 {
                        chunk.insert(position, entry);
                    } else {
                        upper.insert(position - MAX_CHUNK_LEN / 2, entry);
                    }
                    chunk.shrink_to_fit();
                    chunks.insert(index + 1, Arc::new(upper));
                }
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, name: Name<'_>) -> Option<Arc<Entry>> {
        let search = Search::new(name);
        let index = self.chunks.partition_point(|chunk| search.compare(&chunk[0]).is_le()).checked_sub(1)?;
        let position = self.chunks[index].binary_search_by(|candidate| search.compare(candidate)).ok()?;
        let chunks = Arc::make_mut(&mut self.chunks);
        let chunk = Arc::make_mut(&mut chunks[index]);
        let entry = chunk.remove(position);
        self.len -= 1;
        if chunk.is_empty() {
            chunks.remove(index);
        } else if chunk.len() <= MAX_CHUNK_LEN / 4 {
            chunk.shrink_to_fit();
            Self::join(chunks, index);
        }
        Some(entry)
    }

    /// Merges a small chunk with the next one if the result is at most half full.
    fn join(chunks: &mut Vec<Arc<Chunk>>, index: usize) {
        if chunks.get(index + 1).is_some_and(|next| next.len() + chunks[index].len() <= MAX_CHUNK_LEN / 2) {
            let next = chunks.remove(index + 1);
            Arc::make_mut(&mut chunks[index]).extend(next.iter().cloned());
        }
    }

    /// Iterates in order, starting at rank `start`.
    pub(crate) fn iter_from(&self, start: usize) -> impl Iterator<Item = &Arc<Entry>> {
        let mut chunk = 0;
        let mut skip = start;
        while self.chunks.get(chunk).is_some_and(|candidate| candidate.len() <= skip) {
            skip -= self.chunks[chunk].len();
            chunk += 1;
        }
        self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(skip)
    }

    /// Returns whether both collections share the same allocation.
    pub(crate) fn ptr_eq(&self, other: &Objects) -> bool {
        Arc::ptr_eq(&self.chunks, &other.chunks)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::body::Body;
    use crate::{Resource, Revision};

    fn entry(namespace: u8, name: u16, revision: u64) -> Arc<Entry> {
        Arc::new(Entry {
            resource: Resource::new("configmaps", ""),
            namespace: Arc::from(format!("{namespace}")),
            name: Arc::from(format!("{name:05}")),
            revision: Revision(revision),
            body: Body::plain(Bytes::new(), 0),
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn behaves_like_a_sorted_map(
            changes in proptest::collection::vec((any::<bool>(), 0..3u8, 0..900u16), 0..3000)
        ) {
            let mut objects = Objects::default();
            let mut model = BTreeMap::new();
            for (revision, (remove, namespace, name)) in changes.into_iter().enumerate() {
                let entry = entry(namespace, name, revision as u64);
                let key = (entry.namespace.to_string(), entry.name.to_string());
                let before = if remove && revision % 3 > 0 {
                    (objects.remove(name_of(&entry)), model.remove(&key))
                } else {
                    (objects.put(entry.clone()), model.insert(key.clone(), entry.revision))
                };
                prop_assert_eq!(before.0.map(|entry| entry.revision), before.1);
                prop_assert_eq!(objects.get(name_of(&entry)).map(|entry| entry.revision), model.get(&key).copied());
            }
            prop_assert_eq!(objects.len(), model.len());
            let actual: Vec<_> = objects.iter_from(0).map(|entry| entry.revision).collect();
            prop_assert_eq!(&actual, &model.values().copied().collect::<Vec<_>>());
            for (rank, key) in model.keys().enumerate().step_by(17) {
                prop_assert_eq!(objects.rank(|entry| name_of(entry) < (&key.0, &key.1)), rank);
                let from: Vec<_> = objects.iter_from(rank).map(|entry| entry.revision).collect();
                prop_assert_eq!(&from, &actual[rank..]);
            }
            prop_assert!(objects.chunks.iter().all(|chunk| !chunk.is_empty() && chunk.len() <= MAX_CHUNK_LEN));
        }
    }

    #[test]
    fn clone_is_unaffected_by_later_changes() {
        let mut objects = Objects::default();
        (0..1000).for_each(|name| drop(objects.put(entry(0, name, 1))));
        let copy = objects.clone();
        (0..1000).step_by(2).for_each(|name| drop(objects.remove(("0", &format!("{name:05}")))));
        assert_eq!((objects.len(), copy.len(), copy.iter_from(0).count()), (500, 1000, 1000));
    }
}
