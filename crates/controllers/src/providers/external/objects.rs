//! Applies and deletes objects of well-known kinds that are given as JSON.

use allotment_framework::is_not_found;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use kube::{Api, Client};
use serde_json::{Value, json};

/// The field manager of all objects created for providers.
const MANAGER: &str = "allot-providers";

/// Force-applies an object that the platform owns.
pub(crate) async fn apply(client: &Client, object: &Value) -> Result<DynamicObject, kube::Error> {
    api(client, object).patch(name(object), &PatchParams::apply(MANAGER).force(), &Patch::Apply(object)).await
}

pub(super) async fn exists(client: &Client, object: &Value) -> Result<bool, kube::Error> {
    Ok(api(client, object).get_opt(name(object)).await?.is_some())
}

/// Deletes the object and returns whether it no longer exists. A Deployment exists until its Pods have terminated.
pub(crate) async fn delete(client: &Client, object: &Value) -> Result<bool, kube::Error> {
    let params = match object["kind"] == "Deployment" {
        true => DeleteParams::foreground(),
        false => DeleteParams::default(),
    };
    match api(client, object).delete(name(object), &params).await {
        Err(error) if is_not_found(&error) => Ok(true),
        Err(error) => Err(error),
        Ok(response) => Ok(response.is_right()),
    }
}

/// Deletes an object that a provider could modify, removing its finalizers and any Secret data. Revoke the provider's
/// permissions first.
pub(crate) async fn force_delete(client: &Client, object: &Value) -> Result<bool, kube::Error> {
    if delete(client, object).await? {
        return Ok(true);
    }
    let mut patch = json!({"metadata": {"finalizers": null}});
    if object["kind"] == "Secret" {
        patch["data"] = Value::Null;
    }
    match api(client, object).patch(name(object), &PatchParams::default(), &Patch::Merge(&patch)).await {
        Err(error) if is_not_found(&error) => Ok(true),
        Err(error) => Err(error),
        // Deletion can take time, so the caller checks again.
        Ok(_) => Ok(false),
    }
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn api(client: &Client, object: &Value) -> Api<DynamicObject> {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let resource = match text("kind") {
        "ConfigMap" => ApiResource::erase::<ConfigMap>(&()),
        "Deployment" => ApiResource::erase::<Deployment>(&()),
        "Lease" => ApiResource::erase::<Lease>(&()),
        "Secret" => ApiResource::erase::<Secret>(&()),
        "ServiceAccount" => ApiResource::erase::<ServiceAccount>(&()),
        "ClusterRole" => ApiResource::erase::<ClusterRole>(&()),
        "ClusterRoleBinding" => ApiResource::erase::<ClusterRoleBinding>(&()),
        "Role" => ApiResource::erase::<Role>(&()),
        "RoleBinding" => ApiResource::erase::<RoleBinding>(&()),
        other => {
            let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
            ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, other))
        }
    };
    match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    }
}
