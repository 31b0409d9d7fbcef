//! Adds permission ceilings to default Purposes that an earlier version created without one, and warns about the limits
//! that they lack.

use allotment_api::requests::{Purpose, PurposeSpec};
use allotment_api::traits::COMPUTE;
use allotment_controllers::framework::is_not_found;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tracing::warn;

use crate::areas::Manifest;
use crate::error::{LandscapeError, call_failed};

/// Upgrades the default Purposes that were never edited. Logs a warning for edited ones that remain unprotected.
pub(super) async fn upgrade(client: &Client, manager: &str, defaults: Vec<Manifest>) -> Result<(), LandscapeError> {
    let api = Api::<Purpose>::all(client.clone());
    let defaults = defaults.into_iter().filter(|manifest| manifest.resource.kind == "Purpose");
    let defaults: Vec<Purpose> = defaults.filter_map(|manifest| manifest.object.try_parse().ok()).collect();
    for default in &defaults {
        let name = default.name_any();
        let stored = api.get_opt(&name).await.map_err(|error| call_failed(format!("read Purpose {name}"), error))?;
        let Some(stored) = stored else { continue };
        for (key, value) in default.annotations().iter().filter(|(key, _)| !stored.annotations().contains_key(*key)) {
            warn!(
                "Purpose {name} lacks a limit for tenants; to add it, run `kubectl annotate purpose {name} {key}={value}`"
            );
        }
        if default.spec.permission_ceiling.is_none() || !is_unprotected(&stored.spec) {
            continue;
        }

        // Those versions had no description and no API groups.
        let mut unedited = PurposeSpec {
            permission_ceiling: None,
            description: stored.spec.description.clone(),
            tenant_api_groups: stored.spec.tenant_api_groups.clone(),
            ..default.spec.clone()
        };
        // Those versions did not prefer compute either. The upgrade does not add that, because it would move requests.
        unedited.traits.retain(|entry| entry.key() != Some(COMPUTE));
        if stored.metadata.generation != Some(1) || stored.spec != unedited {
            warn!("tenants of Purpose {name} can request access to each other's objects; set spec.permissionCeiling");
            continue;
        }
        // No resourceVersion precondition: a running leader's status updates must not fail the start.
        let patch = json!({"spec": {"permissionCeiling": default.spec.permission_ceiling}});
        let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
        match api.patch(&name, &params, &Patch::Merge(patch)).await {
            Ok(_) => warn!("added spec.permissionCeiling to Purpose {name}; access that exceeds it is revoked"),
            Err(error) if is_not_found(&error) => {}
            Err(error) => return Err(call_failed(format!("upgrade Purpose {name}"), error)),
        }
    }
    Ok(())
}

fn is_unprotected(spec: &PurposeSpec) -> bool {
    spec.dedicated != Some(true) && spec.permission_ceiling.is_none() && spec.allowed_namespaces.is_none()
}
