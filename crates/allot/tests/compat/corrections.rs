//! Wrong results in the recordings, which later versions have corrected.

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
