//! Operations on target clusters, shared by the access controller, the Cluster controllers and the providers.

mod policy_watch;
pub(crate) mod prefix_policy;
pub(crate) mod prefix_scan;
pub(crate) mod rbac;

#[cfg(test)]
pub(crate) use prefix_policy::GuardError;
pub(crate) use prefix_policy::Guards;
pub use prefix_policy::take_out;
pub(crate) use prefix_scan::{Bearer, bearer};
