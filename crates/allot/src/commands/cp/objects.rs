//! Reads a control plane and the objects that belong to it.

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::reasons::ConditionType;
use allotment_controllers::controlplanes::RuntimeError;
use allotment_core::conditions;
use allotment_core::controlplanes::ownership::owning_control_plane;
use allotment_core::controlplanes::{SecretKind, cluster_name};
use anyhow::{Context as _, Result, anyhow};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::Api;

use crate::client;

pub(crate) async fn get_control_plane(
    client: &kube::Client,
    namespace: &str,
    name: &str,
) -> Result<NestedControlPlane> {
    let found = Api::namespaced(client.clone(), namespace).get_opt(name).await.map_err(explain)?;
    found.with_context(|| {
        format!("NestedControlPlane {namespace}/{name} does not exist; `allot tree` lists those that do")
    })
}

/// Returns `None` if the Secret does not exist, or belongs to another control plane with the same cluster name.
pub(crate) async fn get_secret(
    client: &kube::Client,
    ncp: &NestedControlPlane,
    kind: SecretKind,
) -> Result<Option<Secret>> {
    let api = Api::<Secret>::namespaced(client.clone(), &ncp.namespace().unwrap_or_default());
    let secret = api.get_opt(&kind.name(cluster_name(ncp))).await.map_err(explain)?;
    Ok(secret.filter(|secret| {
        owning_control_plane(&secret.metadata).is_none_or(|owner| ncp.metadata.uid.as_ref() == Some(&owner.uid))
    }))
}

/// Returns one entry of a Secret, if it is text.
pub(crate) fn entry<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    std::str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}

pub(crate) fn condition(ncp: &NestedControlPlane, kind: ConditionType) -> Option<&Condition> {
    conditions::find(&ncp.status.as_ref()?.common.conditions, kind)
}

/// Returns the reason why the control plane is not ready, or `None` if it is.
pub(crate) fn not_ready(ncp: &NestedControlPlane) -> Option<String> {
    let cause = condition(ncp, ConditionType::Paused).or_else(|| condition(ncp, ConditionType::Ready));
    (!ncp.is_ready()).then(|| cause.map_or("no controller has reconciled it yet", |cause| &cause.message).to_owned())
}

pub(crate) fn explain(error: kube::Error) -> anyhow::Error {
    anyhow!("{}", client::explain(&error))
}

pub(super) fn explain_transfer(error: RuntimeError) -> anyhow::Error {
    match error {
        RuntimeError::Api(error) => explain(error),
        error => error.into(),
    }
}
