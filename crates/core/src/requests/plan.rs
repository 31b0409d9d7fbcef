//! The planned writes for ClusterRequests, Purposes and Clusters.

use allotment_api::requests::{Cluster, ClusterRequestGrant};
use k8s_openapi::jiff::Timestamp;

use crate::write::{ObjectKey, Write};

/// The next write for one ClusterRequest.
#[derive(Clone, Debug, PartialEq)]
pub enum Plan {
    /// No write is needed.
    Done {
        /// When to requeue. `None` waits for a change.
        again: Option<Timestamp>,
    },
    /// Add the platform's finalizer before the request is bound.
    AddFinalizer(Write),
    /// Record the name of the Cluster that is about to be created for the request.
    RecordClusterName(Write),
    /// Create the Cluster, with the request as its tenant.
    CreateCluster {
        /// The write.
        write: Write,
        /// The Cluster that the write creates.
        cluster: Box<Cluster>,
    },
    /// Add the request to a Cluster's `spec.tenants`, which reserves capacity and a prefix atomically.
    TakeRoom {
        /// The Cluster.
        cluster: ObjectKey,
        /// The conditional update of the Cluster.
        write: Write,
    },
    /// Bind the request to the Cluster that lists it in `spec.tenants`.
    CreateGrant {
        /// The write.
        write: Write,
        /// The Grant that the write creates.
        grant: Box<ClusterRequestGrant>,
    },
    /// Record the bound Cluster on the request. This is the only proof of the binding that outlives the Cluster.
    /// A missing default lifetime, and an upgrade of the Cluster, are recorded in the same way.
    RecordBinding(Write),
    /// Delete the Grant of a terminating request.
    DeleteGrant(Write),
    /// Release the reserved capacity, because the Grant was deleted or refers to another Cluster.
    ReleaseRoom {
        /// The Cluster.
        cluster: ObjectKey,
        /// The conditional update of the Cluster.
        write: Write,
    },
    /// Remove the finalizer from a terminating request.
    RemoveFinalizer(Write),
    /// Update the Grant's status.
    WriteGrantStatus(Write),
    /// Update the request's status.
    WriteStatus(Write),
}

impl Plan {
    /// Returns whether the write selects or creates a Cluster, or prepares to. Each such decision must see the result
    /// of the previous one.
    pub fn is_scheduling(&self) -> bool {
        match self {
            Plan::AddFinalizer(_) | Plan::RecordClusterName(_) | Plan::CreateCluster { .. } | Plan::TakeRoom { .. } => {
                true
            }
            Plan::Done { .. }
            | Plan::CreateGrant { .. }
            | Plan::RecordBinding(_)
            | Plan::DeleteGrant(_)
            | Plan::ReleaseRoom { .. }
            | Plan::RemoveFinalizer(_)
            | Plan::WriteGrantStatus(_)
            | Plan::WriteStatus(_) => false,
        }
    }

    /// Returns the planned write, if any.
    pub fn write(&self) -> Option<&Write> {
        match self {
            Plan::Done { .. } => None,
            Plan::AddFinalizer(write)
            | Plan::RecordClusterName(write)
            | Plan::CreateCluster { write, .. }
            | Plan::TakeRoom { write, .. }
            | Plan::CreateGrant { write, .. }
            | Plan::RecordBinding(write)
            | Plan::DeleteGrant(write)
            | Plan::ReleaseRoom { write, .. }
            | Plan::RemoveFinalizer(write)
            | Plan::WriteGrantStatus(write)
            | Plan::WriteStatus(write) => Some(write),
        }
    }
}

/// A ClusterRequest whose absence must be confirmed with an uncached read before a write is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfirmAbsent {
    /// Namespace and name of the ClusterRequest.
    pub request: ObjectKey,
    /// The request's UID. A request with the same name and another UID counts as absent.
    pub uid: String,
}

/// The next write for a Purpose's spares or status.
#[derive(Clone, Debug, PartialEq)]
pub enum PurposePlan {
    /// No write is needed.
    Done {
        /// When to requeue. `None` waits for a change.
        again: Option<Timestamp>,
    },
    /// Record the name of the spare Cluster that is about to be created.
    RecordSpareName(Write),
    /// Create a spare Cluster.
    CreateSpare(Write),
    /// Update the Purpose's status.
    WriteStatus(Write),
}

impl PurposePlan {
    /// Returns the planned write, if any.
    pub fn write(&self) -> Option<&Write> {
        match self {
            PurposePlan::Done { .. } => None,
            PurposePlan::RecordSpareName(write) | PurposePlan::CreateSpare(write) | PurposePlan::WriteStatus(write) => {
                Some(write)
            }
        }
    }
}

/// The next write for one Cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterPlan {
    /// No write is needed.
    Done {
        /// When to requeue. `None` waits for a change.
        again: Option<Timestamp>,
    },
    /// Add the platform's finalizer.
    AddFinalizer(Write),
    /// Copy `deletionPolicy`, `idleGrace` and `ceilings` from the Purposes.
    FollowPurposes(Write),
    /// Release the capacity of a deleted request.
    ReleaseOrphan {
        /// The check to perform before the write.
        confirm: ConfirmAbsent,
        /// The conditional update of the Cluster.
        write: Write,
    },
    /// Record when the Cluster became idle.
    MarkIdle(Write),
    /// Clear the idle and draining annotations.
    MarkUsed(Write),
    /// Stop accepting requests. The write is conditional, so it cannot race with a new tenant.
    MarkDraining(Write),
    /// Delete the idle Cluster, or a spare that gives way to a request.
    Delete(Write),
    /// Mark a tenant's request as having lost the Cluster, before a forced deletion completes.
    NoteLost(Write),
    /// Remove finalizers from a terminating Cluster that is unused or force-deleted.
    RemoveFinalizer {
        /// The write.
        write: Write,
        /// An Event message to emit first. It lists the affected dependents and the resources that may remain.
        told: Option<String>,
    },
    /// Update the Cluster's status.
    WriteStatus(Write),
}

impl ClusterPlan {
    /// Returns the planned write, if any.
    pub fn write(&self) -> Option<&Write> {
        match self {
            ClusterPlan::Done { .. } => None,
            ClusterPlan::AddFinalizer(write)
            | ClusterPlan::FollowPurposes(write)
            | ClusterPlan::ReleaseOrphan { write, .. }
            | ClusterPlan::MarkIdle(write)
            | ClusterPlan::MarkUsed(write)
            | ClusterPlan::MarkDraining(write)
            | ClusterPlan::NoteLost(write)
            | ClusterPlan::Delete(write)
            | ClusterPlan::RemoveFinalizer { write, .. }
            | ClusterPlan::WriteStatus(write) => Some(write),
        }
    }
}
