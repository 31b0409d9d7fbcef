//! Applies the plans of one tenancy decision function.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Shoot;
use allotment_api::placement::Seed;
use allotment_api::reasons::TenancyReason;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::tenancy::{Action, Plan, Precondition, Resource, Snapshot, asks_to_be_kept, without_new_members};
use allotment_framework::{Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, new_event, with_timeout};
use allotment_macros::async_impl;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};
use kube::api::ListParams;
use kube::{Api, Client};

use super::cache::State;
use crate::area::{Cache, Executor, Step, run_steps};
use crate::requests::cache::RequestsCache;

/// Maximum writes per reconcile. A new project with every role needs twenty.
const MAX_STEPS: usize = 32;
/// Requeue delay after the API server contradicted the cache.
const STALE_CACHE_DELAY: Duration = Duration::from_secs(1);
/// Requeue delay while a host withdraws its owner's freedoms.
const WITHDRAWAL_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) type Decide = fn(&Snapshot, &ObjectKey, Timestamp) -> Option<Plan>;

pub(super) struct Controller {
    pub(super) name: &'static str,
    pub(super) decide: Decide,
    pub(super) cache: Arc<Cache<State>>,
    /// The cache that has the hosts and their clusters.
    pub(super) requests: Option<Arc<RequestsCache>>,
    pub(super) executor: Executor<State>,
    pub(super) client: Client,
    pub(super) env: Env,
}

#[async_impl]
impl Reconcile for Controller {
    fn name(&self) -> &'static str {
        self.name
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        run_steps(MAX_STEPS, (), |()| self.step(key)).await
    }
}

impl Controller {
    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        let plan = (self.decide)(&self.cache.read().snapshot, key, self.env.now());
        let Some(plan) = plan else { return Ok(Step::AWAIT_CHANGE) };
        if plan.not_before.is_some_and(|time| time > self.env.now()) {
            return Ok(Step::done_until(plan.not_before, &self.env));
        }
        if let Some(precondition) = &plan.precondition
            && !self.confirm(precondition).await?
        {
            return Ok(Step::Done(Next::After(STALE_CACHE_DELAY)));
        }
        let plan = if self.awaits_withdrawal(&plan) {
            without_new_members(&self.cache.read().snapshot, plan, self.env.now())
        } else {
            Some(plan)
        };
        let Some(plan) = plan else { return Ok(Step::Done(Next::After(WITHDRAWAL_POLL_INTERVAL))) };
        if let Some(join) = plan.event.clone() {
            let event = new_event(self.env.now(), join.object, "Normal", TenancyReason::ProjectJoined, &join.message);
            with_timeout(emit(&self.client, &event)).await?;
        }
        let is_cached = self.write(&plan).await?;
        // A group's status changes with each of its projects. The cache enqueues the next update with a delay.
        let is_group_status = matches!((plan.resource, &plan.action), (Resource::ProjectGroup, Action::PatchStatus(_)));
        Ok(if is_group_status { Step::AWAIT_CHANGE } else { Step::after_write(is_cached) })
    }

    /// Returns whether a new member could read the kubeconfig of a cluster that still has its owner's freedoms.
    fn awaits_withdrawal(&self, plan: &Plan) -> bool {
        let Some(requests) = &self.requests else { return false };
        if plan.resource != Resource::RoleBinding {
            return false;
        }
        // Until the hosts are listed, any of them may be closed.
        !requests.barrier.is_open() || requests.read().index.has_cluster_closed_to_others(&plan.key.namespace)
    }

    async fn confirm(&self, precondition: &Precondition) -> Result<bool, kube::Error> {
        match precondition {
            Precondition::NoShoots(namespace) => {
                let shoots = Api::<Shoot>::namespaced(self.client.clone(), namespace);
                Ok(with_timeout(shoots.list_metadata(&ListParams::default().limit(1))).await?.items.is_empty())
            }
            Precondition::ProjectsGone(deleted) => {
                let projects = Api::<Project>::all(self.client.clone());
                for (name, uid) in deleted {
                    let project = with_timeout(projects.get_metadata_opt(name)).await?;
                    if project.is_some_and(|project| project.metadata.uid.as_ref() == Some(uid)) {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
        }
    }

    /// Deletes a namespace, unless it has just got the annotation that keeps it. The cache may lack that change.
    async fn delete_namespace(&self, key: &ObjectKey, uid: &str) -> Result<(), kube::Error> {
        let current = with_timeout(Api::<Namespace>::all(self.client.clone()).get_metadata_opt(&key.name)).await?;
        let Some(current) = current.filter(|it| asks_to_be_kept(&it.metadata) != Some(true)) else { return Ok(()) };
        let operation = Operation::Delete { uid, resource_version: current.metadata.resource_version.as_deref() };
        operation.send::<Namespace>(&self.client, self.name, key).await.map(drop)
    }

    /// Sends the write, and returns whether the cache reflects it.
    async fn write(&self, plan: &Plan) -> Result<bool, kube::Error> {
        let operation = &match &plan.action {
            Action::Create(body) => Operation::Create(body),
            Action::Apply(body) => Operation::Apply(body),
            Action::Patch(body) => Operation::Patch(body.into()),
            Action::PatchStatus(body) => Operation::PatchStatus(body.into()),
            Action::Delete(uid) => Operation::Delete { uid, resource_version: None },
        };
        let executor = &self.executor;
        let key = &plan.key;
        match plan.resource {
            Resource::Namespace => match &plan.action {
                // A Namespace has its finalizers in its spec, so the cache would mistake the response for a deleted one.
                Action::Delete(uid) => self.delete_namespace(key, uid).await.map(|()| false),
                _ => executor.write::<Namespace>(key, operation).await,
            },
            Resource::Project => executor.write::<Project>(key, operation).await,
            Resource::ProjectGroup => executor.write::<ProjectGroup>(key, operation).await,
            Resource::SeedBinding => executor.write::<SeedBinding>(key, operation).await,
            Resource::Seed => executor.write::<Seed>(key, operation).await,
            Resource::ClusterRole => executor.write::<ClusterRole>(key, operation).await,
            Resource::ClusterRoleBinding => executor.write::<ClusterRoleBinding>(key, operation).await,
            Resource::RoleBinding => executor.write::<RoleBinding>(key, operation).await,
        }
    }
}
