//! Entry points for mutating and validating the kinds of the requests area.

use allotment_api::names;
use allotment_api::requests::AccessRequest;
use allotment_core::access::people::is_named_as_share;
use allotment_core::requests::RequestIndex;
use allotment_fields::Fields as _;
use serde::Deserialize as _;
use serde_json::Value;

use super::report::Report;
use super::request::Request;
use super::{ownership, provider_crds, providers, validate};
use crate::warnings::bounded;
use crate::{Caller, Config, Denial, Operation};

/// The result of admitting a write.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reviewed {
    /// The mutated object, if admission changed it.
    pub object: Option<Value>,
    /// Warnings about likely mistakes.
    pub warnings: Vec<String>,
}

/// Returns whether [`mutate`] and [`review`] need to see a write.
///
/// Most of the platform's own writes need neither, so the caller can skip the costly conversion of their objects.
pub fn required_stages(config: &Config, caller: &Caller, kind: &str, subresource: &str) -> RequiredStages {
    if !config.is_platform(caller) {
        return RequiredStages { stamp: true, review: true };
    }
    if !subresource.is_empty() {
        return RequiredStages { stamp: false, review: false };
    }
    let is_scheduler_write = config.is_own(caller) && is_scheduled(kind);
    // Every AccessRequest needs `spec.requestedBy`, also one that the platform creates.
    RequiredStages { stamp: kind == "AccessRequest", review: !is_scheduler_write }
}

/// Returns whether the scheduler writes this kind. Its writes are frequent and come from the same snapshot that
/// validation would read.
fn is_scheduled(kind: &str) -> bool {
    matches!(kind, "Cluster" | "ClusterRequest" | "ClusterRequestGrant")
}

/// The admission stages that a write needs; see [`required_stages`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequiredStages {
    /// [`mutate`] may change or reject the write.
    pub stamp: bool,
    /// [`review`] may reject the write or return warnings.
    pub review: bool,
}

/// Runs mutating admission, before schema validation. Returns the object if it was changed.
///
/// # Errors
/// Denies changes that the caller may not make.
pub fn mutate(config: &Config, request: &Request<'_>) -> Result<Option<Value>, Denial> {
    let platform = config.is_platform(request.caller);
    let provider = config.provider_of(request.caller);
    // The rules for providers come first, because they also cover kinds of other groups, such as CRDs.
    let mut is_decided = false;
    if let Some(provider) = provider
        && let Some(decision) = providers::check(request, provider)
    {
        decision?;
        is_decided = true;
    }
    if !stores_platform_kind(request) {
        return Ok(None);
    }
    if !is_decided && !platform {
        match provider {
            Some(provider) if request.kind == "AccessRequest" && request.operation == Operation::Update => {
                ownership::check_provider(request, provider)?;
            }
            _ => ownership::check(request)?,
        }
    }
    if !validates_spec(request) || request.kind != "AccessRequest" {
        return Ok(None);
    }
    let mut object = request.object.clone();
    super::requested_by::requested_by(request, platform, &mut object)?;
    if request.operation == Operation::Create {
        default_shared_file(&mut object);
    }
    Ok((object != *request.object).then_some(object))
}

/// Marks an AccessRequest that is named like a shared file, unless its author has decided. Without the mark, another
/// person would get the freedoms of an owner's host.
fn default_shared_file(object: &mut Value) {
    if object.entry("metadata.annotations", names::SHARED_FILE).is_some() {
        return;
    }

    if AccessRequest::deserialize(&*object).is_ok_and(|access| is_named_as_share(&access)) {
        object.set_entry("metadata.annotations", names::SHARED_FILE, "true");
    }
}

/// Runs [`mutate`] and validates the result. Call it after schema validation, which reports type errors by field.
///
/// `index` is the scheduler's cache. Without it, warnings that depend on other objects are omitted. Providers then
/// cannot write CRDs either, because their API group is unknown.
///
/// # Errors
/// Denies invalid objects and changes that the caller may not make.
pub fn review(config: &Config, index: Option<&RequestIndex>, request: &Request<'_>) -> Result<Reviewed, Denial> {
    let mutated = mutate(config, request)?;
    if request.operation == Operation::Delete && request.group == names::GROUP && !config.is_platform(request.caller) {
        ownership::check_deletion(request, index)?;
    }
    if provider_crds::is_crd(request)
        && let Some(provider) = config.provider_of(request.caller)
    {
        provider_crds::check_group(request, provider, index)?;
    }
    if !stores_platform_kind(request) || !validates_spec(request) {
        return Ok(Reviewed::default());
    }
    let object = mutated.as_ref().unwrap_or(request.object);
    // Skip an unchanged spec, so that newer rules cannot block updates of a stored object.
    let unchanged = request.operation == Operation::Update && object.field("spec") == request.old_object.field("spec");
    let mut report = Report::default();
    if !unchanged {
        validate::check(request, object, index, &mut report);
    }
    validate::annotations(request, &mut report);
    if !report.errors.is_empty() {
        return Err(Denial::Invalid(report.errors));
    }
    if !unchanged && !config.is_platform(request.caller) {
        super::requested_by::check_reserved_rules(request, object.field("spec"), index)?;
    }
    Ok(Reviewed { object: mutated, warnings: bounded(report.warnings, 0, "") })
}

fn stores_platform_kind(request: &Request<'_>) -> bool {
    names::is_platform_group(request.group) && request.operation != Operation::Delete
}

/// Returns whether to validate the spec. Skips subresources, and terminating objects so that finalizers can always be
/// removed. Only the stored `deletionTimestamp` counts: the API server drops one that a client sends.
fn validates_spec(request: &Request<'_>) -> bool {
    request.subresource.is_empty() && request.old_object.field("metadata").get("deletionTimestamp").is_none()
}

impl Config {
    /// Returns the name of the ClusterProvider that the caller acts for, if any.
    fn provider_of<'a>(&self, caller: &'a Caller) -> Option<&'a str> {
        if self.is_platform(caller) {
            return None;
        }
        names::provider_of_user(&caller.username)
    }
}
