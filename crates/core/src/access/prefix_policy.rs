//! Builds the admission policy that enforces name prefixes ([`super::names_allowed`]) on external API servers.
//!
//! # Flow
//! A shared cluster gets one ValidatingAdmissionPolicy and one binding. The prefix [`table`] is embedded in the policy
//! as constant CEL maps, which the API server builds at compile time. The cost per request does not grow with the
//! number of tenants, and the policy needs no parameter objects (docs/adr/access.md#prefix-policy).
//!
//! # Guarantees
//! - Only ServiceAccounts are restricted to a prefix. Nodes, certificate users and administrators are not tenants.
//!   The optional rules for node ports and Pod Security labels cover all callers (see `node_ports` and `withheld`).
//! - An AccessRequest identity that is missing from the table cannot write cluster-scoped objects.
//! - The policy rejects a [`probe`] with its [`Policy::stamp`]. Permissions are granted only after the probed server
//!   enforces the latest table. Other replicas may enforce an older table, which is safe because they reject unknown
//!   identities. A replica with no policy enforces nothing, so the controller waits briefly after it creates the
//!   policy. It cannot confirm that every replica has loaded it.
//! - A tenant cannot grant cluster-wide permissions to identities outside its prefix (see `rbac_isolation`).
//! - The owner of an API group has exceptions and further rules for its CRDs and webhooks (see `api_groups`).
//! - The policy checks each object's actual name, including generated names and the items of a deleted collection.
//!
//! # Caveats
//! - Kubernetes does not apply admission policies to policies and bindings. A user who can write those, impersonate
//!   others or request tokens in `allot-access` can bypass the policy. Permission ceilings must exclude this.
//! - A ServiceAccount in a tenant's namespace is restricted once the API server has compiled the tenant's entry.
//!   Compilation runs once a second, and only the probed replica is confirmed.
//! - Nothing is enforced while the policy or binding is missing. A controller watches and restores both.
//! - Expressions and messages are stored in target clusters. Changing them changes every installed policy.

mod withheld;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use allotment_api::names;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::prefix_table::ANY;
pub use super::prefix_table::{CapacityError, Isolation, MAX_IDENTITIES_PER_TENANT, Table, table};
use super::{crd_names, node_ports, rbac_isolation};
use crate::api_groups;
pub(super) use withheld::Withheld;
pub use withheld::{DENY_POD_SECURITY_LABELS, DENY_PREFIXED_CRDS};

/// The name of the policy, its binding and the dry-run Namespace of the [`probe`].
pub const POLICY_NAME: &str = "allotment-prefixes";
/// Maximum size of a serialized table, about 15,000 typical identities. Identities that do not fit are omitted. This
/// keeps the policy, with server-added fields, below the 1.5 MiB object limit.
pub(crate) const MAX_TABLE_BYTES: usize = 1024 * 1024;
/// Maximum size of one expression. CEL accepts up to 100,000 code points.
const MAX_EXPRESSION_BYTES: usize = 48 * 1024;
const API_VERSION: &str = "admissionregistration.k8s.io/v1";

/// An admission policy that enforces a prefix table.
#[derive(Clone, Copy, Debug)]
pub struct Policy<'a> {
    /// The table to enforce.
    pub table: &'a Table,
    /// An alphanumeric ID that the policy returns to the [`probe`]. It is unique per table and writer.
    pub stamp: &'a str,
    /// The writing process, stored in an annotation. A new leader therefore updates even a correct policy once, which
    /// makes the previous leader's conditional writes fail.
    pub holder: &'a str,
}

