//! The permission ceiling of a shared Cluster whose Purposes have none.

use allotment_api::requests::{CeilingRule, CeilingScope, ClusterCeiling};
use allotment_machinery::rbac::PolicyRule;
use serde_json::json;

const ADMINISTRATOR_GROUPS: [&str; 2] = ["system:masters", "kubeadm:cluster-admins"];

/// Returns the default ceiling, in the name of the first Purpose.
pub(crate) fn default_ceiling(purposes: &[String]) -> Option<ClusterCeiling> {
    Some(ClusterCeiling { purpose: purposes.first()?.clone(), rules: rules() })
}

/// Returns, as JSON, a `permissionCeiling` that allows `missing` beside all that the default one allows.
pub(super) fn render_with(missing: &PolicyRule) -> String {
    let PolicyRule { verbs, api_groups, resources, resource_names, non_resource_urls } = missing.clone();
    let added =
        CeilingRule { verbs, api_groups, resources, resource_names, non_resource_urls, ..CeilingRule::default() };

    let mut rules = rules();
    rules.push(added);
    json!(rules).to_string()
}

/// Returns the rules of the default Purpose `onboarding`.
fn rules() -> Vec<CeilingRule> {
    let list = |items: &[&str]| items.iter().map(|item| (*item).to_owned()).collect::<Vec<_>>();
    let any_verb = CeilingRule { verbs: list(&["*"]), ..CeilingRule::default() };
    let everything = CeilingRule { api_groups: list(&["*"]), resources: list(&["*"]), ..any_verb.clone() };
    vec![
        CeilingRule { scope: Some(CeilingScope::PrefixedNamespaces), ..everything.clone() },
        CeilingRule {
            api_groups: list(&[""]),
            resources: list(&["namespaces"]),
            verbs: list(&["get", "list", "watch", "create", "update", "patch", "delete"]),
            ..CeilingRule::default()
        },
        CeilingRule { requester_groups: list(&ADMINISTRATOR_GROUPS), ..everything },
        CeilingRule { requester_groups: list(&ADMINISTRATOR_GROUPS), non_resource_urls: list(&["*"]), ..any_verb },
    ]
}
