//! Marks the AccessRequests of shared kubeconfig files. Up to release 0.5, only their name `CLUSTER.PERSON` did.

use allotment_api::names::SHARED_FILE;
use allotment_api::requests::AccessRequest;
use allotment_core::access::people::is_own_token;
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
        if was_shared(&access) && !access.annotations().contains_key(SHARED_FILE) {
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

fn was_shared(access: &AccessRequest) -> bool {
    // Personal access names its holder, and a Secret for a GitOps tool is for a program.
    if access.spec.subject.is_some() || access.spec.secret_format.is_some() || is_own_token(access) {
        return false;
    }

    let Some(cluster) = &access.spec.request_ref else { return false };
    access.name_any().starts_with(&format!("{}.", cluster.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_for_another_person_was_shared() {
        let dev = json!({"requestRef": {"name": "dev"}});
        for (name, spec, expected) in [
            ("dev.bob", dev.clone(), true),
            ("dev", dev.clone(), false),
            ("devel.bob", dev.clone(), false),
            ("dev.x0123abcd-token", dev, false),
            ("dev.flux", json!({"requestRef": {"name": "dev"}, "secretFormat": "Flux"}), false),
        ] {
            let access = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap();
            assert_eq!(was_shared(&access), expected, "{name}");
        }
    }
}
