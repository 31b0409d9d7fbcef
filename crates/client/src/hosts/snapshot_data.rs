//! Lists the snapshots whose data blocks the removal of a host.

use allotment_api::requests::ClusterSnapshot;
use allotment_core::snapshots::volumes::DataIndex;
use allotment_core::write::ObjectKey;

use super::MAX_LISTED_CLUSTERS;
use crate::calls::listing;
use crate::connection::PlatformClient;

/// Says how to delete or move the data that snapshots have on a host. Returns `None` if it has none.
pub(super) async fn describe(platform: &PlatformClient, host: &str) -> Option<String> {
    // Admission also refuses the removal, so a user who cannot list the snapshots loses only their names.
    let mut snapshots = listing::all::<ClusterSnapshot>(platform, None).await.unwrap_or_default();
    snapshots.retain(|snapshot| DataIndex::known(snapshot).hosts().any(|it| it == host));
    if snapshots.is_empty() {
        return None;
    }
    let mut text = "the data of snapshots; delete them first:".to_owned();
    for snapshot in snapshots.iter().take(MAX_LISTED_CLUSTERS) {
        let ObjectKey { namespace, name } = ObjectKey::of(&snapshot.metadata);
        text += &format!("\n  allot delete snapshot {name} -n {namespace}");
    }
    if snapshots.len() > MAX_LISTED_CLUSTERS {
        text += &format!("\n  and {} more", snapshots.len() - MAX_LISTED_CLUSTERS);
    }
    Some(format!("{text}\nTo move the data to another host instead, run `allot host drain {host} --with-volumes`."))
}
