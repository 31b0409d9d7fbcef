//! Watches the ProviderConfigs of external providers, only to learn which Secrets they reference.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_core::providers::named_secrets;
use allotment_framework::{ObjectKey, Queue, Tasks, catch_panic, error_chain, watch_events};
use allotment_machinery::sync::IgnorePoison;
use futures::StreamExt;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use tokio_util::sync::CancellationToken;
use tracing::debug;

/// The API version of ProviderConfigs in every group.
const VERSION: &str = "v1alpha1";
/// Delay after a failed watch. Watches fail until the provider has installed its CRDs.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Delay before restarting a watch that panicked.
const PANIC_RETRY_INTERVAL: Duration = Duration::from_secs(30);
const PAGE_SIZE: u32 = 500;

/// The ProviderConfigs of one API group.
#[derive(Debug, Default)]
struct Group {
    /// The ClusterProvider and referenced Secrets, by ProviderConfig name.
    configs: BTreeMap<String, (String, BTreeSet<String>)>,
    /// Entries of the relist in progress.
    incoming: Option<BTreeMap<String, (String, BTreeSet<String>)>>,
    /// Whether the initial list has completed.
    listed: bool,
    /// ClusterProviders to enqueue when the initial list completes.
    waiting: BTreeSet<String>,
}

/// The watched groups.
#[derive(Debug, Default)]
struct State {
    groups: BTreeMap<String, (Arc<Mutex<Group>>, CancellationToken)>,
    /// The group of each ClusterProvider.
    group_of: BTreeMap<String, String>,
}

/// The ProviderConfig watches of all external providers.
pub(super) struct ConfigWatches {
    tasks: Tasks,
    client: Client,
    providers: Arc<Queue<ObjectKey>>,
    state: Mutex<State>,
}

impl ConfigWatches {
    /// Creates an empty set of watches. Providers whose Secret references change are added to `providers`.
    pub(super) fn new(tasks: Tasks, client: Client, providers: Arc<Queue<ObjectKey>>) -> Self {
        ConfigWatches { tasks, client, providers, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }

    /// Returns the Secrets that a provider's ProviderConfigs reference, starting a watch if needed. Returns `None`
    /// until the watch has synced, and enqueues the provider then.
    pub(super) fn referenced_secrets(&self, provider: &str, group: &str) -> Option<BTreeSet<String>> {
        let mut state = self.state();
        let before = state.group_of.insert(provider.to_owned(), group.to_owned());
        if before.is_some_and(|before| before != group) {
            state.drop_unused();
        }
        let (cached, _) = state.groups.entry(group.to_owned()).or_insert_with(|| self.start_watch(group));
        lock(cached).secrets_of(provider)
    }

    /// Stops watching on behalf of `provider`.
    pub(super) fn forget(&self, provider: &str) {
        let mut state = self.state();
        state.group_of.remove(provider);
        state.drop_unused();
    }

    fn start_watch(&self, group: &str) -> (Arc<Mutex<Group>>, CancellationToken) {
        let cached = Arc::new(Mutex::new(Group::default()));
        let stop = CancellationToken::new();
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, VERSION, "ProviderConfig"));
        let api = Api::<DynamicObject>::all_with(self.client.clone(), &resource);
        let sink = cached.clone();
        let providers = self.providers.clone();
        let stopped = stop.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = stopped.cancelled() => {}
                () = supervise_watch(api, sink, providers) => {}
            }
        });
        (cached, stop)
    }
}

impl State {
    fn drop_unused(&mut self) {
        let used: BTreeSet<&String> = self.group_of.values().collect();
        self.groups.retain(|group, (_, stop)| {
            let keep = used.contains(group);
            if !keep {
                stop.cancel();
            }
            keep
        });
    }
}

fn lock(group: &Mutex<Group>) -> MutexGuard<'_, Group> {
    group.lock().ignore_poison()
}

/// Runs the watch and restarts it after a panic. One provider's objects must not affect other groups.
async fn supervise_watch(api: Api<DynamicObject>, cached: Arc<Mutex<Group>>, providers: Arc<Queue<ObjectKey>>) {
    loop {
        catch_panic(
            "the ProviderConfigs of an external provider",
            watch(api.clone(), cached.clone(), providers.clone()),
        )
        .await;
        tokio::time::sleep(PANIC_RETRY_INTERVAL).await;
    }
}

