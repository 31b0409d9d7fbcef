//! Maintains the labels and the usage record of each Seed, and keeps a Seed until its last Shoot has left.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::placement::{SEED_FINALIZER, Seed};
use allotment_api::reasons::EventReason;
use allotment_core::placement::{SeedPlan, decide_seed};
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, emit_warning, with_timeout};
use allotment_macros::async_impl;
use kube::{Client, ResourceExt};

use super::Binder;
use super::cache::State;
use super::refresh::{bound_shoots, hosts_shoots};
use crate::agent::is_seed_held;
use crate::area::Cache;

/// Interval at which a Seed is checked while binds are in progress.
const SETTLE_INTERVAL: Duration = Duration::from_millis(200);
/// Interval at which a terminating Seed is checked while the seed agent removes a control plane from it.
const DRAIN_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct SeedController {
    pub(super) cache: Arc<Cache<State>>,
    pub(super) client: Client,
    pub(super) env: Env,
}

#[async_impl]
impl Reconcile for SeedController {
    fn name(&self) -> &'static str {
        "seeds"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let (seed, plan) = {
            let state = self.cache.read();
            let Some(seed) = state.snapshot.policy.seed(&key.name) else { return Ok(Next::Change) };
            // A busy scheduler tidies the record with its next reservation, which saves a write.
            let is_urgent = seed.metadata.deletion_timestamp.is_some() || state.snapshot.is_full(&key.name);
            if (state.is_scheduling || state.has_due()) && !is_urgent {
                return Ok(Next::After(SETTLE_INTERVAL));
            }
            (seed.clone(), decide_seed(&state.snapshot, seed, self.env.now()))
        };
        let binder = Binder { cache: &self.cache, client: &self.client, clock: &*self.env.clock };
        let usage = match plan {
            SeedPlan::Record(usage) => usage,
            SeedPlan::Recount(mut usage) => {
                let trust = self.cache.read().trust.clone();
                usage.recount(&bound_shoots(&self.client, &seed, &trust).await?);
                usage
            }
            SeedPlan::Release => {
                if hosts_shoots(&self.client, &key.name).await? {
                    return Ok(Next::Change);
                }
                // A Shoot stops naming the Seed before the agent has removed the stopped control plane there.
                if is_seed_held(&self.client, &seed).await? {
                    return Ok(Next::After(DRAIN_INTERVAL));
                }
                let mut released = Seed::clone(&seed);
                released.finalizers_mut().retain(|finalizer| finalizer != SEED_FINALIZER);
                binder.update(&seed, &released).await?;
                return Ok(Next::Change);
            }
        };
        binder.record(&seed, &usage).await?;
        if seed.metadata.deletion_timestamp.is_some() && usage.shoots > 0 {
            let list = format!("kubectl get shoots -A --field-selector spec.seedName={}", key.name);
            let message = format!("the Seed still hosts Shoots; migrate or delete those that `{list}` shows, and wait");
            with_timeout(emit_warning(&self.client, &self.env, &*seed, EventReason::DeletionBlocked, &message)).await?;
        }
        // A reservation can end without any change that names this Seed.
        Ok(if usage.has_reservations() { Next::After(SETTLE_INTERVAL) } else { Next::Change })
    }
}
