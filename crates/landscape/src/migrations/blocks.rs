//! Empties `spec.groups` of UserBlocks. Up to release 0.5, it left out the groups that could not read Secrets.

use allotment_api::requests::UserBlock;
use kube::Client;
use serde_json::json;

use super::patch::patch_all;
use crate::error::LandscapeError;

pub(super) async fn cover_all_groups(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let is_narrow = |block: &UserBlock| !block.spec.groups.is_empty();
    patch_all(client, manager, is_narrow, json!({"spec": {"groups": null}})).await
}
