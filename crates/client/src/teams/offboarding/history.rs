//! Remembers what a removed subject could do, so that a repeated removal lists the same credentials.
//!
//! A Project forgets the roles of a removed member. The user's block therefore records them. A subject who gets no block
//! counts as a former owner.

use std::collections::BTreeMap;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::{AccessSubject, SubjectKind, UserBlock};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::holdings::Holdings;
use super::is_blockable;
use crate::teams::former_admins;
use crate::teams::membership::{is_admin, roles_of};

/// UserBlock annotation: the user's [`Privileges`] in each namespace before the block, as JSON.
const FORMER_PRIVILEGES: &str = "allotment.dev/former-privileges";

/// The permissions with which a subject can obtain credentials that outlast them.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Privileges {
    pub(super) reads_secrets: bool,
    pub(super) adds_members: bool,
}

/// The privileges of one subject in one namespace, over time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exposure {
    /// The privileges that the subject's roles and bindings still give.
    pub(super) current: Privileges,
    /// The privileges that the subject has, or may have had before an earlier removal.
    pub(super) highest: Privileges,
    /// Whether `highest` assumes the worst, because the subject's former roles are unknown.
    pub(super) is_assumed: bool,
    /// When an earlier removal or demotion took the team's Secrets from the subject.
    pub(super) locked_out_at: Option<Timestamp>,
}

/// The blocks that earlier removals have created for one user.
#[derive(Default)]
pub(super) struct History(Vec<UserBlock>);

impl History {
    pub(super) fn new(mut blocks: Vec<UserBlock>, subject: &AccessSubject) -> Self {
        blocks.retain(|block| subject.includes(&block.spec.user, &[]));
        History(blocks)
    }

    /// Returns whether an earlier removal has searched the namespace.
    pub(super) fn covers(&self, namespace: &str) -> bool {
        self.privileges_in(namespace).is_some()
    }

    /// `is_bound_to_secrets` says whether a RoleBinding gives the subject Secrets, whatever their roles in the team.
    pub(super) fn exposure(&self, holdings: &Holdings, subject: &AccessSubject, is_bound_to_secrets: bool) -> Exposure {
        let roles = holdings.possible_roles(subject);
        let current = Privileges {
            reads_secrets: is_bound_to_secrets || roles.iter().any(|role| is_admin(role)),
            adds_members: roles.contains("owner") || roles.contains("uam"),
        };

        let recorded = self.privileges_in(&holdings.namespace);
        let is_assumed = recorded.is_none() && may_have_left_unblocked(holdings, subject);
        let mut former = recorded.unwrap_or(Privileges { reads_secrets: is_assumed, adds_members: is_assumed });

        let creation_times = self.blocks_of(&holdings.namespace).filter_map(UserBlock::creation_timestamp);
        let mut locked_out_at = creation_times.map(|time| time.0).min();

        if let Some(admin) = holdings.project.as_ref().and_then(|project| former_admins::find(project, subject)) {
            if !current.union(former).reads_secrets {
                locked_out_at = Some(admin.until);
            }
            former = former.union(Privileges { reads_secrets: true, adds_members: admin.was_owner });
        }
        Exposure { current, highest: current.union(former), is_assumed, locked_out_at }
    }

    fn privileges_in(&self, namespace: &str) -> Option<Privileges> {
        let recorded = self.blocks_of(namespace).filter_map(|block| read_record(block)?.remove(namespace));
        recorded.reduce(Privileges::union)
    }

    /// Returns the blocks that apply to a namespace. One team's block says nothing about another team.
    fn blocks_of(&self, namespace: &str) -> impl Iterator<Item = &UserBlock> {
        let applicable = [Some(namespace), Some(SYSTEM_NAMESPACE)];
        self.0.iter().filter(move |block| applicable.contains(&block.metadata.namespace.as_deref()))
    }
}

impl Privileges {
    fn union(self, other: Self) -> Self {
        Privileges {
            reads_secrets: self.reads_secrets || other.reads_secrets,
            adds_members: self.adds_members || other.adds_members,
        }
    }
}

/// Records a user's privileges in one namespace in their new block.
pub(super) fn record(block: &mut UserBlock, namespace: &str, privileges: Privileges) {
    let mut by_namespace = read_record(block).unwrap_or_default();
    by_namespace.insert(namespace.to_owned(), privileges);
    block.annotations_mut().insert(FORMER_PRIVILEGES.to_owned(), json!(by_namespace).to_string());
}

fn read_record(block: &UserBlock) -> Option<BTreeMap<String, Privileges>> {
    serde_json::from_str(block.annotations().get(FORMER_PRIVILEGES)?).ok()
}

/// Returns whether the subject may be a former member whose removal has created no block.
fn may_have_left_unblocked(holdings: &Holdings, subject: &AccessSubject) -> bool {
    let Some(project) = &holdings.project else { return false };
    if subject.kind == SubjectKind::User && is_blockable(&subject.name, &project.name_any()) {
        return false;
    }
    roles_of(&project.spec, subject).is_empty() && holdings.knows(subject)
}
