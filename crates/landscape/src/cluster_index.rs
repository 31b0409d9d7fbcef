//! Maps the served logical clusters to their owners, and back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{RwLock, RwLockReadGuard};

use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison;

/// The owner of each logical cluster, by logical cluster ID.
#[derive(Debug, Default)]
pub(crate) struct ClusterIndex(RwLock<Maps>);

#[derive(Debug, Default)]
struct Maps {
    /// The key and UID of the Cluster object.
    by_id: BTreeMap<String, (ObjectKey, String)>,
    /// Pairs of key and ID. A key has several IDs if its Cluster was recreated.
    by_key: BTreeSet<(ObjectKey, String)>,
    nested: BTreeMap<String, NestedOwner>,
    /// Pairs of a Cluster's key and the ID of a nested control plane that serves it.
    nested_by_cluster: BTreeSet<(ObjectKey, String)>,
    /// The ID of the API server that stores the NestedControlPlane.
    hosts: BTreeMap<String, String>,
    /// The Shoot whose control plane the logical cluster is.
    shoots: BTreeMap<String, ObjectKey>,
    /// The owner of the shares of each dedicated cluster that was read before the caches had synced.
    share_owners: BTreeMap<String, String>,
}

/// The NestedControlPlane that owns a logical cluster, and its byte limit.
#[derive(Clone, Debug)]
pub(crate) struct NestedOwner {
    pub(crate) key: ObjectKey,
    /// The Cluster that the control plane serves, unless it is standalone.
    pub(crate) cluster: Option<ObjectKey>,
    pub(crate) max_bytes: Option<u64>,
}

impl Maps {
    fn remove_nested(&mut self, id: &str) {
        if let Some(cluster) = self.nested.remove(id).and_then(|owner| owner.cluster) {
            self.nested_by_cluster.remove(&(cluster, id.to_owned()));
        }
    }
}

impl ClusterIndex {
    pub(crate) fn set(&self, id: &str, cluster: ObjectKey, uid: String) {
        let mut maps = self.0.write().ignore_poison();
        maps.by_key.insert((cluster.clone(), id.to_owned()));
        maps.by_id.insert(id.to_owned(), (cluster, uid));
    }

    pub(crate) fn set_nested(&self, id: &str, owner: NestedOwner) {
        let mut maps = self.0.write().ignore_poison();
        maps.remove_nested(id);
        if let Some(cluster) = &owner.cluster {
            maps.nested_by_cluster.insert((cluster.clone(), id.to_owned()));
        }
        maps.nested.insert(id.to_owned(), owner);
    }

    pub(crate) fn set_host(&self, id: &str, host: &str) {
        self.0.write().ignore_poison().hosts.insert(id.to_owned(), host.to_owned());
    }

    pub(crate) fn set_shoot(&self, id: &str, shoot: ObjectKey) {
        self.0.write().ignore_poison().shoots.insert(id.to_owned(), shoot);
    }

    pub(crate) fn shoot(&self, id: &str) -> Option<ObjectKey> {
        self.read().shoots.get(id).cloned()
    }

    pub(crate) fn set_share_owner(&self, id: &str, owner: String) {
        self.0.write().ignore_poison().share_owners.insert(id.to_owned(), owner);
    }

    pub(crate) fn share_owner(&self, id: &str) -> Option<String> {
        self.read().share_owners.get(id).cloned()
    }

    /// Returns the Cluster that a logical cluster serves, also through a nested control plane.
    pub(crate) fn served_cluster(&self, id: &str) -> Option<ObjectKey> {
        self.get(id).map(|(key, _)| key).or_else(|| self.nested(id)?.cluster)
    }

    /// Returns the ID and the key of each control plane that `host` stores.
    pub(crate) fn hosted_by(&self, host: &str) -> Vec<(String, ObjectKey)> {
        let maps = self.read();
        let hosted = maps.hosts.iter().filter(|(_, found)| *found == host);
        hosted.filter_map(|(id, _)| Some((id.clone(), maps.nested.get(id)?.key.clone()))).collect()
    }

    pub(crate) fn remove(&self, id: &str) {
        let mut maps = self.0.write().ignore_poison();
        maps.remove_nested(id);
        maps.hosts.remove(id);
        maps.shoots.remove(id);
        maps.share_owners.remove(id);
        if let Some((cluster, _)) = maps.by_id.remove(id) {
            maps.by_key.remove(&(cluster, id.to_owned()));
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<(ObjectKey, String)> {
        self.read().by_id.get(id).cloned()
    }

    /// Returns the ID whose Cluster has this key and UID.
    pub(crate) fn id(&self, cluster: &ObjectKey, uid: &str) -> Option<String> {
        self.ids(cluster, |owner| owner == uid).pop()
    }

    /// Returns the ID of the control plane that serves a Cluster of the provider `nested`.
    pub(crate) fn nested_id(&self, cluster: &ObjectKey) -> Option<String> {
        let maps = self.read();
        let (found, id) = maps.nested_by_cluster.range((cluster.clone(), String::new())..).next()?;
        (found == cluster).then(|| id.clone())
    }

    pub(crate) fn nested(&self, id: &str) -> Option<NestedOwner> {
        self.read().nested.get(id).cloned()
    }

    /// Returns `NAMESPACE/NAME` of a logical cluster's Cluster, or of its control plane if that is standalone.
    pub(crate) fn name(&self, id: &str) -> Option<String> {
        let maps = self.read();
        let nested = || maps.nested.get(id).map(|owner| owner.cluster.as_ref().unwrap_or(&owner.key));
        maps.by_id.get(id).map(|(cluster, _)| cluster).or_else(nested).map(ToString::to_string)
    }

    pub(crate) fn clusters(&self) -> Vec<ObjectKey> {
        self.read().by_key.iter().map(|(cluster, _)| cluster.clone()).collect()
    }

    /// Returns the IDs whose Cluster has this key and a UID other than `uid`.
    pub(crate) fn orphans(&self, cluster: &ObjectKey, uid: Option<&str>) -> Vec<String> {
        self.ids(cluster, |owner| Some(owner) != uid)
    }

    /// Returns the IDs whose Cluster has this key and a UID that `matches`.
    fn ids(&self, cluster: &ObjectKey, matches: impl Fn(&str) -> bool) -> Vec<String> {
        let maps = self.read();
        let pairs = maps.by_key.range((cluster.clone(), String::new())..).take_while(|(key, _)| key == cluster);
        let is_match = |id: &&String| maps.by_id.get(*id).is_some_and(|(_, owner)| matches(owner));
        pairs.map(|(_, id)| id).filter(is_match).cloned().collect()
    }

    fn read(&self) -> RwLockReadGuard<'_, Maps> {
        self.0.read().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(cluster: Option<&ObjectKey>) -> NestedOwner {
        NestedOwner { key: ObjectKey::new("planes", "plane"), cluster: cluster.cloned(), max_bytes: None }
    }

    #[test]
    fn nested_control_plane_is_found_only_by_the_cluster_that_it_serves() {
        let dev = ObjectKey::new("shop", "dev");
        let prod = ObjectKey::new("shop", "prod");
        let index = ClusterIndex::default();
        index.set_nested("a", owner(Some(&prod)));
        assert_eq!(index.nested_id(&prod).as_deref(), Some("a"));
        assert_eq!(index.nested_id(&dev), None);

        index.set_nested("a", owner(Some(&dev)));
        assert_eq!(index.nested_id(&prod), None);
        index.remove("a");
        assert_eq!(index.nested_id(&dev), None);
    }
}
