//! Waits until a removal or a demotion has reached the team's roles and its clusters.

use std::cell::Cell;
use std::time::Duration;

use allotment_api::requests::{AccessRequest, UserBlock};
use anyhow::anyhow;
use kube::ResourceExt as _;

use super::is_granted;
use crate::access::revocation;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::calls::wait::{self, WaitStatus};
use crate::connection::PlatformClient;
use crate::teams::blocks;
use crate::teams::members::Team;

/// The time in which the controllers revoke access. They normally need less than a second.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);

/// A series of waits with one deadline.
pub(super) struct Confirmation {
    scope: Scope,
    /// Whether the caller may have lost their own permissions.
    has_removed_caller: bool,
}

impl Confirmation {
    pub(super) fn start(platform: &PlatformClient, has_removed_caller: bool) -> Self {
        Confirmation { scope: Scope::new(platform.clone(), None, REVOCATION_TIMEOUT), has_removed_caller }
    }

    /// Waits until the team's role bindings follow its members.
    pub(super) async fn roles(&self, name: &str) -> anyhow::Result<()> {
        let team = Team { platform: &self.scope.platform, name };
        let is_proof = |error: &kube::Error| proves_end(error, self.has_removed_caller);
        let waited = team.wait_until_applied(self.scope.deadline(), is_proof).await;
        waited.map_err(|doubt| {
            anyhow!("their role in team {name} may still work: {doubt}; run `allot explain project {name}`")
        })
    }

    /// Waits until the platform has revoked a request that it keeps, and confirms that in the cluster.
    pub(super) async fn denial(&self, access: &AccessRequest) -> anyhow::Result<()> {
        let namespace = access.namespace().unwrap_or_default();
        let name = access.name_any();
        let api = self.scope.with_namespace(&namespace).api::<AccessRequest>();
        let subject = format!("AccessRequest {namespace}/{name}");
        let has_lost_permission = Cell::new(false);
        let check = async || match api.get(&name).await {
            Ok(current) if current.uid() != access.uid() => WaitStatus::Done,
            // A provider learns of the revocation from the status, so the status alone proves nothing.
            Ok(current) if !is_granted(&current) && !revocation::is_live(&current) => WaitStatus::Done,
            Ok(_) => WaitStatus::Pending(format!("{subject} is not revoked yet")),
            Err(error) if proves_end(&error, false) => WaitStatus::Done,
            Err(error) if proves_end(&error, self.has_removed_caller) => {
                has_lost_permission.set(true);
                WaitStatus::Done
            }
            Err(error) => WaitStatus::Pending(format!("{subject} cannot be read ({})", errors::explain(&error))),
        };

        wait::poll(self.scope.deadline(), check).await.map_err(|doubt| {
            let validity = revocation::describe_validity(access);
            anyhow!("{doubt}, so {validity}; run `allot explain access {name} -n {namespace}`")
        })?;
        if has_lost_permission.get() {
            return Ok(());
        }
        self.arrival(access).await
    }

    /// Confirms that the identity of a deleted or denied request has left its cluster.
    pub(super) async fn arrival(&self, access: &AccessRequest) -> anyhow::Result<()> {
        revocation::confirm(&self.scope.with_namespace(&access.namespace().unwrap_or_default()), access).await
    }

    /// Waits until no cluster and no team admits a blocked user through a group.
    pub(super) async fn exclusion(&self, block: &UserBlock) -> anyhow::Result<()> {
        let check = async || match blocks::preview(&self.scope.platform, block).await {
            Ok(preview) if preview.open_through_group.is_empty() => WaitStatus::Done,
            Ok(preview) => {
                WaitStatus::Pending(format!("the block has not reached {}", preview.open_through_group.join(", ")))
            }
            Err(error) => WaitStatus::Pending(errors::describe(&error)),
        };
        let waited = wait::poll(self.scope.deadline(), check).await;
        waited.map_err(|doubt| anyhow!("a group may still give them access: {doubt}; run `allot doctor`"))
    }
}

/// Returns whether a failed read shows that the access has ended.
fn proves_end(error: &kube::Error, has_removed_caller: bool) -> bool {
    let kube::Error::Api(status) = error else { return false };
    // A caller who has removed themselves can no longer read it, and an invited one can no longer sign in.
    status.code == 404 || (has_removed_caller && matches!(status.code, 401 | 403))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_proof(code: u16, has_removed_caller: bool) -> bool {
        let status = kube::core::Status { code, ..Default::default() };
        proves_end(&kube::Error::Api(Box::new(status)), has_removed_caller)
    }

    #[test]
    fn outage_is_no_proof_that_access_has_ended() {
        assert!(is_proof(404, false));
        for code in [429, 500, 503] {
            assert!(!is_proof(code, true), "{code}");
        }
    }

    #[test]
    fn refusal_is_proof_only_for_a_caller_who_has_removed_themselves() {
        for code in [401, 403] {
            assert!(is_proof(code, true), "{code}");
            assert!(!is_proof(code, false), "{code}");
        }
    }
}
