//! Keeps the placement conditions of Shoots up to date, and emits an Event when one changes.

use std::sync::Arc;

use allotment_api::catalog::{Shoot, ShootSpec};
use allotment_api::placement::ShootStatus;
use allotment_core::placement::{Scheduler, ShootEntry, bound_status, held_status, pending_status, status_events};
use allotment_framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, new_event, with_timeout};
use allotment_macros::async_impl;
use kube::core::ObjectMeta;
use kube::{Client, Resource};

use super::cache::{ReducedShoot, State, all_shoots};
use crate::area::{Cache, Executor};

pub(super) struct ShootStatusController {
    pub(super) cache: Arc<Cache<State>>,
    pub(super) client: Client,
    pub(super) executor: Executor<State>,
    pub(super) env: Env,
}

/// The controller that finds the bound Shoots whose conditions a policy change has outdated.
pub(super) struct PolicyAudit {
    pub(super) cache: Arc<Cache<State>>,
    pub(super) env: Env,
}

#[async_impl]
impl Reconcile for ShootStatusController {
    fn name(&self) -> &'static str {
        "shoot-placement"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let shoot = self.cache.read().snapshot.shoot(key).cloned();
        let shoot = shoot.filter(|it| it.is_pending() || (it.is_active && (it.seed.is_some() || it.is_held())));
        let Some(shoot) = shoot else { return Ok(Next::Change) };
        match self.desired_status(&shoot) {
            Some(status) if status == shoot.status => {}
            Some(status) => self.write(&shoot, &status).await?,
            None => {
                self.cache.write().mark_due(&shoot);
                self.cache.queues.scheduler.add(all_shoots());
            }
        }
        Ok(Next::Change)
    }
}

impl ShootStatusController {
    /// Returns `None` for a pending Shoot that has a feasible Seed.
    fn desired_status(&self, shoot: &ShootEntry) -> Option<ShootStatus> {
        let (state, now) = (self.cache.read(), self.env.now());
        Some(match &shoot.seed {
            Some(seed) => bound_status(&state.snapshot, shoot, seed, now),
            None if shoot.is_held() => held_status(shoot, now),
            None => pending_status(shoot, &Scheduler::new(&state.snapshot, now).place(shoot).err()?, now),
        })
    }

    async fn write(&self, shoot: &ShootEntry, status: &ShootStatus) -> Result<(), kube::Error> {
        let [before, after] = [&shoot.status, status].map(|status| Shoot {
            metadata: preconditions(shoot),
            spec: ShootSpec::default(),
            status: Some(status.clone()),
        });
        let Some(operation) = Operation::update_status(&before, &after)? else { return Ok(()) };
        let convert = if shoot.is_held() { ReducedShoot::held } else { ReducedShoot::new };
        self.executor.write_with(&shoot.key, &operation, convert).await?;
        for (type_, condition) in status_events(&shoot.status, status) {
            let event = new_event(self.env.now(), after.object_ref(&()), type_, &condition.reason, &condition.message);
            with_timeout(emit(&self.client, &event)).await?;
        }
        Ok(())
    }
}

#[async_impl]
impl Reconcile for PolicyAudit {
    fn name(&self) -> &'static str {
        "placement-audit"
    }

    async fn reconcile(&self, _: &ObjectKey) -> Result<Next, ReconcileError> {
        let (state, now) = (self.cache.read(), self.env.now());
        for shoot in state.snapshot.shoots() {
            if shoot.seed.as_ref().is_some_and(|seed| bound_status(&state.snapshot, shoot, seed, now) != shoot.status) {
                self.cache.queues.shoots.add(shoot.key.clone());
            }
        }
        Ok(Next::Change)
    }
}

/// Returns the metadata that makes a write conditional on the observed Shoot.
pub(super) fn preconditions(shoot: &ShootEntry) -> ObjectMeta {
    ObjectMeta {
        namespace: Some(shoot.key.namespace.clone()),
        name: Some(shoot.key.name.clone()),
        uid: Some(shoot.uid.clone()),
        resource_version: Some(shoot.version.to_string()),
        ..ObjectMeta::default()
    }
}
