//! Reads Clusters, their tenants, AccessRequests and control planes as a tree.

mod control_planes;

use allotment_api::requests::{AccessPolicy, AccessRequest, Cluster, ClusterRequest};
use allotment_system::terminal::note;
use allotment_views::tree::{Builder, Clusters, Objects, host_node, key};
use anyhow::anyhow;

use crate::calls::listing::{self, ListError, ListScope};
use crate::connection::PlatformClient;
use crate::hosts;

/// Reads the tree of one namespace or all, and reports forbidden lists on stderr. Also returns whether it is complete.
pub async fn read(platform: &PlatformClient, filter: Option<&str>) -> anyhow::Result<(serde_json::Value, bool)> {
    let mut lister = Lister { platform, filter, omissions: Vec::new() };
    let requests = lister.list::<ClusterRequest>().await?;
    let objects = Objects {
        // List Clusters after requests, so that a newly assigned Cluster does not appear to be missing.
        clusters: lister.clusters().await?,
        requests,
        access: lister.list::<AccessRequest>().await?.unwrap_or_default(),
        policies: lister.list::<AccessPolicy>().await?.unwrap_or_default(),
    };
    let objects = lister.add_late_requests(objects).await?;
    let planes = control_planes::list(platform, filter).await?;
    let pools = control_planes::list(platform, filter).await?;
    let hint = if filter.is_none() { "; select one of your namespaces with -n" } else { "" };
    if lister.omissions.len() == KINDS && planes.is_empty() {
        return Err(anyhow!("{}{hint}", lister.omissions.swap_remove(0)));
    }
    lister.omissions.iter().for_each(|cause| note(&format!("not shown: {cause}{hint}")));
    let mut tree = Builder::new(&objects, filter).build();
    control_planes::attach(&mut tree, &planes, &pools, &objects.clusters.visible, filter);
    if let (None, Some(roots)) = (filter, tree.as_array_mut()) {
        for mut host in hosts::if_allowed(platform).await?.unwrap_or_default() {
            if objects.clusters.complete {
                let profiles = objects.clusters.visible.iter().map(|cluster| &cluster.spec.cluster_provider_ref);
                host.count(profiles.map(|it| (it.name.as_str(), it.profile.as_str())));
            }
            roots.push(host_node(&host));
        }
    }
    Ok((tree, lister.omissions.is_empty()))
}

/// The number of kinds that [`Lister`] lists.
const KINDS: usize = 4;

/// A helper that lists resources and records which lists were forbidden.
struct Lister<'a> {
    platform: &'a PlatformClient,
    filter: Option<&'a str>,
    omissions: Vec<String>,
}

impl Lister<'_> {
    /// Lists a kind in the selected namespace or in all. Returns `None` if that is forbidden.
    async fn list<K>(&mut self) -> anyhow::Result<Option<Vec<K>>>
    where
        K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
        K::Scope: ListScope<K>,
    {
        match listing::all::<K>(self.platform, self.filter).await {
            Ok(all) => Ok(Some(all)),
            Err(ListError::Failed(error)) => Err(error),
            Err(ListError::Forbidden(cause)) => {
                self.omissions.push(cause);
                Ok(None)
            }
        }
    }

    /// Lists Clusters in all namespaces if permitted, because requests can use Clusters in other namespaces.
    async fn clusters(&mut self) -> anyhow::Result<Clusters> {
        if self.filter.is_some() {
            match listing::all::<Cluster>(self.platform, None).await {
                Ok(all) => return Ok(Clusters { visible: all, complete: true }),
                Err(ListError::Failed(error)) => return Err(error),
                Err(ListError::Forbidden(_)) => {}
            }
        }
        let visible = self.list::<Cluster>().await?;
        Ok(Clusters { complete: self.filter.is_none() && visible.is_some(), visible: visible.unwrap_or_default() })
    }

    /// Adds the requests of tenants that joined a Cluster after the requests were listed.
    async fn add_late_requests(&self, mut objects: Objects) -> anyhow::Result<Objects> {
        let missing = objects.missing(self.filter);
        if let (false, Some(requests)) = (missing.is_empty(), &mut objects.requests) {
            match listing::all::<ClusterRequest>(self.platform, self.filter).await {
                Ok(all) => requests.extend(all.into_iter().filter(|request| missing.contains(&key(request)))),
                Err(ListError::Failed(error)) => return Err(error),
                Err(ListError::Forbidden(_)) => {}
            }
        }
        Ok(objects)
    }
}
