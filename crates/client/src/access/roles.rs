//! Translates `--role` to RBAC rules and back. An AccessRequest lists rules, so that ceilings can be checked.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use allotment_api::requests::{AccessRequest, Permission};
use allotment_core::api_groups::{self, CRD_GROUP, CRD_RESOURCE};
use allotment_core::requests::owns;
use k8s_openapi::api::rbac::v1::PolicyRule;

/// The rules of `view`, `edit` and `admin`. `cargo xtask fix` generates the file from the API server's default policy.
static DEFAULT_ROLES: LazyLock<BTreeMap<&str, Vec<PolicyRule>>> =
    LazyLock::new(|| serde_json::from_str(include_str!("default_roles.json")).expect("the generated roles are valid"));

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

/// Returns the permission that `cluster-admin` also has for a tenant with API groups. The prefix policy confines it to them.
pub(crate) fn crd_permission() -> Permission {
    let rule = PolicyRule {
        api_groups: Some(vec![CRD_GROUP.to_owned()]),
        resources: Some(vec![CRD_RESOURCE.to_owned()]),
        verbs: ["get", "list", "watch", "create", "update", "patch", "delete"].map(str::to_owned).into(),
        ..PolicyRule::default()
    };
    Permission { namespace: None, rules: vec![rule] }
}

/// Returns the permission with which `cluster-admin` also configures the webhooks of those groups.
pub(crate) fn webhook_permission(prefix: &str) -> Permission {
    let rules = api_groups::webhook_permissions(prefix).into_iter().map(|rule| PolicyRule {
        api_groups: Some(rule.api_groups),
        resources: Some(rule.resources),
        resource_names: (!rule.resource_names.is_empty()).then_some(rule.resource_names),
        verbs: rule.verbs,
        ..PolicyRule::default()
    });
    Permission { namespace: None, rules: rules.collect() }
}

/// Gives a tenant's role in further namespaces. A name without the tenant's prefix gets it.
pub(crate) fn add_namespaces(permissions: &mut Vec<Permission>, prefix: &str, names: impl Iterator<Item = String>) {
    let Some(rules) = permissions.first().map(|first| first.rules.clone()) else { return };
    for name in names {
        let namespace = Some(if owns(prefix, &name) { name } else { format!("{prefix}{name}") });
        if permissions.iter().all(|permission| permission.namespace != namespace) {
            permissions.push(Permission { namespace, rules: rules.clone() });
        }
    }
}

/// Returns the namespaces in which the permissions apply.
pub(crate) fn namespaces(granted: &[Permission]) -> impl Iterator<Item = String> {
    granted.iter().filter_map(|permission| permission.namespace.clone())
}

/// Returns the name of the role that has these permissions, or `custom`.
pub fn name_of(granted: &[Permission], prefix: &str) -> &'static str {
    role_of(granted, prefix).map_or("custom", Role::as_str)
}

/// Returns the name of an AccessRequest's role. Roles that it binds by name make it `custom`.
pub fn name_of_access(access: &AccessRequest, prefix: &str) -> &'static str {
    role_of_access(access, prefix).map_or("custom", Role::as_str)
}

pub(crate) fn role_of_access(access: &AccessRequest, prefix: &str) -> Option<Role> {
    if !access.spec.role_refs.is_empty() {
        return None;
    }
    role_of(&access.spec.permissions, prefix)
}

/// Returns the role that has exactly these permissions, possibly in further namespaces of the tenant.
pub(crate) fn role_of(granted: &[Permission], prefix: &str) -> Option<Role> {
    let (first, others) = granted.split_at_checked(1)?;
    let is_own = |other: &Permission| other.namespace.as_ref().is_some_and(|name| owns(prefix, name));
    let is_for_groups = |other: &Permission| {
        !prefix.is_empty()
            && (*other == crd_permission() || *other == webhook_permission(prefix))
            && first[0].rules == resource_rules(Role::ClusterAdmin)
    };
    if !others.iter().all(|other| (is_own(other) && other.rules == first[0].rules) || is_for_groups(other)) {
        return None;
    }
    let matches = |role: &Role| [true, false].into_iter().any(|urls| permissions(*role, prefix, urls) == first);
    // Try `cluster-admin` first, which avoids parsing the other roles.
    Role::ALL.into_iter().rev().find(matches)
}

fn resource_rules(role: Role) -> Vec<PolicyRule> {
    if role == Role::ClusterAdmin {
        return vec![PolicyRule {
            api_groups: Some(all()),
            resources: Some(all()),
            verbs: all(),
            ..PolicyRule::default()
        }];
    }
    DEFAULT_ROLES[role.as_str()].clone()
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
    use allotment_apiserver::auth::bootstrap_policy;
    use k8s_openapi::api::rbac::v1::ClusterRole;

    use super::*;

    #[test]
    fn default_roles_file_is_current() {
        let policy = bootstrap_policy(jiff::Timestamp::UNIX_EPOCH);
        let roles = [Role::View, Role::Edit, Role::Admin].map(Role::as_str).map(|name| {
            let entry = policy.iter().find(|entry| *entry.name == *name).expect(name);
            let role: ClusterRole = serde_json::from_slice(&entry.body.at_revision(1)).expect(name);
            let rules = role.rules.iter().flatten().map(|rule| serde_json::to_string(rule).expect(name));
            format!("  \"{name}\": [\n    {}\n  ]", rules.collect::<Vec<_>>().join(",\n    "))
        });
        let expected = format!("{{\n{}\n}}\n", roles.join(",\n"));
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/access/default_roles.json");
        let is_update = std::env::var_os("ALLOTMENT_UPDATE_GENERATED").is_some_and(|value| value == "1");
        // Writing an unchanged file would rebuild the crate.
        if std::fs::read_to_string(path).expect(path) != expected {
            assert!(is_update, "{path} is out of date; run `cargo xtask fix`");
            std::fs::write(path, expected).expect(path);
        }
    }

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

    #[test]
    fn role_extends_only_to_the_tenants_namespaces() {
        let mut granted = permissions(Role::Edit, "shop-", false);
        add_namespaces(&mut granted, "shop-", ["web", "shop-web", "default"].map(str::to_owned).into_iter());
        assert_eq!(namespaces(&granted).collect::<Vec<_>>(), ["shop-default", "shop-web"]);
        assert_eq!(name_of(&granted, "shop-"), "edit");
        granted[1].namespace = Some("kube-system".to_owned());
        assert_eq!(name_of(&granted, "shop-"), "custom");
    }
}
