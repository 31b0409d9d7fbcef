//! The confirmation that protects a teammate's cluster or snapshot.

use allotment_api::names::CREATED_BY;
use allotment_client::access::merge;
use allotment_client::calls::scope::Scope;
use anyhow::ensure;
use kube::ResourceExt;

use super::access::other_creator;

/// An action that destroys the data of an object.
#[derive(Clone, Copy)]
pub(crate) enum Destruction {
    DeleteCluster,
    DeleteSnapshot,
    ReplaceSnapshot,
}

/// Fails unless the object is the user's own, or the user confirms the action on a terminal.
pub(crate) async fn confirm_owner(scope: &Scope, object: &impl ResourceExt, action: Destruction) -> anyhow::Result<()> {
    let Some(creator) = other_creator(scope, object.annotations().get(CREATED_BY)).await? else { return Ok(()) };
    let name = object.name_any();
    let (noun, verb, participle) = match action {
        Destruction::DeleteCluster => ("cluster", "delete", "deleted"),
        Destruction::DeleteSnapshot => ("snapshot", "delete", "deleted"),
        Destruction::ReplaceSnapshot => ("snapshot", "replace", "replaced"),
    };
    ensure!(merge::can_prompt(), "{creator} has created {noun} {name}; to {verb} it with its data, pass --yes");

    let question = format!("{creator} has created {noun} {name}. If you {verb} it, its data is destroyed.");
    ensure!(merge::confirm(&[question])?, "{noun} {name} was not {participle}");
    Ok(())
}
