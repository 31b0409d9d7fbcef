//! Who gets which access to a Cluster, what lies in the Cluster for it, and when it ends.
//!
//! # Flow
//! Per AccessRequest, [`decide_access`] gives one [`AccessPlan`]: the next thing to do, on the
//! platform's API or in the Cluster. Once it is done, what is observed then gives the next, until
//! [`AccessPlan::Done`].
//!
//! Where the profile says so, the provider makes everything (`accessBy: Provider`): the platform decides and says so
//! in a label and a condition, and derives the answer from what the provider says and what can be seen of it.

mod authorize;
mod decide;
mod delegated;
mod leftovers;
mod method;
mod names;
mod plan;
pub mod prefix_policy;
mod prefix_table;
mod rbac_isolation;
pub mod redact;
mod remote_objects;
mod status;

pub use decide::{decide_access, other_secret_name};
pub use delegated::secret_rights;
pub(crate) use leftovers::standing_by_provider;
pub use leftovers::{labelled, living, removal_of_leftovers, strike_leftovers};
pub use method::is_accessed_by_provider;
pub use names::{NamesAllowed, kept_prefixes, names_allowed};
pub use plan::{
    AccessObserved, AccessPlan, Change, Inside, InsideState, Left, LeftBehind, Looked, PrefixSeen, SecretFacts,
    TargetCluster,
};
pub use rbac_isolation::Writing;

#[doc(hidden)]
pub use {prefix_policy as guard, redact as why};
