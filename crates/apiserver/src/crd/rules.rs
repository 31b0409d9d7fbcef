//! Shares the CEL rules of identical schemas, so that logical clusters with the same CRD compile them once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use allotment_cel::Rules;
use allotment_machinery::json::Value;
use allotment_machinery::schema::Schema;
use allotment_machinery::sync::IgnorePoison;

/// The rules in use, by the digest of their `openAPIV3Schema`.
static IN_USE: Mutex<BTreeMap<Box<str>, Weak<Rules>>> = Mutex::new(BTreeMap::new());

/// Returns the rules in `source`, if it has any. `schema` is its parsed form and `digest` its SHA-256 digest.
pub(super) fn shared(source: &Value, schema: &Arc<Schema>, digest: &str) -> Option<Arc<Rules>> {
    let rules = Rules::new(source, Arc::clone(schema))?;
    let mut in_use = IN_USE.lock().ignore_poison();
    if let Some(existing) = in_use.get(digest).and_then(Weak::upgrade) {
        return Some(existing);
    }
    let rules = Arc::new(rules);
    // Pruning on every call would make loading many CRDs quadratic.
    if in_use.len().is_power_of_two() {
        in_use.retain(|_, rules| rules.strong_count() > 0);
    }
    in_use.insert(digest.into(), Arc::downgrade(&rules));
    Some(rules)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;
    use allotment_machinery::schema::Shape;

    use super::*;

    #[test]
    fn identical_schemas_share_rules_until_unused() {
        let schema = Arc::new(Schema::of(Shape::Object));
        let source = json!({"type": "object", "x-kubernetes-validations": [{"rule": "true"}]});
        let [first, same, other] = ["a", "a", "b"].map(|digest| shared(&source, &schema, digest).expect("rules"));
        assert!(Arc::ptr_eq(&first, &same));
        assert!(!Arc::ptr_eq(&first, &other));
        drop((first, same, other));
        assert_eq!(Arc::strong_count(&schema), 1);
        assert!(shared(&json!({"type": "object"}), &schema, "c").is_none());
    }
}
