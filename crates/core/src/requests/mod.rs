//! Scheduling of ClusterRequests and the lifecycle of Clusters.
//!
//! # Flow
//! The caller feeds watch events into a [`RequestIndex`], which tracks the objects that need reconciling.
//! [`decide_request`] returns the next write for a ClusterRequest as a [`Plan`]. The caller applies it, feeds the
//! result back and repeats until [`Plan::Done`]. [`decide_cluster`] and [`decide_purpose`] work the same way for
//! Clusters and for a Purpose's spares. [`schedule_batch`] schedules several requests at once.
//!
//! # Guarantees
//! Decisions depend only on stored state, so a crash between any two writes is safe. One conditional update of the
//! Cluster reserves capacity, and creating the Grant commits the binding. Concurrent schedulers therefore never exceed
//! a Cluster's capacity or bind a request twice.

mod aggregate;
mod batch;
mod binding;
mod cluster;
mod copies;
mod displacement;
mod expressions;
mod filling;
mod findings;
mod forecast;
mod grace;
mod index;
mod limits;
mod local_nodes;
mod moves;
mod new_cluster;
mod plan;
mod prefixes;
mod progress;
mod queue;
mod released;
mod request;
mod requested_moves;
mod retention;
mod select;
mod snapshot_data;
mod spares;
mod status;
mod survival;
mod undelete;
mod upgrades;
mod versions;
mod virtual_clusters;
mod what_if;

pub use crate::selectors::selects;
pub use aggregate::{Aggregated, Contradiction, TraitRequirement, aggregate};
pub use batch::{Step, is_schedulable, schedule_batch, schedule_with_waiting};
pub use binding::is_blocked_by_grant;
pub(crate) use cluster::mark_prefix_verified;
pub use cluster::{
    PLATFORM_CONDITIONS, STORES_LANDSCAPE, decide_cluster, end_quarantine, first_cluster_status, quarantined,
};
pub(crate) use copies::supports_snapshots;
pub use copies::{copied_snapshot, named_snapshot};
pub use expressions::{Constancy, Equivalences, Expression};
pub use filling::{FILLING, Filling};
pub use findings::Findings;
pub use forecast::{Forecast, forecast, forecast_with_all_findings};
pub use grace::{DeletedCluster, VOLUME_GRACE, awaits_volume_report, end_of_grace, has_long_grace, may_have_volumes};
pub(crate) use index::live_tenants;
pub use index::{
    DirtyKeys, MAX_TENANT_RECORDS, Object, ObjectKind, RequestIndex, TeamEntry, is_closed_to_others, is_provisioned,
    same_for_provider,
};
pub use limits::NamespaceUsage;
pub(crate) use local_nodes::may_use_local_nodes;
pub use local_nodes::{LOCAL_NODES_DENIAL, has_local_nodes, record_local_nodes, requested_nodes};
pub use plan::{ClusterPlan, ConfirmAbsent, Plan, PurposePlan};
pub use prefixes::{is_canonical, is_well_formed, nearest_prefix, owns};
pub use queue::{QueueOrder, Rank};
pub use released::{DELETE_RELEASED, SKIP_IDLE_GRACE, asks_to_delete_released, waives_idle_grace};
pub use request::{decide_request, first_grant_status, tenant_of};
pub use requested_moves::MoveOptions;
pub use retention::{RETENTION, Takeover, describe_retention};
pub use select::{ImportTarget, Importer};
pub use select::{Placement, Refusal, counts_against};
pub use spares::decide_purpose;
pub use spares::is_spare;
pub use survival::is_retained;
pub use undelete::{FormerRequest, can_be_undeleted};
pub use upgrades::UpgradeError;
pub use versions::{ChosenVersion, SupportedVersions, Version};
pub use virtual_clusters::{OPENED_HOST_PORTS, PLATFORM_PURPOSE, UNISOLATED_HOST, has_trait};
pub use what_if::{WhatIf, WhatIfError, WhatIfOutcome, WhatIfWriteError};

pub(crate) use cluster::list_names;
pub(crate) use new_cluster::ceilings;
pub(crate) use request::to_value;

use allotment_machinery::env::Entropy;

/// Returns an endless sequence of random strings for [`decide_request`].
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
