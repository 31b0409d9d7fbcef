//! Runs the Pods of virtual clusters on a host cluster.
//!
//! Every replica has one [`VirtualClusters`], which admits objects and relays streams. The leader also has a
//! [`VirtualProvider`], which checks the hosts and runs one syncer for each. `policy` and `translate` are pure.
//!

mod admission;
mod api;
mod at_stake;
mod budget;
mod cache;
mod connections;
mod host;
mod host_namespace;
mod lifecycle;
mod metrics;
mod names;
mod policy;
mod provider;
mod pull_secrets;
mod quotas;
mod relay;
mod replica;
mod settings;
mod snapshot_data;
mod snapshot_drains;
mod snapshot_files;
mod snapshots;
#[cfg(test)]
mod strict;
mod sync;
mod translate;
mod usage;
mod views;
mod visits;
mod volumes;

pub use allotment_volumes::Contents;
pub use at_stake::{StoppedPod, claims_with_data, find_running_work, pods_losing_mounts, pods_stopped_by};
pub use host::PodListeners;
pub use provider::{ProviderOptions, VirtualProvider};
pub use replica::{Directory, VirtualClusters, is_virtual};
pub use settings::validate_config;
pub use snapshot_files::{FileClaims, FileData, FileVolumes};
pub use translate::reset::copy_rule;
pub use visits::VisitService;
