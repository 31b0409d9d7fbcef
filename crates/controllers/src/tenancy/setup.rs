//! Registers the watches and controllers of the tenancy area.

use std::convert::identity;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::placement::Seed;
use allotment_api::requests::UserBlock;
use allotment_api::tenancy::names::MEMBER_RBAC;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::tenancy::{decide_binding, decide_group, decide_project, decide_taints};
use allotment_framework::WatchOptions;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};

use super::cache::{ShootLocation, State};
use super::controller::{Controller, Decide};
use crate::admission_check::Trust;
use crate::area::{Executor, Registry};

/// The catalog's page size, so that both areas share one watch.
const SHOOT_PAGE_SIZE: u32 = 500;

pub(crate) fn register(registry: &mut Registry, trust: Trust) {
    // Admission does not read this cache, so a standby replica needs none.
    let Some(env) = registry.env.clone() else { return };
    let cache = registry.add_cache(State::new(trust));
    registry.watch::<Project, _>(&cache);
    registry.watch::<ProjectGroup, _>(&cache);
    registry.watch::<SeedBinding, _>(&cache);
    registry.watch::<Seed, _>(&cache);
    registry.watch::<UserBlock, _>(&cache);
    registry.watch::<Namespace, _>(&cache);
    registry.watch_with(&cache, WatchOptions::<ConfigMap>::default().namespace(SYSTEM_NAMESPACE), identity);
    let shoots = WatchOptions::<Stored<Shoot>>::default().page_size(SHOOT_PAGE_SIZE);
    registry.watch_with(&cache, shoots, ShootLocation::from);
    registry.watch_with(&cache, WatchOptions::<ClusterRole>::default().labels(MEMBER_RBAC), identity);
    registry.watch_with(&cache, WatchOptions::<ClusterRoleBinding>::default().labels(MEMBER_RBAC), identity);
    registry.watch_with(&cache, WatchOptions::<RoleBinding>::default().labels(MEMBER_RBAC), identity);

    let queues = &cache.queues;
    let controllers: [(_, _, _, Decide); 4] = [
        ("projects", "allot-projects", &queues.projects, decide_project),
        ("project-groups", "allot-project-groups", &queues.groups, decide_group),
        ("seed-bindings", "allot-seed-bindings", &queues.bindings, decide_binding),
        ("seed-taints", "allot-seed-taints", &queues.seeds, |snapshot, key, _| decide_taints(snapshot, &key.name)),
    ];
    for (name, field_manager, queue, decide) in controllers {
        let client = registry.client.clone();
        let env = env.clone();
        let executor = Executor::new(client.clone(), field_manager, cache.clone());
        let requests = registry.cache();
        let controller = Controller { name, decide, cache: cache.clone(), requests, executor, client, env };
        registry.controller(&cache, queue, controller);
    }
}
