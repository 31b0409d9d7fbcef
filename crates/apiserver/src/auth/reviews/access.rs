//! SubjectAccessReview, SelfSubjectAccessReview and LocalSubjectAccessReview.

use allotment_machinery::json::{Map, Value};
use allotment_machinery::rbac::ResourceRequest;
use allotment_machinery::selector::{FieldSelector, LabelSelector, Operator, Requirement};
use allotment_macros::async_impl;

use super::validation::{check_local, check_self, check_subject};
use super::{AUTHORIZATION, review_response, strings, text};
use crate::auth::{Action, ActionTarget, Decision, UserInfo, decide};
use crate::registry::Connect;
use crate::server::Context;
use crate::status::ApiError;

/// The handler that checks whether a given user may perform an action.
#[derive(Clone, Copy, Debug, Default)]
pub struct SubjectAccessReview;

#[async_impl]
impl Connect for SubjectAccessReview {
    async fn create(&self, cx: &Context, object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        check_subject(&object)?;
        let status = review(cx, &user_from_spec(&object), object.get("spec")).await;
        Ok(review_response("SubjectAccessReview", AUTHORIZATION, &object, status))
    }
}

/// The handler that checks whether the caller may perform an action.
#[derive(Clone, Copy, Debug, Default)]
pub struct SelfSubjectAccessReview;

#[async_impl]
impl Connect for SelfSubjectAccessReview {
    async fn create(&self, cx: &Context, object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        check_self(&object)?;
        let status = review(cx, &cx.user, object.get("spec")).await;
        Ok(review_response("SelfSubjectAccessReview", AUTHORIZATION, &object, status))
    }
}

/// The handler that checks whether a given user may perform an action in the request's namespace.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalSubjectAccessReview;

#[async_impl]
impl Connect for LocalSubjectAccessReview {
    async fn create(&self, cx: &Context, object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        check_local(&object, &cx.info.namespace)?;
        let status = review(cx, &user_from_spec(&object), object.get("spec")).await;
        Ok(review_response("LocalSubjectAccessReview", AUTHORIZATION, &object, status))
    }
}

/// Returns the user in a review's spec, without adding implied groups.
fn user_from_spec(object: &Value) -> UserInfo {
    let spec = object.get("spec");
    let mut user = UserInfo {
        name: text(spec, "user").to_owned(),
        uid: text(spec, "uid").to_owned(),
        groups: strings(spec, "groups"),
        ..UserInfo::default()
    };
    let extra = spec.and_then(|spec| spec.get("extra")).and_then(Value::as_object);
    for key in extra.into_iter().flat_map(Map::keys) {
        user.extra.insert(key.to_owned(), strings(spec.and_then(|spec| spec.get("extra")), key));
    }
    user
}

async fn review(cx: &Context, user: &UserInfo, spec: Option<&Value>) -> Map {
    let resource = spec.and_then(|spec| spec.get("resourceAttributes")).filter(|attributes| !attributes.is_null());
    let action = match resource {
        Some(_) => Action {
            namespace: text(resource, "namespace"),
            target: ActionTarget::Resource(ResourceRequest {
                verb: text(resource, "verb"),
                api_group: text(resource, "group"),
                resource: text(resource, "resource"),
                subresource: text(resource, "subresource"),
                name: text(resource, "name"),
            }),
        },
        None => {
            let path = spec.and_then(|spec| spec.get("nonResourceAttributes"));
            Action { namespace: "", target: ActionTarget::Path { verb: text(path, "verb"), path: text(path, "path") } }
        }
    };
    let (allowed, reason) = match decide(&cx.server, &cx.tenant, user, &action).await {
        Decision::Allow { reason } => (true, reason),
        Decision::NoOpinion { reason } => (false, reason),
    };
    let mut status = Map::new();
    status.insert("allowed", allowed);
    if !reason.is_empty() {
        status.insert("reason", reason);
    }
    let errors = selector_errors(resource);
    if !errors.is_empty() {
        status.insert("evaluationError", errors.join("; "));
    }
    status
}

/// Returns an evaluation error for each selector that fails to parse. RBAC ignores valid selectors too, which can only
/// broaden the action under review.
fn selector_errors(resource: Option<&Value>) -> Vec<String> {
    let mut errors = Vec::new();
    for (name, check) in
        [("fieldSelector", check_field_selector as fn(&Value) -> Validity), ("labelSelector", check_label_selector)]
    {
        let selector = resource.and_then(|resource| resource.get(name)).filter(|selector| !selector.is_null());
        let effect = match selector.map(check) {
            None | Some(Validity::Valid) => continue,
            Some(Validity::PartlyValid) => "partially ignored",
            Some(Validity::Invalid) => "ignored",
        };
        errors.push(format!("spec.resourceAttributes.{name} {effect} due to parse error"));
    }
    errors
}

/// The outcome of parsing a selector.
enum Validity {
    Valid,
    PartlyValid,
    Invalid,
}

/// Checks a field selector, which supports only `In` and `NotIn` with a single value.
fn check_field_selector(selector: &Value) -> Validity {
    check_selector(
        selector,
        |raw| raw.parse::<FieldSelector>().is_ok(),
        |operator, _, values| matches!(operator, "In" | "NotIn") && values.len() == 1,
    )
}

fn check_label_selector(selector: &Value) -> Validity {
    check_selector(
        selector,
        |raw| raw.parse::<LabelSelector>().is_ok(),
        |operator, key, values| {
            let operator = match operator {
                "In" => Operator::In,
                "NotIn" => Operator::NotIn,
                "Exists" => Operator::Exists,
                "DoesNotExist" => Operator::DoesNotExist,
                _ => return false,
            };
            Requirement::new(key, operator, values).is_ok()
        },
    )
}

fn check_selector(
    selector: &Value,
    raw_is_valid: impl Fn(&str) -> bool,
    is_valid: impl Fn(&str, &str, Vec<String>) -> bool,
) -> Validity {
    let requirements = selector.get("requirements").and_then(Value::as_array).unwrap_or_default();
    if requirements.is_empty() {
        return if raw_is_valid(text(Some(selector), "rawSelector")) { Validity::Valid } else { Validity::Invalid };
    }
    let valid = requirements.iter().filter(|requirement| {
        let requirement = Some(*requirement);
        is_valid(text(requirement, "operator"), text(requirement, "key"), strings(requirement, "values"))
    });
    match valid.count() {
        0 => Validity::Invalid,
        all if all == requirements.len() => Validity::Valid,
        _ => Validity::PartlyValid,
    }
}
