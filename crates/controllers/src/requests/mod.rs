//! The cache of the requests area, and the controllers for ClusterRequests and spare Clusters. They apply the plans of
//! `allotment_core::requests`.

pub(crate) mod cache;
pub(crate) mod hosts;
mod lifetimes;
pub(crate) mod metrics;
mod outages;
mod scheduler;
mod setup;
pub(crate) mod snapshot_volumes;
mod snapshots;
mod spares;

pub(crate) use setup::register;
