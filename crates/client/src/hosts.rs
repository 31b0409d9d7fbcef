//! Lists, adds and removes the hosts of virtual clusters.

mod add;
mod drain;
mod in_cluster;
pub mod nearby;
pub mod offers;
pub mod opening;
mod platform_address;
mod snapshot_data;
mod survey;
mod target;
mod traffic;

use allotment_api::hosts::HostConfig;
use allotment_api::names::{FORCE_DELETE, PLANES_NAMESPACE, SPARE};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestSpec, DeletionPolicy, ObjectRef, Tenant};
use allotment_controllers::providers::host_role;
use allotment_core::lifetimes::deadline;
use allotment_core::requests::{DeletedCluster, Object, RequestIndex};
use allotment_core::write::ObjectKey;
use allotment_views::host::{self, HostDetails, HostSummary, HostUsage};
use allotment_views::host_features;
use anyhow::{anyhow, bail};
use futures::future::LocalBoxFuture;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::calls::errors;
use crate::calls::listing::{self, ListError, NotServed, PAGE_SIZE};
use crate::calls::reader::Reader;
use crate::calls::scope::Scope;
use crate::connection::PlatformClient;

pub use add::{Added, Addition, Settings, Source};
pub use drain::{drain, set_cordoned, snapshots_on, start_drain};
pub use host_role::MANIFESTS;
pub use in_cluster::InClusterHost;
pub use target::HostTarget;
pub use traffic::Traffic;

const NOT_SERVED: &str = "this platform does not serve virtual clusters; upgrade it, or in external mode set the chart's \
    features.virtualClusters or apply deploy/controllers/rbac.yaml, and restart the controllers";
/// Maximum number of Clusters that an error names.
const MAX_LISTED_CLUSTERS: usize = 20;

/// Returns the kind and name of each object that the platform needs on a host.
pub fn role_objects() -> Vec<String> {
    let describe = |object: &allotment_machinery::json::Value| {
        let text = |path: &[&str]| object.at(path).and_then(|value| value.as_str());
        let name: Vec<&str> = ["namespace", "name"].iter().filter_map(|field| text(&["metadata", field])).collect();
        format!("{} {}", text(&["kind"]).unwrap_or_default(), name.join("/"))
    };
    host_role::objects().iter().map(describe).collect()
}

/// Lists the hosts, without counting their Clusters. A platform that does not serve them has none.
async fn summaries(reader: &impl Reader) -> Result<Vec<HostSummary>, ListError> {
    match reader.list::<HostConfig>(None, PAGE_SIZE).await {
        Err(ListError::Failed(error)) if error.is::<NotServed>() => Ok(Vec::new()),
        hosts => Ok(hosts?.iter().map(HostSummary::new).collect()),
    }
}

/// Lists the hosts without counting their Clusters. Returns `None` if the user may not.
pub async fn if_allowed(reader: &impl Reader) -> anyhow::Result<Option<Vec<HostSummary>>> {
    match summaries(reader).await {
        Ok(hosts) => Ok(Some(hosts)),
        Err(ListError::Forbidden(_)) => Ok(None),
        Err(ListError::Failed(error)) => Err(error),
    }
}

/// Lists the hosts, and counts their Clusters if the user can list all Clusters.
pub fn list(platform: &PlatformClient) -> LocalBoxFuture<'_, Result<Vec<HostSummary>, ListError>> {
    Box::pin(async move {
        let mut hosts = summaries(platform).await?;
        if hosts.is_empty() {
            return Ok(hosts);
        }
        let profile = |cluster: Cluster| cluster.spec.cluster_provider_ref;
        let profiles = match listing::list_with::<Cluster, _, _>(platform, None, profile, drop).await {
            Err(ListError::Forbidden(_)) => return Ok(hosts),
            profiles => profiles?,
        };
        for host in &mut hosts {
            host.count(profiles.iter().map(|it| (it.name.as_str(), it.profile.as_str())));
        }
        Ok(hosts)
    })
}

