//! Keeps the fields of a ClusterVersion's status that this build does not know.
//!
//! A merge patch would not suffice: it replaces whole lists, and cannot write the nulls that OpenShift's CRD requires.

use serde_json::Value;

/// The fields that identify a condition, a release or a history entry. Unknown fields must not pass to another one.
const IDENTITY: [&str; 3] = ["type", "version", "startedTime"];

/// Copies to `desired` the fields that `stored` has and its decoded form `known` lacks.
pub(super) fn restore(stored: &Value, known: &Value, desired: &mut Value) {
    if !is_same(known, desired) {
        return;
    }
    match (stored, known, desired) {
        (Value::Object(stored), Value::Object(known), Value::Object(desired)) => {
            for (name, stored) in stored {
                match (known.get(name), desired.get_mut(name)) {
                    (Some(known), Some(desired)) => restore(stored, known, desired),
                    (None, None) => _ = desired.insert(name.clone(), stored.clone()),
                    (Some(_), None) | (None, Some(_)) => {}
                }
            }
        }
        (Value::Array(stored), Value::Array(known), Value::Array(desired)) => {
            for desired in desired {
                let items = || stored.iter().zip(known);
                let unchanged = items().find(|(_, known)| **known == *desired);
                if let Some((stored, known)) = unchanged.or_else(|| items().find(|(_, known)| is_same(known, desired)))
                {
                    restore(stored, known, desired);
                }
            }
        }
        _ => {}
    }
}

fn is_same(old: &Value, new: &Value) -> bool {
    IDENTITY.iter().all(|field| old.get(field) == new.get(field))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_fields_stay_with_their_release() {
        let (old, new) = (json!({"version": "1"}), json!({"version": "2"}));
        let described = json!({"version": "1", "url": "u"});
        let stored = json!({"later": 1, "removed": 2, "desired": described, "history": [described]});
        let known = json!({"removed": 2, "desired": old, "history": [old]});
        let mut desired = json!({"desired": new, "history": [new, {"version": "1", "state": "Partial"}]});
        restore(&stored, &known, &mut desired);
        let history = json!([new, {"version": "1", "state": "Partial", "url": "u"}]);
        assert_eq!(desired, json!({"later": 1, "desired": new, "history": history}));
    }
}
