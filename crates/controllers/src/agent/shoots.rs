//! The controller that maintains the control plane and the status of each Shoot on a managed Seed.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::{Shoot, ShootSpec};
use allotment_api::restored::id_of;
use allotment_core::agent::workers::{PoolPlan, report_pools};
use allotment_core::agent::{Observed, Outcome, Plan, PlaneState, Record, Site, decide, shoot_status, technical_id};
use allotment_core::bypass::held_shoot_message;
use allotment_core::metadata::has_finalizer;
use allotment_framework::{
    ConcurrencyKey, Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, error_chain, is_conflict, with_timeout,
};
use allotment_macros::async_impl;
use kube::{Api, Client, ResourceExt};

use super::cache::{AgentCache, State};
use super::host::Host;
use super::pools::Pools;
use super::records::StoredRecord;
use super::{FIELD_MANAGER, FINALIZER};
use crate::admission_check::Trust;
use crate::area::{Executor, Step, run_steps};
use crate::contract::records::uid_hash;
use crate::controlplanes::RuntimeError;
use crate::dependents::DeletionGuard;

const MAX_STEPS: usize = 8;
/// Interval while an operation is in progress. Changes of the NestedControlPlane arrive sooner, through its watch.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// Interval for a settled Shoot, in case a deletion happened while the Seed's watch was interrupted.
const RESYNC_INTERVAL: Duration = Duration::from_secs(300);

pub(super) struct ShootController {
    pub(super) cache: Arc<AgentCache>,
    pub(super) executor: Executor<State>,
    pub(super) client: Client,
    pub(super) env: Env,
    pub(super) trust: Trust,
    pub(super) guard: DeletionGuard,
}

/// The outcome to report, or `None` if a write calls for another decision. Errors are reported too.
pub(super) type Applied = Result<Option<Outcome>, RuntimeError>;

#[async_impl]
impl Reconcile for ShootController {
    fn name(&self) -> &'static str {
        "seed-agent"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        self.cache.read().seeds_of(key).next().map(|seed| ConcurrencyKey::new(seed, key.to_string()))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        run_steps(MAX_STEPS, (), |()| self.step(key)).await
    }
}