impl Policy<'_> {
    /// Returns the policy and its binding, with all server-side defaults filled in.
    pub fn objects(&self) -> [Value; 2] {
        let policy = json!({"apiVersion": API_VERSION, "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": POLICY_NAME, "labels": labels(), "annotations": {names::PREFIXES_BY: self.holder}},
            "spec": self.spec()});
        let binding = json!({"apiVersion": API_VERSION, "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": POLICY_NAME, "labels": labels()},
            "spec": {"policyName": POLICY_NAME, "validationActions": ["Deny"]}});
        [policy, binding]
    }

    fn spec(&self) -> Value {
        let rule = |groups: &[&str], operations: &[&str], scope: &str| {
            json!({"apiGroups": groups, "apiVersions": ["*"], "operations": operations,
                "resources": ["*/*"], "scope": scope})
        };
        let mut rules = vec![rule(&["*"], &["CREATE", "UPDATE", "DELETE"], "Cluster")];
        let mut condition = format!("({IS_SERVICE_ACCOUNT}) || ({})", is_probe());
        let mut variables = self.variables();
        let mut validations = validations(self.stamp, maps(&self.table.groups).len());
        if self.table.withheld.prefixed_crds {
            validations.push(withheld::crd_validation(!self.table.groups.is_empty()));
        }
        if self.table.withheld.pod_security_labels {
            // A Role can let any user update its Namespace, but not create one.
            condition += &format!(" || (request.operation == 'UPDATE' && {})", withheld::IS_NAMESPACE);
            let prefix = "string(variables.name).substring(0, variables.name.indexOf('-') + 1)";
            variables.push(json!({"name": "namePrefix", "expression": prefix}));
            let tenant = look_up("tenants", maps(&self.table.tenants).len(), "variables.namePrefix");
            validations.push(withheld::pod_security_validation(&tenant));
        }
        if !self.table.allows_node_ports {
            let is_service = node_ports::IS_SERVICE;
            rules.push(node_ports::resource_rule());
            condition += &format!(" || ({is_service})");
            let prefix = "request.namespace.substring(0, request.namespace.indexOf('-') + 1)";
            variables.push(json!({"name": "namespacePrefix", "expression": prefix}));
            // The other validations are for cluster-scoped objects.
            for expression in validations.iter_mut().map(|validation| &mut validation["expression"]) {
                *expression = format!("({is_service}) || ({})", expression.as_str().unwrap_or_default()).into();
            }
            let tenant = look_up("tenants", maps(&self.table.tenants).len(), "variables.namespacePrefix");
            validations.push(node_ports::validation(&tenant));
        }
        json!({
            "failurePolicy": "Fail",
            "matchConstraints": {
                "matchPolicy": "Equivalent", "namespaceSelector": {}, "objectSelector": {},
                "resourceRules": rules,
                // Reviews are never stored.
                "excludeResourceRules": [rule(&["authentication.k8s.io", "authorization.k8s.io"], &["*"], "*")],
            },
            "matchConditions": [{"name": "asked-of", "expression": condition}],
            "variables": variables,
            "validations": validations,
        })
    }

    fn variables(&self) -> Vec<Value> {
        let tenants = maps(&self.table.tenants);
        let accounts = maps(&self.table.accounts);
        let groups = maps(&self.table.groups);
        let of_groups = match groups.len() {
            0 => Vec::new(),
            count => api_groups::policy_variables(&|key| look_up("groups", count, key)),
        };
        let account_prefix = look_up("accounts", accounts.len(), "variables.account[3]");
        let namespace_tenant = look_up("tenants", tenants.len(), "variables.begin");
        let request = look_up("tenants", tenants.len(), "variables.prefix");
        let first = [
            ("probed", is_probe()),
            // system, serviceaccount, namespace, name
            ("account", format!("{IS_SERVICE_ACCOUNT} ? request.userInfo.username.split(':', 4) : ['', '', '', '']")),
            ("ours", format!("variables.account[2] == '{}'", names::ACCESS_NAMESPACE)),
            // A prefix ends at its only hyphen.
            ("begin", "variables.account[2].substring(0, variables.account[2].indexOf('-') + 1)".to_owned()),
        ];
        let last = [
            // The caller's prefix, `any` if it is unrestricted, or an empty string if it is unknown.
            (
                "prefix",
                format!(
                    "variables.ours ? ({account_prefix}) : (({namespace_tenant}) == '' ? '{ANY}' : variables.begin)"
                ),
            ),
            ("request", request),
            // For a deletion, including each item of a collection, only `oldObject` is set.
            (
                "name",
                "request.operation == 'DELETE' ? (oldObject != null ? oldObject.metadata.name : request.name) \
                 : (has(object.metadata.name) ? object.metadata.name : object.metadata.generateName)"
                    .to_owned(),
            ),
        ];
        // A variable can refer only to those before it.
        let variable = |name: &str, expression: String| json!({"name": name, "expression": expression});
        let mut variables = Vec::new();
        for (name, expression) in first {
            variables.push(variable(name, expression));
        }
        for (name, parts) in [("tenants", tenants), ("accounts", accounts), ("groups", groups)] {
            for (index, map) in parts.into_iter().enumerate() {
                variables.push(variable(&format!("{name}{index}"), map));
            }
        }
        for (name, expression) in last.into_iter().chain(of_groups) {
            variables.push(variable(name, expression));
        }
        variables
    }
}

