//! Lets the tenants of a shared Cluster own API groups (docs/adr/access.md#api-groups).
//!
//! # Flow
//! The scheduler records a claim on the Cluster, in the write that adds the tenant. The cleanup controller confirms it if
//! the cluster does not serve the group yet. The owner then gets further permissions within its ceilings, and an
//! exception from the name prefix policy.
//!
//! # Guarantees
//! - A Cluster has at most one claim on a group, because every change of its claims is a conditional write.
//! - A claim outlasts its tenant while the group has CRDs, unless they are labeled for another tenant.
//! - No tenant can delete a CRD of its group, or have it deleted, while others have objects of that kind.
//! - An owner's admission webhooks match only the objects that it can reach. They are removed before its claim ends.

mod claims;
mod crd_rule;
mod flow_control;
mod permission;
mod review;
mod standing;
mod webhook_review;
mod webhook_rule;

pub use claims::{CLAIMS, Claims};
pub use crd_rule::{CRD_GROUP, CRD_RESOURCE, DELETE_CRD, GroupOwners, TenantWrite, group_of_crd};
pub(crate) use crd_rule::{IS_OWN_NAME, policy_validations, policy_variables};
pub use flow_control::FLOW_CONTROL_LABEL;
pub(crate) use permission::permission;
pub use permission::{is_pattern, name_error};
pub use review::{ObservedCrd, crds_to_delete, deletion_refusal, review_claims};
pub(crate) use standing::{Holdings, claim_requested, condition, initial_claims, placement_obstacle};
pub use webhook_review::{WEBHOOKS_REMOVED, WebhookOwners, WebhookRemoval};
pub use webhook_rule::{WEBHOOK_RESOURCES, webhook_permissions};
pub(crate) use webhook_rule::{configures_webhooks, webhook_validations};

use allotment_api::reasons::ApiGroupReason;

/// The reason why a tenant cannot have an API group, and a message that names the fix.
pub(crate) type Obstacle = (ApiGroupReason, String);
