//! Builders for the RBAC objects that areas install.

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
use kube::api::ObjectMeta;

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";

/// Builds a ClusterRole with one rule. `aggregate_to` names a built-in role, such as `view`, that should include it.
pub(super) fn cluster_role(
    name: &str,
    aggregate_to: Option<&str>,
    group: &str,
    resources: &[&str],
    verbs: &[&str],
) -> ClusterRole {
    let labels = aggregate_to.map(|role| [(format!("{RBAC_GROUP}/aggregate-to-{role}"), "true".to_owned())].into());
    let rule = policy_rule(group, resources, verbs);
    ClusterRole {
        metadata: ObjectMeta { name: Some(name.to_owned()), labels, ..ObjectMeta::default() },
        rules: Some(vec![rule]),
        aggregation_rule: None,
    }
}

pub(super) fn policy_rule(group: &str, resources: &[&str], verbs: &[&str]) -> PolicyRule {
    let owned = |items: &[&str]| items.iter().map(|item| (*item).to_owned()).collect();
    PolicyRule {
        api_groups: Some(owned(&[group])),
        resources: Some(owned(resources)),
        verbs: owned(verbs),
        ..PolicyRule::default()
    }
}

/// Builds a binding, named after `role`, that grants it to all authenticated users.
pub(super) fn bind_to_authenticated(role: &str) -> ClusterRoleBinding {
    let subject = Subject {
        api_group: Some(RBAC_GROUP.to_owned()),
        kind: "Group".to_owned(),
        name: "system:authenticated".to_owned(),
        namespace: None,
    };
    ClusterRoleBinding {
        metadata: ObjectMeta { name: Some(role.to_owned()), ..ObjectMeta::default() },
        role_ref: RoleRef {
            api_group: Some(RBAC_GROUP.to_owned()),
            kind: "ClusterRole".to_owned(),
            name: role.to_owned(),
        },
        subjects: Some(vec![subject]),
    }
}
