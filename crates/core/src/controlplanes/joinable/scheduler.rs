//! Decides which NestedScheduler a control plane runs, and when it needs a default one.

use std::sync::Arc;

use allotment_api::controlplanes::ComponentSpec;
use allotment_api::nodes::{NestedScheduler, NestedSchedulerSpec};

use crate::controlplanes::ControlPlane;
use crate::controlplanes::ownership::adopt;
use crate::metadata::{annotation, controller_of};

/// The annotation of a scheduler that the controller created.
const DEFAULT_SCHEDULER: &str = "controlplane.allotment.dev/default-scheduler";

/// A write to the default scheduler.
#[derive(Debug, PartialEq)]
pub enum SchedulerStep {
    Create(NestedScheduler),
    Delete(NestedScheduler),
}

/// Returns the scheduler that the control plane owns, or else the oldest one that it may adopt.
///
/// `named` are the schedulers that name the control plane.
pub fn select_scheduler<'a>(plane: &ControlPlane, named: &'a [Arc<NestedScheduler>]) -> Option<&'a NestedScheduler> {
    usable(plane, named).min_by_key(|&NestedScheduler { metadata, .. }| {
        (!plane.owns(metadata), &metadata.creation_timestamp, &metadata.name)
    })
}

/// Creates a scheduler for nodes. Unless a user has edited it, it goes with the nodes, and gives way to a user's own.
pub fn decide_scheduler(
    plane: &ControlPlane,
    named: &[Arc<NestedScheduler>],
    has_nodes: bool,
    is_name_taken: bool,
) -> Option<SchedulerStep> {
    let Some(current) = select_scheduler(plane, named) else {
        return has_nodes.then(|| SchedulerStep::Create(default_scheduler(plane, is_name_taken)));
    };
    let is_default = annotation(&current.metadata, DEFAULT_SCHEDULER).is_some()
        && current.spec.component == ComponentSpec::default();
    (is_default && (!has_nodes || usable(plane, named).count() > 1)).then(|| SchedulerStep::Delete(current.clone()))
}

fn usable<'a>(plane: &ControlPlane, named: &'a [Arc<NestedScheduler>]) -> impl Iterator<Item = &'a NestedScheduler> {
    named.iter().map(Arc::as_ref).filter(|it| controller_of(&it.metadata).is_none_or(|owner| owner.uid == plane.uid))
}

fn default_scheduler(plane: &ControlPlane, is_name_taken: bool) -> NestedScheduler {
    let name = if is_name_taken { format!("{}-{}", plane.name, plane.uid) } else { plane.name.clone() };
    let mut scheduler = NestedScheduler::new(&name, NestedSchedulerSpec::default());
    scheduler.spec.control_plane.clone_from(&plane.name);
    scheduler.metadata.namespace = Some(plane.namespace.clone());
    scheduler.metadata.annotations = Some([(DEFAULT_SCHEDULER.to_owned(), "true".to_owned())].into());
    adopt(&mut scheduler.metadata, plane, false);
    scheduler
}
