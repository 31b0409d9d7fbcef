//! The `authorizer` library of admission expressions, which builds and runs authorization checks.

use std::fmt;
use std::rc::Rc;

use allotment_machinery::names;

use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

/// Cost of one check. As in Kubernetes, it allows two checks in one expression.
const CHECK_COST: usize = 350_000;

pub(super) const SIGNATURES: &str = "
    .serviceAccount(authorizer, string, string) authorizer
    .path(authorizer, string) pathcheck
    .group(authorizer, string) groupcheck
    .resource(groupcheck, string) resourcecheck
    .subresource .namespace .name .fieldSelector .labelSelector(resourcecheck, string) resourcecheck
    .check(T, string) decision for pathcheck resourcecheck
    .allowed .errored(decision) bool
    .reason .error(decision) string
";

/// An action that an expression asks to authorize. Unset fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessCheck {
    /// The namespace and name of the service account to check instead of the requesting user.
    pub service_account: Option<(String, String)>,
    pub verb: String,
    /// A non-resource URL.
    pub path: String,
    pub group: String,
    pub resource: String,
    pub subresource: String,
    pub namespace: String,
    pub name: String,
}

/// The answer to an [`AccessCheck`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessDecision {
    pub allowed: bool,
    pub reason: String,
}

/// Answers the checks of an evaluation.
pub type Authorizer<'a> = &'a dyn Fn(&AccessCheck) -> AccessDecision;

/// A check that is being built, or its decision.
#[derive(Clone)]
pub(crate) struct Authorization<'a> {
    authorizer: Authorizer<'a>,
    check: AccessCheck,
    decision: AccessDecision,
}

impl fmt::Debug for Authorization<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authorization").field("check", &self.check).finish_non_exhaustive()
    }
}

impl<'a> Authorization<'a> {
    pub(crate) fn value(authorizer: Authorizer<'a>, check: AccessCheck) -> Value<'a> {
        Value::Authorization(Rc::new(Authorization { authorizer, check, decision: AccessDecision::default() }))
    }
}

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let [Value::Authorization(receiver), arguments @ ..] = arguments else { return Err(EvalError::NoOverload) };
    let AccessCheck { service_account, verb, path, group, resource, subresource, namespace, name: object } =
        &receiver.check;
    let account = service_account.iter().flat_map(|(namespace, name)| [namespace, name]);
    let fields = [verb, path, group, resource, subresource, namespace, object].into_iter().chain(account);
    budget.charge(fields.map(String::len).sum())?;
    let mut next = Authorization::clone(receiver);
    match (name, arguments) {
        ("allowed", []) => return Ok(Value::Bool(receiver.decision.allowed)),
        ("reason", []) => return Ok(Value::string(receiver.decision.reason.as_str())),
        ("errored", []) => return Ok(Value::Bool(false)),
        ("error", []) => return Ok(Value::borrowed("")),
        ("serviceAccount", [Value::String(namespace), Value::String(name)]) => {
            budget.charge(namespace.len() + name.len())?;
            if !names::dns1123_subdomain(name).is_empty() {
                return Err(EvalError::failed("Invalid service account name"));
            }
            if !names::dns1123_label(namespace).is_empty() {
                return Err(EvalError::failed("Invalid service account namespace"));
            }
            next.check.service_account = Some((namespace.to_string(), name.to_string()));
        }
        (_, [Value::String(text)]) => {
            budget.charge(text.len())?;
            set_field(&mut next.check, name, text)?;
        }
        _ => return Err(EvalError::NoOverload),
    }
    if name == "check" {
        budget.charge_items(CHECK_COST)?;
        next.decision = (next.authorizer)(&next.check);
    }
    Ok(Value::Authorization(Rc::new(next)))
}

fn set_field(check: &mut AccessCheck, method: &str, text: &str) -> Result<(), EvalError> {
    let field = match method {
        "path" | "resource" if text.trim().is_empty() => {
            return Err(EvalError::failed(format!("{method} must not be empty")));
        }
        "check" => &mut check.verb,
        "path" => &mut check.path,
        "group" => &mut check.group,
        "resource" => &mut check.resource,
        "subresource" => &mut check.subresource,
        "namespace" => &mut check.namespace,
        "name" => &mut check.name,
        // RBAC does not consider selectors.
        "fieldSelector" | "labelSelector" => return Ok(()),
        _ => return Err(EvalError::NoOverload),
    };
    text.clone_into(field);
    Ok(())
}
