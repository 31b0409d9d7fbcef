//! Revokes the ServiceAccounts of former tenants, and the bindings of former members, in a target cluster.

use std::collections::BTreeSet;

use allotment_core::access::departures::{Unbinding, decide_unbinding};
use allotment_core::access::released::Revocation;
use allotment_framework::{is_conflict, is_not_found};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use super::rbac::{MANAGER, list, parse};

/// Lists all ServiceAccounts.
pub(crate) async fn read_accounts(cluster: &Client) -> Result<Vec<Value>, kube::Error> {
    list::<ServiceAccount>(cluster, &ListParams::default()).await
}

/// Lists all ServiceAccounts and all role bindings.
pub(crate) async fn read(cluster: &Client) -> Result<(Vec<Value>, Vec<Value>), kube::Error> {
    let accounts = read_accounts(cluster).await?;
    Ok((accounts, read_bindings(cluster).await?))
}

async fn read_bindings(cluster: &Client) -> Result<Vec<Value>, kube::Error> {
    let all = ListParams::default();
    let mut bindings = list::<ClusterRoleBinding>(cluster, &all).await?;
    bindings.extend(list::<RoleBinding>(cluster, &all).await?);
    Ok(bindings)
}

/// Removes users from all role bindings. The caller must limit its time, because others can keep adding them.
pub(super) async fn unbind(cluster: &Client, due: &BTreeSet<Unbinding>) -> Result<(), kube::Error> {
    loop {
        let bindings = read_bindings(cluster).await?;
        let Some(plan) = decide_unbinding(due, &bindings) else { return Ok(()) };
        apply(cluster, &plan).await?;
    }
}

/// Applies a revocation. Skips objects that changed after they were read, so the caller must read again.
pub(crate) async fn apply(cluster: &Client, plan: &Revocation<'_>) -> Result<(), kube::Error> {
    for account in &plan.accounts {
        let (api, account) = parse(cluster, account)?;
        let params =
            DeleteParams::default().preconditions(Preconditions { uid: account.uid(), resource_version: None });
        skip_stale(api.delete(&account.name_any(), &params).await)?;
    }
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    for (binding, subjects) in &plan.bindings {
        let (api, binding) = parse(cluster, binding)?;
        let patch = json!({"metadata": {"resourceVersion": binding.resource_version()}, "subjects": subjects});
        skip_stale(api.patch(&binding.name_any(), &params, &Patch::Merge(patch)).await)?;
    }
    Ok(())
}

/// Removes the finalizers of a revocation's accounts, whose tokens would otherwise outlive the deletion.
pub(crate) async fn remove_finalizers(cluster: &Client, plan: &Revocation<'_>) -> Result<(), kube::Error> {
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    for account in plan.accounts.iter().filter(|account| !account["metadata"]["finalizers"].is_null()) {
        let (api, account) = parse(cluster, account)?;
        skip_stale(api.patch(&account.name_any(), &params, &patch).await)?;
    }
    Ok(())
}

pub(super) fn skip_stale<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(error) if !is_not_found(&error) && !is_conflict(&error) => Err(error),
        _ => Ok(()),
    }
}
