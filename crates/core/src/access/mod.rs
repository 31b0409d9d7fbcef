//! Authorizes AccessRequests and plans how access is granted, renewed and revoked.
//!
//! # Flow
//! [`decide_access`] returns one [`AccessPlan`]: the next action on the platform API or in the target cluster. The
//! caller performs it, observes the result and repeats until [`AccessPlan::Done`].
//!
//! With `accessBy: Provider`, the provider creates the identity and credentials. The platform signals its approval with
//! a label and a condition, then validates the provider's response.

mod authorize;
pub(crate) mod blocks;
mod crd_names;
mod decide;
mod default_ceiling;
mod delegated;
pub mod departures;
mod holders;
mod interception;
mod leftovers;
mod method;
mod names;
mod node_ports;
mod other_people;
mod personal;
mod plan;
pub mod prefix_policy;
mod prefix_table;
mod rbac_isolation;
pub mod redact;
pub mod released;
mod remote_objects;
mod renewal;
pub mod reserved_rules;
mod revocation;
mod role_refs;
pub mod root_shares;
mod secret_labels;
mod secret_reader;
mod shared_files;
mod sign_ins;
pub mod standby;
mod status;
mod suspension;

pub use authorize::exceeded_ceiling;
pub(crate) use authorize::{bound_cluster, withholding_full_access};
pub use decide::{decide_access, decide_unadmitted_access, fallback_secret_name};
pub(crate) use default_ceiling::default_ceiling;
pub use delegated::secret_rbac;
pub(crate) use interception::asks_for_webhooks;
pub use interception::is_access_object;
pub(crate) use leftovers::provider_leftovers;
pub use leftovers::{active_uids, owner_uids, prune_leftovers, removal_of_leftovers};
pub use method::is_accessed_by_provider;
pub use names::{NamesAllowed, enforced_prefixes, names_allowed};
pub use node_ports::DENY_NODE_PORTS;
pub use personal::{PersonalGrant, is_logical, personal_grant};
pub use plan::{
    AccessObserved, AccessPlan, Change, DriftCheck, LeftBehind, LeftoverObjects, ObservedSecret, PrefixScan,
    RemoteObservation, RemoteState, TargetCluster,
};
pub use rbac_isolation::ClusterScopedWrite;
pub use remote_objects::{OBJECT_PREFIX, uid_in_object_name};
pub use renewal::OPENMCP_USER;

/// The rules for the access of people.
pub mod people {
    pub use super::blocks::{describe_block, may_be_in_group};
    pub use super::holders::{OWN_TOKEN_SUFFIX, holder_of, is_for_earlier_cluster, namespaces_of};
    pub use super::other_people::OtherAccess;
    pub use super::secret_reader::secret_reader_rbac;
    pub use super::shared_files::is_named_as_share;
    pub(crate) use super::sign_ins::RECORDS_PER_TIMEOUT;
    pub use super::sign_ins::{Visitor, account_users, decide_sign_in, has_ended_for, has_signed_in, known_groups};
}
