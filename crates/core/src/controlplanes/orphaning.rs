//! The deletion of a control plane with the policy `Orphan` (docs/adr/control-planes.md#orphan-deletion).

use allotment_api::controlplanes::{Component, ComponentKind, NestedControlPlane, names};
use allotment_machinery::metadata::FINALIZER_ORPHAN;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::ControlPlane;
use super::ownership::has_claimed_name;
use super::update::has_started;
use crate::metadata::{annotation, controller_of, has_finalizer};

/// Why a terminating control plane keeps running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Orphaning {
    /// The garbage collector is still removing owner references.
    Pending,
    /// These components, each with its kind, remain.
    Kept(Vec<String>),
}

/// Returns `None` unless a deletion must keep the control plane. `find` looks up a component by name.
pub fn decide_orphaning(
    ncp: &NestedControlPlane,
    find: impl Fn(ComponentKind, &str) -> Option<Component>,
) -> Option<Orphaning> {
    let uid = ncp.metadata.uid.as_deref().filter(|_| ncp.metadata.deletion_timestamp.is_some())?;
    if has_finalizer(&ncp.metadata, FINALIZER_ORPHAN) {
        return Some(Orphaning::Pending);
    }
    let is_recorded = annotation(&ncp.metadata, names::ORPHANED) == Some(uid);
    let kept = Vec::from_iter(ComponentKind::REFERENCED.into_iter().filter_map(|kind| {
        let component = find(kind, ncp.spec.component_name(kind)?)?;
        let is_owned = controller_of(&component.metadata).is_some_and(|owner| owner.uid == uid);
        (is_orphan(&component) || is_recorded && is_owned).then(|| format!("{kind} {}", component.name()))
    }));
    (has_claimed_name(ncp) && !kept.is_empty()).then_some(Orphaning::Kept(kept))
}

/// Returns whether a component has run, and has lost its owner.
pub fn is_orphan(component: &Component) -> bool {
    controller_of(&component.metadata).is_none() && has_started(component)
}

/// Restores the owner reference of an object that the control plane has created.
pub fn reclaim(metadata: &mut ObjectMeta, plane: &ControlPlane) {
    let creator = metadata.labels.as_ref().and_then(|labels| labels.get(names::CONTROL_PLANE_UID_LABEL));
    if creator == Some(&plane.uid) && controller_of(metadata).is_none() {
        metadata.owner_references.get_or_insert_default().push(plane.owner_reference());
    }
}
