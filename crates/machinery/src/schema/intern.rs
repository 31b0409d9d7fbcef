//! Schema interning, so that logical clusters with identical CRDs share one schema.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, Weak};

use super::node::Schema;
use crate::sync::IgnorePoison;

/// Weak references to the schemas in use, indexed by content hash.
#[derive(Debug, Default)]
pub struct Interner {
    known: Mutex<BTreeMap<u64, Vec<Weak<Schema>>>>,
}

impl Interner {
    /// Creates an empty interner.
    pub fn new() -> Self {
        Interner::default()
    }

    /// Returns an existing schema that equals `schema`, or registers `schema`. Contents are compared, so hash
    /// collisions are safe.
    pub fn intern(&self, schema: Schema) -> Arc<Schema> {
        let mut hasher = DefaultHasher::new();
        schema.hash(&mut hasher);
        let hash = hasher.finish();
        let mut known = self.known.lock().ignore_poison();
        let same_hash = known.entry(hash).or_default();
        if let Some(found) = same_hash.iter().filter_map(Weak::upgrade).find(|found| **found == schema) {
            return found;
        }
        let interned = Arc::new(schema);
        same_hash.retain(|schema| schema.strong_count() > 0);
        same_hash.push(Arc::downgrade(&interned));
        // Pruning on every call would make loading many CRDs quadratic.
        if known.len().is_power_of_two() {
            known.retain(|_, schemas| schemas.iter().any(|schema| schema.strong_count() > 0));
        }
        interned
    }

    /// Returns the number of distinct schemas in use.
    pub fn len(&self) -> usize {
        let known = self.known.lock().ignore_poison();
        known.values().flatten().filter(|schema| schema.strong_count() > 0).count()
    }

    /// Returns whether no schema is in use.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::Shape;

    #[test]
    fn shares_equal_schemas_and_frees_unused_ones() {
        let interner = Interner::new();
        let first = interner.intern(Schema::map(Schema::of(Shape::String)));
        let same = interner.intern(Schema::map(Schema::of(Shape::String)));
        let other = interner.intern(Schema::map(Schema::of(Shape::Integer)));
        assert!(Arc::ptr_eq(&first, &same));
        assert!(!Arc::ptr_eq(&first, &other));
        assert_eq!(interner.len(), 2);
        drop((first, same, other));
        assert!(interner.is_empty());
    }
}
