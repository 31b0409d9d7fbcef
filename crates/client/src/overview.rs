//! Lists the objects of the overview, as far as the user may.

use std::collections::BTreeMap;

use allotment_api::names::{self, SYSTEM_NAMESPACE};
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, Purpose};
use allotment_core::quota::{USAGE_CONFIG_MAP, USAGE_KEY, UsageReport};
use allotment_views::overview::{
    ClusterCounts, ClusterSummary, NamespaceLabels, Overview, ProviderSummary, PurposeSummary, RequestSummary,
    Requests, ShareUsage,
};
use anyhow::{Context as _, anyhow};
use futures::future::LocalBoxFuture;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, Resource, ResourceExt};

use crate::calls::errors;
use crate::calls::listing::{self, ListError, ListItem, ListScope};
use crate::connection::PlatformClient;
use crate::hosts;

/// Reads the report from `/usage`, or from its ConfigMap in external mode. Returns `None` if the user cannot read it.
pub fn read_storage(client: &Client) -> LocalBoxFuture<'_, anyhow::Result<Option<UsageReport>>> {
    Box::pin(async move { Ok(read_usage(client).await?.map(|(storage, _)| storage)) })
}

/// Reads the quotas and the shares.
async fn read_usage(client: &Client) -> anyhow::Result<Option<(UsageReport, Vec<ShareUsage>)>> {
    let decode = |text: String| {
        let mut report: serde_json::Map<_, _> = serde_json::from_str(&text)?;
        let shares = report.remove("shares").map(serde_json::from_value).transpose()?;
        Ok::<_, serde_json::Error>((serde_json::from_value(report.into())?, shares.unwrap_or_default()))
    };
    read_report(client).await?.map(decode).transpose().context("cannot decode the storage usage")
}

async fn read_report(client: &Client) -> anyhow::Result<Option<String>> {
    let text = optional(client.request_text(http::Request::get("/usage").body(Vec::new())?).await)?;
    if text.is_some() {
        return Ok(text);
    }
    let config_maps = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    Ok(optional(config_maps.get(USAGE_CONFIG_MAP).await)?.and_then(|map| map.data?.remove(USAGE_KEY)))
}

fn optional<T>(response: kube::Result<T>) -> anyhow::Result<Option<T>> {
    match response {
        Ok(value) => Ok(Some(value)),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(None),
        Err(error) => Err(anyhow!("cannot read the storage usage: {}", errors::explain(&error))),
    }
}

/// The scope that a list call covered: the requested one, or only the fallback namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    Requested,
    Fallback,
}

/// A helper that lists resources and records which lists were forbidden.
struct Lister<'a> {
    platform: &'a PlatformClient,
    omissions: Vec<String>,
}

impl Lister<'_> {
    /// Lists a kind in one namespace or all. If a cluster-wide list is forbidden, tries `fallback` unless it is empty.
    /// Returns `None` if every attempt is forbidden.
    async fn list<K, T, R>(
        &mut self,
        namespace: Option<&str>,
        fallback: &str,
        mut row: impl FnMut(T) -> R,
    ) -> anyhow::Result<Option<(Vec<R>, Coverage)>>
    where
        K: Resource<DynamicType = ()>,
        K::Scope: ListScope<K>,
        T: ListItem<K>,
    {
        let cause = match listing::list_with::<K, T, R>(self.platform, namespace, &mut row, |_| {}).await {
            Ok(rows) => return Ok(Some((rows, Coverage::Requested))),
            Err(ListError::Failed(error)) => return Err(error),
            Err(ListError::Forbidden(cause)) => cause,
        };
        if namespace.is_some() || fallback.is_empty() {
            self.omissions.push(cause);
            return Ok(None);
        }
        match listing::list_with::<K, T, R>(self.platform, Some(fallback), &mut row, |_| {}).await {
            Ok(rows) => {
                let ending = format!("; showing only namespace {fallback}; select another with -n");
                if !self.omissions.iter().any(|omission| omission.ends_with(&ending)) {
                    self.omissions.push(cause + &ending);
                }
                Ok(Some((rows, Coverage::Fallback)))
            }
            Err(ListError::Failed(error)) => Err(error),
            Err(ListError::Forbidden(_)) => {
                self.omissions.push(format!("{cause}; namespace {fallback} is forbidden too; select another with -n"));
                Ok(None)
            }
        }
    }

    /// Counts each Purpose's Clusters and spares.
    ///
    /// Lists namespace labels only if they affect the count, and returns `None` if that list is forbidden.
    async fn count(
        &mut self,
        purposes: &[Purpose],
        counted: &ClusterCounts,
    ) -> anyhow::Result<Option<BTreeMap<String, (usize, usize)>>> {
        let mut labels = NamespaceLabels::new();
        if counted.needs_labels(purposes) {
            let row = |namespace: PartialObjectMeta<Namespace>| (namespace.name_any(), namespace.labels().clone());
            let Some((rows, _)) = self.list::<Namespace, _, _>(None, "", row).await? else { return Ok(None) };
            labels.extend(rows);
        }
        Ok(Some(counted.by_purpose(purposes, &labels)))
    }
}

