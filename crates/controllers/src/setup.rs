//! Starts all controllers on one API: watches into the world, a loop per controller.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::{ACCESS_REQUEST, HEARTBEAT, SYSTEM_NAMESPACE};
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ExistingConfig,
    KindConfig, ProviderConfig, Purpose, TraitEquivalence,
};
use allotment_core::catalog::{Catalog, ProfileKey};
use allotment_core::requests::Snapshot;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::runtime::watcher::Event;
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::access::AccessController;
use crate::cache::{AccessSecret, Mirrored, RequestsCache};
use crate::catalog::{
    self, CatalogCache, ProfileController, UndecodableShootController, follow_private, follow_profiles, follow_shoots,
    run_expiry_timer,
};
use crate::clusters::{CleanupController, LifecycleController, ProvisioningController};
use crate::framework::{Env, MAX_CONCURRENCY, ObjectKey, Queue, Reconcile, Synced, Tasks, run_controller, run_watch};
use crate::providers::{ConfigController, ExternalProviders, ProviderController, ProviderRegistry};
use crate::remote::PrefixPolicies;
use crate::requests::{Scheduler, SchedulingLock, SparesController};

/// Kinds that are followed.
const KINDS: usize = 14;
/// How soon is heard of users again where the mirror lags by more than can be asked for.
const HEAR_AGAIN: Duration = Duration::from_millis(50);

/// What the controllers are told.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How long tokens of AccessRequests are asked for.
    pub access_token_lifetime: Duration,
    /// How long a new Cluster may take before requests look for another one.
    pub provisioning_deadline: Duration,
    /// Whether CloudProfiles, PrivateCloudProfiles and Shoots are left alone.
    pub without_catalog: bool,
}

/// Running controllers.
#[derive(Debug)]
pub struct Controllers {
    synced: Synced,
    cache: Arc<RequestsCache>,
    catalog: Option<Followed>,
}

/// The catalog, which is listed apart from all else: it takes longer, and nothing else waits for it.
#[derive(Clone, Debug)]
struct Followed {
    synced: Synced,
    cache: Arc<CatalogCache>,
}

impl Controllers {
    /// Waits until every kind has been listed once.
    pub async fn synced(&self) {
        self.synced.wait(KINDS).await;
        if let Some(catalog) = &self.catalog {
            catalog.synced.wait(catalog::KINDS).await;
        }
    }

    /// Whether every kind has been listed once.
    pub fn is_synced(&self) -> bool {
        self.synced.reached(KINDS) && self.catalog.as_ref().is_none_or(|catalog| catalog.synced.reached(catalog::KINDS))
    }

    /// Looks at the catalog, as of now. Absent without one, and until all of it has been listed once: who is on half of it
    /// would be told that the other half is not there.
    pub fn with_catalog<T>(&self, look: impl FnOnce(&Catalog) -> T) -> Option<T> {
        let catalog = self.catalog.as_ref().filter(|catalog| catalog.synced.reached(catalog::KINDS))?;
        Some(catalog.cache.with(look))
    }

