//! Renders the status of a tenant's route from that of its copy.

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Object;

use super::Publisher;
use super::route::{HostParent, NOT_PERMITTED, backends};
use crate::names::Source;
use crate::translate::pick;
use crate::views::Route;

/// The name under which the platform reports the status of the host's Gateways.
const CONTROLLER: &str = "virtual.allotment.dev/host";
/// The fields that tell the parents of a copy apart.
const PARENT_FIELDS: [&str; 4] = ["name", "namespace", "port", "sectionName"];
/// The Gateway API's limit, which a tenant can remove from its CRD. Each entry repeats a message that can be long.
const MAX_PARENTS: usize = 32;

impl Publisher<'_> {
    /// Returns a route's status. `copy` is its host object, or the reason why it has none.
    pub(crate) fn route_status(&self, route: &Object, copy: Result<&Object, &str>, used: &[Source]) -> Value {
        let current = Route(route).parent_statuses();
        // The entries of the cluster's own controllers stay.
        let mut parents = current.to_vec();
        parents.retain(|parent| parent.text("controllerName") != CONTROLLER);
        for HostParent { source, on_host } in self.host_parents(route).into_iter().take(MAX_PARENTS) {
            let conditions: Vec<Value> = match copy {
                Err(reason) => vec![false_condition(route, "Accepted", "UnsupportedValue", reason)],
                Ok(copy) => {
                    let reported = reported_conditions(copy, &on_host);
                    reported.iter().map(|condition| self.translate_condition(route, copy, condition, used)).collect()
                }
            };
            if !conditions.is_empty() {
                let parent = source.clone();
                parents.push(json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions}));
            }
        }
        if parents == current { route.field("status").clone() } else { json!({"parents": parents}) }
    }

    fn translate_condition(&self, route: &Object, copy: &Object, condition: &Value, used: &[Source]) -> Value {
        // The host would only report that the placeholder for a denied backend does not exist.
        if condition.text("type") == "ResolvedRefs" && backends(copy).any(|backend| backend.name == NOT_PERMITTED) {
            return false_condition(route, "ResolvedRefs", "RefNotPermitted", "no ReferenceGrant permits a backend");
        }
        let mut translated = pick(condition, &["lastTransitionTime", "reason", "status", "type"]);
        // The two objects count their generations separately, so only the fact that a condition is stale carries over.
        let is_stale = condition.int("observedGeneration") != copy.int("metadata.generation");
        translated.set("observedGeneration", generation(route) - i64::from(is_stale));
        translated.set("message", self.cluster.restore_names(condition.text("message"), route.namespace(), used));
        translated
    }
}

/// Returns whether a route has the status of its current spec, while the host's controller has yet to see the last change
/// of its copy. That change was not the tenant's then.
pub(crate) fn is_reported_before_copy(route: &Object, copy: &Object) -> bool {
    let reported = observed_generations(route, |controller| controller == CONTROLLER);
    let is_current = !reported.is_empty() && reported.iter().all(|it| *it == Some(generation(route)));
    is_current && observed_generations(copy, |_| true).iter().any(|it| *it != Some(generation(copy)))
}

fn observed_generations(route: &Object, is_controller: fn(&str) -> bool) -> Vec<Option<i64>> {
    let parents = Route(route).parent_statuses().iter().filter(|parent| is_controller(parent.text("controllerName")));
    parents.flat_map(|parent| parent.list("conditions")).map(|condition| condition.int("observedGeneration")).collect()
}

/// Returns the conditions that the host's controller has reported for one parent of a copy.
fn reported_conditions<'a>(copy: &'a Object, parent: &Value) -> &'a [Value] {
    for status in Route(copy).parent_statuses() {
        let reported = status.field("parentRef");
        if PARENT_FIELDS.iter().all(|field| reported.field(field) == parent.field(field)) {
            return status.list("conditions");
        }
    }
    &[]
}

/// Returns a condition that the platform itself reports. Its time is fixed, so that the status does not keep changing.
fn false_condition(route: &Object, type_: &str, reason: &str, message: &str) -> Value {
    json!({
        "type": type_,
        "status": "False",
        "reason": reason,
        "message": message,
        "observedGeneration": (generation(route)),
        "lastTransitionTime": (route.text("metadata.creationTimestamp")),
    })
}

fn generation(route: &Object) -> i64 {
    route.int("metadata.generation").unwrap_or(1)
}
