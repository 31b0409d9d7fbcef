//! Empties `spec.groups` of UserBlocks. Up to release 0.5, it left out the groups that could not read Secrets.

use allotment_api::requests::UserBlock;
use allotment_core::write::ObjectKey;
use allotment_framework::is_not_found;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use crate::admission::lookup::for_each_object;
use crate::error::{LandscapeError, call_failed};

pub(super) async fn cover_all_groups(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let mut narrow = Vec::new();
    let visit = |block: UserBlock| {
        if !block.spec.groups.is_empty() {
            narrow.push(ObjectKey::of(&block.metadata));
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the UserBlocks".to_owned(), error))?;

    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"spec": {"groups": null}}));
    for key in narrow {
        let api = Api::<UserBlock>::namespaced(client.clone(), &key.namespace);
        match api.patch(&key.name, &params, &patch).await {
            Err(error) if !is_not_found(&error) => return Err(call_failed(format!("migrate UserBlock {key}"), error)),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
