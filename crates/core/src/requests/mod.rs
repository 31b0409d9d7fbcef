//! Which Cluster a ClusterRequest gets, and what becomes of Clusters.
//!
//! # Flow
//! [`Snapshot`] is fed every object seen (`apply`, `delete`, `reset`) and says what is due. Per
//! ClusterRequest, [`decide_request`] gives one [`Plan`]: the next write. Once it is applied and its
//! result fed back, the next call gives the write after it, until [`Plan::Done`]; [`choose_together`] gives the writes
//! that choose Clusters for several requests at once. [`decide_cluster`] does the same per Cluster, [`decide_purpose`] per Purpose, for its spare Clusters.
//!
//! # Guarantees
//! A crash between any two writes heals: each decision rests on what is stored only. Room is taken by
//! one compare-and-swap of the Cluster, a request's one Cluster is settled by creating its Grant, so
//! any number of schedulers never exceed room and never bind a request twice.

mod aggregate;
mod batch;
mod binding;
mod cluster;
mod expressions;
mod findings;
mod forecast;
mod namespaces;
mod new_cluster;
mod plan;
mod prefixes;
mod queue;
mod request;
mod select;
mod snapshot;
mod spares;
mod status;
mod versions;
mod what_if;

pub use aggregate::{Aggregated, Contradiction, Demand, aggregate};
pub use batch::{Step, choose_together};
pub(crate) use cluster::note_seen;
pub use cluster::{decide_cluster, end_quarantine, quarantined};
pub use expressions::{Constancy, Equivalences, Expression, written};
pub use findings::{Findings, MAX_FINDINGS};
pub use forecast::{Forecast, forecast};
pub use namespaces::selects;
pub use plan::{ClusterPlan, ConfirmAbsent, Plan, PurposePlan};
pub use prefixes::{is_canonical, is_well_formed, owns};
pub use queue::{QueueOrder, Rank};
pub use request::{decide_request, tenant_of};
pub use select::{Placement, Refusal, counts_against};
pub use snapshot::{
    DEFAULT_PROVISIONING_DEADLINE_SECS, Due, MAX_TENANT_RECORDS, Object, ObjectKind, Snapshot, is_provisioned,
    live_tenants, same_for_provider,
};
pub use spares::decide_purpose;
pub use versions::{Chosen, Offer, Version};
pub use what_if::{Fate, NotCarriedOut, Trial, Unending};

pub(crate) use cluster::named;
pub(crate) use new_cluster::ceilings;
pub(crate) use request::to_value;

#[doc(hidden)]
pub use crate::conditions::{Said, find as find_condition};
#[doc(hidden)]
pub use crate::metadata::is_forced;

use allotment_machinery::seams::Entropy;

/// Random texts for [`decide_request`], without end.
pub fn proposals(entropy: &dyn Entropy) -> impl Iterator<Item = String> {
    std::iter::repeat_with(|| {
        let text = entropy.suffix(10);
        let digits = "2456789";
        let first = text.chars().next().map_or('b', |first| match digits.find(first) {
            Some(index) => char::from(b"bcdfghj"[index]),
            None => first,
        });
        std::iter::once(first).chain(text.chars().skip(1)).collect()
    })
}
