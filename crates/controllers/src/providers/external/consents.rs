//! Tracks which Secrets in `allot-system` are labelled as readable by a provider.
//!
//! A reference from a ProviderConfig is not enough to grant access, because the provider itself defines that kind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::{READ_BY, SYSTEM_NAMESPACE};
use allotment_framework::{ObjectKey, Queue, Tasks, error_chain, watch_events};
use allotment_machinery::sync::IgnorePoison;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use tracing::debug;

/// Delay after a failed watch.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const PAGE_SIZE: u32 = 500;

/// A metadata-only watch of the Secrets with the [`READ_BY`] label.
pub(super) struct Consents {
    tasks: Tasks,
    client: Client,
    providers: Arc<Queue<ObjectKey>>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    started: bool,
    listed: bool,
    /// ClusterProviders to enqueue when the initial list completes.
    waiting: BTreeSet<String>,
    /// The ClusterProvider that may read each Secret.
    readers: BTreeMap<String, String>,
    /// Entries of the relist in progress.
    incoming: BTreeMap<String, String>,
}

/// A provider's referenced Secrets, split by whether it may read them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Readable {
    /// Secrets labelled for the provider.
    pub(super) allowed: BTreeSet<String>,
    /// Secrets not labelled for the provider. Empty until the watch has synced.
    pub(super) denied: BTreeSet<String>,
    /// Whether the watch has synced. If not, the provider is enqueued when it has.
    pub(super) synced: bool,
}

impl Consents {
    /// Creates the tracker. Providers whose access changes are added to `providers`.
    pub(super) fn new(tasks: Tasks, client: Client, providers: Arc<Queue<ObjectKey>>) -> Self {
        Consents { tasks, client, providers, state: Arc::default() }
    }

    /// Checks which of the `referenced` Secrets a provider may read. The first call starts the watch.
    pub(super) fn authorize(&self, provider: &str, referenced: BTreeSet<String>) -> Readable {
        let mut state = lock(&self.state);
        if !state.started {
            state.started = true;
            let secrets = Api::<PartialObjectMeta<Secret>>::namespaced(self.client.clone(), SYSTEM_NAMESPACE);
            self.tasks.spawn(watch(secrets, self.state.clone(), self.providers.clone()));
        }
        if !state.listed {
            state.waiting.insert(provider.to_owned());
        }
        state.authorize(provider, referenced)
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().ignore_poison()
}

async fn watch(secrets: Api<PartialObjectMeta<Secret>>, state: Arc<Mutex<State>>, providers: Arc<Queue<ObjectKey>>) {
    loop {
        let config = watcher::Config::default().labels(READ_BY).page_size(PAGE_SIZE);
        let mut events = watch_events(secrets.clone(), config);
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => {
                    let changed = lock(&state).apply_event(event);
                    changed.into_iter().for_each(|provider| providers.add(ObjectKey::cluster_wide(provider)));
                }
                Err(error) => {
                    debug!(error = %error_chain(&error), "failed to watch provider Secrets, retrying");
                    break;
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

impl State {
    fn authorize(&self, provider: &str, referenced: BTreeSet<String>) -> Readable {
        let (allowed, denied): (BTreeSet<String>, BTreeSet<String>) =
            referenced.into_iter().partition(|name| self.readers.get(name).is_some_and(|reader| reader == provider));
        let denied = if self.listed { denied } else { BTreeSet::new() };
        Readable { allowed, denied, synced: self.listed }
    }

    /// Applies a watch event. Returns the ClusterProviders whose access changed.
    fn apply_event(&mut self, event: Event<PartialObjectMeta<Secret>>) -> BTreeSet<String> {
        let read = |secret: &PartialObjectMeta<Secret>| {
            (secret.name_any(), secret.labels().get(READ_BY).cloned().unwrap_or_default())
        };
        let (name, before, after) = match event {
            Event::Apply(secret) => {
                let (name, reader) = read(&secret);
                let before = self.readers.insert(name.clone(), reader);
                (name.clone(), before, self.readers.get(&name).cloned())
            }
            Event::Delete(secret) => {
                let name = secret.name_any();
                let before = self.readers.remove(&name);
                (name, before, None)
            }
            Event::Init => {
                self.incoming.clear();
                return BTreeSet::new();
            }
            Event::InitApply(secret) => {
                self.incoming.extend([read(&secret)]);
                return BTreeSet::new();
            }
            Event::InitDone => {
                let after = std::mem::take(&mut self.incoming);
                let before = std::mem::replace(&mut self.readers, after);
                self.listed = true;
                // Enqueue all providers. Relists are rare, and a reconcile without changes writes nothing.
                let waiting = std::mem::take(&mut self.waiting);
                return before.into_values().chain(self.readers.values().cloned()).chain(waiting).collect();
            }
        };
        debug!(secret = name, "a provider Secret changed");
        let changed = before != after;
        before.into_iter().chain(after).filter(|_| changed).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn secret(name: &str, reader: &str) -> PartialObjectMeta<Secret> {
        serde_json::from_value(json!({"apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": name, "labels": {READ_BY: reader}}, "data": {"key": "c2VjcmV0"}}))
        .expect("valid metadata")
    }

    fn names(set: &[&str]) -> BTreeSet<String> {
        set.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn allows_only_secrets_labelled_for_the_provider() {
        let mut state = State::default();
        let authorize = |state: &State, provider: &str| {
            let Readable { allowed, denied, .. } = state.authorize(provider, names(&["mine", "theirs", "unmarked"]));
            (allowed, denied)
        };
        assert_eq!(authorize(&state, "p"), (names(&[]), names(&[])), "the watch has not synced");
        state.apply_event(Event::Init);
        state.apply_event(Event::InitApply(secret("mine", "p")));
        state.apply_event(Event::InitApply(secret("theirs", "q")));
        state.apply_event(Event::InitApply(secret("unnamed", "p")));
        assert_eq!(authorize(&state, "p"), (names(&[]), names(&[])), "a partial list is not used");
        state.waiting.insert("early".to_owned());
        assert!(!state.authorize("p", names(&[])).synced);
        assert_eq!(
            state.apply_event(Event::InitDone),
            names(&["early", "p", "q"]),
            "providers that were checked before the sync are enqueued"
        );
        assert!(state.authorize("p", names(&[])).synced);
        assert_eq!(authorize(&state, "p"), (names(&["mine"]), names(&["theirs", "unmarked"])));
        assert_eq!(authorize(&state, "q"), (names(&["theirs"]), names(&["mine", "unmarked"])));
        assert_eq!(authorize(&state, ""), (names(&[]), names(&["mine", "theirs", "unmarked"])));

        assert_eq!(state.apply_event(Event::Apply(secret("mine", "p"))), names(&[]), "nothing changed");
        assert_eq!(state.apply_event(Event::Apply(secret("mine", "q"))), names(&["p", "q"]));
        assert_eq!(authorize(&state, "p").0, names(&[]));
        // The watch reports a removed label as a deletion.
        assert_eq!(state.apply_event(Event::Delete(secret("mine", "q"))), names(&["q"]));
        assert_eq!(authorize(&state, "q").0, names(&["theirs"]));
        state.apply_event(Event::Init);
        assert_eq!(state.apply_event(Event::InitDone), names(&["p", "q"]));
        assert_eq!(authorize(&state, "q").0, names(&[]), "a relist revokes access to missing Secrets");
    }
}
