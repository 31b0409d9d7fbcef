//! Decides which components and names belong to a control plane.

use std::collections::BTreeSet;

use allotment_api::controlplanes::{Component, ComponentKind, NestedControlPlane, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use super::{ControlPlane, MAX_CLUSTER_NAME_LENGTH, Problem, Secrets, is_valid_cluster_name};
use crate::metadata::{annotation, controller_of, has_finalizer};

/// Returns the reference to the NestedControlPlane that controls an object.
pub fn owning_control_plane(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    controller_of(metadata).filter(|owner| owner.kind == "NestedControlPlane")
}

/// Returns whether an external controller runs the component, because of its annotation or a `disabled` kind.
pub fn is_external(component: &Component, disabled: &BTreeSet<ComponentKind>) -> bool {
    disabled.iter().any(|kind| (*kind) == component.kind)
        || annotation(&component.metadata, names::MANAGED_BY).is_some_and(|manager| !manager.is_empty())
}

/// Returns whether the object has the annotation that pauses its reconciliation.
pub fn is_paused(metadata: &ObjectMeta) -> bool {
    annotation(metadata, names::PAUSED).is_some()
}

/// Returns whether the control plane has fixed its cluster name. Until then it has no Secrets, workloads or data.
pub fn has_claimed_name(ncp: &NestedControlPlane) -> bool {
    annotation(&ncp.metadata, names::CLUSTER_NAME).is_some() && has_finalizer(&ncp.metadata, names::FINALIZER)
}

/// Returns the referenced component if the control plane owns it or may adopt it. `find` looks it up by name.
pub fn resolve_reference(
    ncp: &NestedControlPlane,
    kind: ComponentKind,
    find: impl FnOnce(&str) -> Option<Component>,
) -> Result<Component, Problem> {
    let field = kind.field();
    let Some(name) = ncp.spec.component_name(kind) else {
        return Err(Problem::new(Reason::RefMissing, format!("spec.{field} is not set; set its name to a {kind}")));
    };
    let Some(component) = find(name) else {
        return Err(Problem::new(
            Reason::RefNotFound,
            format!("spec.{field}: {kind} {name} does not exist; create it"),
        ));
    };
    match controller_of(&component.metadata) {
        Some(owner) if Some(&owner.uid) != ncp.metadata.uid.as_ref() => Err(Problem::new(
            Reason::ComponentAlreadyOwned,
            format!("spec.{field}: {kind} {name} belongs to {} {}; refer to another one", owner.kind, owner.name),
        )),
        _ => Ok(component),
    }
}

/// Checks that `ncp` may use `cluster_name`. `namesakes` are the control planes of its namespace with that name.
///
/// A control plane that has claimed the name keeps it. Otherwise the earliest one gets it.
pub fn check_cluster_name<'a>(
    ncp: &'a NestedControlPlane,
    cluster_name: &str,
    namesakes: impl Iterator<Item = &'a NestedControlPlane>,
) -> Result<(), Problem> {
    if !is_valid_cluster_name(cluster_name) {
        let message = format!(
            "the cluster name {cluster_name} must be a DNS label that begins with a letter and has at most \
             {MAX_CLUSTER_NAME_LENGTH} characters; recreate the Cluster with another name"
        );
        return Err(Problem::new(Reason::NameInvalid, message));
    }
    // Creation times have a resolution of one second, so the finalizer tells better which one came first.
    let rank = |ncp: &'a NestedControlPlane| {
        let metadata = &ncp.metadata;
        let is_new = !has_finalizer(metadata, names::FINALIZER);
        (!has_claimed_name(ncp), is_new, &metadata.creation_timestamp, &metadata.name)
    };
    let first = namesakes.filter(|other| other.metadata.name != ncp.metadata.name).min_by_key(|other| rank(other));
    match first.filter(|first| rank(first) < rank(ncp)) {
        Some(first) => Err(name_conflict(
            &format!("the cluster name {cluster_name}"),
            first.metadata.name.as_deref().unwrap_or_default(),
        )),
        None => Ok(()),
    }
}

/// Checks that no Secret belongs to another control plane.
pub fn check_secret_owners(plane: &ControlPlane, secrets: &Secrets) -> Result<(), Problem> {
    secrets.iter().try_for_each(|(kind, secret)| match owning_control_plane(&secret.metadata) {
        Some(owner) if owner.uid != plane.uid => {
            Err(name_conflict(&format!("Secret {}", plane.secret_name(*kind)), &owner.name))
        }
        _ => Ok(()),
    })
}

/// Adds the finalizer and records the runtime. With `fix_name`, it also records the cluster name.
pub fn claim(metadata: &mut ObjectMeta, plane: &ControlPlane, fix_name: bool) {
    add_finalizer(metadata);
    let annotations = metadata.annotations.get_or_insert_default();
    annotations.insert(names::RUNTIME.to_owned(), plane.runtime.to_string());
    if fix_name {
        annotations.insert(names::CLUSTER_NAME.to_owned(), plane.cluster_name.clone());
    }
}

/// Makes the control plane the controller of a component. Only in-tree components get the finalizer.
pub fn adopt(metadata: &mut ObjectMeta, plane: &ControlPlane, is_external: bool) {
    if !plane.owns(metadata) {
        if !plane.initialized
            && let Some(annotations) = &mut metadata.annotations
        {
            // These describe the workload of a previous owner, or were copied from another object.
            annotations.remove(names::APPLIED_SPEC);
            annotations.remove(names::REACHED_VERSION);
        }
        disown(metadata, plane);
        metadata.owner_references.get_or_insert_default().push(plane.owner_reference());
    }
    if !is_external && metadata.deletion_timestamp.is_none() {
        add_finalizer(metadata);
    }
}

/// Removes the owner reference to the control plane.
pub fn disown(metadata: &mut ObjectMeta, plane: &ControlPlane) {
    if let Some(owners) = &mut metadata.owner_references {
        owners.retain(|owner| owner.uid != plane.uid);
    }
}

/// Removes the finalizer from a control plane or component.
pub fn remove_finalizer(metadata: &mut ObjectMeta) {
    if let Some(finalizers) = &mut metadata.finalizers {
        finalizers.retain(|finalizer| finalizer != names::FINALIZER);
    }
}

fn add_finalizer(metadata: &mut ObjectMeta) {
    if !has_finalizer(metadata, names::FINALIZER) {
        metadata.finalizers.get_or_insert_default().push(names::FINALIZER.to_owned());
    }
}

fn name_conflict(what: &str, holder: &str) -> Problem {
    let message = format!("{what} belongs to another NestedControlPlane, {holder}; delete it or use another name");
    Problem::new(Reason::NameConflict, message)
}
