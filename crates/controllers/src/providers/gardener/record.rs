//! The record of a Cluster's Shoot, and the patches that lead from it to the desired Shoot.
//!
//! The record is a Secret in `allot-planes`. It is written before the Shoot and deleted after it, so the Shoot is found
//! even if its ProviderConfig changes or is deleted.

use allotment_api::gardener::ShootTemplate;
use allotment_core::providers::gardener::{SeedRequirements, keep_image_versions};
use allotment_core::write::merge_diff;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::garden::Address;
use crate::contract::records;

/// Shoot annotation: the digest of the last update that reached the Shoot.
const LAST_UPDATE: &str = "gardener.cluster.openmcp.cloud/last-update";

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) garden: Address,
    /// The template that the Shoot was created from.
    pub(super) template: ShootTemplate,
    /// What the requester's SeedBindings required when the Shoot was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) seed_requirements: Option<SeedRequirements>,
    /// The Shoot as it was sent before `update`. Updates send only the difference, so they keep Gardener's own changes.
    pub(super) sent: Value,
    /// The Shoot of the last update. It is recorded first, so it may never have reached the garden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) update: Option<Value>,
}

pub(super) fn record_name(cluster_uid: &str) -> String {
    format!("gardener-{}", records::uid_hash(cluster_uid))
}

/// Returns `update` if it has reached the Shoot, and otherwise `sent`.
pub(super) fn last_received<'a>(shoot: &DynamicObject, sent: &'a Value, update: Option<&'a Value>) -> &'a Value {
    update.filter(|update| shoot.annotations().get(LAST_UPDATE) == Some(&digest(update))).unwrap_or(sent)
}

/// Returns the patch from `received` to `desired`, which also marks the Shoot as having received it.
pub(super) fn update_patch(shoot: &DynamicObject, received: &Value, desired: &Value) -> Option<Value> {
    let mut patch = merge_diff(received, desired)?;
    keep_image_versions(&mut patch, received, &shoot.data);
    patch["metadata"]["annotations"][LAST_UPDATE] = json!(digest(desired));
    Some(patch)
}

fn digest(shoot: &Value) -> String {
    allotment_pki::hex(&allotment_pki::sha256(shoot.to_string().as_bytes()))
}

#[cfg(test)]
mod tests {
    use allotment_core::write::merge_apply;

    use super::*;

    #[test]
    fn reverts_an_interrupted_update_only_if_it_reached_the_shoot() {
        let [sent, update] = ["testing", "production"].map(|it| json!({"metadata": {}, "spec": {"purpose": it}}));
        let revert = |shoot: &Value| {
            let shoot = serde_json::from_value(shoot.clone()).unwrap();
            update_patch(&shoot, last_received(&shoot, &sent, Some(&update)), &sent)
        };
        let mut shoot = sent.clone();
        assert_eq!(revert(&shoot), None);
        let stored = serde_json::from_value(shoot.clone()).unwrap();
        merge_apply(&mut shoot, &update_patch(&stored, &sent, &update).unwrap());
        assert_eq!(revert(&shoot).unwrap()["spec"], sent["spec"]);
    }
}
