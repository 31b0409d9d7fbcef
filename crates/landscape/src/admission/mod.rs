//! Connects the pure rules of `allotment-admission` to an API server.
//!
//! Each area has one plugin, which performs the lookups and takes the locks that its rules require. The embedded API
//! server and the webhooks run the same [`Chain`] of plugins.

pub(crate) mod access_audit;
mod block_preview;
pub(crate) mod blocked_writes;
mod bundled_roles;
pub(crate) mod bypass_audit;
pub(crate) mod catalog;
mod catalog_claim;
mod chain;
pub(crate) mod claims;
mod cluster_status;
mod context;
pub(crate) mod controlplanes;
mod deletions;
mod dependents;
pub(crate) mod direct_clusters;
pub(crate) mod event_rate;
mod freeze;
pub(crate) mod gardener;
mod group_roles;
pub(crate) mod hosts;
pub(crate) mod in_flight;
pub(crate) mod lifetimes;
pub(crate) mod local_nodes;
mod locks;
pub(crate) mod lookup;
pub(crate) mod moves;
pub(crate) mod nodes;
pub(crate) mod offers;
pub(crate) mod own_clusters;
pub(crate) mod owner_hosts;
pub(crate) mod placement;
mod pod_deletions;
pub(crate) mod releases;
pub(crate) mod request_defaults;
pub(crate) mod request_limits;
pub(crate) mod requests;
mod restored_metadata;
mod root_shares;
mod runtime_warnings;
pub(crate) mod secret_formats;
pub(crate) mod shoot_certificates;
pub(crate) mod signatures;
pub(crate) mod signer;
pub(crate) mod sleep;
pub(crate) mod snapshots;
pub(crate) mod suspended_writes;
pub(crate) mod team_creation;
pub(crate) mod team_requests;
pub(crate) mod tenancy;
pub(crate) mod undeletes;
pub(crate) mod upgrades;
pub(crate) mod user_blocks;
pub(crate) mod withdrawals;

pub(crate) use bundled_roles::{BundledRoles, INSTALLED_BY};
pub(crate) use chain::Chain;
pub(crate) use context::Context;
pub(crate) use deletions::Deletions;
pub(crate) use dependents::DependentsAdmission;
pub(crate) use freeze::Freeze;
pub(crate) use locks::KeyedLocks;
pub(crate) use restored_metadata::RestoredMetadata;

/// The user name of the platform's controllers in embedded mode.
pub const CONTROLLERS: &str = "system:allotment:controllers";