impl ShootController {
    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        if self.cache.read().awaits_probe(key) {
            return Ok(Step::AWAIT_CHANGE);
        }
        let shoot =
            with_timeout(Api::<Shoot>::namespaced(self.client.clone(), &key.namespace).get_opt(&key.name)).await?;
        let (shoot, stored) = match (shoot, self.load(key)) {
            (None, None) => return Ok(Step::AWAIT_CHANGE),
            (Some(shoot), None) => return self.adopt(key, &shoot).await,
            (Some(shoot), Some(stored)) if id_of(&shoot.metadata) == stored.record.shoot_uid => (shoot, stored),
            (_, Some(orphan)) => {
                self.abandon(key, &orphan).await?;
                return Ok(Step::Continue(()));
            }
        };
        let is_deleting = shoot.metadata.deletion_timestamp.is_some();
        if !is_deleting && self.set_finalizer(&shoot, true).await? {
            return Ok(Step::Continue(()));
        }
        let plane = self.observe(&stored.record, &stored.record.site).await;
        let pools = self.observe_pools(&shoot, &stored.record).await;
        let pool_plan = pools.as_ref().ok().map(|pools| pools.plan.clone());
        let applied = match is_deleting {
            true => self.delete(key, &shoot, &stored).await,
            false => self.converge(key, &shoot, &stored, &plane, pools).await,
        };
        let outcome = match applied {
            Ok(None) => return Ok(Step::Continue(())),
            Ok(Some(outcome)) => outcome,
            Err(RuntimeError::Api(error)) if is_conflict(&error) => return Err(error.into()),
            Err(error) => Outcome::Blocked(error_chain(&error)),
        };
        self.report(&shoot, Some(&stored.record), &plane, pool_plan.as_ref(), outcome).await
    }

    /// Handles a Shoot that has no record: adds the finalizer and then the record, or releases the Shoot.
    async fn adopt(&self, key: &ObjectKey, shoot: &Shoot) -> Result<Step, ReconcileError> {
        // If the record was deleted, the status still says where the data is.
        let status = shoot.status.as_ref().filter(|status| status.technical_id.is_some());
        let admitted_seed = || shoot.spec.seed_name.as_ref().filter(|_| self.trust.admits_shoot(shoot));
        let seed = status.and_then(|status| status.seed_name.as_ref()).or_else(admitted_seed);
        let seed =
            seed.filter(|seed| shoot.metadata.deletion_timestamp.is_none() && self.cache.read().is_managed(seed));
        if self.set_finalizer(shoot, seed.is_some()).await? {
            return Ok(Step::Continue(()));
        }
        match seed.map(|seed| self.cache.read().reach(seed)) {
            None => Ok(Step::AWAIT_CHANGE),
            Some(Err(message)) => {
                self.report(shoot, None, &PlaneState::Unreachable(message.clone()), None, Outcome::Blocked(message))
                    .await
            }
            Some(Ok((_, hosting))) => {
                self.save(key, None, &self.new_record(key, shoot, hosting.site)).await?;
                Ok(Step::Continue(()))
            }
        }
    }

    fn new_record(&self, key: &ObjectKey, shoot: &Shoot, site: Site) -> Record {
        let state = self.cache.read();
        let shoot_uid = id_of(&shoot.metadata).to_owned();
        let project = state.projects.iter().find(|(_, project)| project.namespace_name() == key.namespace);
        let hash = uid_hash(&shoot_uid);
        let namespace = technical_id(project.map_or(&key.namespace, |(project, _)| &project.name), &key.name, &hash);
        // A Shoot that has run before must not get an empty control plane just because its record was deleted.
        let status = shoot.status.clone().unwrap_or_default();
        let namespace = status.technical_id.unwrap_or(namespace);
        let initialized = status.kubernetes.is_some();
        Record { shoot_uid, namespace, name: format!("c-{hash}"), site, initialized, migration: None }
    }

    async fn converge(
        &self,
        key: &ObjectKey,
        shoot: &Shoot,
        stored: &StoredRecord,
        plane: &PlaneState,
        pools: Result<Pools, RuntimeError>,
    ) -> Applied {
        let record = &stored.record;
        if !self.trust.admits_shoot(shoot) {
            return self.hold(key, shoot, stored, plane).await;
        }
        let target = match &shoot.spec.seed_name {
            Some(seed) if *seed != record.site.seed && record.migration.is_none() => {
                Some(self.target(record, seed).await)
            }
            _ => None,
        };
        let mut plan = decide(&Observed { shoot, record, plane, target: target.as_ref() });
        // The pools come before the control plane, which would otherwise restart to admit nodes.
        if matches!((&plan, plane), (Plan::Create(_), _) | (Plan::Report(_), PlaneState::Found(_))) {
            let pools = pools?;
            if pools.plan.has_writes() {
                self.host(&record.site)?.apply_pools(key, record, &pools).await?;
                return Ok(None);
            }
            if let PlaneState::Found(plane) = plane
                && pools.plan.is_managed
                && self.save_uid(stored, plane.uid().unwrap_or_default()).await?
            {
                return Ok(None);
            }
            if let Plan::Report(outcome) = plan {
                plan = Plan::Report(pools.plan.gate(outcome));
            }
        }
        match plan {
            Plan::Save(new) => self.save(key, Some(stored), &new).await?,
            Plan::Create(version) => self.host(&record.site)?.create(key, record, &version).await?,
            Plan::SetVersion(version) => {
                self.host(&record.site)?.objects(record).set_version(&version, &version).await?;
            }
            Plan::Migrate(migration) => return self.migrate(key, shoot, stored, &migration).await,
            Plan::Report(outcome) => return Ok(Some(outcome)),
        }
        Ok(None)
    }

    /// Ignores a spec that bypassed admission. It completes a migration in progress, which has stopped the API server.
    async fn hold(&self, key: &ObjectKey, shoot: &Shoot, stored: &StoredRecord, plane: &PlaneState) -> Applied {
        let record = &stored.record;
        let shoot = &Shoot { spec: ShootSpec::default(), ..shoot.clone() };
        if let Some(migration) = &record.migration {
            return self.migrate(key, shoot, stored, migration).await;
        }
        match decide(&Observed { shoot, record, plane, target: None }) {
            Plan::Save(initialized) => self.save(key, Some(stored), &initialized).await?,
            _ => return Ok(Some(Outcome::Blocked(held_shoot_message()))),
        }
        Ok(None)
    }

    pub(super) fn host(&self, site: &Site) -> Result<Arc<Host>, RuntimeError> {
        self.cache.read().host(site).map_err(RuntimeError::other)
    }

    pub(super) async fn observe(&self, record: &Record, site: &Site) -> PlaneState {
        let host = match self.host(site) {
            Ok(host) => host,
            Err(error) => return PlaneState::Unreachable(error.to_string()),
        };
        match host.objects(record).get().await {
            Ok(plane) => plane.map_or(PlaneState::Missing, |plane| PlaneState::Found(Box::new(plane))),
            Err(error) => {
                tracing::debug!(seed = site.seed, error = %error_chain(&error), "failed to read a control plane");
                self.cache.queues.seeds.add(ObjectKey::cluster_wide(&site.seed));
                PlaneState::Unreachable(format!(
                    "Seed {0} does not respond; see `kubectl describe seed {0}`",
                    site.seed
                ))
            }
        }
    }

    async fn report(
        &self,
        shoot: &Shoot,
        record: Option<&Record>,
        plane: &PlaneState,
        pools: Option<&PoolPlan>,
        outcome: Outcome,
    ) -> Result<Step, ReconcileError> {
        let mut status = shoot_status(shoot, record, plane, &outcome, self.env.now());
        report_pools(&mut status, pools, self.env.now());
        self.write(shoot, Operation::update_status(shoot, &Shoot { status: Some(status), ..shoot.clone() })?).await?;
        Ok(Step::Done(Next::After(match outcome {
            Outcome::Done => RESYNC_INTERVAL,
            Outcome::Waiting { .. } => POLL_INTERVAL,
            Outcome::Blocked(_) => RETRY_INTERVAL,
        })))
    }

    /// Adds or removes the finalizer. Returns whether that changed the Shoot.
    async fn set_finalizer(&self, shoot: &Shoot, present: bool) -> kube::Result<bool> {
        if has_finalizer(&shoot.metadata, FINALIZER) == present {
            return Ok(false);
        }
        let mut updated = shoot.clone();
        updated.finalizers_mut().retain(|finalizer| finalizer != FINALIZER);
        updated.finalizers_mut().extend(present.then(|| FINALIZER.to_owned()));
        self.write(shoot, Operation::update(shoot, &updated)?).await.map(|()| true)
    }

    async fn write(&self, shoot: &Shoot, operation: Option<Operation<'_>>) -> kube::Result<()> {
        let Some(operation) = operation else { return Ok(()) };
        operation.send::<Shoot>(&self.client, FIELD_MANAGER, &ObjectKey::of(&shoot.metadata)).await.map(drop)
    }
}
