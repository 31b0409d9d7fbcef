//! Translates `--role` to RBAC rules and back. An AccessRequest lists rules, so that ceilings can be checked.

use std::sync::LazyLock;

use allotment_api::requests::Permission;
use allotment_apiserver::auth::bootstrap_policy;
use allotment_store::TemplateEntry;
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule};

/// Returns the role's permissions: cluster-wide on a dedicated cluster, and in one namespace for a tenant with a prefix.
///
/// `with_urls` lets `cluster-admin` use non-resource URLs such as `/metrics`.
pub(crate) fn permissions(role: Role, prefix: &str, with_urls: bool) -> Vec<Permission> {
    let namespace = (!prefix.is_empty()).then(|| format!("{prefix}default"));
    let mut rules = resource_rules(role);
    if role == Role::ClusterAdmin && namespace.is_none() && with_urls {
        rules.push(PolicyRule { non_resource_urls: Some(all()), verbs: all(), ..PolicyRule::default() });
    }
    vec![Permission { namespace, rules }]
}

/// Returns the name of the role that has these permissions, or `custom`.
pub fn name_of(granted: &[Permission], prefix: &str) -> &'static str {
    role_of(granted, prefix).map_or("custom", Role::as_str)
}

/// Returns the role that has exactly these permissions.
pub(crate) fn role_of(granted: &[Permission], prefix: &str) -> Option<Role> {
    let matches = |role: &Role| [true, false].into_iter().any(|urls| permissions(*role, prefix, urls) == granted);
    // Try `cluster-admin` first, which avoids building the default policy.
    Role::ALL.into_iter().rev().find(matches)
}

fn resource_rules(role: Role) -> Vec<PolicyRule> {
    static POLICY: LazyLock<Vec<TemplateEntry>> = LazyLock::new(|| bootstrap_policy(jiff::Timestamp::UNIX_EPOCH));
    if role == Role::ClusterAdmin {
        return vec![PolicyRule {
            api_groups: Some(all()),
            resources: Some(all()),
            verbs: all(),
            ..PolicyRule::default()
        }];
    }
    let named = POLICY.iter().filter(|entry| *entry.name == *role.as_str());
    let mut roles = named.filter_map(|entry| serde_json::from_slice::<ClusterRole>(&entry.body.at_revision(1)).ok());
    roles.find_map(|role| role.rules).unwrap_or_default()
}

fn all() -> Vec<String> {
    vec!["*".to_owned()]
}

/// One of the default user-facing roles of Kubernetes, ordered from the least to the most privileged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    View,
    Edit,
    Admin,
    ClusterAdmin,
}

impl Role {
    /// All roles, from the least to the most privileged.
    pub const ALL: [Role; 4] = [Role::View, Role::Edit, Role::Admin, Role::ClusterAdmin];

    /// Returns the role whose ClusterRole has this name.
    pub fn from_name(name: &str) -> Result<Self, String> {
        Role::ALL.into_iter().find(|role| role.as_str() == name).ok_or_else(|| format!("invalid variant: {name}"))
    }

    /// Returns the name of the ClusterRole.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::View => "view",
            Role::Edit => "edit",
            Role::Admin => "admin",
            Role::ClusterAdmin => "cluster-admin",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_role_fits_an_access_request_and_is_recognized() {
        for role in &Role::ALL {
            for (prefix, namespace) in [("", None), ("shop-", Some("shop-default"))] {
                let granted = permissions(*role, prefix, true);
                assert!((1..=64).contains(&granted[0].rules.len()), "{role:?}");
                assert_eq!(granted[0].namespace.as_deref(), namespace);
                assert_eq!(name_of(&granted, prefix), role.as_str());
            }
        }
        assert_eq!(name_of(&[], ""), "custom");
    }
}
