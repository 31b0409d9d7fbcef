//! Schedules a batch of requests. Requests that join the same Cluster share one update of it.
//!
//! # Guarantees
//! The placements are the same as if each request were scheduled and stored before the next. Requests are processed in
//! queue order: by priority, then by age.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use super::binding::Binding;
use super::forecast::{Destination, destination};
use super::queue::QueueOrder;
use super::request::{adopt, decide_placed, decide_request, patch_tenants, prefix_for, tenant};
use super::snapshot::Snapshot;
use crate::metadata::{annotation, has_finalizer};
use crate::write::{ObjectKey, Write};
use allotment_api::names;
use allotment_api::requests::{Cluster, Tenant};

/// A write for one or more requests. The steps of one batch can be applied concurrently.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Adds the platform's finalizer to a request before it is bound.
    TakeOver {
        /// The request.
        request: ObjectKey,
        /// The write.
        write: Write,
    },
    /// Adds requests to a Cluster's `spec.tenants`.
    TakeRoom {
        /// The requests, in scheduling order.
        requests: Vec<ObjectKey>,
        /// The conditional update of the Cluster.
        write: Write,
    },
    /// A write that cannot be batched, such as creating a Cluster. It is the only step of its batch, because later
    /// requests depend on its result.
    Alone {
        /// The request.
        request: ObjectKey,
        /// The write.
        write: Write,
    },
}

impl Step {
    /// Returns the write to apply.
    pub fn write(&self) -> &Write {
        match self {
            Step::TakeOver { write, .. } | Step::TakeRoom { write, .. } | Step::Alone { write, .. } => write,
        }
    }

    /// Returns the requests that the write is for.
    pub fn requests(&self) -> &[ObjectKey] {
        match self {
            Step::TakeRoom { requests, .. } => requests,
            Step::TakeOver { request, .. } | Step::Alone { request, .. } => std::slice::from_ref(request),
        }
    }
}

/// A request's placement on a Cluster that already has tenants.
struct SharedPlacement {
    cluster: ObjectKey,
    tenant: Tenant,
    /// The write that adds the request's finalizer, if it is missing. It must precede the placement.
    add_finalizer: Option<Write>,
}

/// Returns the next scheduling writes for these requests. The result is empty if none needs scheduling.
///
/// The snapshot is modified during the call and restored before it returns. See [`decide_request`] for `proposals`.
pub fn schedule_batch(
    snapshot: &mut Snapshot,
    requests: impl IntoIterator<Item = ObjectKey>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Vec<Step> {
    let mut queue: Vec<ObjectKey> = requests.into_iter().collect();
    queue.sort_by_cached_key(|key| snapshot.request(key).map(QueueOrder::of));
    let mut steps = Vec::new();
    // Per Cluster: the original tenant count and the requests that join. `None` is a request without a finalizer.
    let mut joined: BTreeMap<ObjectKey, (usize, Vec<Option<ObjectKey>>)> = BTreeMap::new();
    for request in queue {
        let batchability = classify(snapshot, &request, now, proposals);
        if let Batchability::Batched(placement) = batchability {
            let finalizer_present = placement.add_finalizer.is_none();
            steps.extend(placement.add_finalizer.map(|write| Step::TakeOver { request: request.clone(), write }));
            let old_count = snapshot.assume(&placement.cluster, placement.tenant);
            let (_, joins) = joined.entry(placement.cluster).or_insert_with(|| (old_count, Vec::new()));
            joins.push(finalizer_present.then_some(request));
            continue;
        }
        let plan = match batchability {
            Batchability::Individual(destination) => decide_placed(snapshot, &request, *destination, now, proposals),
            Batchability::Batched(_) | Batchability::NotSchedulable => {
                decide_request(snapshot, &request, now, proposals)
            }
        };
        if !plan.is_scheduling() {
            continue;
        }
        if steps.is_empty() && joined.is_empty() {
            steps.extend(plan.write().map(|write| Step::Alone { request, write: write.clone() }));
        }
        break;
    }
    for (key, (old_count, joins)) in joined {
        let Some(cluster) = snapshot.cluster(&key) else { continue };
        let (old, new) = cluster.spec.tenants.split_at(old_count);
        let added = new.iter().zip(&joins).filter(|(_, joins)| joins.is_some()).map(|(tenant, _)| tenant);
        let tenants: Vec<&Tenant> = old.iter().chain(added).collect();
        if tenants.len() > old_count {
            let write = patch_tenants(&cluster.metadata, &tenants, None);
            steps.push(Step::TakeRoom { requests: joins.into_iter().flatten().collect(), write });
        }
        snapshot.forget_assumed(&key, old_count);
    }
    steps
}

/// Whether a request can be scheduled as part of a batch.
enum Batchability {
    /// The request joins a Cluster that already has tenants.
    Batched(Box<SharedPlacement>),
    /// The request is handled individually. The destination is kept because it is expensive to compute.
    Individual(Box<Destination>),
    /// The request is bound, blocked, terminating or missing.
    NotSchedulable,
}

/// Computes a request's destination and whether it can be batched.
fn classify(
    snapshot: &Snapshot,
    key: &ObjectKey,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Batchability {
    let Some(request) = snapshot.requests.get(key) else { return Batchability::NotSchedulable };
    let Some(uid) = request.metadata.uid.as_deref() else { return Batchability::NotSchedulable };
    let is_unbound =
        request.metadata.deletion_timestamp.is_none() && matches!(Binding::of(snapshot, request, now), Binding::None);
    if !is_unbound {
        return Batchability::NotSchedulable;
    }
    let destination = destination(snapshot, request, now);
    let joins = match &destination {
        Destination::Existing { cluster, requirements } => snapshot
            .clusters
            .get(cluster)
            .filter(|chosen| !requirements.dedicated && is_shared_already(chosen))
            .and_then(|chosen| prefix_for(requirements, request, &chosen.spec.tenants, proposals))
            .map(|prefix| (cluster.clone(), prefix)),
        Destination::New { .. } | Destination::Refused(_) | Destination::NoNamespace { .. } => None,
    };
    let Some((cluster, prefix)) = joins else { return Batchability::Individual(Box::new(destination)) };
    let finalizer_present = has_finalizer(&request.metadata, names::REQUEST_FINALIZER);
    let add_finalizer = (!finalizer_present).then(|| adopt(request, &cluster));
    Batchability::Batched(Box::new(SharedPlacement { cluster, tenant: tenant(key, uid, prefix), add_finalizer }))
}

/// Returns whether adding a tenant changes only the Cluster's `spec.tenants`.
fn is_shared_already(cluster: &Cluster) -> bool {
    let has_annotation = |name| annotation(&cluster.metadata, name).is_some();
    !cluster.spec.tenants.is_empty() && !has_annotation(names::IDLE_SINCE) && !has_annotation(names::SPARE)
}
