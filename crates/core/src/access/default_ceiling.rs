//! The permission ceiling of a Cluster that is shared although one of its Purposes is dedicated.
//!
//! A dedicated Purpose needs no ceiling, but any request can override it with `dedicated: false`.

use allotment_api::requests::{CeilingRule, CeilingScope, ClusterCeiling};

use crate::requests::RequestIndex;

const ADMINISTRATOR_GROUPS: [&str; 2] = ["system:masters", "kubeadm:cluster-admins"];

/// Returns the ceiling for a shared Cluster whose Purposes have none, if one of them is dedicated.
pub(crate) fn default_ceiling(index: &RequestIndex, purposes: &[String]) -> Option<ClusterCeiling> {
    let is_dedicated = |name: &&String| index.purpose(name).is_some_and(|purpose| purpose.dedicated == Some(true));
    Some(ClusterCeiling { purpose: purposes.iter().find(is_dedicated)?.clone(), rules: rules() })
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