/// Lists each kind once. If a cluster-wide list is forbidden, falls back to `namespace` or the context's namespace.
pub fn read_overview<'a>(
    platform: &'a PlatformClient,
    namespace: Option<&'a str>,
) -> LocalBoxFuture<'a, anyhow::Result<Overview>> {
    Box::pin(async move {
        let fallback = namespace.unwrap_or(&platform.namespace);
        let mut lister = Lister { platform, omissions: Vec::new() };
        let live_in = |access: PartialObjectMeta<AccessRequest>| access.annotations().get(names::LIVE_IN).cloned();
        let access = lister.list::<AccessRequest, _, _>(namespace, fallback, live_in).await?;
        let access = access.map(|(uids, _)| {
            let mut count: BTreeMap<String, usize> = BTreeMap::new();
            uids.into_iter().flatten().for_each(|uid| *count.entry(uid).or_default() += 1);
            count
        });
        let is_relevant = |cluster: &Cluster| {
            let is_used_by = |namespace: &str| {
                let mut tenants = cluster.spec.tenants.iter().filter(|tenant| !tenant.released);
                let uid = cluster.metadata.uid.as_ref();
                cluster.metadata.namespace.as_deref() == Some(namespace)
                    || tenants.any(|tenant| tenant.namespace == namespace)
                    || uid.zip(access.as_ref()).is_some_and(|(uid, access)| access.contains_key(uid))
            };
            namespace.is_none_or(is_used_by)
        };
        let row = |cluster: Cluster| (is_relevant(&cluster), ClusterSummary::new(&cluster));
        let clusters = lister.list::<Cluster, _, _>(None, fallback, row).await?;
        let all = clusters.as_ref().filter(|(_, coverage)| *coverage == Coverage::Requested);
        let counted = all.map(|(rows, _)| ClusterCounts::new(rows.iter().map(|(_, cluster)| cluster)));
        let purposes = lister.list::<Purpose, _, _>(None, "", |purpose: Purpose| purpose).await?;
        let purposes = match purposes {
            Some((purposes, _)) => {
                let counts = match &counted {
                    Some(counted) => lister.count(&purposes, counted).await?,
                    None => None,
                };
                Some(purposes.into_iter().map(|purpose| PurposeSummary::new(&purpose, counts.as_ref())).collect())
            }
            None => None,
        };
        let providers = lister.list::<ClusterProvider, _, _>(None, "", ProviderSummary::new).await?;
        let requests = lister.list::<ClusterRequest, _, _>(namespace, fallback, RequestSummary::new).await?;
        let partial = [&clusters.as_ref().map(|listed| listed.1), &requests.as_ref().map(|listed| listed.1)]
            .into_iter()
            .any(|coverage| *coverage == Some(Coverage::Fallback));
        // Most users cannot read hosts and do not need them, so that is not reported as an omission.
        let mut hosts = hosts::if_allowed(platform).await?;
        if let Some((rows, _)) = all {
            for host in hosts.iter_mut().flatten() {
                host.count(rows.iter().map(|(_, cluster)| (cluster.provider.as_str(), cluster.profile.as_str())));
            }
        }
        let (storage, shares) = read_usage(&platform.client).await?.unzip();
        Ok(Overview {
            partial: partial || namespace.is_some(),
            clusters: clusters.map(|(rows, _)| {
                rows.into_iter().filter(|(is_relevant, _)| *is_relevant).map(|(_, cluster)| cluster).collect()
            }),
            purposes,
            requests: requests.map(|(rows, _)| Requests {
                granted: rows.iter().filter(|row| row.is_none()).count(),
                not_granted: rows.into_iter().flatten().collect(),
            }),
            providers: providers.map(|(rows, _)| rows),
            hosts,
            storage,
            shares,
            access,
            clusters_by_provider: counted.map(|counted| counted.clusters_by_provider),
            omissions: lister.omissions,
        })
    })
}
