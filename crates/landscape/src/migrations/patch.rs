//! Patches the objects of one kind that have an old form.

use std::fmt::Debug;

use allotment_core::write::ObjectKey;
use allotment_framework::is_not_found;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::admission::lookup::for_each_object;
use crate::error::{LandscapeError, call_failed};

/// Applies a merge patch to each object, in any namespace, for which `is_old` is true.
pub(super) async fn patch_all<K>(
    client: &Client,
    manager: &str,
    is_old: fn(&K) -> bool,
    patch: Value,
) -> Result<(), LandscapeError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug,
{
    let kind = K::kind(&());
    let mut old = Vec::new();
    let visit = |object: K| {
        if is_old(&object) {
            old.push(ObjectKey::of(object.meta()));
        }
    };
    let listed = for_each_object(&Api::all(client.clone()), visit).await;
    listed.map_err(|error| call_failed(format!("list the {kind}s"), error))?;

    let params = PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(patch);
    for key in old {
        let api = Api::<K>::namespaced(client.clone(), &key.namespace);
        match api.patch(&key.name, &params, &patch).await {
            Err(error) if !is_not_found(&error) => return Err(call_failed(format!("migrate {kind} {key}"), error)),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
