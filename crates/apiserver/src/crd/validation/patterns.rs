//! Rejects the patterns that compile here, but exceed Go's limits on repetitions.

use std::collections::BTreeSet;

use allotment_cel::check_repetitions;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};

use crate::crd::spec;

/// Returns an error for the first such pattern that the stored CRD does not have. `path` is that of `spec.versions`.
pub(super) fn check(crd: &Map, old: Option<&Map>, path: &Path) -> Option<FieldError> {
    let stored = old.map(patterns).unwrap_or_default();
    patterns(crd).difference(&stored).find_map(|pattern| {
        let cause = check_repetitions(pattern).err()?;
        let detail = format!("must be a valid regular expression, but isn't: {cause}; limit a length with maxLength");
        Some(FieldError::invalid(path, *pattern, detail))
    })
}

fn patterns(crd: &Map) -> BTreeSet<&str> {
    let mut pending: Vec<&Value> = spec::versions(crd).filter_map(spec::VersionSpec::schema).collect();
    let mut found = BTreeSet::new();
    while let Some(schema) = pending.pop() {
        found.extend(schema.get("pattern").and_then(Value::as_str));
        pending.extend(schema.as_object().into_iter().flat_map(super::nested_schemas));
    }
    found
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn large_repetition_is_rejected_unless_it_is_stored() {
        for (pattern, is_valid) in [("^a{1,1000}$", true), ("^a{1,2048}$", false)] {
            let schema = json!({"openAPIV3Schema": {"properties": {"urls": {"items": {"pattern": pattern}}}}});
            let crd = json!({"spec": {"versions": [{"schema": schema}]}});
            let crd = crd.as_object().unwrap();
            assert_eq!(check(crd, None, &Path::root()).is_none(), is_valid);
            assert!(check(crd, Some(crd), &Path::root()).is_none());
        }
    }
}