    /// Brings what [`Controllers::with_catalog`] shows of a profile's users up to what the API says now, as far as that can be
    /// had in that time: beside another API server much may be listed for it. Of private profiles those are asked for of which
    /// that is `doubted`.
    pub async fn hear_of_users(
        &self,
        client: &Client,
        profile: &ProfileKey,
        doubted: impl Fn(&Catalog) -> BTreeSet<ObjectKey>,
        limit: Duration,
    ) {
        if let Some(catalog) = self.catalog.as_ref().filter(|catalog| catalog.synced.reached(catalog::KINDS)) {
            let hears = async {
                while !catalog::refresh_for_admission(client, &catalog.cache, profile, &catalog.cache.with(&doubted))
                    .await?
                {
                    sleep(HEAR_AGAIN).await;
                }
                Ok::<_, kube::Error>(())
            };
            match timeout(limit, hears).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => debug!("a write is judged by the mirror alone: {error}"),
                Err(_) => {
                    warn!("a write is judged by a mirror that lags: not all users were heard of within {limit:?}")
                }
            }
        }
    }

    /// Whether no provider waits to say what it offers, and no Cluster for its provider's turn. One whose turn failed, and
    /// that waits for its next try, is not among them.
    pub fn first_turns_are_done(&self) -> bool {
        let queues = &self.cache.queues;
        queues.providers.is_empty() && queues.provisioning.is_empty()
    }

    /// Looks at what decisions read, as of now.
    pub fn with_snapshot<T>(&self, look: impl FnOnce(&Snapshot) -> T) -> T {
        look(&self.cache.read().snapshot)
    }

    /// The same; nothing where a change of it broke off half-way.
    pub fn with_whole_snapshot<T>(&self, look: impl FnOnce(&Snapshot) -> T) -> Option<T> {
        self.cache.whole().map(|state| look(&state.snapshot))
    }

    /// Whether no controller has anything to do now. Deadlines may still lie ahead.
    pub fn is_idle(&self) -> bool {
        self.cache.queues.requests.is_empty() && self.queues().all(|queue| queue.is_empty())
    }

    /// How often work on an object panicked.
    pub fn panics(&self) -> u64 {
        self.cache.queues.requests.panics() + self.queues().map(|queue| queue.panics()).sum::<u64>()
    }

    /// All queues but that of the requests.
    fn queues(&self) -> impl Iterator<Item = &Arc<Queue<ObjectKey>>> {
        let queues = &self.cache.queues;
        let reading = [&queues.clusters, &queues.access, &queues.purposes];
        let doing = [&queues.provisioning, &queues.cleanup, &queues.providers, &queues.configs];
        let catalog = self.catalog.iter().flat_map(|catalog| [&catalog.cache.queue, &catalog.cache.undecodable_shoots]);
        reading.into_iter().chain(doing).chain(catalog)
    }
}

/// Follows every kind in `tasks`, and acts on nothing: for those who have to know what decisions would be.
pub fn observe(tasks: &Tasks, client: &Client, settings: &Settings) -> Controllers {
    let cache = Arc::new(RequestsCache::ringing(settings.provisioning_deadline, tasks.failure_signal().clone()));
    let synced = Synced::default();
    watch::<ClusterProvider>(tasks, client, &synced, &cache);
    watch::<ProviderConfig>(tasks, client, &synced, &cache);
    watch::<ExistingConfig>(tasks, client, &synced, &cache);
    watch::<KindConfig>(tasks, client, &synced, &cache);
    watch::<Purpose>(tasks, client, &synced, &cache);
    watch::<TraitEquivalence>(tasks, client, &synced, &cache);
    watch::<Namespace>(tasks, client, &synced, &cache);
    watch::<Cluster>(tasks, client, &synced, &cache);
    watch::<ClusterRequest>(tasks, client, &synced, &cache);
    watch::<ClusterRequestGrant>(tasks, client, &synced, &cache);
    watch::<AccessPolicy>(tasks, client, &synced, &cache);
    watch::<AccessRequest>(tasks, client, &synced, &cache);
    watch_secrets(tasks, client, &synced, &cache);
    watch_heartbeats(tasks, client, &synced, &cache);
    let catalog = (!settings.without_catalog).then(|| Followed {
        synced: Synced::default(),
        cache: Arc::new(CatalogCache::ringing(tasks.failure_signal().clone())),
    });
    if let Some(Followed { synced, cache }) = &catalog {
        follow_profiles(tasks, client, synced, cache);
        follow_private(tasks, client, synced, cache);
        follow_shoots(tasks, client, synced, cache);
    }
    Controllers { synced, cache, catalog }
}

