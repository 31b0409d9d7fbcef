//! Translates the `token` or `oidc` of an AccessRequest to subjects and rules. Native requests list rules instead of
//! roles, so that permission ceilings can be checked.

use allotment_machinery::duration::Duration;
use k8s_openapi::api::rbac::v1::PolicyRule;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::native::Grant;
use super::status::Problem;
use crate::settings::{Issuer, Settings};
use crate::types::{OidcConfig, Reference, Role, TokenConfig};

/// Maximum subjects of one AccessRequest. Each one costs a native AccessRequest and a ServiceAccount.
const MAX_SUBJECTS: usize = 64;

/// The native form of an AccessRequest.
#[derive(Debug, Default)]
pub(super) struct Grants {
    pub(super) grants: Vec<Grant>,
    /// The OIDC client. It is unset for a token.
    pub(super) client_id: Option<String>,
    /// One sentence for each kind of field that has no effect.
    pub(super) ignored: Vec<String>,
}

pub(super) fn translate(settings: &Settings, spec: &Value) -> Result<Grants, Problem> {
    if spec["ttl"].as_str().is_some_and(|ttl| ttl.parse::<Duration>().is_err()) {
        return Err(invalid(format!("spec.ttl: {} is not a duration; use a value such as \"8h\"", spec["ttl"])));
    }
    let malformed =
        |field: &str, error: serde_json::Error| invalid(format!("spec.{field}: {error}; correct the field"));
    match (&spec["token"], &spec["oidc"]) {
        (token, Value::Null) if !token.is_null() => {
            for_token(settings, &TokenConfig::deserialize(token).map_err(|error| malformed("token", error))?)
        }
        (Value::Null, oidc) if !oidc.is_null() => {
            for_oidc(settings, &OidcConfig::deserialize(oidc).map_err(|error| malformed("oidc", error))?)
        }
        _ => Err(invalid("set exactly one of spec.token and spec.oidc".to_owned())),
    }
}

fn for_token(settings: &Settings, token: &TokenConfig) -> Result<Grants, Problem> {
    let mut grant = Grant::default();
    for role in &token.permissions {
        add_permission(&mut grant, &role.namespace, &role.rules);
    }
    for (index, reference) in token.role_refs.iter().enumerate() {
        let rules = resolve(settings, &token.permissions, reference, &format!("spec.token.roleRefs[{index}]"))?;
        add_permission(&mut grant, &reference.namespace, rules);
    }
    let mut ignored = Vec::from_iter(ignored_creation_switch("spec.token.permissions", &token.permissions));
    if let Some(index) = token.permissions.iter().position(|role| !role.name.is_empty()) {
        ignored
            .push(format!("spec.token.permissions[{index}].name has no effect, because the platform names its roles"));
    }
    Ok(Grants { grants: vec![grant], client_id: None, ignored })
}

fn for_oidc(settings: &Settings, oidc: &OidcConfig) -> Result<Grants, Problem> {
    let issuer = trusted_issuer(settings, oidc)?;
    let mut grants: Vec<Grant> = Vec::new();
    for (index, binding) in oidc.role_bindings.iter().enumerate() {
        let path = format!("spec.oidc.roleBindings[{index}]");
        for (index, subject) in binding.subjects.iter().enumerate() {
            let subject = platform_subject(issuer, oidc, subject, &format!("{path}.subjects[{index}]"))?;
            let position = grants.iter().position(|grant| grant.subject == subject).unwrap_or(grants.len());
            if position == MAX_SUBJECTS {
                return Err(invalid(format!("spec.oidc.roleBindings has over {MAX_SUBJECTS} subjects; bind a group")));
            }
            if position == grants.len() {
                grants.push(Grant { subject, permissions: Vec::new() });
            }
            for (index, reference) in binding.role_refs.iter().enumerate() {
                let rules = resolve(settings, &oidc.roles, reference, &format!("{path}.roleRefs[{index}]"))?;
                add_permission(&mut grants[position], &reference.namespace, rules);
            }
        }
    }
    let mut ignored = Vec::from_iter(ignored_creation_switch("spec.oidc.roles", &oidc.roles));
    if !oidc.extra_scopes.is_empty() {
        ignored.push("spec.oidc.extraScopes has no effect, because `allot login` chooses the scopes".to_owned());
    }
    if let Some(claims) = &issuer.claims {
        for (field, requested, actual) in [
            ("usernamePrefix", &oidc.username_prefix, &claims.username_prefix),
            ("groupsPrefix", &oidc.groups_prefix, &claims.groups_prefix),
        ] {
            if requested.as_ref().is_some_and(|requested| requested != actual) {
                ignored.push(format!("spec.oidc.{field} has no effect, because the platform adds {actual:?}"));
            }
        }
    }
    Ok(Grants { grants, client_id: Some(oidc.client_id.clone()), ignored })
}

