//! Marks the AccessRequests of shared kubeconfig files. Up to release 0.5, only their name `CLUSTER.PERSON` did.

use allotment_api::names::SHARED_FILE;
use allotment_api::requests::AccessRequest;
use allotment_core::access::people::is_named_as_share;
use kube::{Client, ResourceExt as _};
use serde_json::json;

use super::patch::patch_all;
use crate::error::LandscapeError;

pub(super) async fn mark(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let is_unmarked =
        |access: &AccessRequest| is_named_as_share(access) && !access.annotations().contains_key(SHARED_FILE);
    patch_all(client, manager, is_unmarked, json!({"metadata": {"annotations": {SHARED_FILE: "true"}}})).await
}
