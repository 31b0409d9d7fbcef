//! Dynamic admission: the webhooks and policies that a tenant's own objects configure.
//!
//! # Flow
//! [`mutate`] runs the mutating policies and then the mutating webhooks, before the in-process plugins. [`validate`]
//! runs the validating policies and then the validating webhooks, after the kind's own validation.
//!
//! # Guarantees
//! - Writes of in-process users, writes that an in-process plugin exempts and writes of policies and bindings are never
//!   intercepted. A tenant therefore cannot block the platform or lock itself out.
//! - As in Kubernetes, policies apply to webhook configurations, and webhooks do not.
//! - In-process plugins see the mutated object, so a mutation cannot undo or evade them.
//! - A tenant without configurations pays for one cache lookup in each phase.

mod configuration;
mod evaluation;
mod matching;
mod mutating_policy;
mod params;
mod policy;
mod request;
mod review;
mod type_checking;
mod validating_policy;
mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::json::{Map, Value};

use super::admission::Admission;
use super::options::DeleteOptions;
use crate::builtin::admissionregistration::GROUP;
use crate::server::{AdmissionOperation, Context};
use crate::status::ApiError;
use configuration::Configuration;
pub(crate) use configuration::{ConfigurationCache, is_configuration};
use request::Request;
pub(super) use type_checking::create_response;

/// The time that all webhooks and policies of one phase may take. It equals kube-apiserver's request timeout.
const PHASE_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs mutating admission for a create or an update. Also returns whether the object changed.
pub(super) async fn mutate(
    admission: &Admission<'_>,
    object: Map,
    old: Option<&Value>,
) -> Result<(Map, bool), ApiError> {
    let Some(configuration) = configuration_for_parent(admission).await? else { return Ok((object, false)) };
    let mut object = Value::Object(object);
    let changed = Box::pin(run_mutating(&configuration, &Request::new(admission, old), &mut object)).await?;
    // An update can hold the lock of the quotas during validation. A wake needs that lock to start the Pods.
    if old.is_some() && crate::webhook::may_wake(admission.cx) {
        let webhooks = &configuration.validating_webhooks;
        Box::pin(webhook::wake_for_validating(webhooks, &Request::new(admission, old), &object)).await?;
    }
    Ok((into_map(object)?, changed))
}

/// Runs validating admission for a create or an update. For a policy or binding, checks the access to its params and
/// sets its status instead.
pub(super) async fn validate(admission: &Admission<'_>, mut object: Map, old: Option<&Value>) -> Result<Map, ApiError> {
    if admission.resource.kind.group == GROUP && admission.cx.info.subresource.is_empty() {
        Box::pin(params::authorize(admission, &object, old)).await?;
        admission.cx.meter.spend_all().await;
        type_checking::update_status(admission, &mut object);
    }
    let Some(configuration) = configuration_for_parent(admission).await? else { return Ok(object) };
    let object = Value::Object(object);
    Box::pin(run_validating(&configuration, &Request::new(admission, old), &object)).await?;
    into_map(object)
}

/// Runs both phases for a deletion.
pub(super) async fn admit_deletion(
    admission: &Admission<'_>,
    old: &Value,
    options: &DeleteOptions,
) -> Result<(), ApiError> {
    // An eviction was admitted as the creation of a subresource.
    if !admission.cx.info.subresource.is_empty() {
        return Ok(());
    }
    let Some(configuration) = configuration(admission).await? else { return Ok(()) };
    let request = Request::new(admission, Some(old)).with_delete_options(options);
    Box::pin(run_mutating(&configuration, &request, &mut Value::Null)).await?;
    Box::pin(run_validating(&configuration, &request, &Value::Null)).await
}

/// Runs both phases for a subresource that has its own kind, such as a Scale or an Eviction. Returns whether the object
/// changed.
pub(super) async fn admit_subresource(
    admission: &Admission<'_>,
    object: &mut Value,
    old: Option<&Value>,
) -> Result<bool, ApiError> {
    let Some(configuration) = configuration(admission).await? else { return Ok(false) };
    let request = Request::new(admission, old).with_kind_of(object);
    let changed = Box::pin(run_mutating(&configuration, &request, object)).await?;
    Box::pin(run_validating(&configuration, &request, object)).await?;
    Ok(changed)
}

