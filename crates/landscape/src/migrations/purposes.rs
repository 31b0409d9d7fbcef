//! Gives the default Purposes of releases 0.1 and 0.2 the limits that they have on a new platform.

use allotment_api::requests::{Purpose, PurposeSpec};
use allotment_api::traits::COMPUTE;
use allotment_framework::is_not_found;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use tracing::warn;

use crate::areas::requests::default_purposes;
use crate::error::{LandscapeError, call_failed};

/// Adds the missing annotations and permission ceilings. A value that an administrator has set stays.
pub(super) async fn add_limits(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let api = Api::<Purpose>::all(client.clone());
    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };

    for default in default_purposes()? {
        let name = default.name_any();
        let stored = api.get_opt(&name).await.map_err(|error| call_failed(format!("read Purpose {name}"), error))?;
        let Some(patch) = stored.and_then(|stored| render_patch(&stored, &default)) else { continue };

        match api.patch(&name, &params, &Patch::Merge(&patch)).await {
            Ok(_) => warn!(%patch, "added the default limits for tenants to Purpose {name}"),
            Err(error) if is_not_found(&error) => {}
            Err(error) => return Err(call_failed(format!("migrate Purpose {name}"), error)),
        }
    }
    Ok(())
}

/// Returns a merge patch with the limits that `stored` lacks.
fn render_patch(stored: &Purpose, default: &Purpose) -> Option<Value> {
    let mut patch = json!({});
    for (key, value) in default.annotations() {
        if !stored.annotations().contains_key(key) {
            patch["metadata"]["annotations"][key] = json!(value);
        }
    }

    // The shared Clusters of an edited Purpose get the default ceiling without a change of the Purpose.
    let lacks_ceiling = default.spec.permission_ceiling.is_some() && is_unprotected(&stored.spec);
    if lacks_ceiling && is_unedited(stored, default) {
        patch["spec"]["permissionCeiling"] = json!(default.spec.permission_ceiling);
    }

    (patch != json!({})).then_some(patch)
}

fn is_unprotected(spec: &PurposeSpec) -> bool {
    spec.dedicated != Some(true) && spec.permission_ceiling.is_none() && spec.allowed_namespaces.is_none()
}

/// Returns whether a Purpose is as an earlier release created it.
fn is_unedited(stored: &Purpose, default: &Purpose) -> bool {
    // Those releases had no description and no API groups.
    let mut original = PurposeSpec {
        permission_ceiling: None,
        description: stored.spec.description.clone(),
        tenant_api_groups: stored.spec.tenant_api_groups.clone(),
        ..default.spec.clone()
    };
    // They did not prefer compute either. The migration does not add that, because it would move requests.
    original.traits.retain(|entry| entry.key() != Some(COMPUTE));

    stored.metadata.generation == Some(1) && stored.spec == original
}
