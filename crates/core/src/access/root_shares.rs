//! Tells which AccessRequests would make another person root on the platform's machine, if their cluster has local
//! nodes (docs/adr/nodes.md#permission-for-local-nodes).

use allotment_api::nodes::names::ALLOW_ROOT;
use allotment_api::requests::{AccessRequest, AccessRoleRef, RoleKind};
use k8s_openapi::api::rbac::v1::PolicyRule;

use super::authorize::annotation;
use super::holders::is_own;
use super::shared_files::is_shared_file;

const READ_VERBS: [&str; 3] = ["get", "list", "watch"];
/// The subresources through which the verb `get` reaches into a container or a node.
const CONNECTIONS: [&str; 4] = ["attach", "exec", "portforward", "proxy"];

/// The denial for an AccessRequest for which [`needs_root_consent`] holds.
pub const ROOT_SHARE_DENIAL: &str = "the cluster has local nodes, so these permissions would give root on the \
    platform's machine to another person; share the role view instead, or allow root with --allow-root, or with the \
    annotation allotment.dev/allow-root=true on the AccessRequest";

/// Returns whether the access gives another person more than a view, and its author has not accepted that.
pub fn needs_root_consent(access: &AccessRequest) -> bool {
    shares_root(access) && annotation(access, ALLOW_ROOT) != Some("true")
}

/// Returns whether the access gives another person more than a view of the cluster.
///
/// Almost any write can lead to a privileged Pod, so this does not try to tell the harmless ones.
pub fn shares_root(access: &AccessRequest) -> bool {
    let is_shared = match &access.spec.subject {
        Some(subject) => !is_own(access, subject),
        None => is_shared_file(access),
    };
    if !is_shared {
        return false;
    }

    let mut rules = access.spec.permissions.iter().flat_map(|permission| &permission.rules);
    let only_views = rules.all(is_view) && access.spec.role_refs.iter().all(is_view_role);
    !only_views
}

fn is_view_role(role: &AccessRoleRef) -> bool {
    role.kind == RoleKind::ClusterRole && role.name == "view"
}

fn is_view(rule: &PolicyRule) -> bool {
    let only_reads = rule.verbs.iter().all(|verb| READ_VERBS.contains(&verb.as_str()));
    let covers_core_group = rule.api_groups.iter().flatten().any(|group| matches!(group.as_str(), "" | "*"));
    let reads_privileges = covers_core_group && rule.resources.iter().flatten().any(|name| gives_privileges(name));
    only_reads && !reads_privileges
}

/// Returns whether reading a resource of the core group yields a credential or a connection.
fn gives_privileges(resource: &str) -> bool {
    match resource.split_once('/') {
        Some((_, subresource)) => subresource == "*" || CONNECTIONS.contains(&subresource),
        None => matches!(resource, "*" | "secrets"),
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::names::SHARED_FILE;
    use serde_json::{Value, json};

    use super::*;

    fn access(annotations: &Value, mut spec: Value) -> AccessRequest {
        spec["requestedBy"] = json!({"username": "owner"});
        serde_json::from_value(json!({"metadata": {"name": "dev", "annotations": annotations}, "spec": spec})).unwrap()
    }

    fn allowing(verb: &str, group: &str, resource: &str) -> Value {
        json!({"permissions": [{"rules": [{"verbs": [verb], "apiGroups": [group], "resources": [resource]}]}]})
    }

    #[test]
    fn anything_beyond_a_view_gives_root() {
        for (spec, expected) in [
            (allowing("list", "", "pods"), false),
            (allowing("get", "", "pods/log"), false),
            (allowing("get", "apps", "*"), false),
            (json!({"roleRefs": [{"kind": "ClusterRole", "name": "view"}]}), false),
            (allowing("patch", "apps", "deployments"), true),
            (allowing("*", "", "pods"), true),
            (allowing("list", "", "secrets"), true),
            (allowing("get", "*", "*"), true),
            (allowing("get", "", "nodes/proxy"), true),
            (allowing("get", "", "*/exec"), true),
            (json!({"roleRefs": [{"kind": "ClusterRole", "name": "edit"}]}), true),
            (json!({"roleRefs": [{"kind": "Role", "name": "view", "namespace": "default"}]}), true),
        ] {
            assert_eq!(needs_root_consent(&access(&json!({SHARED_FILE: "true"}), spec.clone())), expected, "{spec}");
        }
    }

    #[test]
    fn only_another_person_needs_the_consent() {
        for (annotations, subject, expected) in [
            (json!({}), Value::Null, false),
            (json!({}), json!({"kind": "User", "name": "owner"}), false),
            (json!({}), json!({"kind": "User", "name": "eve"}), true),
            (json!({}), json!({"kind": "Group", "name": "owner"}), true),
            (json!({SHARED_FILE: "true", ALLOW_ROOT: "false"}), Value::Null, true),
            (json!({SHARED_FILE: "true", ALLOW_ROOT: "true"}), Value::Null, false),
        ] {
            let mut spec = allowing("create", "", "pods");
            spec["subject"] = subject.clone();
            assert_eq!(needs_root_consent(&access(&annotations, spec)), expected, "{annotations} {subject}");
        }
    }
}
