//! Holds the catalog's locks for a write until an external API server has stored it.
//!
//! The API server does not tell a webhook how a write ended, so the replica reads the object until it has changed. The
//! locks do not cover other replicas, and expire. Each stored write is therefore validated again: of two writes that
//! conflict, the later one then sees the other, and is reported.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::catalog::GROUP;
use allotment_api::reasons::AdmissionReason;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{AdmissionGuard, AdmissionOperation, AdmissionRequest, InProcessAdmission as _};
use allotment_apiserver::status::ApiError;
use allotment_controllers::framework::{Tasks, emit, error_chain, new_event};
use allotment_machinery::backoff::exponential;
use allotment_machinery::json::Value;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;
use kube::api::{ApiResource, DynamicObject};
use kube::{Api, Client, Resource};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::bypass_audit::garden_resource;
use super::catalog::CatalogAdmission;
use super::context::{Context, to_json};

/// Time after which a write loses its locks, because it has probably failed. Other writes wait five seconds for them.
const HOLD_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which kube-apiserver has abandoned a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(35);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Memory for the objects of the watched writes, in KiB of their text. A write that exceeds it is not watched.
const MAX_WATCHED_KIB: usize = 16 * 1024;
/// The least that a write is charged, which also limits the rate of reads.
const MIN_WRITE_KIB: usize = 32;

/// The catalog writes that this replica has admitted, and that may not be stored yet.
#[derive(Debug)]
pub(crate) struct InFlightWrites {
    context: Arc<Context>,
    catalog: CatalogAdmission,
    tasks: Mutex<Option<Tasks>>,
    memory: Arc<Semaphore>,
}

/// A copy of an admitted request.
struct Write {
    user: UserInfo,
    operation: AdmissionOperation,
    resource: ApiResource,
    namespace: String,
    name: String,
    object: Value,
    old: Value,
}

impl InFlightWrites {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        let (catalog, memory) = (CatalogAdmission::new(context.clone()), Arc::new(Semaphore::new(MAX_WATCHED_KIB)));
        InFlightWrites { context, catalog, tasks: Mutex::default(), memory }
    }

    /// Sets the tasks that watch the writes. Without them, a lock ends with its review.
    pub(crate) fn run_in(&self, tasks: &Tasks) {
        *self.tasks.lock().ignore_poison() = Some(tasks.clone());
    }

    /// Acquires the locks of a write that can conflict with another. Call it before validating the write.
    pub(crate) async fn lock(&self, request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        if request.group != GROUP || request.dry_run || !can_conflict(request) {
            return Ok(None);
        }
        self.catalog.turn(request).await
    }

    /// Keeps the locks of an admitted write until it is stored.
    pub(crate) fn hold(self: &Arc<Self>, request: &AdmissionRequest<'_>, locks: AdmissionGuard) {
        let kib = ((request.object.to_vec().len() + request.old.to_vec().len()) / 1024).max(MIN_WRITE_KIB);
        let Ok(memory) = self.memory.clone().try_acquire_many_owned(kib.try_into().unwrap_or(u32::MAX)) else { return };
        let (Some(write), Some(client)) = (Write::of(request), self.context.client().cloned()) else { return };
        let Some(tasks) = self.tasks.lock().ignore_poison().clone() else { return };
        let this = self.clone();
        tasks.spawn(async move {
            let mut locks = Some(locks);
            let mut stored = timeout(HOLD_TIMEOUT, write.outcome(&client, 0)).await;
            if stored.is_err() {
                locks = None;
                stored = timeout(WRITE_TIMEOUT, write.outcome(&client, 7)).await;
            }
            if let Ok(Some(stored)) = stored {
                this.validate_again(&client, write, &stored).await;
            }
            drop((locks, memory));
        });
    }

    async fn validate_again(&self, client: &Client, mut write: Write, stored: &DynamicObject) {
        let is_this_write = stored.metadata.uid.as_deref() == text(&write.object, "uid")
            && to_json(&stored.data["spec"]).ok().as_ref() == write.object.get("spec");
        if !is_this_write {
            return;
        }
        let request = AdmissionRequest {
            tenant: &Tenant::platform(),
            user: &write.user,
            operation: write.operation,
            group: GROUP,
            version: &write.resource.version,
            kind: &write.resource.kind,
            resource: &write.resource.plural,
            subresource: "",
            namespace: &write.namespace,
            name: &write.name,
            dry_run: true,
            object: &mut write.object,
            old: &write.old,
        };
        let Some(denial) = self.catalog.validate(&request).await.err().filter(|error| error.code < 500) else { return };
        let summary = "the last change conflicts with a concurrent change of a profile or Shoot";
        warn!(kind = request.kind, namespace = request.namespace, name = request.name, cause = %denial.message, "{summary}");
        // The Events of a CloudProfile are in the namespace `default`, and must not name the objects of other teams.
        let cause = if request.namespace.is_empty() { "the controllers' log has the cause" } else { &denial.message };
        let (now, object) = (self.context.clock.now(), stored.object_ref(&write.resource));
        let event =
            new_event(now, object, "Warning", AdmissionReason::ConcurrentChange, &format!("{summary}: {cause}"));
        if let Ok(Err(error)) = timeout(HOLD_TIMEOUT, emit(client, &event)).await {
            warn!(error = %error_chain(&error), "failed to emit an Event");
        }
    }
}

impl Write {
    fn of(request: &AdmissionRequest<'_>) -> Option<Self> {
        let name = text(request.object, "name").or_else(|| text(request.old, "name"))?;
        // In a URL path, an invalid name could resolve to another object.
        let is_valid = |segment: &str| segment.is_empty() || dns1123_subdomain(segment).is_empty();
        [name, request.namespace, request.resource].into_iter().all(is_valid).then(|| Write {
            user: request.user.clone(),
            operation: request.operation,
            resource: garden_resource(request.kind, request.resource),
            namespace: request.namespace.to_owned(),
            name: name.to_owned(),
            object: request.object.clone(),
            old: request.old.clone(),
        })
    }

    /// Waits until the object has changed, and returns it. If another write changed it, the API server either rejects
    /// this one or sends a new review. The backoff between reads starts at attempt `first`.
    async fn outcome(&self, client: &Client, first: u32) -> Option<DynamicObject> {
        let api: Api<DynamicObject> = match self.namespace.as_str() {
            "" => Api::all_with(client.clone(), &self.resource),
            namespace => Api::namespaced_with(client.clone(), namespace, &self.resource),
        };
        let mut attempt = first;
        loop {
            sleep(exponential(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL, attempt)).await;
            attempt += 1;
            let Ok(stored) = api.get_opt(&self.name).await else { continue };
            let version = stored.as_ref().and_then(|stored| stored.metadata.resource_version.as_deref());
            if version != text(&self.old, "resourceVersion") {
                return stored;
            }
        }
    }
}

/// Returns whether a write starts a deletion, or changes more of the spec than a Shoot's Seed. Other writes may store
/// nothing, and would then hold their locks until the timeout.
fn can_conflict(request: &AdmissionRequest<'_>) -> bool {
    let spec = |object: &Value| {
        let mut spec = object.get("spec")?.as_object()?.clone();
        spec.remove("seedName");
        Some(spec)
    };
    match request.operation {
        AdmissionOperation::Delete => text(request.old, "deletionTimestamp").is_none(),
        _ => spec(request.object) != spec(request.old),
    }
}

fn text<'a>(object: &'a Value, field: &str) -> Option<&'a str> {
    object.at(&["metadata", field])?.as_str()
}
