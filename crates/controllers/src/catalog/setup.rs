//! Registers the catalog area and exposes its cache to admission.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile};
use allotment_core::catalog::{CachedShoot, Catalog, IndexedCloudProfile, ProfileKey};
use allotment_framework::{ObjectKey, WatchOptions};
use kube::Client;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::cache::{CatalogCache, State};
use super::cached::Entry;
use super::expiry_timer::run_expiry_timer;
use super::maintenance::MaintenanceController;
use super::profiles::ProfileController;
use super::refresh::refresh_for_admission;
use super::undecodable::UndecodableShootController;
use crate::admission_check::Trust;
use crate::area::{Controllers, Registry};

/// List page size for CloudProfiles and Shoots.
pub(crate) const PAGE_SIZE: u32 = 500;
/// List page size for private profiles, which can exceed 100 KB each with their rendered result.
pub(crate) const PRIVATE_PAGE_SIZE: u32 = 100;
/// Delay before retrying the refresh of a profile's dependents when the cache is too stale.
const REFRESH_RETRY_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn register(registry: &mut Registry, trust: Trust) {
    let cache = registry.add_cache(State::new(trust));
    registry.watch_with(&cache, WatchOptions::default().page_size(PAGE_SIZE), Entry::<IndexedCloudProfile>::new);
    registry.watch_with(&cache, WatchOptions::default().page_size(PRIVATE_PAGE_SIZE), Entry::<CachedProfile>::new);
    registry.watch_with(
        &cache,
        WatchOptions::default().page_size(PRIVATE_PAGE_SIZE),
        Entry::<CachedNamespacedProfile>::new,
    );
    registry.watch_with(&cache, WatchOptions::default().page_size(PAGE_SIZE), Entry::<CachedShoot>::new);

    let Some(env) = registry.env.clone() else { return };
    registry.task(run_expiry_timer(cache.clone(), env.clone()));
    let profiles = ProfileController::new(registry.client.clone(), cache.clone(), env.clone());
    registry.controller(&cache, &cache.queues.profiles, profiles);
    let maintenance = MaintenanceController { client: registry.client.clone(), cache: cache.clone(), env: env.clone() };
    registry.controller(&cache, &cache.queues.maintenance, maintenance);
    let shoots = UndecodableShootController::new(registry.client.clone(), cache.clone(), env);
    registry.controller(&cache, &cache.queues.undecodable_shoots, shoots);
}

impl Controllers {
    /// Calls `read` with the cached catalog. Returns `None` if the catalog is disabled or has not synced, because
    /// a partial catalog would report existing objects as missing.
    pub fn with_catalog<T>(&self, read: impl FnOnce(&Catalog) -> T) -> Option<T> {
        Some(self.synced_catalog()?.with(read))
    }

    /// Refreshes a profile's cached dependents from the API server, for at most `limit`. Returns whether they are
    /// now current.
    ///
    /// The lists can be long on an external API server. `possibly_stale` selects the private profiles to fetch.
    pub async fn refresh_dependents(
        &self,
        client: &Client,
        profile: &ProfileKey,
        possibly_stale: impl Fn(&Catalog) -> BTreeSet<ObjectKey>,
        limit: Duration,
    ) -> bool {
        let Some(cache) = self.synced_catalog() else { return false };
        let refresh = async {
            while !refresh_for_admission(client, cache, profile, &cache.with(&possibly_stale)).await? {
                sleep(REFRESH_RETRY_INTERVAL).await;
            }
            Ok::<_, kube::Error>(())
        };
        match timeout(limit, refresh).await {
            Ok(Ok(())) => return true,
            Ok(Err(error)) => debug!("failed to refresh dependents: {error}"),
            Err(_) => warn!("timed out refreshing dependents after {limit:?}"),
        }
        false
    }

    fn synced_catalog(&self) -> Option<&CatalogCache> {
        self.cache::<State>().filter(|cache| cache.barrier.is_open())
    }
}
