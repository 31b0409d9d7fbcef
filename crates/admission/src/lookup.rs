//! The protocol through which pure rules read other objects.
//!
//! Rules perform no I/O. They return the lookups that they need, and the caller adds each result to [`Results`] and
//! asks again. A lookup can therefore depend on the result of an earlier one.

use std::collections::BTreeMap;

/// The results of the lookups performed so far. Each area defines its own lookup type `L` and value type `V`.
#[derive(Clone, Debug)]
pub struct Results<L, V>(BTreeMap<L, V>);

impl<L, V> Default for Results<L, V> {
    fn default() -> Self {
        Results(BTreeMap::new())
    }
}

impl<L: Ord, V> Results<L, V> {
    /// Records the result of a lookup.
    pub fn put(&mut self, lookup: L, value: V) {
        self.0.insert(lookup, value);
    }

    /// Returns the result of a lookup, or `None` if it was not performed.
    pub fn get(&self, lookup: &L) -> Option<&V> {
        self.0.get(lookup)
    }

    /// Returns the lookups in `required` that have no result yet.
    pub fn missing(&self, required: impl IntoIterator<Item = L>) -> Vec<L> {
        required.into_iter().filter(|lookup| !self.0.contains_key(lookup)).collect()
    }
}
