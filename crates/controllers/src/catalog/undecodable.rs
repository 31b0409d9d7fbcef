//! Emits a Warning Event for each Shoot that fails to decode.

use std::sync::Arc;

use allotment_api::reasons::EventReason;
use allotment_core::catalog::CachedShoot;
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, emit_warning, with_timeout};
use allotment_macros::async_impl;
use kube::Client;

use super::cache::CatalogCache;
use super::cached::Entry;

pub(crate) struct UndecodableShootController {
    client: Client,
    cache: Arc<CatalogCache>,
    env: Env,
}

impl UndecodableShootController {
    pub(crate) fn new(client: Client, cache: Arc<CatalogCache>, env: Env) -> Self {
        UndecodableShootController { client, cache, env }
    }
}

#[async_impl]
impl Reconcile for UndecodableShootController {
    fn name(&self) -> &'static str {
        "undecodable-shoots"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let shoot = self.cache.with(|catalog| catalog.shoot(key).cloned());
        let Some(shoot) = shoot else { return Ok(Next::Change) };
        let Some(unclear) = &shoot.unclear else { return Ok(Next::Change) };
        let message = format!(
            "the Shoot cannot be decoded: {}; until it is fixed, it counts as using everything available to it, \
             which blocks the removal of profiles and versions",
            unclear.why
        );
        let object = Entry::<CachedShoot>::Decoded(shoot.clone());
        with_timeout(emit_warning(&self.client, &self.env, &object, EventReason::Unreadable, &message)).await?;
        Ok(Next::Change)
    }
}
