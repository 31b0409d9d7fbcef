//! Waits until a removal or a demotion has reached the team's roles and its clusters.

use std::time::Duration;

use allotment_api::names::CREATED_BY;
use allotment_api::requests::{AccessRequest, AccessSubject, ClusterRequest, UserBlock};
use allotment_api::tenancy::Project;
use allotment_api::tenancy::names::CREATOR;
use allotment_core::access::people::known_groups;
use allotment_core::tenancy::Team;
use anyhow::bail;
use kube::{Api, ResourceExt as _};

use super::holdings::{Access, Holdings};
use super::{includes_caller, is_granted};
use crate::access::revocation;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::connection::PlatformClient;
use crate::teams::blocks;
use crate::teams::members::is_admin;

/// The time in which the controllers revoke access. They normally need less than a second.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Each preview of a block searches the user's clusters.
const PREVIEW_INTERVAL: Duration = Duration::from_millis(200);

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
    pub(super) async fn roles(&self, team: &str) -> anyhow::Result<()> {
        let projects = Api::<Project>::all(self.scope.platform.client.clone());
        loop {
            let doubt = match projects.get(team).await {
                Ok(project) if is_applied(&project) => return Ok(()),
                Ok(_) => "the controllers have not applied the change".to_owned(),
                Err(error) if proves_end(&error, self.has_removed_caller) => return Ok(()),
                Err(error) => errors::explain(&error),
            };
            if self.scope.remaining().is_zero() {
                bail!("their role in team {team} may still work: {doubt}; run `allot explain project {team}`");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the platform has revoked a request that it keeps, and confirms that in the cluster.
    pub(super) async fn denial(&self, access: &AccessRequest) -> anyhow::Result<()> {
        let namespace = access.namespace().unwrap_or_default();
        let name = access.name_any();
        let api = self.scope.with_namespace(&namespace).api::<AccessRequest>();
        loop {
            let doubt = match api.get(&name).await {
                Ok(current) if current.uid() != access.uid() => break,
                // A provider learns of the revocation from the status, so the status alone proves nothing.
                Ok(current) if !is_granted(&current) && !revocation::is_live(&current) => break,
                Ok(_) => "is not revoked yet".to_owned(),
                Err(error) if proves_end(&error, false) => break,
                Err(error) if proves_end(&error, self.has_removed_caller) => return Ok(()),
                Err(error) => format!("cannot be read ({})", errors::explain(&error)),
            };
            if self.scope.remaining().is_zero() {
                bail!(
                    "AccessRequest {namespace}/{name} {doubt}, so {}; run `allot explain access {name} -n {namespace}`",
                    revocation::describe_validity(access)
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.arrival(access).await
    }

    /// Confirms that the identity of a deleted or denied request has left its cluster.
    pub(super) async fn arrival(&self, access: &AccessRequest) -> anyhow::Result<()> {
        revocation::confirm(&self.scope.with_namespace(&access.namespace().unwrap_or_default()), access).await
    }

    /// Waits until no cluster accepts a blocked user through the access of a group.
    pub(super) async fn exclusion(&self, block: &UserBlock) -> anyhow::Result<()> {
        loop {
            let open = blocks::preview(&self.scope.platform, block).await?.open_through_group;
            if open.is_empty() {
                return Ok(());
            }
            if self.scope.remaining().is_zero() {
                bail!("their tokens from a group's access may still work in {}; run `allot doctor`", open.join(", "));
            }
            tokio::time::sleep(PREVIEW_INTERVAL).await;
        }
    }
}

/// Fails unless the access that needed a member's earlier role has ended. `project` is the team after the change.
pub(crate) async fn confirm_demotion(
    platform: &PlatformClient,
    project: &Project,
    subject: &AccessSubject,
) -> anyhow::Result<()> {
    let confirmation = Confirmation::start(platform, includes_caller(platform, subject).await);
    confirmation.roles(&project.name_any()).await?;

    let holdings = Holdings::of_team(platform, project.clone()).await?;
    let scope = confirmation.scope.with_namespace(&holdings.namespace);
    for access in holdings.all_access().filter(|access| access.is_requesters_own() && access.is_for_member()) {
        let Some(holder) = &access.holder else { continue };
        let groups = known_groups(&access.request, holder);
        let roles = Team::from(project).roles_of(&holder.name, &groups);
        if !subject.includes(&holder.name, &groups) || roles.iter().any(|role| is_admin(role)) {
            continue;
        }
        if roles.contains(CREATOR) && has_created_cluster(&scope, access, holder).await? {
            continue;
        }
        confirmation.denial(&access.request).await?;
    }
    Ok(())
}

async fn has_created_cluster(scope: &Scope, access: &Access, holder: &AccessSubject) -> anyhow::Result<bool> {
    let request = scope.get::<ClusterRequest>(access.cluster()).await?;
    Ok(request.is_some_and(|request| request.annotations().get(CREATED_BY) == Some(&holder.name)))
}

/// The controller writes the status after the role bindings.
fn is_applied(project: &Project) -> bool {
    project.status.as_ref().is_some_and(|status| status.observed_generation == project.metadata.generation)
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
