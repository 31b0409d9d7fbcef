//! Completes a component's rendered objects for the hosting cluster.

use allotment_api::controlplanes::ComponentKind;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{Observed, SECRETS_REVISION, VERSION};
use crate::controlplanes::{ControlPlane, Workload};

/// Adds the owner, and the labels that the runtime's watches select, to rendered metadata.
pub fn owned_metadata(
    plane: &ControlPlane,
    role: ComponentKind,
    owner: OwnerReference,
    rendered: &ObjectMeta,
) -> ObjectMeta {
    let mut metadata = rendered.clone();
    metadata.namespace = Some(plane.namespace.clone());
    metadata.labels.get_or_insert_default().extend(plane.labels(role));
    metadata.owner_references = Some(vec![owner]);
    metadata
}

/// Returns the StatefulSet to apply.
pub fn render_stateful_set(
    plane: &ControlPlane,
    workload: &Workload,
    owner: OwnerReference,
    secrets_revision: &str,
    observed: &Observed,
) -> StatefulSet {
    let mut metadata = owned_metadata(plane, workload.kind, owner, &workload.stateful_set.metadata);
    if let Some(version) = observed.running_version() {
        metadata.annotations.get_or_insert_default().insert(VERSION.to_owned(), version.to_owned());
    }
    let mut spec = workload.stateful_set.spec.clone().unwrap_or_default();
    let annotations = spec.template.metadata.get_or_insert_default().annotations.get_or_insert_default();
    annotations.insert(VERSION.to_owned(), workload.version.clone());
    annotations.insert(SECRETS_REVISION.to_owned(), secrets_revision.to_owned());
    StatefulSet { metadata, spec: Some(spec), status: None }
}

/// Returns a budget that lets one Pod be evicted at a time, or `None` for fewer than two replicas.
pub fn render_disruption_budget(set: &StatefulSet) -> Option<PodDisruptionBudget> {
    let spec = set.spec.as_ref().filter(|spec| spec.replicas >= Some(2))?;
    Some(PodDisruptionBudget {
        metadata: ObjectMeta { annotations: None, ..set.metadata.clone() },
        spec: Some(PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(1)),
            selector: Some(spec.selector.clone()),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    })
}
