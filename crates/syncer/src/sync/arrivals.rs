//! The writes on the host that a cluster moves to with its volumes, before its syncer has the cluster.

use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::kept_volumes::HAS_NEWER_DATA;
use super::sweep::list;
use super::{Syncer, Work};
use crate::connections::within_timeout;
use crate::host_namespace::HostNamespace;
use crate::names::VirtualCluster;
use crate::policy::Policy;
use crate::settings::quantity;
use crate::translate::incoming::{hand_over, is_incoming};
use crate::translate::namespace::GUARD;

const CLAIM: Kind = Kind::PersistentVolumeClaim;

impl Syncer {
    /// Returns all claims in a namespace from the host itself.
    pub(crate) async fn list_claims(&self, namespace: &str) -> kube::Result<Vec<Object>> {
        list(&self.connection.api, CLAIM, namespace).await
    }

    /// Returns the cached claims that a move is filling in a namespace, or has left there.
    pub(crate) fn incoming_claims(&self, namespace: &str) -> Vec<Object> {
        let mut claims = self.cache.list(CLAIM, namespace, usize::MAX);
        claims.retain(|claim| is_incoming(claim));
        claims
    }

    pub(crate) fn is_deleting_namespace(&self, name: &str) -> bool {
        self.cache.get(Kind::Namespace, "", name).is_some_and(|namespace| namespace.is_terminating())
    }

    /// Returns whether a namespace is known to have data that its cluster's present volumes lack.
    pub(crate) fn keeps_newer_data(&self, name: &str) -> bool {
        self.cache.get(Kind::Namespace, "", name).is_some_and(|it| it.annotation(HAS_NEWER_DATA).is_some())
    }

    /// Returns why the host's settings do not permit a claim of a cluster.
    pub(crate) fn find_claim_violation(&self, cluster: &VirtualCluster, claim: &Value) -> Option<String> {
        let settings = self.leader.replica.settings_of(&cluster.key, &self.connection.settings);
        Policy { cluster, settings: &settings, storage_classes: None }.check(CLAIM, claim).message()
    }

    /// Returns an entry of the quota that a cluster gets on this host, if it has one.
    pub(crate) fn quota_for(&self, cluster: &VirtualCluster, entry: &str) -> Option<u64> {
        let settings = self.leader.replica.settings_of(&cluster.key, &self.connection.settings);
        let limit = quantity(settings.quota.get(entry)?.as_str()?)?;
        u64::try_from(limit.units()).ok()
    }

    /// Ensures the namespace that a transfer fills.
    pub(crate) async fn prepare_arrival(&self, cluster: &VirtualCluster) -> kube::Result<()> {
        let settings = self.leader.replica.settings_of(&cluster.key, &self.connection.settings);
        let host = HostNamespace { api: &self.connection.api, cache: Some(&self.cache), cluster };
        // The quota of an earlier stay can be lower than today's.
        if host.cached(Kind::ResourceQuota, GUARD).is_some() {
            return within_timeout(host.ensure_all(&settings, &self.wiring, None)).await.map(drop);
        }
        within_timeout(host.ensure_access(&settings, &self.wiring.user)).await
    }

    pub(crate) async fn delete_claims(&self, claims: &[Object]) -> kube::Result<()> {
        for claim in claims.iter().filter(|claim| !claim.is_terminating()) {
            within_timeout(self.connection.api.delete(CLAIM, claim, None)).await?;
        }
        Ok(())
    }

    /// Gives an incoming claim to its cluster.
    pub(crate) async fn receive_claim(&self, cluster: &VirtualCluster, claim: &Object) -> kube::Result<()> {
        let mut received = claim.to_value();
        hand_over(&mut received, cluster, self.leader.env.now());
        let received = within_timeout(self.connection.api.update(CLAIM, "", received)).await?;
        self.cache.record(CLAIM, &received);
        Ok(())
    }

    /// Makes the host check whether a namespace is still needed.
    pub(crate) fn enqueue_sweep(&self, namespace: &str) {
        self.queue.add(Work::Namespace.key(namespace));
    }
}