/// Says what keeps the hosts from serving a request that was denied for `reason`. Is empty if it needs no host.
pub async fn advice(reader: &impl Reader, spec: &ClusterRequestSpec, reason: &str) -> Vec<String> {
    if !host::needs_host(spec, reason) {
        return Vec::new();
    }
    host::advice(summaries(reader).await.ok().as_deref())
}

/// Returns what the user can see of a request's host and quota, or of the hosts that could have served it.
pub fn explain<'a>(platform: &'a PlatformClient, request: &'a ClusterRequest) -> LocalBoxFuture<'a, HostDetails> {
    Box::pin(async move {
        let reason = request.status.as_ref().map_or("", |status| &status.reason);
        let mut details =
            HostDetails { advice: advice(platform, &request.spec, reason).await, ..HostDetails::default() };
        let reference = request.status.as_ref().and_then(|status| status.cluster_ref.as_ref());
        let read = async |it: &ObjectRef| platform.get::<Cluster>(it.namespace.as_deref(), &it.name).await.ok();
        if let Some(reference) = reference
            && let Some(cluster) = read(reference).await
        {
            let profile = &cluster.spec.cluster_provider_ref;
            let host = Api::<HostConfig>::all(platform.client.clone()).get(&profile.profile).await.ok();
            details.host =
                host.filter(|host| host.spec.provider_ref == profile.name).map(|host| HostSummary::new(&host));
            details.host_usage = HostUsage::of(&cluster);
            (details.urls, details.inactive) = (host_features::urls(&cluster), host_features::inactive(&cluster));
            details.shared = host_features::offers(&cluster);
        }
        details
    })
}

/// Returns a warning if the request for a host's Cluster has a lifetime.
pub async fn lifetime_warning(scope: &Scope, cluster: &ObjectRef) -> Option<String> {
    let home = scope.with_namespace(cluster.namespace.as_deref().unwrap_or(&scope.namespace));
    let spec = home.get::<Cluster>(&cluster.name).await.ok()??.spec;
    let Tenant { namespace, name, .. } = spec.tenants.iter().find(|tenant| !tenant.released)?;
    let request = scope.with_namespace(namespace).get::<ClusterRequest>(name).await.ok()??;
    let deadline = deadline(&request)?;
    (spec.deletion_policy == Some(DeletionPolicy::WhenIdle)).then(|| {
        format!(
            "cluster {name} expires at {deadline}, and is then deleted as soon as it hosts no clusters; to keep it \
             longer, run `allot extend cluster {name} -n {namespace} --by DURATION`"
        )
    })
}

/// Deletes a host, and the Secret that [`Addition`] created. Describes the result. A host with Clusters needs `force`.
pub fn remove<'a>(scope: &'a Scope, name: &'a str, force: bool) -> LocalBoxFuture<'a, anyhow::Result<String>> {
    Box::pin(async move {
        let scope = scope.with_namespace(PLANES_NAMESPACE);
        let api = Api::<HostConfig>::all(scope.platform.client.clone());
        let own_secret = secret_name(name);
        let host = api.get_opt(name).await.map_err(|error| failed(name, &error))?;
        let mut result = format!("Host {name} does not exist.");
        if let Some(host) = host {
            if force {
                api.patch(name, &PatchParams::default(), &force_patch(&host))
                    .await
                    .map_err(|error| failed(name, &error))?;
            } else if let Some(clusters) = describe_clusters(&scope.platform, &host).await? {
                bail!("cannot remove host {name}, because it has {clusters}");
            } else if let Some(snapshots) = snapshot_data::describe(&scope.platform, name).await {
                bail!("cannot remove host {name}, because it has {snapshots}");
            } else if let Some(kept) = HostSummary::new(&host).kept_volumes {
                bail!("cannot remove host {name}, because {}; wait, or pass --force to leave them there", kept.message);
            }
            api.delete(name, &DeleteParams::default()).await.map_err(|error| failed(name, &error))?;
            // The provider may still need the Secret to clean up.
            let exists = async || {
                let current = api.get_opt(name).await.map_err(|error| failed(name, &error))?;
                Ok(current.is_some_and(|current| current.uid() == host.uid()))
            };
            scope.wait_until_gone(&format!("host {name}"), exists).await?;
            result = format!("Removed host {name}.");
            if let Some(other) = host.spec.host.kubeconfig_ref.filter(|secret| secret.name != own_secret) {
                let other = other.name;
                result += &format!(" Secret {PLANES_NAMESPACE}/{other} remains, because allot did not create it.");
            }
        }
        let others = api.list(&ListParams::default()).await.map_err(|error| failed(name, &error))?;
        let uses_secret =
            |it: &&HostConfig| it.spec.host.kubeconfig_ref.as_ref().is_some_and(|it| it.name == own_secret);
        if let Some(user) = others.iter().find(uses_secret) {
            result +=
                &format!(" Secret {PLANES_NAMESPACE}/{own_secret} remains, because host {} uses it.", user.name_any());
        } else if let Some(secret) = scope.get::<Secret>(&own_secret).await? {
            scope.delete(&secret).await?;
        }
        Ok(result)
    })
}

