//! Carries out a [`Plan`], and takes back each of its claims that does not hold.

use std::time::Duration;

use allotment_api::names::{FOR_MEMBER, SYSTEM_NAMESPACE};
use allotment_api::requests::{AccessRequest, SubjectKind, UserBlock};
use allotment_system::terminal::note;
use kube::ResourceExt as _;
use kube::api::PatchParams;

use super::confirmation::Confirmation;
use super::leftovers::{Fate, Leftover};
use super::{Ending, Plan, is_granted};
use crate::access::credentials;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::teams::blocks;
use crate::teams::members::Team;

/// The time in which the platform grants the replacement of an AccessRequest.
const GRANT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time in which the platform lets go of a deleted AccessRequest.
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);

impl Plan {
    /// Removes the member, blocks the user, ends the tokens that they have requested, and waits until the clusters
    /// have followed. It fails only if the removal itself does; [`Plan::completion`] tells the rest.
    pub async fn apply(&mut self) -> anyhow::Result<()> {
        match &self.block {
            Some(block) if block.namespace().as_deref() == Some(SYSTEM_NAMESPACE) => {
                self.block_everywhere(block).await?
            }
            _ => self.remove_from_teams().await?,
        }

        // The subject must lose the team's Secrets before those get new tokens.
        self.unbind().await;
        self.delete_guest_shares().await;
        self.confirm_ended().await;
        self.end_requested().await;
        Ok(())
    }

    /// Blocks first, because the block must hold even if a team cannot lose its only owner.
    async fn block_everywhere(&self, block: &UserBlock) -> anyhow::Result<()> {
        blocks::ensure(&self.platform, block).await?;
        for name in &self.teams {
            let team = Team { platform: &self.platform, name };
            if let Err(error) = team.remove(&self.subject).await {
                let cause = errors::describe(&error);
                note(&format!("warning: team {name} still lists them: {cause}"));
            }
        }
        Ok(())
    }

    /// Blocks last, because a team must not block its only owner, whose removal fails.
    async fn remove_from_teams(&self) -> anyhow::Result<()> {
        for name in &self.teams {
            Team { platform: &self.platform, name }.remove(&self.subject).await?;
        }
        if let Some(block) = &self.block {
            blocks::ensure(&self.platform, block).await?;
        }
        Ok(())
    }

    /// Takes the subject out of the RoleBindings, and lists those that keep them.
    async fn unbind(&mut self) {
        for binding in std::mem::take(&mut self.bindings) {
            if let Err(error) = binding.remove(&self.platform, &self.subject, &PatchParams::default()).await {
                let description = binding.describe();
                self.ends.retain(|line| *line != description);
                self.warnings.push(errors::describe(&error));
                self.leftovers.push(binding.to_leftover());
            }
        }
    }

    /// Deletes the shares of a group that is a guest. It has no role to lose and no block, so nothing else ends them.
    async fn delete_guest_shares(&mut self) {
        if self.subject.kind != SubjectKind::Group {
            return;
        }
        for Ending { request, .. } in &self.ending {
            let is_share = request.spec.subject.as_ref() == Some(&self.subject);
            if !is_share || request.annotations().contains_key(FOR_MEMBER) {
                continue;
            }
            let scope = Scope::new(self.platform.clone(), request.namespace().as_deref(), DELETION_TIMEOUT);
            if let Err(error) = scope.delete(request).await {
                self.warnings.push(errors::describe(&error));
            }
        }
    }

    /// Waits until the roles and the access of the subject have ended.
    pub(super) async fn confirm_ended(&mut self) {
        let confirmation = Confirmation::start(&self.platform, self.includes_caller);
        for team in &self.teams {
            if let Err(error) = confirmation.roles(team).await {
                self.unconfirmed.push(errors::describe(&error));
            }
        }
        for Ending { request, description } in &self.ending {
            if let Err(error) = confirmation.denial(request).await {
                self.ends.retain(|line| Some(line) != description.as_ref());
                self.unconfirmed.push(errors::describe(&error));
            }
        }

        let exclusion = match &self.block {
            Some(block) => confirmation.exclusion(block).await,
            None => return self.ends.retain(|line| !self.group_uses.contains(line)),
        };
        if let Err(error) = exclusion {
            self.ends.retain(|line| !self.group_uses.contains(line));
            self.unconfirmed.push(errors::describe(&error));
        }
    }

    /// Replaces or deletes what the subject has set up. One failure must not keep the other tokens alive.
    async fn end_requested(&mut self) {
        let mut changed = Vec::new();
        for mut leftover in std::mem::take(&mut self.requested) {
            let result = match leftover.fate {
                Fate::Replaced => leftover.replace(&self.platform, &self.subject).await,
                Fate::Deleted => leftover.delete(&self.platform).await,
                Fate::ReplacedEarlier | Fate::Remains | Fate::ForReview => Ok(()),
            };
            let Err(error) = result else {
                changed.push(leftover);
                continue;
            };
            self.withdraw(&leftover);
            self.warnings.push(errors::describe(&error));
            leftover.fate = Fate::Remains;
            self.leftovers.push(leftover);
        }

        let confirmation = Confirmation::start(&self.platform, self.includes_caller);
        for leftover in &changed {
            let Some(access) = leftover.access() else { continue };
            match confirmation.arrival(access).await {
                Ok(()) if leftover.fate == Fate::Replaced => self.wait_for_successor(access).await,
                Ok(()) => {}
                Err(error) => {
                    self.withdraw(leftover);
                    self.unconfirmed.push(errors::describe(&error));
                }
            }
        }
    }

    /// Takes back the claim that a leftover has ended.
    fn withdraw(&mut self, leftover: &Leftover) {
        let description = leftover.describe();
        self.ends.retain(|line| *line != description);
        self.replaces.retain(|line| *line != description);
    }

    /// Warns unless the Secret of a replaced request has a new token.
    async fn wait_for_successor(&mut self, access: &AccessRequest) {
        let namespace = access.namespace().unwrap_or_default();
        let name = access.name_any();
        let decision = credentials::wait_for_decision(&self.platform, &namespace, &name, GRANT_TIMEOUT).await;
        if !decision.is_ok_and(|successor| is_granted(&successor)) {
            let hint = format!("run `allot explain access {name} -n {namespace}`");
            self.warnings.push(format!("the new AccessRequest {namespace}/{name} is not granted; {hint}"));
        }
    }
}
