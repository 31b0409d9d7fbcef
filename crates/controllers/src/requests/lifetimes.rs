//! Announces the deadlines of ClusterRequests, and deletes those whose lifetime has ended.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_api::reasons::EventReason;
use allotment_api::requests::ClusterRequest;
use allotment_core::lifetimes::expiry::{Countdown, DATA_KEPT, ExpiryPlan, decide_expiry};
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, emit, new_event, with_timeout};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_macros::async_impl;
use kube::{Client, Resource as _};
use tokio::time::Instant;

use super::cache::{RequestsCache, State};
use crate::area::{Executor, Step, run_steps};

const MANAGER: &str = "allot-expiry";
/// Maximum steps per reconcile: the confirmation, the status, the warning, the commit and the deletion.
const MAX_STEPS: usize = 5;

/// The controller for `ClusterRequest.spec.lifetime`.
pub(crate) struct ExpiryController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
    watched: Mutex<BTreeMap<ObjectKey, Watched>>,
}

/// A request that has a lifetime.
struct Watched {
    uid: Option<String>,
    since: Instant,
    countdown: Countdown,
}

impl ExpiryController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        ExpiryController { client, executor, cache, env, watched: Mutex::default() }
    }

    fn decide(&self, key: &ObjectKey) -> Option<(Arc<ClusterRequest>, ExpiryPlan)> {
        let (state, mut all) = (self.cache.read(), self.watched.lock().ignore_poison());
        let previous = all.remove(key);
        let request = state.requests.get(key).filter(|request| request.metadata.deletion_timestamp.is_none())?;
        let uid = request.metadata.uid.clone();
        let mut watched = match previous {
            Some(previous) if previous.uid == uid => previous,
            _ => Watched { uid, since: Instant::now(), countdown: Countdown::default() },
        };
        let elapsed = watched.since.elapsed();
        let plan = decide_expiry(&state.index, request, &mut watched.countdown, elapsed, self.env.now());
        if !matches!(plan, ExpiryPlan::Wait(None)) {
            all.insert(key.clone(), watched);
        }
        Some((request.clone(), plan))
    }

    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        let Some((request, plan)) = self.decide(key) else { return Ok(Step::AWAIT_CHANGE) };
        Ok(match plan {
            ExpiryPlan::Wait(delay) => Step::Done(delay.map_or(Next::Change, Next::After)),
            ExpiryPlan::Write(write) => Step::after_write(self.executor.apply(&write).await?),
            ExpiryPlan::Warn(deadline) => {
                let extend = format!("allot extend cluster {} -n {} --by 1h", key.name, key.namespace);
                let message = format!("the cluster expires at {deadline}; to keep it longer, run `{extend}`");
                self.report(&request, "Warning", EventReason::ExpiringSoon, &message).await?;
                if let Some(watched) = self.watched.lock().ignore_poison().get_mut(key) {
                    watched.countdown.mark_warned();
                }
                Step::Continue(())
            }
            ExpiryPlan::Delete(writes) => {
                let mut message =
                    "spec.lifetime has ended, so the platform deletes the request and its access".to_owned();
                if self.cache.read().index.is_unconfirmed(&request.metadata) {
                    message = format!("{message}; {DATA_KEPT}");
                }
                self.report(&request, "Normal", EventReason::LifetimeEnded, &message).await?;
                for write in &writes {
                    self.executor.apply(write).await?;
                }
                Step::AWAIT_CHANGE
            }
        })
    }

    async fn report(
        &self,
        request: &ClusterRequest,
        type_: &str,
        reason: EventReason,
        message: &str,
    ) -> Result<(), kube::Error> {
        let event = new_event(self.env.now(), request.object_ref(&()), type_, reason, message);
        with_timeout(emit(&self.client, &event)).await
    }
}

#[async_impl]
impl Reconcile for ExpiryController {
    fn name(&self) -> &'static str {
        "expiry"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        run_steps(MAX_STEPS, (), |()| self.step(key)).await
    }
}
