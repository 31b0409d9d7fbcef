//! Reports the expiration of each Shoot's Kubernetes version, and upgrades Shoots in their maintenance window.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Shoot;
use allotment_api::reasons::LifecycleReason;
use allotment_core::catalog::CachedShoot;
use allotment_core::catalog::maintenance::MaintenancePlan;
use allotment_macros::async_impl;
use kube::{Api, Client, Resource as _};

use super::cache::CatalogCache;
use crate::framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, new_event, with_timeout};

const MANAGER: &str = "allot-maintenance";
/// The longest wait for a date, so that a window is not missed after the clock was set or the machine slept.
const MAX_DELAY: Duration = Duration::from_secs(600);

pub(super) struct MaintenanceController {
    pub(super) client: Client,
    pub(super) cache: Arc<CatalogCache>,
    pub(super) env: Env,
}

#[async_impl]
impl Reconcile for MaintenanceController {
    fn name(&self) -> &'static str {
        "shoot-maintenance"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(cached) = self.cache.with(|catalog| catalog.shoot(key).cloned()) else { return Ok(Next::Change) };
        let Some(plan) = self.plan(&cached) else { return Ok(Next::Change) };
        // The cache lacks most fields, so a write starts from the stored Shoot.
        if cached.maintenance().is_some_and(|it| !it.follows(&plan))
            && let Some(shoot) =
                with_timeout(Api::namespaced(self.client.clone(), &key.namespace).get_opt(&key.name)).await?
            && let Some(plan) = self.plan(&CachedShoot::read(&shoot))
        {
            self.apply(key, &shoot, &plan).await?;
        }
        Ok(plan.again.map_or(Next::Change, |time| Next::After(self.env.until(time).min(MAX_DELAY))))
    }
}

impl MaintenanceController {
    fn plan(&self, shoot: &CachedShoot) -> Option<MaintenancePlan> {
        self.cache.with(|catalog| catalog.plan_maintenance(shoot, self.env.now()))
    }

    /// Makes one write. Its watch event causes the next reconcile.
    async fn apply(&self, key: &ObjectKey, shoot: &Shoot, plan: &MaintenancePlan) -> Result<(), kube::Error> {
        let mut desired = shoot.clone();
        plan.set_condition(&mut desired.status.get_or_insert_default().conditions, self.env.now());
        if desired.status != Some(shoot.status.clone().unwrap_or_default()) {
            // The Event comes first, because only the missing condition shows that it is still due.
            if let Some((reason, message)) = &plan.condition {
                self.report(shoot, "Warning", *reason, message).await?;
            }
            return self.write(key, Operation::update_status(shoot, &desired)?).await;
        }
        let Some(version) = &plan.upgrade else { return Ok(()) };
        let mut desired = shoot.clone();
        let old = desired.spec.kubernetes.get_or_insert_default().version.replace(version.clone()).unwrap_or_default();
        self.write(key, Operation::update(shoot, &desired)?).await?;
        let message = format!("the maintenance has raised spec.kubernetes.version from {old} to {version}");
        self.report(shoot, "Normal", LifecycleReason::UpgradedAutomatically, &message).await
    }

    async fn write(&self, key: &ObjectKey, operation: Option<Operation<'_>>) -> Result<(), kube::Error> {
        let Some(operation) = operation else { return Ok(()) };
        operation.send::<Shoot>(&self.client, MANAGER, key).await.map(drop)
    }

    async fn report(
        &self,
        shoot: &Shoot,
        type_: &str,
        reason: LifecycleReason,
        message: &str,
    ) -> Result<(), kube::Error> {
        with_timeout(emit(&self.client, &new_event(self.env.now(), shoot.object_ref(&()), type_, reason, message)))
            .await
    }
}
