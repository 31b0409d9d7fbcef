//! Renders the ConfigMap through which tools find the owner's registry (KEP-1755).

use allotment_core::nodes::registry::{HOSTING_KEY, HOSTING_NAME, HOSTING_NAMESPACE, hosting};
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use crate::names::Source;

/// Label on the ConfigMap if the platform has written it, and not a user.
const ANNOUNCEMENT: &str = "virtual.allotment.dev/registry-announcement";

pub(crate) fn announcement_source() -> Source {
    Source::new(Kind::ConfigMap, HOSTING_NAMESPACE, HOSTING_NAME)
}

pub(crate) fn announcement(port: u16) -> Value {
    let metadata = json!({"name": HOSTING_NAME, "namespace": HOSTING_NAMESPACE, "labels": {ANNOUNCEMENT: "true"}});
    json!({"metadata": metadata, "data": {HOSTING_KEY: (hosting(port))}})
}

/// Returns whether a ConfigMap is the platform's announcement, which is true only on this host and only for now.
pub(crate) fn is_announcement(config_map: &Value) -> bool {
    config_map.entry("metadata.labels", ANNOUNCEMENT).is_some()
}
