//! Wrong results in the recordings, which later versions have corrected.

use allotment_api::traits::COMPUTE;
use allotment_core::controlplanes::BUILT_IN_VERSION;
use serde_json::Value;

/// Replaces the version that each NestedEtcd reports. All recorded control planes are logical, and so run no etcd.
pub(crate) fn correct_etcd_versions(value: &mut Value) {
    if value["kind"] == "NestedEtcd" {
        for pointer in ["/version", "/status/version"] {
            if let Some(version) = value.pointer_mut(pointer) {
                *version = BUILT_IN_VERSION.into();
            }
        }
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(correct_etcd_versions),
        Value::Object(fields) => fields.values_mut().for_each(correct_etcd_versions),
        _ => {}
    }
}

/// Removes the compute trait from the profiles of recorded ClusterProviders. The recorded garden has no machines.
pub(crate) fn remove_compute_trait(route: &mut Value) {
    let items = route.pointer_mut("/body/items").and_then(Value::as_array_mut).into_iter().flatten();
    let profiles = items.filter_map(|item| item.pointer_mut("/status/profiles")?.as_array_mut()).flatten();
    for traits in profiles.filter_map(|profile| profile.get_mut("supportedTraits")?.as_array_mut()) {
        traits.retain(|supported| supported["trait"] != COMPUTE);
    }
}
