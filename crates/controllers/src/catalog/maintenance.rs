//! Reports the expiration of each Shoot's Kubernetes and image versions, and updates them in its maintenance window.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Shoot;
use allotment_api::reasons::MaintenanceReason;
use allotment_core::catalog::CachedShoot;
use allotment_core::catalog::maintenance::MaintenancePlan;
use allotment_framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, new_event, with_timeout};
use allotment_macros::async_impl;
use kube::{Api, Client, Resource as _};

use super::cache::CatalogCache;
use super::refresh::refresh_profile;

const MANAGER: &str = "allot-maintenance";
/// The longest wait for a date, so that a window is not missed after the clock was set or the machine slept.
const MAX_DELAY: Duration = Duration::from_secs(600);
/// The wait for a change of a CloudProfile to reach the cache.
const CACHE_RETRY_INTERVAL: Duration = Duration::from_millis(200);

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
        // The operation runs only once, so it must see a version or a date that was written just before it.
        if plan.consumes_operation
            && let Some(profile) = &cached.profile
            && !with_timeout(refresh_profile(&self.client, &self.cache, profile)).await?
        {
            return Ok(Next::After(CACHE_RETRY_INTERVAL));
        }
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

    /// Changes either the conditions or the rest of the Shoot. The watch event causes the next reconcile.
    async fn apply(&self, key: &ObjectKey, shoot: &Shoot, plan: &MaintenancePlan) -> Result<(), kube::Error> {
        let mut desired = shoot.clone();
        let changed = plan.set_conditions(&mut desired.status.get_or_insert_default().conditions, self.env.now());
        if desired.status == Some(shoot.status.clone().unwrap_or_default()) {
            return self.maintain(key, shoot, plan).await;
        }
        // The Events come first, because only a missing condition shows that its Event is still due.
        for notice in changed {
            self.report(shoot, "Warning", notice.reason, &notice.message).await?;
        }
        self.write(key, Operation::update_status(shoot, &desired)?).await
    }

    /// Sets the new versions and removes the operation. One write does both, so a crash neither loses nor repeats it.
    async fn maintain(&self, key: &ObjectKey, shoot: &Shoot, plan: &MaintenancePlan) -> Result<(), kube::Error> {
        if let Some(cause) = &plan.skipped {
            self.report(shoot, "Warning", MaintenanceReason::MaintenanceSkipped, cause).await?;
        }
        let mut without_operation = shoot.clone();
        plan.consume_operation(&mut without_operation.metadata);
        let mut desired = without_operation.clone();
        let updates = plan.set_versions(&mut desired);

        let result = self.write(key, Operation::update(shoot, &desired)?).await;
        if let Err(kube::Error::Api(status)) = &result
            && matches!(status.code, 400 | 403 | 422)
            && plan.has_updates()
        {
            let message = format!("the maintenance cannot update the Shoot: {}", status.message);
            self.report(shoot, "Warning", MaintenanceReason::MaintenanceFailed, &message).await?;
            // An operation that stayed would update the Shoot whenever the obstacle disappears.
            self.write(key, Operation::update(shoot, &without_operation)?).await?;
        }
        result?;
        for update in updates {
            self.report(shoot, "Normal", update.reason, &update.message).await?;
        }
        Ok(())
    }

    async fn write(&self, key: &ObjectKey, operation: Option<Operation<'_>>) -> Result<(), kube::Error> {
        let Some(operation) = operation else { return Ok(()) };
        operation.send::<Shoot>(&self.client, MANAGER, key).await.map(drop)
    }

    async fn report(&self, shoot: &Shoot, type_: &str, reason: impl Display, message: &str) -> Result<(), kube::Error> {
        let event = new_event(self.env.now(), shoot.object_ref(&()), type_, reason, message);
        with_timeout(emit(&self.client, &event)).await
    }
}
