//! Registers the placement area and exposes its cache to admission.

use std::convert::identity;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::placement::{GARDEN_NAMESPACE, Seed};
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::placement::{Snapshot, Strategy};
use allotment_framework::{LogThrottle, WatchOptions};
use allotment_machinery::env::Clock;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;

use super::cache::{ReducedNamespacedProfile, ReducedPrivateProfile, ReducedProfile, ReducedShoot, State};
use super::refresh::originals;
use super::scheduler::ShootScheduler;
use super::seeds::SeedController;
use super::shoots::{PolicyAudit, ShootStatusController};
use super::{Binder, FIELD_MANAGER};
use crate::admission_check::Trust;
use crate::area::{Cache, Controllers, Executor, Registry};
use crate::catalog::{PAGE_SIZE, PRIVATE_PAGE_SIZE};
use crate::requests::cache::watch_placement;

pub(crate) fn register(registry: &mut Registry, strategy: Strategy, trust: Trust) {
    let cache = registry.add_cache(State::new(strategy, trust.clone()));
    registry.watch::<Seed, _>(&cache);
    registry.watch::<Project, _>(&cache);
    registry.watch::<ProjectGroup, _>(&cache);
    let bindings = || WatchOptions::<SeedBinding>::default().labels(&originals());
    registry.watch_with(&cache, bindings(), identity);
    registry.watch_with(&cache, WatchOptions::<ConfigMap>::default().namespace(GARDEN_NAMESPACE), identity);
    // With the catalog's options, these four share its connections.
    registry.watch_with(&cache, WatchOptions::default().page_size(PAGE_SIZE), ReducedProfile::new);
    registry.watch_with(&cache, WatchOptions::default().page_size(PRIVATE_PAGE_SIZE), ReducedPrivateProfile::new);
    registry.watch_with(&cache, WatchOptions::default().page_size(PRIVATE_PAGE_SIZE), ReducedNamespacedProfile::new);
    let shoots = || WatchOptions::<Stored<Shoot>>::default().page_size(PAGE_SIZE);
    let checker = trust.clone();
    registry.watch_with(&cache, shoots(), move |shoot| ReducedShoot::checked(shoot, &checker));
    let requests = watch_placement(registry, bindings(), shoots(), trust);

    let Some(env) = registry.env.clone() else { return };
    let client = registry.client.clone();
    let queues = &cache.queues;
    let executor = || Executor::new(client.clone(), FIELD_MANAGER, cache.clone());
    let scheduler = ShootScheduler {
        cache: cache.clone(),
        requests,
        client: client.clone(),
        executor: executor(),
        env: env.clone(),
        throttle: LogThrottle::default(),
    };
    registry.controller(&cache, &queues.scheduler, scheduler);
    let shoots =
        ShootStatusController { cache: cache.clone(), client: client.clone(), executor: executor(), env: env.clone() };
    registry.controller(&cache, &queues.shoots, shoots);
    registry.controller(&cache, &queues.audit, PolicyAudit { cache: cache.clone(), env: env.clone() });
    registry.controller(&cache, &queues.seeds, SeedController { cache: cache.clone(), client, env });
}

impl Controllers {
    /// Calls `read` with the inputs of the placement rule. Returns `None` if the area is disabled or has not synced.
    pub fn with_placement<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> Option<T> {
        Some(read(&self.synced_placement()?.read().snapshot))
    }

    /// Returns a binder that uses `client`, or `None` if the area is disabled or has not synced.
    pub fn binder<'a>(&'a self, client: &'a Client, clock: &'a dyn Clock) -> Option<Binder<'a>> {
        Some(Binder { cache: self.synced_placement()?, client, clock })
    }

    fn synced_placement(&self) -> Option<&Cache<State>> {
        self.cache::<State>().filter(|cache| cache.barrier.is_open())
    }
}
