//! Compares current JSON output with a recording. Later versions may add fields and items, and reword messages.

use serde_json::{Value, json};

/// Fields that hold text for people, or that change with time or the machine. Only their type must stay.
const VARIABLE_FIELDS: &[&str] = &[
    "arch",
    "at",
    "expirationTimestamp",
    "lastTransitionTime",
    "managedFields",
    "meaning",
    "message",
    "notAfter",
    "os",
    "resourceVersion",
    "summary",
    "token",
    "until",
];

/// Checks that `current` contains everything in `recorded`. The error names the first missing value.
///
/// The recorded values `$STRING` and `$NUMBER` match any value of that type.
pub(crate) fn check_superset(recorded: &Value, current: &Value) -> Result<(), String> {
    match (recorded, current) {
        (Value::Object(recorded), Value::Object(current)) => recorded.iter().try_for_each(|(field, old)| {
            let new = current.get(field).ok_or_else(|| format!(".{field} is missing"))?;
            if VARIABLE_FIELDS.contains(&field.as_str()) && std::mem::discriminant(old) == std::mem::discriminant(new) {
                return Ok(());
            }
            check_superset(old, new).map_err(|error| format!(".{field}{error}"))
        }),
        (Value::Array(recorded), Value::Array(current)) => recorded.iter().enumerate().try_for_each(|(index, old)| {
            let errors: Option<Vec<String>> = current.iter().map(|new| check_superset(old, new).err()).collect();
            errors.map_or(Ok(()), |errors| Err(format!("[{index}] matches no item: ({})", errors.join("; "))))
        }),
        (_, Value::String(_)) if recorded == "$STRING" => Ok(()),
        (_, Value::Number(_)) if recorded == "$NUMBER" => Ok(()),
        _ if recorded == current => Ok(()),
        _ => Err(format!(" changed from {recorded} to {current}")),
    }
}

#[test]
fn accepts_additions_and_rejects_losses() {
    let check = |current| check_superset(&json!({"items": [1], "message": "old"}), &current);
    assert_eq!(check(json!({"items": [2, 1], "message": "new", "added": true})), Ok(()));
    assert_eq!(check(json!({"items": [1]})), Err(".message is missing".to_owned()));
    assert!(check(json!({"items": [], "message": "old"})).is_err());
    assert!(check(json!({"items": [1], "message": null})).is_err());
}

#[test]
fn placeholders_match_only_their_type() {
    let check = |current| check_superset(&json!({"name": "$STRING", "pid": "$NUMBER"}), &current);
    assert_eq!(check(json!({"name": "a", "pid": 1})), Ok(()));
    assert!(check(json!({"name": 1, "pid": 1})).is_err());
    assert!(check(json!({"name": "a", "pid": "1"})).is_err());
}