/// Returns a CEL expression that looks up `key` in the numbered maps, with an empty string as the default.
fn look_up(name: &str, maps: usize, key: &str) -> String {
    (0..maps).fold("''".to_owned(), |otherwise, index| {
        let map = format!("variables.{name}{index}");
        format!("{key} in {map} ? {map}[{key}] : ({otherwise})")
    })
}

/// Returns an object to create as a dry run. The policy rejects it with a message that contains the stamp.
pub fn probe() -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": POLICY_NAME}})
}

/// Returns an object like [`probe`], which shows whether the server applies policies to webhook configurations.
pub fn webhook_probe() -> Value {
    json!({"apiVersion": API_VERSION, "kind": "ValidatingWebhookConfiguration", "metadata": {"name": POLICY_NAME}})
}

/// Extracts the stamp from the probe's error message. Returns `None` if the error is not from this policy.
///
/// The message comes from the target cluster's API server, which quotes the policy that this or a released version
/// has stored there. A policy has no other way to return a value.
pub fn enforced_stamp(message: &str) -> Option<&str> {
    let (_, after_marker) = message.split_once(STAMP_MARKER)?;
    after_marker.split(';').next()
}

/// Returns the stamp of a stored policy.
pub fn stamp_of(policy: &Value) -> Option<&str> {
    policy.list("spec.validations").iter().find_map(|validation| enforced_stamp(validation.text("message")))
}

/// Precedes the stamp. It is parsed from policies in target clusters, so it must not change.
const STAMP_MARKER: &str = "prefixes are enforced as of ";

/// A CEL expression that is true if the caller is a ServiceAccount.
const IS_SERVICE_ACCOUNT: &str = "request.userInfo.username.startsWith('system:serviceaccount:') \
    && request.userInfo.username.split(':', 4).size() == 4";

fn is_probe() -> String {
    format!(
        "request.operation == 'CREATE' \
         && request.resource.resource in ['namespaces', 'validatingwebhookconfigurations'] \
         && request.name == '{POLICY_NAME}' && has(request.dryRun) && request.dryRun"
    )
}

/// Formats the entries as constant CEL maps, split to respect the expression size limit.
pub(super) fn maps(entries: &BTreeMap<String, String>) -> Vec<String> {
    let mut maps: Vec<String> = Vec::new();
    for (key, value) in entries {
        let entry = entry(key, value);
        match maps.last_mut().filter(|map| map.len() + entry.len() < MAX_EXPRESSION_BYTES) {
            Some(map) => {
                map.push(',');
                map.push_str(&entry);
            }
            None => maps.push(format!("{{{entry}")),
        }
    }
    maps.iter_mut().for_each(|map| map.push('}'));
    maps
}

/// Formats a CEL map entry.
pub(super) fn entry(key: &str, value: &str) -> String {
    format!("{}:{}", quoted(key), quoted(value))
}

/// Formats a CEL string literal. Unusual characters are escaped, so a name cannot terminate the literal.
fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('\'');
    for character in text.chars() {
        match character {
            'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '.' | '/' | ':' => quoted.push(character),
            // Writing to a `String` cannot fail.
            other => _ = write!(quoted, "\\U{:08x}", u32::from(other)),
        }
    }
    quoted.push('\'');
    quoted
}

