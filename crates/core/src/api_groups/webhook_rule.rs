//! Confines the admission webhooks of an API group's owner: in Rust for logical clusters, and in CEL for others.
//!
//! # Guarantees
//! - An owner has one configuration of each kind, and its permissions name that object. It cannot read those of others,
//!   whose URLs can contain secrets.
//! - Its rules name only its groups. Without `allNamespaces`, they match only in its namespaces.
//! - Its Services are in its namespaces.
//! - Its configurations have no owner references, which could block the deletion of another tenant's object.
//! - Its match conditions are short, and cannot ask for the permissions of other users.
//!
//! The CEL form has three more rules, for what only Allotment's own API server does by itself: it checks a URL's
//! address, limits the calls of each group, and hides the writes of the built-in controllers.

use allotment_fields::Fields;
use allotment_machinery::rbac::{PolicyRule, ResourceRequest};
use serde_json::json;

use super::crd_rule::{GroupOwners, Reach, TenantWrite};

/// The API group of webhook configurations.
pub(crate) const WEBHOOK_GROUP: &str = "admissionregistration.k8s.io";
/// The resources of webhook configurations.
pub const WEBHOOK_RESOURCES: [&str; 2] = ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"];
/// The name of an owner's webhook configurations, after its prefix.
pub(super) const NAME_SUFFIX: &str = "tenant-webhooks";

/// Maximum webhooks in a configuration. kube-apiserver matches each against every write of the cluster.
const MAX_WEBHOOKS: usize = 64;
/// Limits on the match conditions of a webhook. The cluster's writes wait while a changed configuration is compiled.
const MAX_CONDITIONS: usize = 4;
const MAX_CONDITION_LENGTH: usize = 512;
/// Maximum timeout on kube-apiserver, where a waiting request keeps one of its group's seats. It is also the default.
const MAX_TIMEOUT_SECS: u32 = 10;
/// The label with which every Namespace has its name. API servers do not let it change.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";
/// The match condition that keeps a webhook from holding up the garbage collector and the namespace controller.
const SKIP_CONTROLLERS: &str =
    "!request.userInfo.username.matches('^system:(kube-controller-manager|serviceaccount:kube-system:.*)$')";

/// A rule that one webhook breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    Groups,
    Namespaces,
    Service,
    Conditions,
    Url,
    Timeout,
    Controllers,
}

impl Violation {
    /// Returns the field within a webhook, the cause and the fix. The policies on target clusters also store it.
    pub(super) fn message(self) -> String {
        match self {
            Violation::Groups => "rules[*].apiGroups can name only API groups that you own; remove the other groups \
                and wildcards, or add the groups to spec.apiGroups of the ClusterRequest"
                .to_owned(),
            Violation::Namespaces => format!(
                "namespaceSelector must select only your namespaces by the label {NAME_LABEL}, and each rule needs \
                 scope: Namespaced; set both, or ask an administrator to set allNamespaces in the Purpose's \
                 spec.tenantAPIGroups"
            ),
            Violation::Service => {
                "clientConfig.service.namespace must start with your prefix; move the Service to one of your namespaces"
                    .to_owned()
            }
            Violation::Conditions => format!(
                "matchConditions can have {MAX_CONDITIONS} expressions of {MAX_CONDITION_LENGTH} characters, without \
                 the word authorizer; decide in the webhook instead"
            ),
            Violation::Url => "clientConfig.url is not available, because this API server would call any address; use \
                a Service in one of your namespaces"
                .to_owned(),
            Violation::Timeout => format!(
                "timeoutSeconds can be at most {MAX_TIMEOUT_SECS}, because other writes to your API groups queue \
                 behind a waiting request; lower it"
            ),
            Violation::Controllers => format!(
                "matchConditions must exclude the built-in controllers, which clean up for all tenants; match only the \
                 operation CREATE, or add a condition with the expression {SKIP_CONTROLLERS}"
            ),
        }
    }
}

/// Returns the name of the webhook configurations of the owner with this prefix.
pub(crate) fn webhook_configuration_name(prefix: &str) -> String {
    format!("{prefix}{NAME_SUFFIX}")
}

/// Returns the permissions with which the owner with this prefix configures its webhooks.
pub fn webhook_permissions(prefix: &str) -> Vec<PolicyRule> {
    let rule = |verbs: &[&str], resource_names| PolicyRule {
        api_groups: vec![WEBHOOK_GROUP.to_owned()],
        resources: WEBHOOK_RESOURCES.map(str::to_owned).into(),
        verbs: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        resource_names,
        ..PolicyRule::default()
    };
    // RBAC cannot limit a creation to a name, so admission does that.
    let create = rule(&["create"], Vec::new());
    let manage = rule(&["get", "list", "watch", "update", "patch", "delete"], vec![webhook_configuration_name(prefix)]);
    vec![create, manage]
}

