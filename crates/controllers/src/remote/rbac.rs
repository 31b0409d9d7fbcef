//! Reads and changes the ServiceAccounts and RBAC objects of AccessRequests in a target cluster, and issues tokens.

use std::collections::BTreeSet;

use allotment_api::names::{ACCESS_REQUEST, CLUSTER_UID};
use allotment_api::requests::Cluster;
use allotment_core::access::{Change, RemoteState};
use allotment_core::write::ObjectKey;
use allotment_framework::{ReconcileError, is_conflict, is_not_found};
use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Namespace, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::ControllerError;

/// The field manager for access, on the platform and in target clusters.
pub(crate) const MANAGER: &str = "allot-access";

/// Reads an AccessRequest's objects and checks which of `namespaces` exist. `endpoint` is copied into the result.
pub(crate) async fn read(
    cluster: &Client,
    request_uid: &str,
    namespaces: &BTreeSet<String>,
    endpoint: String,
) -> Result<RemoteState, kube::Error> {
    let selector = format!("{ACCESS_REQUEST}={request_uid}");
    let lists = objects(cluster, &selector);
    let api = Api::<Namespace>::all(cluster.clone());
    let lookups = namespaces.iter().map(|name| {
        let api = &api;
        async move { Ok::<_, kube::Error>(api.get_metadata_opt(name).await?.map(|_| name.clone())) }
    });
    let (objects, found) = futures::future::try_join(lists, try_join_all(lookups)).await?;
    Ok(RemoteState { objects, namespaces: found.into_iter().flatten().collect(), endpoint, ..RemoteState::default() })
}

/// Reads the objects of all AccessRequests. Returns those of this platform, and then those of others.
///
/// An object belongs to this platform if it is labelled with `cluster_id`, or if its AccessRequest is in `leftovers`.
/// Earlier releases did not set that label.
pub(crate) async fn read_all(
    cluster: &Client,
    cluster_id: &str,
    leftovers: &BTreeSet<String>,
) -> Result<(Vec<Value>, Vec<Value>), kube::Error> {
    Ok(objects(cluster, ACCESS_REQUEST).await?.into_iter().partition(|object| {
        let labels = &object["metadata"]["labels"];
        labels[CLUSTER_UID] == cluster_id || labels[ACCESS_REQUEST].as_str().is_some_and(|uid| leftovers.contains(uid))
    }))
}

/// Returns the UIDs of the AccessRequests in a Cluster's `status.leftovers`.
pub(crate) fn leftovers(cluster: &Cluster) -> BTreeSet<String> {
    cluster.status.iter().flat_map(|status| &status.leftovers).map(|leftover| leftover.uid.clone()).collect()
}

/// Labels the identities and permissions that the changes write with the ID of their Cluster.
pub(crate) fn set_cluster_id<'a>(changes: impl Iterator<Item = &'a mut Change>, cluster_id: &str) {
    for change in changes {
        if let Change::Create(object) | Change::Apply(object) = change
            && object["kind"] != "Namespace"
        {
            object["metadata"]["labels"][CLUSTER_UID] = cluster_id.into();
        }
    }
}

/// Lists the ServiceAccounts, roles and bindings that match a label selector.
async fn objects(cluster: &Client, labels: &str) -> Result<Vec<Value>, kube::Error> {
    let params = ListParams::default().labels(labels);
    let lists = futures::future::try_join5(
        list::<ServiceAccount>(cluster, &params),
        list::<ClusterRole>(cluster, &params),
        list::<ClusterRoleBinding>(cluster, &params),
        list::<Role>(cluster, &params),
        list::<RoleBinding>(cluster, &params),
    );
    let (accounts, cluster_roles, cluster_bindings, roles, bindings) = lists.await?;
    Ok([accounts, cluster_roles, cluster_bindings, roles, bindings].concat())
}

pub(super) async fn list<K>(cluster: &Client, params: &ListParams) -> Result<Vec<Value>, kube::Error>
where
    K: Resource<DynamicType = ()> + Clone + std::fmt::Debug + DeserializeOwned + Serialize,
{
    let items = Api::<K>::all(cluster.clone()).list(params).await?.items;
    items
        .into_iter()
        .map(|item| {
            let mut value = serde_json::to_value(item).map_err(kube::Error::SerdeError)?;
            // List items have no type information.
            value["apiVersion"] = K::api_version(&()).into();
            value["kind"] = K::kind(&()).into();
            Ok(value)
        })
        .collect()
}

