//! Reads a control plane and the objects that belong to it.

use allotment_api::controlplanes::{Component, ComponentKind, NestedControlPlane};
use allotment_api::nodes::NestedScheduler;
use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeCondition;
use allotment_controllers::controlplanes::RuntimeError;
use allotment_controllers::controlplanes::transfer::component_api;
use allotment_core::controlplanes::ownership::owning_control_plane;
use allotment_core::controlplanes::{SecretKind, cluster_name};
use anyhow::{Context as _, Result, anyhow};
use futures::future::LocalBoxFuture;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::Api;

use crate::calls::errors;
use crate::calls::listing::PAGE_SIZE;
use crate::calls::reader::Reader;

pub fn get_control_plane<'a>(
    client: &'a kube::Client,
    namespace: &'a str,
    name: &'a str,
) -> LocalBoxFuture<'a, Result<NestedControlPlane>> {
    Box::pin(async move {
        let found = Api::namespaced(client.clone(), namespace).get_opt(name).await.map_err(explain)?;
        found.with_context(|| {
            format!("NestedControlPlane {namespace}/{name} does not exist; `allot tree` lists those that do")
        })
    })
}

/// Returns `None` if the Secret does not exist, or belongs to another control plane with the same cluster name.
pub fn get_secret<'a>(
    client: &'a kube::Client,
    ncp: &'a NestedControlPlane,
    kind: SecretKind,
) -> LocalBoxFuture<'a, Result<Option<Secret>>> {
    Box::pin(async move {
        let api = Api::<Secret>::namespaced(client.clone(), &ncp.namespace().unwrap_or_default());
        let secret = api.get_opt(&kind.name(cluster_name(ncp))).await.map_err(explain)?;
        Ok(secret.filter(|secret| {
            owning_control_plane(&secret.metadata).is_none_or(|owner| ncp.metadata.uid.as_ref() == Some(&owner.uid))
        }))
    })
}

/// Returns one entry of a Secret, if it is text.
pub fn entry<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    std::str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}

pub fn explain(error: kube::Error) -> anyhow::Error {
    anyhow!("{}", errors::explain(&error))
}

pub fn explain_transfer(error: RuntimeError) -> anyhow::Error {
    match error {
        RuntimeError::Api(error) => explain(error),
        error => error.into(),
    }
}

/// Returns the control plane's pools. It notes a failure, because the user may not be allowed to read them.
pub async fn read_pools(reader: &impl Reader, ncp: &NestedControlPlane) -> Vec<NodePool> {
    let mut conditions = ncp.status.iter().flat_map(|status| &status.common.conditions);
    if !conditions.any(|condition| condition.type_ == NodeCondition::Joinable.as_str()) {
        return Vec::new();
    }
    let pools = reader.list::<NodePool>(ncp.metadata.namespace.as_deref(), PAGE_SIZE).await;
    let pools = pools.inspect_err(|error| reader.note(&format!("not shown: {error}"))).unwrap_or_default();
    pools.into_iter().filter(|pool| pool.spec.control_plane == ncp.name_any()).collect()
}

/// Omits components that are missing or belong to another control plane. The `Ready` condition reports both.
pub async fn read_components(reader: &impl Reader, ncp: &NestedControlPlane) -> anyhow::Result<Vec<Component>> {
    let client = &reader.platform().client;
    let mut components = Vec::<Component>::new();
    for kind in ComponentKind::REFERENCED {
        let Some(name) = ncp.spec.component_name(kind) else { continue };
        match component_api(client, &ncp.namespace().unwrap_or_default(), kind).get_opt(name).await {
            Ok(Some(object)) => components.push(serde_json::from_value(serde_json::to_value(object)?)?),
            Ok(None) => {}
            Err(kube::Error::Api(status)) if status.code == 403 => {
                reader.note(&format!("not shown: {}", status.message))
            }
            Err(error) => return Err(explain(error)),
        }
    }
    let mut summaries = ncp.status.iter().flat_map(|status| &status.components);
    if let Some(summary) = summaries.find(|summary| summary.kind == ComponentKind::Scheduler.kind()) {
        match Api::<NestedScheduler>::namespaced(client.clone(), &ncp.namespace().unwrap_or_default())
            .get_opt(&summary.name)
            .await
        {
            Ok(scheduler) => components.extend(scheduler.map(Component::from)),
            Err(error) => reader.note(&format!("not shown: {}", explain(error))),
        }
    }
    let uid = ncp.uid().unwrap_or_default();
    components.retain(|component| owning_control_plane(&component.metadata).is_none_or(|owner| owner.uid == uid));
    Ok(components)
}
