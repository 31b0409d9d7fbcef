//! Controllers for ClusterRequests and spare Clusters. They apply the plans of `allotment_core::requests`.

mod scheduler;
mod spares;

pub(crate) use scheduler::{Scheduler, SchedulingLock};
pub(crate) use spares::SparesController;
