//! A JSON object, stored as a vector sorted by key.
//!
//! API objects have few fields and are read far more often than modified. A sorted vector needs one allocation,
//! iterates in canonical order and compares without hashing.

use std::cmp::Ordering;

use super::{Value, compare_keys, position_of};

/// The key of an entry. Up to 24 bytes need no allocation, which covers nearly all field names.
pub(crate) type Key = compact_str::CompactString;

/// The capacity of an object after its first insertion, as in [`Vec`].
const MIN_CAPACITY: usize = 4;
/// Maximum number of entries for [`move_entries`]. A large vector can often be resized in place.
const MAX_MOVED: usize = 64;

/// A JSON object with sorted, unique keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Map {
    entries: Vec<(Key, Value)>,
}

impl Map {
    /// Creates an empty object.
    pub const fn new() -> Self {
        Map { entries: Vec::new() }
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether the object has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn find(&self, key: &str) -> Result<usize, usize> {
        self.entries.binary_search_by(|(candidate, _)| compare_keys(candidate, key))
    }

    /// Like [`Map::find`], for a key that usually exists. A scan finds it sooner than the search for its place.
    fn find_expected(&self, key: &str) -> Result<usize, usize> {
        position_of(&self.entries, key).map_or_else(|| self.find(key), Ok)
    }

    /// Returns the value for `key`.
    pub fn get(&self, key: &str) -> Option<&Value> {
        position_of(&self.entries, key).map(|index| &self.entries[index].1)
    }

    /// Returns the mutable value for `key`.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Value> {
        position_of(&self.entries, key).map(|index| &mut self.entries[index].1)
    }

    /// Returns whether `key` is present.
    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Sets `key` and returns the previous value.
    pub fn insert(&mut self, key: impl Into<String>, value: impl Into<Value>) -> Option<Value> {
        let key: String = key.into();
        self.insert_entry(&key, value.into())
    }

    /// Like [`Map::insert`], but a short key needs no allocation.
    pub fn put(&mut self, key: &str, value: impl Into<Value>) -> Option<Value> {
        self.insert_entry(key, value.into())
    }

    fn insert_entry(&mut self, key: &str, value: Value) -> Option<Value> {
        match self.find(key) {
            Ok(index) => Some(std::mem::replace(&mut self.entries[index].1, value)),
            Err(index) => {
                self.insert_at(index, key, value);
                None
            }
        }
    }

    fn insert_at(&mut self, index: usize, key: &str, value: Value) {
        let len = self.entries.len();
        if len == self.entries.capacity() && len <= MAX_MOVED {
            move_entries(&mut self.entries, MIN_CAPACITY.max(2 * len));
        }
        self.entries.insert(index, (Key::new(key), value));
    }

    /// Removes `key` and returns its value.
    pub fn remove(&mut self, key: &str) -> Option<Value> {
        position_of(&self.entries, key).map(|index| self.entries.remove(index).1)
    }

    /// Returns the value for `key`, inserting the result of `default` if it is absent.
    pub fn get_or_insert_with(&mut self, key: &str, default: impl FnOnce() -> Value) -> &mut Value {
        let index = match self.find_expected(key) {
            Ok(index) => index,
            Err(index) => {
                self.insert_at(index, key, default());
                index
            }
        };
        &mut self.entries[index].1
    }

    /// Returns the object at `key`, creating it if it is absent. Returns `None` if the value is not an object.
    pub fn object_mut(&mut self, key: &str) -> Option<&mut Map> {
        self.get_or_insert_with(key, || Value::Object(Map::new())).as_object_mut()
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&str, &Value)> + ExactSizeIterator {
        self.entries.iter().map(borrow_entry)
    }

    /// Iterates mutably over the entries in key order.
    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&str, &mut Value)> + ExactSizeIterator {
        self.entries.iter_mut().map(|(key, value)| (key.as_str(), value))
    }

    /// Iterates over the keys in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &str> + ExactSizeIterator {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates in order over the keys of both objects, each with its value in `self` and in `other`.
    pub(crate) fn pair_with<'a>(&'a self, other: &'a Map) -> Pairs<'a> {
        Pairs { left: &self.entries, right: &other.entries }
    }

    /// Retains the entries for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&str, &mut Value) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
    }

    /// Builds an object from unsorted entries. For each repeated key, it keeps the last value.
    pub(crate) fn from_entries(entries: Vec<(Key, Value)>) -> Self {
        Map::from_unsorted(entries, |_| ())
    }

    pub(crate) fn into_entries(self) -> std::vec::IntoIter<(Key, Value)> {
        self.entries.into_iter()
    }

    /// Builds an object from unsorted entries. For each repeated key, it calls `on_duplicate` and keeps the last value.
    pub(super) fn from_unsorted(mut entries: Vec<(Key, Value)>, mut on_duplicate: impl FnMut(&str)) -> Self {
        let len = entries.len();
        if len < entries.capacity() && len <= MAX_MOVED {
            move_entries(&mut entries, len);
        }
        entries.shrink_to_fit();
        if !entries.is_sorted_by(|left, right| compare_keys(&left.0, &right.0).is_lt()) {
            sort_entries(&mut entries);
            entries.dedup_by(|later, earlier| {
                let same = later.0 == earlier.0;
                if same {
                    on_duplicate(&later.0);
                    std::mem::swap(later, earlier);
                }
                same
            });
        }
        Map { entries }
    }
}

/// The iterator of [`Map::pair_with`], which holds the entries that remain.
pub(crate) struct Pairs<'a> {
    left: &'a [(Key, Value)],
    right: &'a [(Key, Value)],
}

impl<'a> Iterator for Pairs<'a> {
    type Item = (&'a str, Option<&'a Value>, Option<&'a Value>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let order = match (self.left.first(), self.right.first()) {
            (Some((left, _)), Some((right, _))) => compare_keys(left, right),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let left = if order.is_le() { self.left.split_off_first() } else { None };
        let right = if order.is_ge() { self.right.split_off_first() } else { None };
        let (key, _) = left.or(right)?;
        Some((key.as_str(), left.map(|(_, value)| value), right.map(|(_, value)| value)))
    }
}

/// Changes the capacity of a small vector. jemalloc's `realloc` takes several times the instructions of this.
fn move_entries(entries: &mut Vec<(Key, Value)>, capacity: usize) {
    let mut moved = Vec::with_capacity(capacity);
    moved.append(entries);
    *entries = moved;
}

fn borrow_entry((key, value): &(Key, Value)) -> (&str, &Value) {
    (key, value)
}

fn compact_entry((key, value): (String, Value)) -> (Key, Value) {
    (key.into(), value)
}

/// Sorts entries by key. A closure in a generic function would compile the sort again for each of its callers.
fn sort_entries(entries: &mut [(Key, Value)]) {
    entries.sort_by(|left, right| compare_keys(&left.0, &right.0));
}

impl FromIterator<(String, Value)> for Map {
    fn from_iter<I: IntoIterator<Item = (String, Value)>>(entries: I) -> Self {
        Map::from_entries(entries.into_iter().map(compact_entry).collect())
    }
}

impl IntoIterator for Map {
    type Item = (String, Value);
    type IntoIter = std::vec::IntoIter<(String, Value)>;
    fn into_iter(self) -> Self::IntoIter {
        self.into_entries().map(|(key, value)| (key.into(), value)).collect::<Vec<_>>().into_iter()
    }
}
