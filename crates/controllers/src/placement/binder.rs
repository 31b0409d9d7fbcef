//! Reserves capacity with a compare-and-swap on the Seed. The scheduler and admission both bind through it.

use std::sync::Arc;

use allotment_api::placement::Seed;
use allotment_core::placement::{Choice, Refusal, ShootEntry, Usage, seed_metadata};
use allotment_framework::{ObjectKey, Operation, is_conflict, is_not_found};
use allotment_machinery::env::Clock;
use kube::Client;

use super::FIELD_MANAGER;
use super::cache::State;
use super::refresh::bound_shoots;
use crate::area::Cache;

/// Maximum attempts at a compare-and-swap that other writers keep winning.
const MAX_ATTEMPTS: usize = 16;

/// Access to the placement cache and the API server, for deciding binds.
#[derive(Clone, Copy)]
pub struct Binder<'a> {
    pub(super) cache: &'a Cache<State>,
    pub(super) client: &'a Client,
    pub(super) clock: &'a dyn Clock,
}

/// The reason why no capacity was reserved.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The placement rule does not allow the Seed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The Seed has too many concurrent writers.
    #[error("too many binds to Seed {0} are in progress")]
    Busy(String),
    /// A request failed.
    #[error(transparent)]
    Api(#[from] kube::Error),
}

/// A Seed, and its usage with the reservations that the rule allows.
struct Proposal {
    seed: Arc<Seed>,
    usage: Usage,
}

impl Binder<'_> {
    /// Checks a Seed that a client has chosen, and reserves capacity unless this is a dry run. `shoot` must be
    /// unbound and have the resourceVersion that the write replaces. Call [`Self::refresh_policy`] first.
    pub async fn admit(&self, seed: &str, shoot: Arc<ShootEntry>, dry_run: bool) -> Result<(), BindError> {
        self.refresh_seed(seed).await?;
        if dry_run {
            self.propose(seed, &[shoot], Choice::Explicit).await.map(drop)
        } else {
            self.reserve(seed, &[shoot], Choice::Explicit).await
        }
    }

    /// Reserves capacity for as many of the Shoots as the rule allows. Fails if it allows none.
    pub(super) async fn reserve(
        &self,
        name: &str,
        shoots: &[Arc<ShootEntry>],
        choice: Choice,
    ) -> Result<(), BindError> {
        for _ in 0..MAX_ATTEMPTS {
            let Proposal { seed, usage } = self.propose(name, shoots, choice).await?;
            match self.record(&seed, &usage).await {
                Err(error) if is_conflict(&error) || is_not_found(&error) => self.refresh_seed(name).await?,
                result => return Ok(result?),
            }
        }
        Err(BindError::Busy(name.to_owned()))
    }

    /// Stores a Seed's usage and its other maintained metadata, unless the Seed has changed.
    pub(super) async fn record(&self, seed: &Seed, usage: &Usage) -> Result<(), kube::Error> {
        let metadata = seed_metadata(seed, usage, self.cache.read().snapshot.config.strategy);
        if metadata == seed.metadata { Ok(()) } else { self.update(seed, &Seed { metadata, ..seed.clone() }).await }
    }

    pub(super) async fn update(&self, seed: &Seed, desired: &Seed) -> Result<(), kube::Error> {
        let Some(operation) = Operation::update(seed, desired)? else { return Ok(()) };
        if let Some(stored) = operation.send::<Seed>(self.client, FIELD_MANAGER, &ObjectKey::of(&seed.metadata)).await?
        {
            self.cache.apply_response(stored);
        }
        Ok(())
    }

    async fn propose(&self, name: &str, shoots: &[Arc<ShootEntry>], choice: Choice) -> Result<Proposal, BindError> {
        let (seed, mut usage) = {
            let snapshot = &self.cache.read().snapshot;
            let seed = snapshot.policy.seed(name).ok_or_else(|| Refusal::seed_not_found(name))?;
            (seed.clone(), snapshot.usage(name, self.clock.now()))
        };
        // The record may still count Shoots that have left, and binds that have completed.
        if seed.capacity().is_some_and(|limit| usage.shoots + shoots.len() > limit) || !usage.can_track(shoots.len()) {
            let trust = self.cache.read().trust.clone();
            usage.recount(&bound_shoots(self.client, &seed, &trust).await?);
        }
        if !usage.can_track(shoots.len()) {
            return Err(BindError::Busy(name.to_owned()));
        }
        let (state, now) = (self.cache.read(), self.clock.now());
        let verdicts = shoots.iter().map(|shoot| usage.reserve(&state.snapshot, &seed, shoot, choice, now));
        verdicts.reduce(Result::or).transpose()?;
        Ok(Proposal { seed, usage })
    }
}
