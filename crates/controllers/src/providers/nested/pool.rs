//! Writes the NodePool of a Cluster, and reports it in the Cluster's status. The pool has the control plane's name.

use std::sync::Arc;

use allotment_api::controlplanes::NestedConfigSpec;
use allotment_api::nodes::NodePool;
use allotment_api::nodes::names::{CHECKED_UPGRADE, MAY_USE_LOCAL_NODES};
use allotment_api::requests::{Cluster, Profile};
use allotment_core::nodes::NodeNetwork;
use allotment_core::nodes::mounts::{self, MountReport, REPORT_KEY};
use allotment_core::providers::node_pool::{NodesSummary, SUMMARY_KEY, desired_pool, profile_with_pool};
use allotment_framework::{ObjectKey, Operation, is_conflict, is_not_found};
use kube::ResourceExt;
use serde_json::json;

use super::{MANAGER, Nested, key_of, selected_runtime};
use crate::providers::ClusterContext;

impl Nested {
    /// Returns the profile of a ProviderConfig, unless the platform cannot have its nodes.
    pub(super) fn profile(&self, name: &str, config: &NestedConfigSpec) -> Option<Profile> {
        let profile = self.inventory(selected_runtime(config)).profile(name, config);
        let Some(template) = &config.node_pool else { return Some(profile) };
        let nodes = self.options.nodes.as_ref()?;
        profile_with_pool(profile, template, |version| nodes.local().and_then(|local| local.check(version)).err())
    }

    pub(super) fn pool(&self, context: &ClusterContext) -> Option<Arc<NodePool>> {
        self.cache.read().node_pools.get(&key_of(context)).cloned()
    }

    /// Returns false if the Cluster's ProviderConfig shows that its nodes do not come from Cluster API.
    pub(super) fn may_use_cluster_api(&self, context: &ClusterContext) -> bool {
        let state = self.cache.read();
        let config = state.nested_configs.get(&ObjectKey::cluster_wide(&context.profile));
        config.is_none_or(|config| config.spec.node_pool.as_ref().is_some_and(|it| it.source.cluster_api.is_some()))
    }

    /// Returns the `spec.nodes` of the request to which a Cluster is dedicated, if its author may use local nodes.
    pub(super) fn requested_nodes(&self, cluster: &Cluster) -> Option<i32> {
        let tenant = cluster.spec.tenants.first().filter(|_| cluster.spec.dedicated == Some(true))?;
        let state = self.cache.read();
        let request = state.index.request(&ObjectKey::new(&tenant.namespace, &tenant.name))?;
        request.annotations().get(MAY_USE_LOCAL_NODES)?;
        state.index.nodes_of(request).filter(|_| request.metadata.uid.as_ref() == Some(&tenant.request_uid))
    }

    /// Returns the pool with the size and the mounts that the Cluster's request asks for.
    fn follow_request(&self, pool: &NodePool, cluster: &Cluster) -> NodePool {
        let nodes = self.requested_nodes(cluster);
        let mut desired = desired_pool(pool, nodes);
        let mut requested = self.cache.read().index.mounts_of(&ObjectKey::of(&cluster.metadata));
        // Admission checks the paths only if the request has `spec.nodes`.
        if nodes.is_none() {
            requested.clear();
        }
        mounts::set_requested(&mut desired, &requested);
        desired
    }

    /// Updates the pool, and then its summary.
    pub(super) async fn update_pool(&self, context: &ClusterContext, cluster: &Cluster) -> kube::Result<()> {
        if let Some(pool) = self.pool(context)
            && let Some(update) = Operation::update(&*pool, &self.follow_request(&pool, cluster))?
        {
            self.write_pool(context, &update).await?;
        }
        let network = self.cache.read().control_planes.get(&key_of(context)).and_then(|it| NodeNetwork::recorded(it));
        let summary = self.pool(context).map(|pool| NodesSummary::new(&pool).with_ingress(&pool, network));
        let report = self.pool(context).and_then(|pool| MountReport::of_pool(&pool));
        if summary != NodesSummary::of(cluster) || report != MountReport::of(cluster) {
            let status = json!({"providerStatus": {SUMMARY_KEY: summary, REPORT_KEY: report}});
            let patch = json!({"metadata": {"uid": cluster.uid()}, "status": status});
            let patch = Operation::PatchStatus(patch.to_string().into());
            let key = ObjectKey::of(&cluster.metadata);
            if let Some(cluster) = patch.send::<Cluster>(&self.client, MANAGER, &key).await? {
                self.cache.apply_response(cluster);
            }
        }
        Ok(())
    }

    /// Connects a new local pool to the machine, if the platform is personal. The users of a dedicated Cluster can act as
    /// the platform's user anyway. A host's freedoms replace these settings.
    pub(super) fn with_personal_defaults(&self, mut pool: NodePool, cluster: &Cluster) -> NodePool {
        let is_personal = self.cache.read().index.is_personal();
        if is_personal
            && self.requested_nodes(cluster).is_some()
            && let Some(local) = &mut pool.spec.template.source.local
            && local.machine_firewall.is_none()
        {
            local.publish_node_ports = true;
            local.reach_machine = true;
        }
        pool
    }

    /// Lets the pool's drains follow an upgrade of the Cluster. Admission has found no Pod that they would lose, or the
    /// user has accepted the loss.
    pub(super) async fn mark_checked_upgrade(&self, context: &ClusterContext, version: &str) -> kube::Result<()> {
        let is_checked = self.pool(context).is_some_and(|pool| NodesSummary::new(&pool).version.is_some());
        if !is_checked {
            return Ok(());
        }

        let patch = json!({"metadata": {"annotations": {CHECKED_UPGRADE: version}}});
        self.write_pool(context, &Operation::Patch(patch.to_string().into())).await
    }

    /// Deletes a pool whose control plane was never created. Returns whether it is gone.
    pub(super) async fn delete_pool(&self, context: &ClusterContext) -> kube::Result<bool> {
        let Some(pool) = self.pool(context) else { return Ok(true) };
        if let (Some(uid), None) = (&pool.metadata.uid, &pool.metadata.deletion_timestamp)
            && let Err(error) = self.write_pool(context, &Operation::Delete { uid, resource_version: None }).await
            && !is_not_found(&error)
        {
            return Err(error);
        }
        Ok(false)
    }

    /// Sends a write. After a conflict, the watch delivers the newer pool and enqueues the Cluster.
    pub(super) async fn write_pool(&self, context: &ClusterContext, write: &Operation<'_>) -> kube::Result<()> {
        match write.send::<NodePool>(&self.client, MANAGER, &key_of(context)).await {
            Ok(Some(pool)) => self.cache.apply_response(pool),
            Err(error) if !is_conflict(&error) => return Err(error),
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }
}
