//! `allot delete cluster`: deletes a ClusterRequest with its access, its dedicated Cluster and its kubeconfig.

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, DeletionPolicy};
use kube::ResourceExt;

use super::kubeconfig_file;
use super::role_access::is_owned_by;
use super::scope::Scope;
use crate::cli::{DeleteCluster, Target};
use crate::client;
use crate::commands::{listing, merge, request_status};
use crate::exit::Outcome;
use crate::output::note;

/// Deletes the clusters, and returns when their access has ended.
pub(crate) async fn run(target: &Target, arguments: DeleteCluster) -> Outcome {
    let platform = client::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.namespace.as_deref(), arguments.timeout);
    for name in &arguments.names {
        match scope.get::<ClusterRequest>(name).await? {
            Some(request) => note(&delete(&scope, &request).await?),
            None => note(&format!("Cluster {name} does not exist in namespace {}.", scope.namespace)),
        }
        if let Err(error) = remove_kubeconfigs(&scope, name) {
            note(&format!("warning: cannot remove the kubeconfig of cluster {name}: {error:#}"));
        }
    }
    Ok(())
}

/// Deletes one cluster, and describes the result.
pub(crate) async fn delete(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<String> {
    let name = request.name_any();
    let grant = scope.grant(request).await.ok();
    let cluster = request_status::cluster(&scope.platform, request).await;
    scope.delete(request).await?;
    // Do not rely on the garbage collector. Until it runs, this access would apply to a new cluster with the same name.
    let access = listing::all::<AccessRequest>(&scope.platform, Some(&scope.namespace)).await?;
    for access in access.iter().filter(|access| is_owned_by(access, request)) {
        scope.delete(access).await?;
    }
    let Some(grant) = grant else { return Ok(format!("Deleted the request for cluster {name}.")) };
    let resolved = &grant.spec.resolved;
    if !resolved.dedicated {
        return Ok(format!("Released cluster {name}. It is shared, so your namespaces remain in it."));
    }
    let policy = cluster.as_ref().map_or(Some(resolved.deletion_policy), |cluster| cluster.spec.deletion_policy);
    let caveat = "\nwarning: ServiceAccounts that you created in it keep working while it exists";
    if policy != Some(DeletionPolicy::WhenIdle) {
        return Ok(format!("Released cluster {name}. Its deletion policy retains it and its data.{caveat}"));
    }
    let caveat = if cluster.as_ref().is_none_or(request_status::is_logical) { "" } else { caveat };
    if let Some(cluster) = cluster
        && delete_now(scope, &cluster, request).await?
    {
        return Ok(format!("Deleted cluster {name}."));
    }
    let grace = &resolved.idle_grace;
    Ok(format!("Released cluster {name}. The platform deletes it after it has been idle for {grace}.{caveat}"))
}

/// Deletes the request's own Cluster without waiting for the idle period. Returns `false` if the user may not.
async fn delete_now(scope: &Scope, cluster: &Cluster, request: &ClusterRequest) -> anyhow::Result<bool> {
    // Only the Cluster can confirm that it belongs to this request.
    if !matches!(&cluster.spec.tenants[..], [tenant] if Some(&tenant.request_uid) == request.metadata.uid.as_ref()) {
        return Ok(false);
    }
    let scope = scope.with_namespace(&cluster.namespace().unwrap_or_default());
    match scope.start_deletion(cluster).await {
        Ok(()) => scope.wait_for_deletion(cluster).await.map(|()| true),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(false),
        Err(error) => Err(scope.error::<Cluster>(&cluster.name_any(), &error)),
    }
}

fn remove_kubeconfigs(scope: &Scope, name: &str) -> anyhow::Result<()> {
    kubeconfig_file::remove(&kubeconfig_file::default_path(scope, name)?)?;
    merge::remove(&scope.context_name(name), &kubeconfig_file::platform_id(&scope.platform))
}
