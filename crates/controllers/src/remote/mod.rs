//! Operations on target clusters, shared by the access controller, the Cluster controllers and the providers.

pub(crate) mod authorizer;
pub(crate) mod departures;
pub(crate) mod flow_control;
pub(crate) mod owned_crds;
pub(crate) mod owned_webhooks;
mod policy_watch;
pub(crate) mod prefix_policy;
pub(crate) mod prefix_scan;
pub(crate) mod rbac;
pub(crate) mod released;
pub(crate) mod released_data;
pub(crate) mod saved_accounts;

#[cfg(test)]
pub(crate) use prefix_policy::PolicyError;
pub(crate) use prefix_policy::PrefixPolicies;
pub(crate) use prefix_policy::remove_prefix_policy;
pub(crate) use prefix_scan::{PrefixConflict, find_prefix_conflict};
