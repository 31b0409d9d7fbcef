//! The admission plugin that checks a UserBlock against its team, guards its deletion, and previews a block or a revocation.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_admission::warnings::bounded;
use allotment_api::catalog;
use allotment_api::names::GROUP;
use allotment_api::requests::UserBlock;
use allotment_api::tenancy::Role;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::access::departures::DepartureSource as _;
use allotment_core::access::people::describe_block;
use allotment_core::requests::RequestIndex;
use allotment_core::tenancy::Team;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use allotment_pki::login::block_name;

use super::block_preview::{preview_block, preview_revocation};
use super::context::{Context, denial_error};
use super::group_roles::preview_group_roles;
use super::request_limits::{has_cluster_wide, name_of, writes_object};
use crate::blocks::{PROJECTS, USER_BLOCKS};

#[derive(Debug)]
pub(crate) struct UserBlocks(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for UserBlocks {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!((group, resource), (GROUP, USER_BLOCKS | ACCESS_REQUESTS) | (catalog::GROUP, PROJECTS))
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.resource == ACCESS_REQUESTS {
            if !request.dry_run || request.operation != AdmissionOperation::Delete {
                return Ok(Vec::new());
            }
            return Ok(bounded(preview_revocation(&self.0, request.old).await, 0, ""));
        }
        if request.resource == USER_BLOCKS && request.operation == AdmissionOperation::Delete {
            return check_unblock(request).map(|()| Vec::new());
        }
        if !writes_object(request) {
            return Ok(Vec::new());
        }
        if request.resource == PROJECTS {
            return Ok(self.read(|index| blocked_members(index, request)).unwrap_or_default());
        }
        let user = request.object.text("spec.user");
        let expected = block_name(user);
        if name_of(request.object) != expected {
            let detail = format!("must be {expected} for this spec.user");
            let error = FieldError::invalid(&Path::new("metadata").child("name"), name_of(request.object), detail);
            return Err(denial_error(Denial::Invalid(vec![error]), request));
        }
        // Without a cache, nothing shows that the user is no owner.
        let needs_owner = self.read(|index| exceeds_role(index, request, user)).unwrap_or(true);
        if needs_owner && !has_cluster_wide(&self.0, request, "create", GROUP, USER_BLOCKS).await? {
            let message = format!("{user:?} may be an owner of the team, so only an owner can block them");
            return Err(denial_error(Denial::Forbidden(message), request));
        }
        if !request.dry_run {
            return Ok(Vec::new());
        }

        let mut warnings = preview_group_roles(&self.0, request.namespace, user).await;
        warnings.extend(preview_block(&self.0, request.namespace, user).await);
        Ok(bounded(warnings, 0, ""))
    }
}

impl UserBlocks {
    fn read<T>(&self, read: impl FnOnce(&RequestIndex) -> T) -> Option<T> {
        Some(self.0.controllers.with_complete_index()?.with_index(read))
    }
}

/// Keeps a block until its user has left the clusters' role bindings. Clients repeat a request that gets 429.
fn check_unblock(request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
    // No controller would ever mark a block that it cannot decode.
    let Ok(block) = serde_json::from_slice::<UserBlock>(&request.old.to_vec()) else { return Ok(()) };
    if block.pending_departures().is_empty() {
        return Ok(());
    }

    let user = &block.spec.user;
    Err(ApiError::too_many_requests(&format!(
        "the platform is still taking user {user:?} out of the clusters' role bindings; retry, or ask an administrator \
         to run `allot doctor`"
    )))
}

/// Returns whether a caller who is no owner would block someone who can be one.
fn exceeds_role(index: &RequestIndex, request: &AdmissionRequest<'_>, user: &str) -> bool {
    let Some(entry) = index.team_in(request.namespace) else { return false };
    let team = Team::from(&*entry.project);
    let may_be_owner = team.subjects(&[Role::Owner]).iter().any(|it| it.kind == "Group" || it.includes(user, &[]));
    may_be_owner && !team.roles_of(&request.user.name, &request.user.groups).contains(Role::Owner.as_str())
}

/// Warns of each user whom a write adds to a Project, and whose role a block would leave without effect.
fn blocked_members(index: &RequestIndex, request: &AdmissionRequest<'_>) -> Vec<String> {
    let namespace = request.object.text("spec.namespace");
    let stored = request.old.list("spec.members");
    let is_added_user = |member: &&Value| member.text("kind") == "User" && !stored.contains(member);
    let mut warnings = Vec::new();
    for member in request.object.list("spec.members").iter().filter(is_added_user) {
        let user = member.text("name");
        if let Some(block) = index.find_block(namespace, user) {
            warnings.push(format!("spec.members: {}", describe_block(&block.namespace, user)));
        }
    }
    bounded(warnings, 0, "")
}