async fn watch(api: Api<DynamicObject>, cached: Arc<Mutex<Group>>, providers: Arc<Queue<ObjectKey>>) {
    loop {
        let config = watcher::Config::default().page_size(PAGE_SIZE);
        let mut events = watch_events(api.clone(), config);
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => {
                    let changed = lock(&cached).apply_event(event);
                    changed.into_iter().for_each(|provider| providers.add(ObjectKey::cluster_wide(provider)));
                }
                Err(error) => {
                    if is_crd_missing(&error) {
                        let changed = lock(&cached).apply_empty_list();
                        changed.into_iter().for_each(|provider| providers.add(ObjectKey::cluster_wide(provider)));
                    }
                    debug!(error = %error_chain(&error), "failed to watch ProviderConfigs, retrying");
                    break;
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Returns whether the list failed because the CRD is not installed.
fn is_crd_missing(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::InitialListFailed(kube::Error::Api(status)) if status.code == 404)
}

impl Group {
    fn secrets_of(&mut self, provider: &str) -> Option<BTreeSet<String>> {
        if !self.listed {
            self.waiting.insert(provider.to_owned());
            return None;
        }
        let own = self.configs.values().filter(|(owner, _)| owner == provider);
        Some(own.flat_map(|(_, secrets)| secrets.iter().cloned()).collect())
    }

    /// Records that the group has no ProviderConfigs.
    fn apply_empty_list(&mut self) -> BTreeSet<String> {
        self.incoming = Some(BTreeMap::new());
        self.apply_event(Event::InitDone)
    }

    /// Applies a watch event. Returns the ClusterProviders whose Secret references changed.
    fn apply_event(&mut self, event: Event<DynamicObject>) -> BTreeSet<String> {
        match event {
            Event::Apply(object) => {
                let (name, entry) = read(&object);
                let before = self.configs.insert(name, entry.clone());
                changed(before.as_ref(), Some(&entry))
            }
            Event::Delete(object) => changed(self.configs.remove(&object.name_any()).as_ref(), None),
            Event::Init => {
                self.incoming = Some(BTreeMap::new());
                BTreeSet::new()
            }
            Event::InitApply(object) => {
                self.incoming.get_or_insert_default().extend([read(&object)]);
                BTreeSet::new()
            }
            Event::InitDone => {
                let after = self.incoming.take().unwrap_or_default();
                let before = std::mem::replace(&mut self.configs, after);
                self.listed = true;
                let names: BTreeSet<&String> = before.keys().chain(self.configs.keys()).collect();
                let mut affected = std::mem::take(&mut self.waiting);
                affected.extend(names.into_iter().flat_map(|name| changed(before.get(name), self.configs.get(name))));
                affected
            }
        }
    }
}

type Entry = (String, BTreeSet<String>);

fn read(config: &DynamicObject) -> (String, Entry) {
    let spec = &config.data["spec"];
    let provider = spec["providerRef"].as_str().unwrap_or_default().to_owned();
    (config.name_any(), (provider, named_secrets(spec)))
}

fn changed(before: Option<&Entry>, after: Option<&Entry>) -> BTreeSet<String> {
    if before == after {
        return BTreeSet::new();
    }
    let named = |entry: &&Entry| !entry.0.is_empty();
    [before, after].into_iter().flatten().filter(named).map(|(provider, _)| provider.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn config(name: &str, provider: &str, secret: &str) -> DynamicObject {
        serde_json::from_value(json!({"apiVersion": "x.cluster.openmcp.cloud/v1alpha1", "kind": "ProviderConfig",
            "metadata": {"name": name}, "spec": {"providerRef": provider, "secretRef": {"name": secret}}}))
        .expect("an object")
    }

    fn names(set: &[&str]) -> BTreeSet<String> {
        set.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn enqueues_waiting_providers_after_initial_list() {
        let mut group = Group::default();
        assert_eq!(group.secrets_of("p"), None);
        group.apply_event(Event::Init);
        group.apply_event(Event::InitApply(config("a", "q", "s")));
        assert_eq!(group.secrets_of("q"), None, "a partial list is not used");
        assert_eq!(group.apply_event(Event::InitDone), names(&["p", "q"]));
        assert_eq!((group.secrets_of("p"), group.secrets_of("q")), (Some(names(&[])), Some(names(&["s"]))));
        // A missing CRD means that there are no ProviderConfigs.
        let mut group = Group::default();
        assert_eq!(group.secrets_of("p"), None);
        assert_eq!((group.apply_empty_list(), group.secrets_of("p")), (names(&["p"]), Some(names(&[]))));
    }

    #[test]
    fn enqueues_providers_whose_secrets_changed() {
        let mut group = Group::default();
        assert_eq!(group.apply_event(Event::Apply(config("a", "p", "s"))), names(&["p"]));
        assert_eq!(group.apply_event(Event::Apply(config("a", "p", "s"))), names(&[]), "nothing changed");
        assert_eq!(
            group.apply_event(Event::Apply(config("a", "q", "s"))),
            names(&["p", "q"]),
            "the config moved to another provider"
        );
        group.apply_event(Event::Init);
        group.apply_event(Event::InitApply(config("a", "q", "s")));
        group.apply_event(Event::InitApply(config("b", "r", "s")));
        assert_eq!(group.apply_event(Event::InitDone), names(&["r"]));
        assert_eq!(group.apply_event(Event::Delete(config("a", "q", "s"))), names(&["q"]));
        group.apply_event(Event::Init);
        assert_eq!(group.apply_event(Event::InitDone), names(&["r"]), "a relist removes missing configs");
    }
}
