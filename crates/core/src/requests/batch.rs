//! Schedules a batch of requests. Requests that join the same Cluster share one update of it, and dedicated
//! Clusters are created concurrently.
//!
//! # Guarantees
//! The placements are the same as if each request were scheduled and stored before the next. Requests are processed in
//! queue order: by priority, then by age.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;

use super::binding::Binding;
use super::forecast::{Destination, feasible_destination};
use super::index::{BatchQueue, PlannedCluster, RequestIndex};
use super::plan::Plan;
use super::queue::QueueOrder;
use super::request::{adopt, decide_placed, patch_tenants, prefix_for, tenant};
use crate::metadata::{annotation, has_finalizer};
use crate::write::{ObjectKey, Write};
use allotment_api::names;
use allotment_api::requests::{Cluster, ClusterRequest, Tenant};

/// Maximum number of dedicated Clusters that one batch creates. No grant is written until all of them exist.
const MAX_NEW_CLUSTERS: usize = 64;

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
    /// Adds requests to a Cluster's `spec.tenants`, or creates a dedicated Cluster with its tenant.
    TakeRoom {
        /// The requests, in scheduling order.
        requests: Vec<ObjectKey>,
        /// The conditional update or the creation of the Cluster.
        write: Write,
    },
    /// A write that cannot be batched, such as creating a shared Cluster. It is the only step of its batch, because
    /// later requests depend on its result.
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
/// The index is modified during the call and restored before it returns. See
/// [`decide_request`](super::decide_request) for `proposals`.
pub fn schedule_batch(
    index: &mut RequestIndex,
    requests: impl IntoIterator<Item = ObjectKey>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Vec<Step> {
    let requests = requests.into_iter().filter_map(|key| index.queue_order(&key)).collect();
    schedule(index, BatchQueue::new(requests, &mut std::iter::empty(), None), now, proposals)
}

/// Works like [`schedule_batch`], but also schedules the waiting requests that precede one of `requests` and are not
/// `excluded`. Call [`RequestIndex::take_dirty`] after each change, because it finds the waiting requests that may fit.
///
/// `queued` yields more requests, in order. The batch reads only as many as it takes.
pub fn schedule_with_waiting(
    index: &mut RequestIndex,
    requests: Vec<QueueOrder>,
    queued: &mut dyn Iterator<Item = QueueOrder>,
    excluded: &BTreeSet<ObjectKey>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Vec<Step> {
    schedule(index, BatchQueue::new(requests, queued, Some(excluded)), now, proposals)
}

/// Returns whether a request is unbound, and can join a Cluster or get a new one. It plans no write, so it is cheaper
/// than [`decide_request`](super::decide_request).
pub fn is_schedulable(index: &RequestIndex, key: &ObjectKey, now: Timestamp) -> bool {
    let destination = index.request(key).and_then(|request| unbound_destination(index, request, now));
    matches!(destination, Some(Destination::Existing { .. } | Destination::New { .. }))
}

fn schedule(
    index: &mut RequestIndex,
    mut queue: BatchQueue<'_>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Vec<Step> {
    let mut steps = Vec::new();
    // Per Cluster: the original tenant count and the requests that join. `None` is a request without a finalizer.
    let mut joined: BTreeMap<ObjectKey, (usize, Vec<Option<ObjectKey>>)> = BTreeMap::new();
    let mut created = Vec::new();
    while let Some(request) = queue.pop(index) {
        let is_placed = match classify(index, &request, now, proposals) {
            Batchability::Batched(placement) => {
                let finalizer_present = placement.add_finalizer.is_none();
                steps.extend(placement.add_finalizer.map(|write| Step::TakeOver { request: request.clone(), write }));
                let old_count = index.assume(&placement.cluster, placement.tenant);
                let (_, joins) = joined.entry(placement.cluster).or_insert_with(|| (old_count, Vec::new()));
                joins.push(finalizer_present.then_some(request));
                true
            }
            Batchability::Dedicated(..) if created.len() == MAX_NEW_CLUSTERS => break,
            Batchability::Dedicated(destination, cluster) => {
                steps.push(match decide_placed(index, &request, *destination, now, proposals) {
                    Plan::RecordClusterName(write) => Step::TakeOver { request, write },
                    Plan::CreateCluster { write, .. } => Step::TakeRoom { requests: vec![request], write },
                    _ => continue,
                });
                index.count_planned(&cluster, true);
                created.push(cluster);
                true
            }
            Batchability::Individual(destination) => {
                let plan = decide_placed(index, &request, *destination, now, proposals);
                if plan.is_scheduling() {
                    if steps.is_empty() && joined.is_empty() {
                        steps.extend(plan.write().map(|write| Step::Alone { request, write: write.clone() }));
                    }
                    break;
                }
                false
            }
            Batchability::NotSchedulable => false,
        };
        queue.record(index, is_placed);
    }
    for cluster in &created {
        index.count_planned(cluster, false);
    }
    for (key, (old_count, joins)) in joined {
        let Some(cluster) = index.cluster(&key) else { continue };
        let (old, new) = cluster.spec.tenants.split_at(old_count);
        let added = new.iter().zip(&joins).filter(|(_, joins)| joins.is_some()).map(|(tenant, _)| tenant);
        let tenants: Vec<&Tenant> = old.iter().chain(added).collect();
        if tenants.len() > old_count {
            let write = patch_tenants(&cluster.metadata, &tenants, None);
            steps.push(Step::TakeRoom { requests: joins.into_iter().flatten().collect(), write });
        }
        index.forget_assumed(&key, old_count);
    }
    steps
}

/// Whether a request can be scheduled as part of a batch.
enum Batchability {
    /// The request joins a Cluster that already has tenants.
    Batched(Box<SharedPlacement>),
    /// The request gets a new Cluster that no later request can join.
    Dedicated(Box<Destination>, PlannedCluster),
    /// The request is handled individually. The destination is kept because it is expensive to compute.
    Individual(Box<Destination>),
    /// The request is bound, blocked, refused, terminating or missing.
    NotSchedulable,
}

/// Computes a request's destination and whether it can be batched.
fn classify(
    index: &RequestIndex,
    key: &ObjectKey,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Batchability {
    let Some(request) = index.requests.get(key) else { return Batchability::NotSchedulable };
    let Some(uid) = request.metadata.uid.as_deref() else { return Batchability::NotSchedulable };
    let Some(destination) = unbound_destination(index, request, now) else { return Batchability::NotSchedulable };
    let joins = match &destination {
        Destination::Existing { cluster, requirements } => index
            .clusters
            .get(cluster)
            .filter(|chosen| !requirements.dedicated && is_shared_already(chosen))
            // The write also claims the API groups, on which later requests depend.
            .filter(|_| request.spec.api_groups.is_empty())
            .and_then(|chosen| {
                prefix_for(requirements, request, index.profile_of(chosen), &chosen.spec.tenants, proposals)
            })
            .map(|prefix| (cluster.clone(), prefix)),
        Destination::New { provider, profile, requirements, .. } if requirements.dedicated => {
            let cluster = PlannedCluster {
                key: ObjectKey::cluster_wide(uid),
                purposes: request.spec.purposes.clone(),
                profile: (provider.clone(), profile.clone()),
            };
            return Batchability::Dedicated(Box::new(destination), cluster);
        }
        Destination::New { .. } => None,
        Destination::Refused(_) | Destination::NoNamespace { .. } => return Batchability::NotSchedulable,
    };
    let Some((cluster, prefix)) = joins else { return Batchability::Individual(Box::new(destination)) };
    let finalizer_present = has_finalizer(&request.metadata, names::REQUEST_FINALIZER);
    let add_finalizer = (!finalizer_present).then(|| adopt(request, &cluster));
    Batchability::Batched(Box::new(SharedPlacement { cluster, tenant: tenant(key, uid, prefix), add_finalizer }))
}

/// Returns where a request would go, unless it is bound, blocked, refused or terminating.
fn unbound_destination(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Option<Destination> {
    let is_unbound =
        request.metadata.deletion_timestamp.is_none() && matches!(Binding::of(index, request, now), Binding::None);
    if !is_unbound {
        return None;
    }
    // A batch holds the cache's write lock, and can pass thousands of refused requests. It must not explain them.
    feasible_destination(index, request, now)
}

/// Returns whether adding a tenant changes only the Cluster's `spec.tenants`.
fn is_shared_already(cluster: &Cluster) -> bool {
    let has_annotation = |name| annotation(&cluster.metadata, name).is_some();
    !cluster.spec.tenants.is_empty() && !has_annotation(names::IDLE_SINCE) && !has_annotation(names::SPARE)
}
