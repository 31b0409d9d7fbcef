//! Marks the AccessRequests of shared kubeconfig files. Up to release 0.5, only their name `CLUSTER.PERSON` did.

use allotment_api::names::SHARED_FILE;
use allotment_api::requests::AccessRequest;
use allotment_core::access::people::is_named_as_share;
use allotment_core::write::ObjectKey;
use allotment_framework::is_not_found;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use crate::admission::lookup::for_each_object;
use crate::error::{LandscapeError, call_failed};

pub(super) async fn mark(client: &Client, manager: &str) -> Result<(), LandscapeError> {
    let mut unmarked = Vec::new();
    let visit = |access: AccessRequest| {
        if is_named_as_share(&access) && !access.annotations().contains_key(SHARED_FILE) {
            unmarked.push(ObjectKey::of(&access.metadata));
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed("list the AccessRequests".to_owned(), error))?;

    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"metadata": {"annotations": {SHARED_FILE: "true"}}}));
    for key in unmarked {
        let api = Api::<AccessRequest>::namespaced(client.clone(), &key.namespace);
        match api.patch(&key.name, &params, &patch).await {
            Err(error) if !is_not_found(&error) => {
                return Err(call_failed(format!("migrate AccessRequest {key}"), error));
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