/// Applies the changes in order. Adjacent creates run concurrently, because they depend only on their namespace.
pub(crate) async fn change(cluster: &Client, changes: &[Change]) -> Result<(), kube::Error> {
    let mut rest = changes;
    while let Some(first) = rest.first() {
        let concurrent = |change: &&Change| same_stage(first, change);
        let count = rest.iter().take_while(concurrent).count();
        let (stage, later) = rest.split_at(count.max(1));
        try_join_all(stage.iter().map(|change| apply_change(cluster, change))).await?;
        rest = later;
    }
    Ok(())
}

/// Returns whether two changes can run concurrently.
fn same_stage(first: &Change, other: &Change) -> bool {
    match (first, other) {
        (Change::Create(first), Change::Create(other)) => {
            (first["kind"] == "Namespace") == (other["kind"] == "Namespace")
        }
        _ => false,
    }
}

async fn apply_change(cluster: &Client, change: &Change) -> Result<(), kube::Error> {
    match change {
        Change::Delete { api_version, kind, key, uid } => {
            let api = dynamic(cluster, api_version, kind, &key.namespace);
            let preconditions = Preconditions { uid: Some(uid.clone()), resource_version: None };
            match api.delete(&key.name, &DeleteParams::default().preconditions(preconditions)).await {
                Err(error) if !is_not_found(&error) => Err(error),
                _ => Ok(()),
            }
        }
        Change::Apply(value) => {
            let (api, object) = parse(cluster, value)?;
            let name = object.metadata.name.clone().unwrap_or_default();
            // Force the apply, to revert any changes that other managers made to the permissions.
            api.patch(&name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(&object)).await.map(drop)
        }
        Change::Create(value) => {
            let (api, object) = parse(cluster, value)?;
            // Create instead of apply, so that an existing object with this name is never adopted.
            let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
            match api.create(&params, &object).await {
                Err(error) if is_conflict(&error) && value["kind"] == "Namespace" => Ok(()),
                response => response.map(drop),
            }
        }
    }
}

pub(super) fn parse(cluster: &Client, value: &Value) -> Result<(Api<DynamicObject>, DynamicObject), kube::Error> {
    let text = |field: &str| value[field].as_str().unwrap_or_default();
    let namespace = value["metadata"]["namespace"].as_str().unwrap_or_default();
    let api = dynamic(cluster, text("apiVersion"), text("kind"), namespace);
    let object = serde_json::from_value(value.clone()).map_err(kube::Error::SerdeError)?;
    Ok((api, object))
}

/// Returns the API for one of the fixed set of kinds that access uses, without discovery.
fn dynamic(cluster: &Client, api_version: &str, kind: &str, namespace: &str) -> Api<DynamicObject> {
    let resource = match kind {
        "Namespace" => ApiResource::erase::<Namespace>(&()),
        "ServiceAccount" => ApiResource::erase::<ServiceAccount>(&()),
        "Role" => ApiResource::erase::<Role>(&()),
        "RoleBinding" => ApiResource::erase::<RoleBinding>(&()),
        "ClusterRole" => ApiResource::erase::<ClusterRole>(&()),
        "ClusterRoleBinding" => ApiResource::erase::<ClusterRoleBinding>(&()),
        other => {
            let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
            ApiResource::from_gvk(&kube::core::GroupVersionKind::gvk(group, version, other))
        }
    };
    if namespace.is_empty() {
        Api::all_with(cluster.clone(), &resource)
    } else {
        Api::namespaced_with(cluster.clone(), namespace, &resource)
    }
}

/// A token and its expiration time. It does not implement `Debug`, so it cannot be logged by accident.
pub(crate) struct Token {
    pub(crate) token: String,
    pub(crate) expires: Timestamp,
}

/// Requests a token for a ServiceAccount. The server can choose a different lifetime.
pub(crate) async fn issue_token(
    cluster: &Client,
    account: &ObjectKey,
    lifetime_secs: i64,
) -> Result<Token, ReconcileError> {
    let accounts = Api::<ServiceAccount>::namespaced(cluster.clone(), &account.namespace);
    let spec = Some(TokenRequestSpec { expiration_seconds: Some(lifetime_secs), ..TokenRequestSpec::default() });
    let request = TokenRequest { spec, ..TokenRequest::default() };
    let response = accounts.create_token_request(&account.name, &PostParams::default(), &request).await?;
    let status = response.status.unwrap_or_default();
    match (status.token, status.expiration_timestamp) {
        (Some(token), Some(expires)) => Ok(Token { token, expires: expires.0 }),
        _ => Err(ControllerError::NoToken { account: account.clone() }.into()),
    }
}
