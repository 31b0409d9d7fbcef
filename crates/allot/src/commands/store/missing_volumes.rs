//! Names the volumes that a backup lacks, because their data is on the hosts.

use std::collections::BTreeSet;

use allotment_api::names::GROUP;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_client::calls::listing::{self, ListError};
use allotment_client::connection::PlatformClient;
use allotment_core::write::ObjectKey;
use allotment_store::{Entry, Tenant};
use allotment_views::host::HostUsage;

/// One page of parsed Clusters is most of the memory that a backup needs.
const PAGE_SIZE: u32 = 250;
const ADVICE: &str = "To save a cluster's data, run `allot create snapshot NAME --cluster CLUSTER --with-volumes`, and \
    then `allot export snapshot NAME FILE`.";

/// The clusters and snapshots with data, such as `cluster shop/dev`.
#[derive(Default)]
pub(super) struct MissingVolumes(BTreeSet<String>);

impl MissingVolumes {
    pub(super) async fn of_platform(platform: &PlatformClient) -> Result<Self, ListError> {
        let mut missing = MissingVolumes::default();
        let clusters =
            listing::list_paged::<Cluster, Cluster, _>(platform, None, PAGE_SIZE, |it| describe_cluster(&it), |_| {});
        missing.0.extend(clusters.await?.into_iter().flatten());
        listing::all(platform, None).await?.iter().for_each(|snapshot| missing.add_snapshot(snapshot));
        Ok(missing)
    }

    /// Records one object of the backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        if !tenant.is_platform() {
            return;
        }
        let Some((plural, GROUP)) = entry.resource.as_str().split_once('.') else { return };
        match plural {
            "clusters" => self.0.extend(serde_json::from_slice(&entry.body()).iter().filter_map(describe_cluster)),
            "clustersnapshots" => serde_json::from_slice(&entry.body()).iter().for_each(|it| self.add_snapshot(it)),
            _ => {}
        }
    }

    /// Returns `None` if the platform has no volumes.
    pub(super) fn describe(&self) -> Option<String> {
        let lines: Vec<&str> = self.0.iter().map(String::as_str).collect();
        let lines = (!lines.is_empty()).then(|| lines.join("\n  "))?;
        Some(format!("The backup lacks the data in the volumes of:\n  {lines}\n{ADVICE}"))
    }

    fn add_snapshot(&mut self, snapshot: &ClusterSnapshot) {
        let volumes = snapshot.usable_content().and_then(|content| content.volumes.as_ref());
        if volumes.is_some_and(|volumes| volumes.claims > 0) {
            self.0.insert(format!("snapshot {}", ObjectKey::of(&snapshot.metadata)));
        }
    }
}

/// Names a cluster that has volumes.
fn describe_cluster(cluster: &Cluster) -> Option<String> {
    if !HostUsage::of(cluster)?.has_claims() {
        return None;
    }
    Some(match cluster.spec.tenants.last() {
        Some(tenant) if tenant.released => format!("deleted cluster {}/{}", tenant.namespace, tenant.name),
        Some(tenant) => format!("cluster {}/{}", tenant.namespace, tenant.name),
        None => format!("Cluster {}", ObjectKey::of(&cluster.metadata)),
    })
}