/// Returns whether a cluster-wide rule lets the owner with this prefix write webhooks.
pub(crate) fn configures_webhooks(rule: &PolicyRule, prefix: &str) -> bool {
    let name = webhook_configuration_name(prefix);
    let allows = |verb, resource| {
        rule.allows(&ResourceRequest { verb, api_group: WEBHOOK_GROUP, resource, subresource: "", name: &name })
    };
    let is_writable = |resource| ["create", "update", "patch"].into_iter().any(|verb| allows(verb, resource));
    WEBHOOK_RESOURCES.into_iter().any(is_writable)
}

impl TenantWrite<'_> {
    /// Returns whether the object is a validating or mutating webhook configuration.
    pub fn is_webhook_configuration(&self) -> bool {
        self.group == WEBHOOK_GROUP && WEBHOOK_RESOURCES.contains(&self.resource)
    }
}

impl GroupOwners {
    /// Returns whether the write is one that [`webhook_permissions`] allow, by a tenant that can have them.
    pub fn confines_webhooks(&self, write: &TenantWrite<'_>) -> bool {
        write.is_webhook_configuration()
            && !write.object.is_null()
            && self.claimants.contains(write.prefix)
            && (write.old.is_null() || write.name == webhook_configuration_name(write.prefix))
    }

    /// Returns the denial message for a write for which [`Self::confines_webhooks`] is true.
    pub fn webhook_refusal(&self, write: &TenantWrite<'_>) -> Option<String> {
        let name = webhook_configuration_name(write.prefix);
        if write.name != name {
            return Some(format!("{NAME_MESSAGE} {name}"));
        }
        if !write.object.list("metadata.ownerReferences").is_empty() {
            return Some(OWNERS_MESSAGE.to_owned());
        }
        let webhooks = write.object.list("webhooks");
        if webhooks.len() > MAX_WEBHOOKS {
            return Some(count_message());
        }
        webhooks.iter().enumerate().find_map(|(index, webhook)| {
            let violation = self.overreach(write.prefix, webhook).or_else(|| misuse(write.prefix, webhook))?;
            Some(format!("this cluster is shared: webhooks[{index}].{}", violation.message()))
        })
    }

    /// Returns how a webhook matches objects that the tenant with this prefix cannot reach.
    pub(super) fn overreach(&self, prefix: &str, webhook: &impl Fields) -> Option<Violation> {
        let has_own_namespaces = selects_own_namespaces(prefix, webhook.field("namespaceSelector"));
        for rule in webhook.list("rules") {
            // A namespace selector does not apply to cluster-scoped objects.
            let is_confined = has_own_namespaces && rule.text("scope") == "Namespaced";
            for group in rule.texts("apiGroups") {
                match self.reach(prefix, group) {
                    Some(Reach::All) => {}
                    Some(Reach::Own) if is_confined => {}
                    Some(Reach::Own) => return Some(Violation::Namespaces),
                    Some(Reach::None) | None => return Some(Violation::Groups),
                }
            }
        }
        None
    }
}

/// Returns whether a selector requires a name with the prefix. Its other requirements can only narrow it.
fn selects_own_namespaces(prefix: &str, selector: &impl Fields) -> bool {
    if selector.entry("matchLabels", NAME_LABEL).is_some_and(|name| name.starts_with(prefix)) {
        return true;
    }
    selector.list("matchExpressions").iter().any(|requirement| {
        requirement.text("key") == NAME_LABEL
            && requirement.text("operator") == "In"
            && requirement.texts("values").iter().all(|name| name.starts_with(prefix))
    })
}

/// Checks the rules that do not depend on the groups.
fn misuse(prefix: &str, webhook: &impl Fields) -> Option<Violation> {
    if webhook.has("clientConfig.service") && !webhook.text("clientConfig.service.namespace").starts_with(prefix) {
        return Some(Violation::Service);
    }
    let conditions = webhook.list("matchConditions");
    let is_modest =
        |expression: &str| expression.chars().count() <= MAX_CONDITION_LENGTH && !expression.contains("authorizer");
    if conditions.len() > MAX_CONDITIONS || !conditions.iter().all(|it| is_modest(it.text("expression"))) {
        return Some(Violation::Conditions);
    }
    None
}

const NAME_MESSAGE: &str =
    "this cluster is shared: a tenant has one webhook configuration of each kind; set metadata.name to";

const OWNERS_MESSAGE: &str = "this cluster is shared: a webhook configuration could block the deletion of its owner; \
    remove metadata.ownerReferences";

fn count_message() -> String {
    format!("this cluster is shared: webhooks can have {MAX_WEBHOOKS} entries; give one webhook several rules")
}