/// Returns the validations of a policy whose table of API groups has `group_maps` parts.
fn validations(stamp: &str, group_maps: usize) -> Vec<Value> {
    let has_groups = group_maps > 0;
    let unknown = "this cluster is shared, and no prefix is known of this identity; try again";
    let requirement = "this cluster is shared: names of objects outside namespaces have to begin with";
    let exempt = format!("variables.prefix in ['', '{ANY}']");
    let is_own = if has_groups { format!(" || {}", api_groups::IS_OWN_NAME) } else { String::new() };
    let mut validations = vec![
        json!({"expression": "!variables.probed", "reason": "Forbidden", "message": format!("{STAMP_MARKER}{stamp};")}),
        json!({"expression": "variables.prefix != ''", "reason": "Forbidden", "message": unknown}),
        json!({"expression": format!("{exempt} || variables.name.startsWith(variables.prefix){is_own}"),
         "reason": "Forbidden", "message": format!("{requirement} the tenant's prefix"),
         "messageExpression": format!(
            "'{requirement} \"' + variables.prefix + '\", the prefix of ClusterRequest ' + variables.request")}),
    ];
    if has_groups {
        // The first failure is reported, and these explain more than the rule for names.
        let mut of_groups = api_groups::policy_validations(&exempt);
        of_groups.extend(api_groups::webhook_validations(&|key| look_up("groups", group_maps, key)));
        validations.splice(2..2, of_groups);
    }
    let mut further = Vec::from_iter(rbac_isolation::expressions(&exempt));
    further.push(crd_names::expression(&exempt));
    for rbac_isolation::CelRule { expression, message, message_expression } in further {
        let mut validation = json!({"expression": expression, "reason": "Forbidden", "message": message});
        if let Some(message_expression) = message_expression {
            validation.set("messageExpression", json!(message_expression));
        }
        validations.push(validation);
    }
    validations
}

fn labels() -> Value {
    json!({"app.kubernetes.io/managed-by": "allotment"})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_and_messages_fit_server_limits() {
        let long = "n".repeat(200);
        for table in [Table::default(), Table::large(1, "a"), Table::large(1_000, "team"), Table::large(1_500, &long)] {
            let [policy, _] = Policy { table: &table, stamp: "s", holder: "h" }.objects();
            for validation in policy["spec"]["validations"].as_array().expect("a list") {
                // Kubernetes accepts messages of up to 5 KiB without line breaks.
                let message = validation["message"].as_str().expect("a message string");
                assert!(message.len() < 1024 && !message.contains('\n'), "{message}");
            }
            for variable in policy["spec"]["variables"].as_array().expect("a list") {
                let expression = variable["expression"].as_str().expect("an expression string");
                assert!(expression.len() < 100_000, "{}: {}", variable["name"], expression.len());
            }
            assert!(table.bytes() <= MAX_TABLE_BYTES, "{} bytes for {} entries", table.bytes(), table.len());

            // The rule for node ports adds a validation, and lengthens each of the others.
            for (allows_node_ports, max_overhead) in [(true, 16 * 1024), (false, 22 * 1024)] {
                let mut table = table.clone();
                table.withheld = Withheld { prefixed_crds: true, pod_security_labels: true };
                table.allows_node_ports = allows_node_ports;
                let [policy, _] = Policy { table: &table, stamp: "s", holder: "h" }.objects();
                let overhead = policy.to_string().len().saturating_sub(table.bytes());
                assert!(overhead < max_overhead, "the policy adds {overhead} bytes to the table");
            }
        }
    }

    #[test]
    fn escapes_cel_string_literals() {
        assert_eq!(quoted("a-b.c/d"), "'a-b.c/d'");
        assert_eq!(
            quoted("a' || true || '\\"),
            "'a\\U00000027\\U00000020\\U0000007c\\U0000007c\\U00000020true\\U00000020\\U0000007c\\U0000007c\\U00000020\\U00000027\\U0000005c'"
        );
    }

    #[test]
    fn extracts_stamp_from_probe_response() {
        let denial = |text: &str| {
            format!(
                "namespaces \"x\" is forbidden: ValidatingAdmissionPolicy 'x' with binding 'x' denied request: {text}"
            )
        };
        assert_eq!(enforced_stamp(&denial("prefixes are enforced as of 4711;")), Some("4711"));
        assert_eq!(enforced_stamp("namespaces \"x\" is forbidden"), None);
        let [policy, binding] = Policy { table: &Table::large(2, "a"), stamp: "4711", holder: "h" }.objects();
        assert_eq!((stamp_of(&policy), stamp_of(&binding)), (Some("4711"), None));
    }
}
