//! Decisions for fleets. A fleet is the Clusters of one ProviderConfig that has a `spec.release`.
//!
//! A rollout's state is in annotations of the Clusters, so it survives a restart and a wiped status.

mod prefixes;
mod record;
mod rollout;
mod settings;
mod status;
mod view;

pub use prefixes::check_prefixes;
pub use record::{Revision, is_member, mark_new_cluster};
pub(crate) use record::{
    awaits_release, failed_before_use, has_failed_update, is_skipped, is_usable, lacks_payload, waiting_message,
};
pub use rollout::{Attempt, Desired, FleetObserved, FleetPlan, Member, Step, decide_fleet, decide_leave};
pub use settings::{Defaults, Settings, validate_release};
pub use status::FleetEvent;
pub use view::{ClusterView, FleetView, RolloutState, fleet_views};