/// Starts all controllers in `tasks`. They end with it. Instances beside it, in this process or another,
/// do no harm.
pub fn start(
    tasks: &Tasks,
    client: &Client,
    providers: ProviderRegistry,
    env: &Env,
    settings: &Settings,
) -> Controllers {
    let Controllers { synced, cache, catalog } = observe(tasks, client, settings);
    let external = ExternalProviders::new(tasks, client.clone(), cache.clone(), env.clone(), providers.runner());
    let providers = Arc::new(providers.with_external(external));

    let lifetime_secs = i64::try_from(settings.access_token_lifetime.as_secs()).unwrap_or(i64::MAX);
    type Controller<'a> = (Arc<dyn Reconcile>, &'a Arc<Queue<ObjectKey>>);
    let scheduling_lock = SchedulingLock::default();
    let scheduler = Scheduler::new(client.clone(), cache.clone(), env.clone(), scheduling_lock.clone());
    run(tasks, &synced, Arc::new(scheduler), &cache.queues.requests);
    let prefix_policies = Arc::new(PrefixPolicies::new(tasks.clone(), client.clone(), cache.clone(), env.clone()));
    let controllers: [Controller<'_>; 7] = [
        (Arc::new(ConfigController::new(cache.clone(), providers.clone())), &cache.queues.configs),
        (
            Arc::new(ProviderController::new(client.clone(), cache.clone(), providers.clone(), env.clone())),
            &cache.queues.providers,
        ),
        (
            Arc::new(SparesController::new(client.clone(), cache.clone(), env.clone(), scheduling_lock)),
            &cache.queues.purposes,
        ),
        (Arc::new(LifecycleController::new(client.clone(), cache.clone(), env.clone())), &cache.queues.clusters),
        (
            Arc::new(ProvisioningController::new(client.clone(), cache.clone(), providers.clone(), env.clone())),
            &cache.queues.provisioning,
        ),
        (
            Arc::new(CleanupController::new(
                client.clone(),
                cache.clone(),
                providers.clone(),
                prefix_policies.clone(),
                env.clone(),
            )),
            &cache.queues.cleanup,
        ),
        (
            Arc::new(AccessController::new(
                client.clone(),
                cache.clone(),
                providers.clone(),
                prefix_policies,
                env.clone(),
                lifetime_secs,
            )),
            &cache.queues.access,
        ),
    ];
    for (controller, queue) in controllers {
        run(tasks, &synced, controller, queue);
    }
    if let Some(Followed { synced, cache }) = &catalog {
        tasks.spawn(run_expiry_timer(cache.clone(), env.clone()));
        let profiles = ProfileController::new(client.clone(), cache.clone(), env.clone());
        run_after(tasks, synced, catalog::KINDS, Arc::new(profiles), &cache.queue);
        let unread = UndecodableShootController::new(client.clone(), cache.clone(), env.clone());
        run_after(tasks, synced, catalog::KINDS, Arc::new(unread), &cache.undecodable_shoots);
    }
    Controllers { synced, cache, catalog }
}

fn run<R>(tasks: &Tasks, synced: &Synced, controller: Arc<dyn Reconcile>, queue: &Arc<Queue<ObjectKey, R>>)
where
    R: Clone + Debug + Default + Ord + Send + 'static,
{
    run_after(tasks, synced, KINDS, controller, queue);
}

fn run_after<R>(
    tasks: &Tasks,
    synced: &Synced,
    kinds: usize,
    controller: Arc<dyn Reconcile>,
    queue: &Arc<Queue<ObjectKey, R>>,
) where
    R: Clone + Debug + Default + Ord + Send + 'static,
{
    let (queue, synced) = (queue.clone(), synced.clone());
    tasks.spawn(async move {
        // Decisions on half of what there is would deny what the other half allows.
        synced.wait(kinds).await;
        run_controller(controller, queue, MAX_CONCURRENCY).await;
    });
}

fn watch<K>(tasks: &Tasks, client: &Client, synced: &Synced, cache: &Arc<RequestsCache>)
where
    K: Mirrored + kube::Resource<DynamicType = ()> + Debug + DeserializeOwned,
{
    let (api, synced, cache) = (Api::<K>::all(client.clone()), synced.clone(), cache.clone());
    tasks.spawn(run_watch(api, "", synced, move |event| cache.watched(event)));
}

fn watch_heartbeats(tasks: &Tasks, client: &Client, synced: &Synced, cache: &Arc<RequestsCache>) {
    let api = Api::<Lease>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    let (synced, cache) = (synced.clone(), cache.clone());
    tasks.spawn(async move { run_watch(api, HEARTBEAT, synced, move |event| cache.watched(event)).await });
}

fn watch_secrets(tasks: &Tasks, client: &Client, synced: &Synced, cache: &Arc<RequestsCache>) {
    let (api, synced, cache) = (Api::<Secret>::all(client.clone()), synced.clone(), cache.clone());
    tasks.spawn(async move {
        run_watch(api, ACCESS_REQUEST, synced, move |event| {
            cache.watched(match event {
                Event::Apply(secret) => Event::Apply(AccessSecret::read(&secret)),
                Event::Delete(secret) => Event::Delete(AccessSecret::read(&secret)),
                Event::InitApply(secret) => Event::InitApply(AccessSecret::read(&secret)),
                Event::Init => Event::Init,
                Event::InitDone => Event::InitDone,
            });
        })
        .await;
    });
}
