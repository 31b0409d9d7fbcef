//! Saves the ServiceAccounts and token Secrets that a release deletes, and creates them again after an undelete.
//!
//! Only a new UID ends an account's tokens, so the objects cannot stay. Each is saved in a ConfigMap of its cluster,
//! without its tokens, before the first deletion.

use allotment_api::names::{ACCESS_NAMESPACE, ACCESS_ORIGIN};
use allotment_framework::is_conflict;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tracing::warn;

use super::rbac::{list, parse};
use super::released::skip_stale;

const NAMESPACE: &str = "kube-system";
const LABEL: &str = "allotment.dev/saved-account";
const KEY: &str = "object";
const TOKEN_SECRETS: &str = "type=kubernetes.io/service-account-token";
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

/// Saves `accounts` and all token Secrets. An object that is saved already keeps its first version.
pub(crate) async fn save(cluster: &Client, accounts: &[&Value]) -> Result<(), kube::Error> {
    let secrets = list::<Secret>(cluster, &ListParams::default().fields(TOKEN_SECRETS)).await?;
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), NAMESPACE);
    for object in accounts.iter().copied().chain(&secrets).filter(|object| is_worth_saving(object)) {
        let result = maps.create(&PostParams::default(), &render_saved(object)).await;
        skip_rejection(result, "save")?;
    }
    Ok(())
}

/// Creates the saved objects, and deletes their ConfigMaps.
pub(crate) async fn restore(cluster: &Client) -> Result<(), kube::Error> {
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), NAMESPACE);
    let saved = maps.list(&ListParams::default().labels(LABEL)).await?.items;
    let objects: Vec<Value> =
        saved.iter().filter_map(|map| serde_json::from_str(map.data.as_ref()?.get(KEY)?).ok()).collect();
    // The token controller deletes a Secret whose account is missing. A tenant can have saved other kinds.
    for kind in ["ServiceAccount", "Secret"] {
        for object in objects.iter().filter(|object| object["kind"] == kind && object["apiVersion"] == "v1") {
            skip_rejection(create_or_merge(cluster, object).await, "restore")?;
        }
    }
    for map in &saved {
        skip_stale(maps.delete(&map.name_any(), &DeleteParams::default()).await)?;
    }
    Ok(())
}

async fn create_or_merge(cluster: &Client, object: &Value) -> Result<(), kube::Error> {
    let (api, mut object) = parse(cluster, object)?;
    // The person who undeletes inherits a token Secret. A tenant can have saved any origin.
    object.annotations_mut().remove(ACCESS_ORIGIN);
    match api.create(&PostParams::default(), &object).await {
        // Each namespace has got a new `default` account since.
        Err(error) if is_conflict(&error) => {
            api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(&object)).await.map(drop)
        }
        result => result.map(drop),
    }
}

/// Returns false for the platform's own objects, and for those that come back by themselves.
fn is_worth_saving(object: &Value) -> bool {
    let metadata = &object["metadata"];
    let settings = [
        &object["imagePullSecrets"],
        &object["automountServiceAccountToken"],
        &metadata["labels"],
        &metadata["annotations"],
    ];
    let is_plain_default = metadata["name"] == "default" && settings.iter().all(|setting| setting.is_null());
    metadata["namespace"] != ACCESS_NAMESPACE && metadata["deletionTimestamp"].is_null() && !is_plain_default
}

fn render_saved(object: &Value) -> ConfigMap {
    let mut saved = object.clone();
    remove(&mut saved, &["data"]);
    remove(&mut saved["metadata"], &["uid", "resourceVersion", "creationTimestamp"]);
    if let Some(annotations) = saved["metadata"].get_mut("annotations") {
        remove(annotations, &[ACCOUNT_UID]);
    }
    let identity = json!([saved["kind"], saved["metadata"]["namespace"], saved["metadata"]["name"]]);
    let digest = allotment_pki::sha256(identity.to_string().as_bytes());
    let digest = allotment_pki::hex(&digest[..12]);
    let mut map = ConfigMap { data: Some([(KEY.to_owned(), saved.to_string())].into()), ..ConfigMap::default() };
    map.metadata.name = Some(format!("allot-saved-{digest}"));
    map.labels_mut().insert(LABEL.to_owned(), "true".to_owned());
    map
}

fn remove(object: &mut Value, keys: &[&str]) {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

/// A full cluster or a tenant's own policy must hold up neither a revocation nor the other objects.
fn skip_rejection<T>(result: Result<T, kube::Error>, action: &str) -> Result<(), kube::Error> {
    match result {
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 404 | 413 | 422) => {
            warn!(action, cause = status.message, "skipped a ServiceAccount or token Secret of a deleted cluster");
            Ok(())
        }
        result => skip_stale(result),
    }
}
