//! Builds the parts of a ClusterRequest from what a user typed.

use std::collections::BTreeSet;

use allotment_api::names;
use allotment_api::requests::ClusterRequestSpec;
use allotment_api::traits::TraitEntry;
use serde_json::{Value, json};

pub const DEFAULT_PURPOSE: &str = "mcp";

/// Parses `TRAIT`, `not:TRAIT`, `?TRAIT` or `?not:TRAIT`.
pub fn parse_trait(text: &str) -> TraitEntry {
    let (optional, text) = text.strip_prefix('?').map_or((false, text), |rest| (true, rest));
    let (negated, name) = text.strip_prefix("not:").map_or((false, text), |rest| (true, rest));
    TraitEntry {
        trait_: Some(name.to_owned()),
        optional: optional.then_some(true),
        negated: negated.then_some(true),
        ..TraitEntry::default()
    }
}

/// Returns the manifest of a ClusterRequest that has no name or namespace yet.
pub fn unnamed_manifest(spec: &ClusterRequestSpec) -> anyhow::Result<Value> {
    let spec = serde_json::to_value(spec)?;
    Ok(json!({"apiVersion": names::API_VERSION, "kind": "ClusterRequest", "metadata": {}, "spec": spec}))
}

/// Returns the JSON names of the fields in which `stored` is not as `desired`, in alphabetical order.
///
/// Outside the selection, a field that `desired` omits can have any value.
pub(crate) fn differing_fields(stored: &ClusterRequestSpec, desired: &ClusterRequestSpec) -> Vec<String> {
    let mut fields = BTreeSet::new();
    for spec in [json!(desired), json!(stored.selection())] {
        fields.extend(spec.as_object().into_iter().flat_map(|spec| spec.keys().cloned()));
    }

    let stored = json!(stored);
    let desired = json!(desired);
    fields.into_iter().filter(|field| stored.get(field) != desired.get(field)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_selection_differs_by_omission() {
        let spec = |spec: Value| serde_json::from_value::<ClusterRequestSpec>(spec).unwrap();
        let stored = spec(json!({"purposes": ["mcp"], "prefix": "shop-", "lifetime": "1h"}));
        let desired = spec(json!({"purposes": ["mcp"], "nodes": 1, "snapshotRef": {"name": "golden"}}));

        assert_eq!(differing_fields(&stored, &desired), ["nodes", "prefix", "snapshotRef"]);
        assert_eq!(differing_fields(&stored, &stored.selection()), [""; 0]);
    }

    #[test]
    fn parses_trait_modifiers() {
        let check = |text: &str, name: &str, optional: Option<bool>, negated: Option<bool>| {
            let read = parse_trait(text);
            assert_eq!(
                (read.trait_.as_deref(), read.optional, read.negated),
                (Some(name), optional, negated),
                "{text}"
            );
        };
        check("a/b", "a/b", None, None);
        check("?a/b", "a/b", Some(true), None);
        check("not:a/b", "a/b", None, Some(true));
        check("?not:a/b", "a/b", Some(true), Some(true));
    }
}
