//! Adds the platform's part of a Cluster's status to writes of the embedded controllers, which saves a write of its own
//! (docs/adr/scheduling.md#cost-of-a-grant).
//!
//! The lifecycle controller still reconciles the result, and corrects a status that is missing or outdated.

use allotment_api::requests::ClusterStatus;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_core::requests::{PLATFORM_CONDITIONS, first_cluster_status};
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::time;
use jiff::Timestamp;

use super::context::{Context, to_json};

/// Completes a provider's first report on a Cluster, if the cache has the Cluster as it is stored.
pub(super) fn complete_first_report(context: &Context, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
    if request.old.has("status") || request.object.has("status.observedGeneration") {
        return Ok(());
    }
    let Some(controllers) = context.controllers.with_complete_index() else { return Ok(()) };
    let text = request.object.field("status").to_string();
    let Ok(reported) = serde_json::from_str::<ClusterStatus>(&text) else { return Ok(()) };
    let stored_version = request.object.text("metadata.resourceVersion");
    let status = controllers.with_index(|index| {
        let cached = index.cluster(&ObjectKey::new(request.namespace, request.name))?;
        if cached.metadata.resource_version.as_deref() != Some(stored_version) {
            return None;
        }
        first_cluster_status(index, cached, reported, context.clock.now())
    });
    if let Some(status) = status {
        request.object.set("status", to_json(&status)?);
    }
    Ok(())
}

/// Keeps a current status current if only the tenants change, because it does not depend on them.
pub(super) fn observe_tenants(cluster: &mut Value, old: &Value, now: Timestamp) {
    let Some(generation) = cluster.int("metadata.generation") else { return };
    let old_generation = old.int("metadata.generation");
    if old_generation == Some(generation) || old.int("status.observedGeneration") != old_generation {
        return;
    }
    // The status of a terminating Cluster lists its tenants.
    if old.has("metadata.deletionTimestamp") || !spec_without_tenants(cluster).eq(spec_without_tenants(old)) {
        return;
    }
    let Some(status) = cluster.get_mut("status") else { return };
    status.set("observedGeneration", generation);
    status.set("lastReconcileTime", time::format(now));
    let Some(conditions) = status.get_mut("conditions").and_then(Value::as_array_mut) else { return };
    for condition in conditions {
        if PLATFORM_CONDITIONS.iter().any(|kind| kind.as_str() == condition.text("type")) {
            condition.set("observedGeneration", generation);
        }
    }
}

fn spec_without_tenants(cluster: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let spec = cluster.get("spec").and_then(Value::as_object);
    spec.into_iter().flat_map(|spec| spec.iter()).filter(|(name, _)| *name != "tenants")
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    fn cluster(generation: i64, observed: i64) -> Value {
        let mut cluster = json!({"spec": {"dedicated": false}, "status": {"conditions": [
            {"type": "ClusterHealthy", "observedGeneration": 1_i64},
            {"type": "Ready", "observedGeneration": (observed)}]}});
        cluster.set("metadata.generation", generation);
        cluster.set("status.observedGeneration", observed);
        cluster
    }

    /// Adds a tenant and makes another change. Returns the observed generations of the status and its conditions.
    fn observed_after(old: &Value, change: fn(&mut Value)) -> Vec<Option<i64>> {
        let mut new = old.clone();
        new.set("metadata.generation", 4_i64);
        new.set("spec.tenants", vec![json!({"name": "r"})]);
        change(&mut new);
        observe_tenants(&mut new, old, Timestamp::UNIX_EPOCH);
        let conditions = new.list("status.conditions").iter().map(|condition| condition.int("observedGeneration"));
        std::iter::once(new.int("status.observedGeneration")).chain(conditions).collect()
    }

    #[test]
    fn new_tenant_advances_the_platforms_part_of_a_current_status() {
        assert_eq!(observed_after(&cluster(3, 3), |_| {}), [4, 1, 4].map(Some));
    }

    #[test]
    fn leaves_other_updates_to_the_controller() {
        assert_eq!(observed_after(&cluster(3, 2), |_| {}), [2, 1, 2].map(Some));
        assert_eq!(observed_after(&cluster(3, 3), |new| new.set("spec.idleGrace", "1m")), [3, 1, 3].map(Some));
        let mut terminating = cluster(3, 3);
        terminating.set("metadata.deletionTimestamp", "2027-01-01T00:00:00Z");
        assert_eq!(observed_after(&terminating, |_| {}), [3, 1, 3].map(Some));
    }
}
