//! The role of people who watch the whole platform, and change nothing.

use allotment_controllers::instance::INSTANCE_CONFIG_MAP;
use allotment_core::quota::USAGE_CONFIG_MAP;
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule};

use super::rbac::{cluster_role, policy_rule};
use super::{ALL, Area};

const NAME: &str = "allotment:on-call";
const READ: [&str; 3] = ["get", "list", "watch"];

/// Returns a role that reads the kinds of all areas. Credentials are only in Secrets, which it omits.
pub(super) fn role() -> ClusterRole {
    let mut role = cluster_role(NAME, None, "", &["events", "namespaces", "resourcequotas"], &READ);
    let rules = role.rules.get_or_insert_default();
    rules.push(policy_rule("events.k8s.io", &["events"], &READ));
    for (group, plurals) in ALL.iter().flat_map(Area::resources) {
        rules.push(PolicyRule { resources: Some(plurals), ..policy_rule(&group, &[], &READ) });
    }

    // `allot doctor` and `allot top` read these reports.
    let reports = [INSTANCE_CONFIG_MAP, USAGE_CONFIG_MAP].map(str::to_owned).to_vec();
    rules.push(PolicyRule { resource_names: Some(reports), ..policy_rule("", &["configmaps"], &["get"]) });
    let paths = ["/metrics", "/usage"].map(str::to_owned).to_vec();
    rules.push(PolicyRule { non_resource_urls: Some(paths), verbs: vec!["get".to_owned()], ..PolicyRule::default() });
    role
}