/// Returns the CEL form of [`GroupOwners::confines_webhooks`]. `look_up` builds an expression that finds a key in
/// [`GroupOwners::entries`].
pub(super) fn policy_variable(look_up: &dyn Fn(&str) -> String) -> (&'static str, String) {
    let [mutating, validating] = WEBHOOK_RESOURCES;
    let expression = format!(
        "request.resource.group == '{WEBHOOK_GROUP}' && request.resource.resource in ['{mutating}', '{validating}'] \
         && request.operation != 'DELETE' && ({}) != '' \
         && (request.operation == 'CREATE' || variables.name == variables.prefix + '{NAME_SUFFIX}')",
        look_up("variables.prefix")
    );
    ("confinesWebhooks", expression)
}

/// Returns the CEL form of [`GroupOwners::webhook_refusal`], and the further rules for other API servers.
pub(crate) fn webhook_validations(look_up: &dyn Fn(&str) -> String) -> Vec<serde_json::Value> {
    let validation = |rule: &str, message: &str| {
        let expression = format!("!variables.confinesWebhooks || {rule}");
        json!({"expression": expression, "reason": "Forbidden", "message": message})
    };
    let has_name = format!("variables.name == variables.prefix + '{NAME_SUFFIX}'");
    let mut name = validation(&has_name, &format!("{NAME_MESSAGE} your prefix and {NAME_SUFFIX}"));
    name.set("messageExpression", format!("'{NAME_MESSAGE} ' + variables.prefix + '{NAME_SUFFIX}'"));
    let count =
        validation(&format!("!has(object.webhooks) || size(object.webhooks) <= {MAX_WEBHOOKS}"), &count_message());
    let has_no_owners = "!has(object.metadata.ownerReferences) || size(object.metadata.ownerReferences) == 0";
    let mut validations = vec![name, validation(has_no_owners, OWNERS_MESSAGE), count];
    for violation in [
        Violation::Groups,
        Violation::Namespaces,
        Violation::Service,
        Violation::Conditions,
        Violation::Url,
        Violation::Timeout,
        Violation::Controllers,
    ] {
        let rule = format!("!has(object.webhooks) || object.webhooks.all(w, {})", expression(violation, look_up));
        validations.push(validation(&rule, &format!("this cluster is shared: webhooks[*].{}", violation.message())));
    }
    validations
}

/// Returns an expression that is true if the webhook `w` does not have the violation.
fn expression(violation: Violation, look_up: &dyn Fn(&str) -> String) -> String {
    let owner = look_up("string(g)");
    let reaches = |reach: &str| format!("({owner}) == variables.prefix + '{reach}'");
    match violation {
        Violation::Groups => {
            format!("!has(w.rules) || w.rules.all(r, r.apiGroups.all(g, {} || {}))", reaches("all"), reaches("own"))
        }
        Violation::Namespaces => {
            let by_label = format!(
                "has(w.namespaceSelector.matchLabels) && '{NAME_LABEL}' in w.namespaceSelector.matchLabels \
                 && w.namespaceSelector.matchLabels['{NAME_LABEL}'].startsWith(variables.prefix)"
            );
            let by_expression = format!(
                "has(w.namespaceSelector.matchExpressions) && w.namespaceSelector.matchExpressions.exists(e, \
                 e.key == '{NAME_LABEL}' && e.operator == 'In' && e.values.all(v, v.startsWith(variables.prefix)))"
            );
            format!(
                "!has(w.rules) || w.rules.all(r, r.apiGroups.all(g, {}) || (has(r.scope) && r.scope == 'Namespaced' \
                 && has(w.namespaceSelector) && (({by_label}) || ({by_expression}))))",
                reaches("all")
            )
        }
        Violation::Service => {
            "!has(w.clientConfig.service) || w.clientConfig.service.namespace.startsWith(variables.prefix)".to_owned()
        }
        Violation::Conditions => format!(
            "!has(w.matchConditions) || (size(w.matchConditions) <= {MAX_CONDITIONS} && w.matchConditions.all(c, \
             size(c.expression) <= {MAX_CONDITION_LENGTH} && !c.expression.contains('authorizer')))"
        ),
        Violation::Url => "!has(w.clientConfig.url)".to_owned(),
        Violation::Timeout => format!("!has(w.timeoutSeconds) || w.timeoutSeconds <= {MAX_TIMEOUT_SECS}"),
        Violation::Controllers => format!(
            "!has(w.rules) || w.rules.all(r, r.operations.all(o, o == 'CREATE')) || (has(w.matchConditions) \
             && w.matchConditions.exists(c, string(c.expression).trim() == \"{SKIP_CONTROLLERS}\"))"
        ),
    }
}
