//! Decides which mounts of virtual clusters the local nodes of a host have.

use allotment_api::hosts::{Freedom, HostConfig};
use allotment_api::nodes::Mount;
use allotment_controllers::providers::ClusterContext;
use allotment_core::nodes::mounts::{REPORT, is_hosted};
use allotment_core::requests::Snapshot;
use kube::ResourceExt as _;

use super::Hosts;
use crate::names::{VirtualCluster, host_namespace};
use crate::translate::mounts::on_nodes;

/// The limit of `spec.source.local.mounts`.
const MAX_POOL_MOUNTS: usize = 256;

impl Hosts {
    /// Returns the mounts that the pool of a host should have in place of `current`.
    pub(super) fn desired_mounts(&self, config: &HostConfig, current: &[Mount]) -> Vec<Mount> {
        let name = config.name_any();
        let controllers = self.leader.controllers().filter(|controllers| controllers.has_snapshot());
        let requested = match config.spec.allows(Freedom::Mounts) {
            true => controllers.and_then(|it| it.try_with_snapshot(|it| self.requested(it, &name))),
            false => Some(Vec::new()),
        };
        let Some(requested) = requested else { return current.to_vec() };
        let syncer = self.syncer(&name);
        merge(current, requested, |mount| syncer.as_ref().is_none_or(|syncer| syncer.may_use_mount(mount)))
    }

    /// Updates the host's pool without waiting for the next check, if the cluster has or had mounts.
    pub(crate) fn follow_mounts(&self, cluster: &VirtualCluster) {
        let has_mounts = |snapshot: &Snapshot| {
            let had_mounts = snapshot.cluster(&cluster.key).is_some_and(|it| it.annotations().contains_key(REPORT));
            had_mounts || !snapshot.mounts_of(&cluster.key).is_empty()
        };
        if self.leader.controllers().and_then(|it| it.try_with_snapshot(has_mounts)) == Some(true) {
            self.recheck(&cluster.host);
        }
    }

    fn requested(&self, snapshot: &Snapshot, host: &str) -> Vec<Mount> {
        let mut requested = Vec::new();
        for key in snapshot.clusters_of_host(host) {
            let mounts = snapshot.mounts_of(key);
            if !mounts.is_empty()
                && let Some(cluster) = snapshot.cluster(key)
            {
                let namespace = host_namespace(&self.leader.replica.platform, &ClusterContext::of(cluster, None));
                requested.extend(mounts.iter().map(|mount| on_nodes(&namespace, mount)));
            }
        }
        requested
    }
}

/// Keeps the order of `current`, so that an unchanged list causes no write.
///
/// A mount stays while a Pod has it. A container that restarts would otherwise get an empty directory, and the pool
/// would report that no Pod reaches the directory.
fn merge(current: &[Mount], requested: Vec<Mount>, is_in_use: impl Fn(&Mount) -> bool) -> Vec<Mount> {
    let mut mounts = current.to_vec();
    mounts.retain(|mount| !is_hosted(mount) || requested.contains(mount) || is_in_use(mount));
    for mount in requested {
        if !mounts.contains(&mount) && mounts.len() < MAX_POOL_MOUNTS {
            mounts.push(mount);
        }
    }
    mounts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn withdrawn_mount_stays_until_its_pods_have_ended() {
        let hosted = |directory: &str| on_nodes("allot-v-dev", &Mount::new(directory, "/src"));
        let own = Mount::new("/own", "/own");
        let current = [hosted("/unused"), hosted("/used"), own.clone(), hosted("/kept")];
        let requested = vec![hosted("/new"), hosted("/kept"), hosted("/new")];
        let merged = merge(&current, requested, |mount| mount.directory == "/used");
        assert_eq!(merged, [hosted("/used"), own, hosted("/kept"), hosted("/new")]);
    }
}
