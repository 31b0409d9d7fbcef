//! Evaluates the CEL expressions of a policy or of match conditions.
//!
//! Evaluation is synchronous, but authorization may read the store. An evaluation therefore records the checks that
//! have no decision yet, and is repeated once they are decided.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use allotment_cel::{AccessCheck, AccessDecision, Activation, Budget};
use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::rbac::ResourceRequest;

use super::request::{Request, View};
use crate::auth::{self, Action, ActionTarget, Decision, UserInfo};
use crate::builtin::accessors::{items, string};
use crate::builtin::admissionregistration::expressions::{Compiler, Expression, Inputs, Returns};
use crate::server::Context;

/// Maximum repetitions. Only a check that depends on the decision of another needs more than one.
const MAX_REPETITIONS: usize = 8;
/// The work of preparing an evaluation, or of deciding an authorization check.
const SETUP_STEPS: usize = 500;
const OUT_OF_BUDGET: &str =
    "validation failed due to running out of cost budget, no further validation rules will be run";

/// The variables and the budget that a group of expressions shares.
pub(super) struct Evaluator<'a> {
    activation: Activation<'a>,
    budget: Budget,
}

impl Evaluator<'_> {
    pub(super) fn value(&mut self, expression: &Expression) -> Result<Value, String> {
        self.activation.evaluate(expression.program()?, &mut self.budget).map_err(|error| {
            if self.budget.is_exhausted() {
                return OUT_OF_BUDGET.to_owned();
            }
            format!("expression '{}' resulted in error: {error}", expression.source)
        })
    }

    pub(super) fn condition(&mut self, expression: &Expression) -> Result<bool, String> {
        let value = self.value(expression)?;
        let found = value.type_name();
        value
            .as_bool()
            .ok_or_else(|| format!("expression '{}' must evaluate to bool but got {found}", expression.source))
    }

    /// Returns whether all match conditions hold. A false one takes precedence over errors in the others.
    pub(super) fn matches(&mut self, conditions: &[Expression]) -> Result<bool, String> {
        let mut errors = Vec::new();
        for condition in conditions {
            match self.condition(condition) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(error) => errors.push(error),
            }
        }
        errors.dedup();
        match errors.len() {
            0 => Ok(true),
            1 => Err(errors.remove(0)),
            _ => Err(format!("[{}]", errors.join(", "))),
        }
    }
}

/// Compiles the `matchConditions` of a webhook or policy.
pub(super) fn compile_conditions(parent: &Map, compiler: &mut Compiler<'_>) -> Vec<Expression> {
    let sources = items(parent, "matchConditions").map(|(_, condition)| string(condition, "expression"));
    sources.map(|source| compiler.compile(source, Returns::Bool)).collect()
}

impl View<'_> {
    /// Returns the inputs of expressions without a namespace, params and variables.
    pub(super) fn inputs(&self) -> Inputs<'_> {
        static NULL: Value = Value::Null;
        let object = &*self.object;
        let old = &*self.old;
        let request = &self.attributes;
        Inputs { object, old, request, namespace: &NULL, params: None, variables: &[] }
    }
}

/// Runs `work`, which must have no side effects, until all of its authorization checks are decided.
pub(super) async fn evaluate<T>(
    request: &Request<'_>,
    inputs: Inputs<'_>,
    work: impl Fn(&mut Evaluator<'_>) -> Result<T, String>,
) -> Result<T, String> {
    let mut decisions = BTreeMap::new();
    for _ in 0..=MAX_REPETITIONS {
        request.cx.meter.spend(SETUP_STEPS + inputs.variables.len() * 10).await;
        let (result, undecided) = request.cx.compute(|| attempt(request, inputs, &decisions, &work)).await;
        if undecided.is_empty() {
            return result;
        }
        for check in undecided {
            request.cx.meter.spend(SETUP_STEPS).await;
            let decision = decide(request.cx, &check).await;
            decisions.insert(check, decision);
        }
    }
    Err(format!("more than {MAX_REPETITIONS} authorization checks depend on each other"))
}

fn attempt<T>(
    request: &Request<'_>,
    inputs: Inputs<'_>,
    decisions: &BTreeMap<AccessCheck, AccessDecision>,
    work: &impl Fn(&mut Evaluator<'_>) -> Result<T, String>,
) -> (Result<T, String>, BTreeSet<AccessCheck>) {
    let undecided = RefCell::new(BTreeSet::new());
    let authorizer = |check: &AccessCheck| {
        decisions.get(check).cloned().unwrap_or_else(|| {
            undecided.borrow_mut().insert(check.clone());
            AccessDecision::default()
        })
    };
    let mut requested = AccessCheck::default();
    requested.group.clone_from(&request.resource.kind.group);
    requested.resource.clone_from(&request.resource.kind.plural);
    requested.subresource.clone_from(&request.cx.info.subresource);
    requested.namespace = inputs.request.text("namespace").to_owned();
    requested.name = inputs.request.text("name").to_owned();
    let activation = inputs.bind(&authorizer, requested);
    let result = activation.and_then(|activation| work(&mut Evaluator { activation, budget: Budget::default() }));
    (result, undecided.take())
}

async fn decide(cx: &Context, check: &AccessCheck) -> AccessDecision {
    let account =
        check.service_account.as_ref().map(|(namespace, name)| UserInfo::service_account(namespace, name, ""));
    let target = match check.path.as_str() {
        "" => ActionTarget::Resource(ResourceRequest {
            verb: &check.verb,
            api_group: &check.group,
            resource: &check.resource,
            subresource: &check.subresource,
            name: &check.name,
        }),
        path => ActionTarget::Path { verb: &check.verb, path },
    };
    let action = Action { namespace: &check.namespace, target };
    match auth::decide(&cx.server, &cx.tenant, account.as_ref().unwrap_or(&cx.user), &action).await {
        Decision::Allow { reason } => AccessDecision { allowed: true, reason },
        Decision::NoOpinion { reason } => AccessDecision { allowed: false, reason },
    }
}