/// Returns the patch that forces the deletion of a host, or of the objects of its cluster.
pub(crate) fn force_patch(object: &impl ResourceExt) -> Patch<Value> {
    Patch::Merge(json!({"metadata": {"uid": object.uid(), "annotations": {FORCE_DELETE: "true"}}}))
}

/// Lists a host's Clusters with their requests, and says how to delete them. Returns `None` if it has none.
async fn describe_clusters(platform: &PlatformClient, host: &HostConfig) -> anyhow::Result<Option<String>> {
    let mut index = RequestIndex::new();
    let name = host.name_any();
    index.link_host(&name, Some(&host.spec));
    for cluster in listing::all::<Cluster>(platform, None).await? {
        index.apply(Object::Cluster(cluster.into()));
    }
    let describe = |key: &ObjectKey| {
        let cluster = index.cluster(key)?;
        let is_in_grace = DeletedCluster::of(cluster).is_some_and(|deleted| deleted.is_in_grace());
        let command = match cluster.spec.tenants.iter().find(|tenant| is_in_grace || !tenant.released) {
            Some(tenant) => format!("allot delete cluster {} -n {} --now", tenant.name, tenant.namespace),
            None if cluster.annotations().contains_key(SPARE) => {
                format!("a spare; set spec.warm to 0 in Purpose {}", cluster.spec.purposes.join(", "))
            }
            None => format!("kubectl delete clusters.cluster.openmcp.cloud {} -n {}", key.name, key.namespace),
        };
        Some(format!("\n  {key}: {command}"))
    };
    let mut lines: Vec<String> = index.clusters_of_host(&name).filter_map(describe).collect();
    let count = lines.len();
    if count > MAX_LISTED_CLUSTERS {
        lines.truncate(MAX_LISTED_CLUSTERS);
        lines.push(format!("\n  and {} more", count - MAX_LISTED_CLUSTERS));
    }
    lines.push(format!(
        "\nThese commands erase the data at once, and no undelete brings it back. To move the clusters to another host \
         instead, run `allot host drain {name}`. If the host is lost, pass --lost, or run `allot delete host {name} \
         --force` and add its replacement under the same name. The clusters then keep their objects, but not the data \
         in their volumes."
    ));
    Ok((count > 0).then(|| format!("Clusters; delete them first:{}", lines.concat())))
}

/// Returns the name of the Secret with a host's kubeconfig.
fn secret_name(host: &str) -> String {
    format!("virtual-host-{host}")
}

fn failed(name: &str, error: &kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) if status.code == 403 => {
            anyhow!("host {name}: {}; ask an administrator of the platform", status.message)
        }
        kube::Error::Api(status) if status.code == 404 && errors::is_unknown_resource(&status.message) => {
            anyhow!(NOT_SERVED)
        }
        error => anyhow!("host {name}: {}", errors::explain(error)),
    }
}
