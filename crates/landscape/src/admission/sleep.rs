//! The admission plugin for the settings of a cluster's sleep.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_api::names::{CLUSTER_NAME, GROUP};
use allotment_api::requests::{Cluster, SleepSettings};
use allotment_api::traits::VIRTUAL;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::tenant_of;
use allotment_core::sleep::parse_idle_time;
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::field::FieldError;
use allotment_macros::async_impl;
use allotment_syncer::find_running_work;

use super::context::{Context, denial_error};
use super::request_limits::writes_object;
use super::upgrades::{changes, path};

const IDLE_TIME: &str = "spec.sleep.afterIdle";
const REQUESTED: &str = "spec.sleep.requested";
const INTERRUPT_JOBS: &str = "spec.sleep.interruptJobs";
const ON_VISIT: &str = "spec.sleep.onVisit";
const START_ASLEEP: &str = "spec.sleep.startAsleep";

#[derive(Debug)]
pub(crate) struct Sleep(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Sleep {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && ["clusterrequests", "purposes"].contains(&resource)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !writes_object(request) {
            return Ok(Vec::new());
        }
        let checked = if request.resource == "purposes" {
            check_idle_time(request, "spec.sleepAfterIdle", None)
        } else {
            check_request(request)
        };
        checked.map_err(|error| denial_error(Denial::Invalid(vec![error]), request))?;
        self.check_jobs(request).await?;
        Ok(Vec::from_iter(warn_of_unused_visits(request)))
    }
}

impl Sleep {
    /// Refuses to start a requested sleep that would fail a Job, unless the request accepts that.
    async fn check_jobs(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let starts_sleep = request.object.flag(REQUESTED) && !request.old.flag(REQUESTED);
        if !starts_sleep || request.object.flag(INTERRUPT_JOBS) {
            return Ok(());
        }

        // The provider checks again before it stops a Pod, which covers a cluster that cannot be read here.
        let Some(cluster) = self.cluster_of(request) else { return Ok(()) };
        let Ok((store, tenant)) = self.0.objects_of(&cluster) else { return Ok(()) };
        let Ok(Some(work)) = find_running_work(store, &tenant).await else { return Ok(()) };

        let message = format!(
            "{REQUESTED}: {work} is running, and would fail when the Pods stop; wait until it has finished, or accept \
             that with --interrupt-jobs ({INTERRUPT_JOBS})"
        );
        Err(denial_error(Denial::Forbidden(message), request))
    }

    fn cluster_of(&self, request: &AdmissionRequest<'_>) -> Option<Arc<Cluster>> {
        let key = ObjectKey::parse(request.old.entry("metadata.annotations", CLUSTER_NAME)?)?;
        let cluster = self.0.controllers.get()?.cluster(&key)?;
        // The request's author can write the annotation.
        tenant_of(&cluster, request.old.text("metadata.uid"))?;
        Some(cluster)
    }
}

fn check_request(request: &AdmissionRequest<'_>) -> Result<(), FieldError> {
    check_idle_time(request, IDLE_TIME, Some(SleepSettings::NEVER))?;
    check_start(request)?;
    let has_idle_time = parse_idle_time(request.object.text(IDLE_TIME)).is_some();
    let has_flag = [REQUESTED, ON_VISIT, START_ASLEEP].into_iter().any(|field| request.object.flag(field));
    let asks_for_sleep = has_idle_time || has_flag;
    if !asks_for_sleep || !changes(request, "spec.sleep") {
        return Ok(());
    }
    // Until the request is granted, its kind of cluster is unknown. Its status then reports a setting without effect.
    let traits = request.old.texts("status.granted.traits");
    if traits.is_empty() || traits.contains(&VIRTUAL) {
        return Ok(());
    }
    Err(FieldError::forbidden(&path("spec.sleep"), "only a virtual cluster can sleep; remove the field"))
}

/// Rejects an update that turns `startAsleep` on, because the cluster may have started already.
fn check_start(request: &AdmissionRequest<'_>) -> Result<(), FieldError> {
    let turns_on = request.object.flag(START_ASLEEP) && !request.old.flag(START_ASLEEP);
    if request.operation != AdmissionOperation::Update || !turns_on {
        return Ok(());
    }
    let detail = "only a new request can set this field; remove it, and run `allot sleep cluster` to stop the Pods";
    Err(FieldError::forbidden(&path(START_ASLEEP), detail))
}

/// Returns a warning if the cluster never gets into an idle sleep, which is the only one that a visit ends.
fn warn_of_unused_visits(request: &AdmissionRequest<'_>) -> Option<String> {
    let never_sleeps = request.object.text(IDLE_TIME) == SleepSettings::NEVER && !request.object.flag(START_ASLEEP);
    let is_changed = changes(request, ON_VISIT) || changes(request, IDLE_TIME);
    if !request.object.flag(ON_VISIT) || !never_sleeps || !is_changed {
        return None;
    }
    Some(format!("{ON_VISIT}: no visit wakes the cluster, because {IDLE_TIME} is never; set an idle time, such as 30m"))
}

/// Rejects a changed idle time that is neither a duration nor the `keyword`.
fn check_idle_time(request: &AdmissionRequest<'_>, field: &str, keyword: Option<&str>) -> Result<(), FieldError> {
    let Some(text) = request.object.field(field).as_str() else { return Ok(()) };
    if !changes(request, field) || parse_idle_time(text).is_some() || keyword == Some(text) {
        return Ok(());
    }
    let alternative = keyword.map(|keyword| format!(", or {keyword}")).unwrap_or_default();
    let detail = format!("must be a Go duration of at least 1s, such as 30m{alternative}");
    Err(FieldError::invalid(&path(field), text, detail))
}
