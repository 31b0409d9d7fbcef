//! Value generators for patch property tests. They use few distinct keys so that objects overlap.

use proptest::prelude::*;

use crate::json::{Map, Value};

/// Generates a small value.
pub(crate) fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (-3i64..3).prop_map(Value::from),
        "[a-c~/]{0,2}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 24, 4, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            map_of(inner).prop_map(Value::from),
        ]
    })
}

/// Generates a small object.
pub(crate) fn object() -> impl Strategy<Value = Map> {
    map_of(value())
}

fn map_of(value: impl Strategy<Value = Value>) -> impl Strategy<Value = Map> {
    proptest::collection::btree_map("[ab01~/]{1,2}", value, 0..4).prop_map(Map::from_iter)
}