/// Runs both phases for a connection to a Pod or a Service. `options` is a kind such as PodExecOptions.
pub(crate) async fn admit_connect(cx: &Context, options: &mut Value) -> Result<(), ApiError> {
    let info = &cx.info;
    let operation = AdmissionOperation::Connect;
    let resource = cx.tenant.registry().find("", "v1", &info.resource).ok_or_else(ApiError::unknown_resource)?;
    let admission = Admission::new(cx, &resource, operation, &info.namespace, &info.name, false);
    admit_subresource(&admission, options, None).await.map(drop)
}

/// Returns whether any webhook or policy could apply to a write.
pub(super) async fn is_configured(admission: &Admission<'_>) -> Result<bool, ApiError> {
    Ok(configuration(admission).await?.is_some())
}

/// Returns the configuration that applies to a write, or `None` if there is none or the write is exempt.
async fn configuration(admission: &Admission<'_>) -> Result<Option<Arc<Configuration>>, ApiError> {
    let Admission { cx, resource, namespace, name, .. } = *admission;
    let group = &resource.kind.group;
    let plural = &resource.kind.plural;
    let is_policy = group == GROUP && !plural.ends_with("webhookconfigurations");
    if cx.user.is_in_process() || is_policy {
        return Ok(None);
    }
    let configuration = cx.tenant.admission.get(cx).await?;
    let mut plugins = cx.server.admission().iter();
    Ok(configuration.filter(|_| !plugins.any(|plugin| plugin.exempts(&cx.user, group, plural, namespace, name))))
}

/// Like [`configuration()`], except for the update that follows an admitted Scale.
async fn configuration_for_parent(admission: &Admission<'_>) -> Result<Option<Arc<Configuration>>, ApiError> {
    if admission.cx.info.subresource == "scale" { Ok(None) } else { configuration(admission).await }
}

async fn run_mutating(
    configuration: &Configuration,
    request: &Request<'_>,
    object: &mut Value,
) -> Result<bool, ApiError> {
    let rounds = async {
        let mut rounds = Rounds::default();
        loop {
            mutating_policy::run(&configuration.mutating_policies, request, object, &mut rounds).await?;
            webhook::run_mutating(&configuration.mutating_webhooks, request, object, &mut rounds).await?;
            if rounds.is_second || rounds.changes == 0 {
                return Ok(rounds.changes > 0);
            }
            rounds.is_second = true;
        }
    };
    tokio::time::timeout(PHASE_TIMEOUT, rounds).await.unwrap_or_else(|_| Err(timed_out()))
}

async fn run_validating(configuration: &Configuration, request: &Request<'_>, object: &Value) -> Result<(), ApiError> {
    let phase = async {
        validating_policy::run(&configuration.validating_policies, request, object).await?;
        webhook::run_validating(&configuration.validating_webhooks, request, object).await
    };
    tokio::time::timeout(PHASE_TIMEOUT, phase).await.unwrap_or_else(|_| Err(timed_out()))
}

fn timed_out() -> ApiError {
    let seconds = PHASE_TIMEOUT.as_secs();
    ApiError::new(504, "Timeout", format!("Timeout: admission webhooks and policies took more than {seconds}s"))
}

fn into_map(object: Value) -> Result<Map, ApiError> {
    match object {
        Value::Object(object) => Ok(object),
        _ => Err(ApiError::internal("the result of a mutation is not an object")),
    }
}

/// The state of reinvocation. If the first round changes the object, a second one repeats each mutator with the policy
/// `IfNeeded` whose output another mutator has changed.
#[derive(Debug, Default)]
struct Rounds {
    is_second: bool,
    /// The number of changes so far.
    changes: usize,
    /// The value of `changes` after each invocation that may be repeated.
    repeatable: BTreeMap<String, usize>,
}

impl Rounds {
    fn should_invoke(&self, id: &str) -> bool {
        !self.is_second || self.repeatable.get(id).is_some_and(|seen| *seen < self.changes)
    }

    fn record(&mut self, id: String, changed: bool, reinvokes: bool) {
        self.changes += usize::from(changed);
        if reinvokes {
            self.repeatable.insert(id, self.changes);
        }
    }
}
