//! Holds back the grants of a restored platform until its access is confirmed
//! (docs/adr/backups-and-snapshots.md#restored-access).
//!
//! The backup may have requests that were revoked later. Their identities are gone from the clusters outside the backup,
//! and a reconcile would create them again. Revocations go on, so that an administrator can strike those requests.

use allotment_api::reasons::AccessReason;
use allotment_api::requests::AccessRequest;

use super::authorize::Refused;
use super::decide::{is_granted, report};
use super::plan::{AccessObserved, AccessPlan};
use super::status::{self, Outcome};
use crate::instance::ACCESS_SUSPENDED;
use crate::requests::RequestIndex;

const ADMINISTRATORS: &str = "system:masters";

impl RequestIndex {
    /// Sets whether access is suspended. When that ends, the caller must check the cluster of each AccessRequest again.
    pub fn set_access_suspended(&mut self, is_suspended: bool) {
        self.is_access_suspended = is_suspended;
    }

    pub fn is_access_suspended(&self) -> bool {
        self.is_access_suspended
    }
}

/// Returns `plan` without the steps that would give new permissions or credentials to a suspended request.
pub(super) fn withhold_grants(index: &RequestIndex, observed: &AccessObserved<'_>, plan: AccessPlan) -> AccessPlan {
    if !is_suspended(index, observed.request) {
        return plan;
    }

    match plan {
        AccessPlan::Change { cluster, takes, .. } if !takes.is_empty() => {
            AccessPlan::Change { cluster, takes, gives: Vec::new() }
        }
        AccessPlan::Change { .. }
        | AccessPlan::Mint { .. }
        | AccessPlan::Describe { .. }
        | AccessPlan::MakeSecret { .. }
        | AccessPlan::Approve { .. } => wait_for_confirmation(observed),
        other => other,
    }
}

/// Plans the status write that shows the start or the end of a granted request's suspension, if one is due.
pub(super) fn report_suspension(index: &RequestIndex, observed: &AccessObserved<'_>) -> Option<AccessPlan> {
    let request = observed.request;
    let is_shown = is_granted(request) && is_suspended(index, request);
    status::write_suspension(request, is_shown, observed.now).map(AccessPlan::WriteStatus)
}

/// An administrator can get new access, for example to look into a cluster before the confirmation.
fn is_suspended(index: &RequestIndex, request: &AccessRequest) -> bool {
    if !index.is_access_suspended {
        return false;
    }
    if index.is_restored(request.metadata.creation_timestamp.as_ref()) {
        return true;
    }

    let Some(requester) = &request.spec.requested_by else { return true };
    !requester.groups.iter().any(|group| group == ADMINISTRATORS)
}

fn wait_for_confirmation(observed: &AccessObserved<'_>) -> AccessPlan {
    // Programs that follow the status would take any other verdict for a revocation.
    if is_granted(observed.request) {
        return AccessPlan::Done { again: None };
    }

    let refused = Refused::new(AccessReason::AccessSuspended, ACCESS_SUSPENDED);
    report(observed, &Outcome::Refused(&refused), None)
}
