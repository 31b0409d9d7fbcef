//! Takes a virtual Cluster through a sleep or a move, as part of the provider's reconcile.
//!
//! # Guarantees
//! - Each step is recorded on the Cluster before it has an effect, and can be repeated.
//! - Release 0.3 rejects the cluster's record from before the first step until after the last one.

mod moves;
mod sleep;

use std::sync::Arc;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::Controllers;
use allotment_controllers::providers::{ClusterContext, ProviderError};
use allotment_controllers::runtimes::logical::LogicalRuntime;
use allotment_core::requests::Move;
use allotment_core::sleep::{Phase, Record};
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::host::Hosts;
use crate::names::VirtualCluster;
use crate::replica::Sources;

/// The interval at which an obstacle is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

type Result<T> = std::result::Result<T, ProviderError>;

/// One reconcile of a Cluster that is served.
pub(crate) struct Lifecycle<'a> {
    pub(crate) hosts: &'a Hosts,
    pub(crate) runtime: &'a LogicalRuntime,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) context: &'a ClusterContext,
    pub(crate) cluster: &'a VirtualCluster,
    /// The Cluster, as of the latest write.
    pub(crate) object: Arc<Cluster>,
}

impl Lifecycle<'_> {
    /// Takes the next steps. Returns whether the syncer of the Cluster's host may have it.
    pub(crate) async fn reconcile(mut self) -> Result<bool> {
        let is_on_host = self.reconcile_move().await?;
        self.reconcile_sleep().await?;
        Ok(is_on_host)
    }

    fn sources(&self) -> &Sources {
        &self.hosts.leader.replica.sources
    }

    fn requeue(&self, delay: Duration) {
        self.controllers.reconcile_cluster(&self.cluster.key, delay);
    }

    /// Applies a merge patch to the Cluster, unless that has changed since it was read.
    async fn patch(&mut self, mut patch: Value) -> Result<()> {
        let mut desired = json!(*self.object);
        allotment_core::write::merge_apply(&mut desired, &patch);
        let desired: Cluster = serde_json::from_value(desired).map_err(failed)?;
        // This also corrects the record after a patch has failed.
        let is_held = Record::of(&desired).phase != Phase::Awake || Move::of(&desired).from.is_some();
        self.runtime.set_held(self.context, is_held).await?;
        if (desired.annotations(), &desired.spec) == (self.object.annotations(), &self.object.spec) {
            return Ok(());
        }
        patch["metadata"]["resourceVersion"] = json!(self.object.resource_version());
        let api = kube::Api::<Cluster>::namespaced(self.hosts.leader.platform.clone(), &self.cluster.key.namespace);
        let updated = api.patch(&self.cluster.key.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
        self.controllers.observe_cluster(updated.clone());
        self.object = Arc::new(updated);
        Ok(())
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> ProviderError {
    ProviderError::Runtime(Box::new(error))
}