fn trusted_issuer<'a>(settings: &'a Settings, oidc: &OidcConfig) -> Result<&'a Issuer, Problem> {
    let fix = match &settings.issuer {
        Some(issuer) if (&issuer.url, &issuer.client_id) == (&oidc.issuer, &oidc.client_id) => return Ok(issuer),
        Some(issuer) => format!("use issuer {:?} with clientID {:?}", issuer.url, issuer.client_id),
        None => "ask an operator to start Allotment with --oidc-issuer-url".to_owned(),
    };
    let message = format!(
        "spec.oidc: the platform does not trust issuer {:?} with clientID {:?}; {fix}, or use spec.token",
        oidc.issuer, oidc.client_id
    );
    Err(Problem::denial("IssuerNotTrusted", message))
}

/// Returns a subject under the name that the platform API gives it.
fn platform_subject(issuer: &Issuer, oidc: &OidcConfig, subject: &Reference, path: &str) -> Result<Value, Problem> {
    let claims = issuer.claims.as_ref();
    let (field, claim, default_claim, prefix, known) = match subject.kind.as_str() {
        "User" => {
            let known = claims.map(|it| (&it.username_claim, &it.username_prefix));
            ("usernameClaim", &oidc.username_claim, "sub", &oidc.username_prefix, known)
        }
        "Group" => {
            let known = claims.map(|it| (&it.groups_claim, &it.groups_prefix));
            ("groupsClaim", &oidc.groups_claim, "groups", &oidc.groups_prefix, known)
        }
        other => return Err(invalid(format!("{path}.kind: {other:?} cannot log in; use User or Group"))),
    };
    if subject.name.is_empty() {
        return Err(invalid(format!("{path}.name is empty; name a user or a group")));
    }
    let claim = if claim.is_empty() { default_claim } else { claim };
    let prefix = match known {
        Some((actual, prefix)) if actual == claim => prefix.clone(),
        // The same name in another claim can be another person.
        Some((actual, _)) => {
            let fix = match actual.as_str() {
                "" => "ask an operator to configure that claim".to_owned(),
                _ => format!("set it to {actual:?}"),
            };
            return Err(invalid(format!("spec.oidc.{field}: the platform does not read the claim {claim:?}; {fix}")));
        }
        None => prefix.clone().unwrap_or_else(|| format!("{}:", oidc.name)),
    };
    Ok(json!({"kind": subject.kind, "name": prefix + &subject.name}))
}

/// Returns the rules of a role that the request defines, or of a default ClusterRole.
fn resolve<'a>(
    settings: &'a Settings,
    roles: &'a [Role],
    reference: &Reference,
    path: &str,
) -> Result<&'a [PolicyRule], Problem> {
    let Reference { kind, name, namespace } = reference;
    if !matches!((kind.as_str(), namespace.is_empty()), ("ClusterRole", true) | ("Role", false)) {
        return Err(invalid(format!("{path}: use the kind Role with a namespace, or ClusterRole without one")));
    }
    let defined = roles.iter().find(|role| (&role.name, &role.namespace) == (name, namespace)).map(|role| &role.rules);
    let rules = defined.or_else(|| settings.cluster_roles.get(name).filter(|_| namespace.is_empty()));
    rules.map(Vec::as_slice).ok_or_else(|| {
        let known = Vec::from_iter(settings.cluster_roles.keys().map(String::as_str)).join(", ");
        let message = format!(
            "{path}: the platform cannot check {kind} {name:?} against a permission ceiling; list its rules in the \
             request, or refer to one of the ClusterRoles {known}"
        );
        Problem::denial("RoleNotSupported", message)
    })
}

fn add_permission(grant: &mut Grant, namespace: &str, rules: &[PolicyRule]) {
    let mut permission = json!({"rules": rules});
    if !namespace.is_empty() {
        permission["namespace"] = namespace.into();
    }
    if !rules.is_empty() && !grant.permissions.contains(&permission) {
        grant.permissions.push(permission);
    }
}

fn ignored_creation_switch(path: &str, roles: &[Role]) -> Option<String> {
    let index = roles.iter().position(|role| role.disable_automatic_namespace_creation)?;
    Some(format!(
        "{path}[{index}].disableAutomaticNamespaceCreation has no effect, because the platform creates missing namespaces"
    ))
}

fn invalid(message: String) -> Problem {
    Problem::denial("InvalidSpec", message)
}
