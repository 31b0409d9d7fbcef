//! Reads and writes the NodePools of a Shoot on its Seed.

use allotment_api::catalog::Shoot;
use allotment_api::nodes::NodePool;
use allotment_api::placement::SeedMachines;
use allotment_core::agent::Record;
use allotment_core::agent::workers::{PoolPlan, decide_pools, decide_pools_of_outdated_seed};
use allotment_framework::{ObjectKey, Operation, is_not_found, with_timeout};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, CustomResourceExt as _};
use serde_json::json;

use super::cache::AgentCache;
use super::host::Host;
use super::shoots::ShootController;
use super::{FIELD_MANAGER, SHOOT_UID_LABEL, records};
use crate::controlplanes::RuntimeError;

/// The schema of a NodePool's `spec.machine`, which came in the same release as `machineFields`.
const MACHINE_SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/machine";

/// A Shoot's NodePools, and the plan for them.
pub(super) struct Pools {
    existing: Vec<NodePool>,
    pub(super) plan: PoolPlan,
}

impl ShootController {
    pub(super) async fn observe_pools(&self, shoot: &Shoot, record: &Record) -> Result<Pools, RuntimeError> {
        let host = self.host(&record.site)?;
        let machines = self.cache.read().machines(&record.site.seed);
        let existing = if machines.is_some() { host.pools(record).await? } else { Vec::new() };
        let plan = match machines {
            Some(machines) if self.drops_machine_fields(&record.site.seed, &machines).await? => {
                decide_pools_of_outdated_seed(&shoot.spec, record, machines, &existing)
            }
            machines => decide_pools(&shoot.spec, record, machines.as_ref(), &existing),
        };
        Ok(Pools { existing, plan })
    }

    /// Returns whether the Seed's own installation has a NodePool CRD without `machineFields`, which its source sets.
    /// The agent would otherwise write each pool again and again.
    async fn drops_machine_fields(&self, seed: &str, machines: &SeedMachines) -> Result<bool, RuntimeError> {
        let has_fields = machines.source.cluster_api.as_ref().is_some_and(|source| !source.machine_fields.is_empty());
        let (host, hosting) = self.cache.read().reach(seed).map_err(RuntimeError::other)?;
        if !has_fields || !hosting.runs_controllers {
            return Ok(false);
        }
        let crds = Api::<CustomResourceDefinition>::all(host.client.clone());
        let crd = json!(with_timeout(crds.get_opt(NodePool::crd_name())).await?);
        Ok(crd.pointer(MACHINE_SCHEMA).is_none())
    }
}

impl Host {
    pub(super) async fn pools(&self, record: &Record) -> kube::Result<Vec<NodePool>> {
        let params = ListParams::default().labels(&format!("{SHOOT_UID_LABEL}={}", record.shoot_uid));
        match with_timeout(self.pool_api(record).list(&params)).await {
            // A cluster gets the CRD only once one of its Seeds has machines.
            Err(error) if is_not_found(&error) => Ok(Vec::new()),
            result => result.map(|list| list.items),
        }
    }

    pub(super) async fn apply_pools(&self, shoot: &ObjectKey, record: &Record, pools: &Pools) -> kube::Result<()> {
        self.ensure_namespace(record).await?;
        for (name, spec) in pools.plan.write.clone() {
            let key = ObjectKey::new(&record.namespace, &name);
            if let Some(old) = pools.existing.iter().find(|pool| pool.metadata.name.as_ref() == Some(&name)) {
                if let Some(update) = Operation::update(old, &NodePool { spec, ..old.clone() })? {
                    update.send::<NodePool>(&self.client, FIELD_MANAGER, &key).await?;
                }
            } else {
                let new = NodePool { metadata: records::metadata(key.clone(), shoot, record), spec, status: None };
                Operation::Apply(&json!(new).to_string()).send::<NodePool>(&self.client, FIELD_MANAGER, &key).await?;
            }
        }
        for name in &pools.plan.delete {
            self.delete_pool(record, name).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_pool(&self, record: &Record, name: &str) -> kube::Result<()> {
        match with_timeout(self.pool_api(record).delete(name, &DeleteParams::default())).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    fn pool_api(&self, record: &Record) -> Api<NodePool> {
        Api::namespaced(self.client.clone(), &record.namespace)
    }
}

impl AgentCache {
    /// Returns whether a Seed is known to rely on local nodes that this platform cannot start at `version`.
    pub(crate) fn cannot_start_nodes(&self, seed: &str, version: &str) -> bool {
        let is_local = self.read().machines(seed).is_some_and(|machines| machines.source.local.is_some());
        let Ok((host, hosting)) = self.read().reach(seed) else { return false };
        let machines = host.context.options.nodes.as_ref().and_then(|nodes| nodes.machines.as_ref());
        is_local && !hosting.runs_controllers && machines.is_none_or(|machines| machines.check(version).is_err())
    }
}
