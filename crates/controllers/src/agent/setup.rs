//! Registers the watches and controllers of the seed agent.

use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::placement::{Seed, ShootCertificate};
use allotment_api::tenancy::Project;
use allotment_framework::WatchOptions;
use allotment_pki::KeySource;
use k8s_openapi::api::core::v1::Secret;

use super::cache::{AgentCache, State, binding_of};
use super::certificates::CertificateController;
use super::host::HostContext;
use super::seeds::SeedController;
use super::shoots::ShootController;
use super::{FIELD_MANAGER, SHOOT_UID_LABEL};
use crate::admission_check::Trust;
use crate::area::{Executor, Registry};
use crate::controlplanes::ControlPlaneOptions;
use crate::dependents::DeletionGuard;
use crate::providers::ProviderRegistry;

/// Returns the agent's cache. It stays empty unless the agent is registered.
pub(crate) fn shared_cache(registry: &mut Registry) -> Arc<AgentCache> {
    registry.cache().unwrap_or_else(|| registry.add_cache(State::default()))
}

pub(crate) fn register(
    registry: &mut Registry,
    providers: Arc<ProviderRegistry>,
    options: &ControlPlaneOptions,
    keys: Arc<dyn KeySource>,
    trust: Trust,
) {
    let (Some(env), Some(requests)) = (registry.env.clone(), registry.cache()) else { return };
    let cache = shared_cache(registry);
    let client = registry.client.clone();
    registry.watch::<Seed, _>(&cache);
    registry.watch::<Project, _>(&cache);
    registry.watch::<ShootCertificate, _>(&cache);
    registry.watch_with(&cache, WatchOptions::<Stored<Shoot>>::default().page_size(500), binding_of);
    let records = WatchOptions::default().namespace(PLANES_NAMESPACE).labels(SHOOT_UID_LABEL);
    registry.watch_with(&cache, records, |record: Secret| record);

    let executor = || Executor::new(client.clone(), FIELD_MANAGER, cache.clone());
    let context = Arc::new(HostContext {
        platform: client.clone(),
        tasks: registry.tasks.clone(),
        shoots: cache.queues.shoots.clone(),
        options: options.clone(),
        keys,
        env: env.clone(),
    });
    let seeds = SeedController {
        cache: cache.clone(),
        executor: executor(),
        requests,
        providers,
        context,
        trust: trust.clone(),
    };
    registry.controller(&cache, &cache.queues.seeds, seeds);
    let certificates = CertificateController {
        cache: cache.clone(),
        executor: executor(),
        client: client.clone(),
        env: env.clone(),
        trust: trust.clone(),
    };
    registry.controller(&cache, &cache.queues.certificates, certificates);
    let guard = DeletionGuard::new(registry);
    let shoots =
        ShootController { cache: cache.clone(), executor: executor(), client: client.clone(), env, trust, guard };
    registry.controller(&cache, &cache.queues.shoots, shoots);
}
