//! Keeps a [`Store`] equal to the objects that the caller may list.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use allotment_core::write::ObjectKey;
use allotment_framework::watch_events;
use futures::TryStreamExt as _;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::Kind;
use super::store::{Item, Items, Store};
use crate::problem::Problem;
use crate::share::Share;

/// The interval at which permissions are checked again. kube-apiserver authorizes a watch only when it starts.
const ACCESS_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The delay after a failure of the API server.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a list that did not fit into the user's share.
const SHARE_RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Objects per page. One page is in memory as a JSON tree, which is about ten times as large as its text.
const PAGE_SIZE: u32 = 250;
/// An annotation that repeats the whole object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Starts a task that watches a kind in one namespace or all.
pub(super) fn spawn(
    client: kube::Client,
    kind: Kind,
    namespace: Option<&str>,
    store: Arc<Store>,
    bytes: Arc<Share>,
) -> JoinHandle<()> {
    match kind.is_metadata_only {
        true => tokio::spawn(
            Reflector::<PartialObjectMeta<DynamicObject>>::new(client, kind, namespace, store, bytes).run(),
        ),
        false => tokio::spawn(Reflector::<DynamicObject>::new(client, kind, namespace, store, bytes).run()),
    }
}

/// The objects arrive untyped and are decoded one by one, so that one invalid object does not fail the list.
struct Reflector<K> {
    api: Api<K>,
    kind: Kind,
    store: Arc<Store>,
    bytes: Arc<Share>,
}

/// The reason why a watch ended early.
enum Interruption {
    Api(Box<watcher::Error>),
    ShareExceeded,
}

impl<K> Reflector<K>
where
    K: Resource<DynamicType = ApiResource, Scope = kube::core::DynamicResourceScope>,
    K: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn new(client: kube::Client, kind: Kind, namespace: Option<&str>, store: Arc<Store>, bytes: Arc<Share>) -> Self {
        let api = match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, &kind.resource),
            None => Api::all_with(client, &kind.resource),
        };
        Reflector { api, kind, store, bytes }
    }

    /// Lists and watches. Every error leads to a new list, because a restarted server may have other revisions.
    async fn run(self) {
        loop {
            let error = tokio::select! {
                biased;
                error = self.check_access() => Some(error),
                result = self.watch() => match result {
                    Ok(()) => None,
                    Err(Interruption::ShareExceeded) => {
                        self.store.discard(self.share_exceeded());
                        sleep(SHARE_RETRY_INTERVAL).await;
                        continue;
                    }
                    Err(Interruption::Api(error)) => match *error {
                        // A caller who may list but not watch gets a new list at every check.
                        watcher::Error::WatchStartFailed(kube::Error::Api(status)) if status.code == 403 => {
                            sleep(ACCESS_CHECK_INTERVAL).await;
                            continue;
                        }
                        watcher::Error::InitialListFailed(error)
                        | watcher::Error::WatchStartFailed(error)
                        | watcher::Error::WatchFailed(error) => Some(error),
                        // The revision has expired, or the server ended the watch. The next list shows what applies.
                        watcher::Error::WatchError(_) | watcher::Error::NoResourceVersion => None,
                    },
                },
            };
            let problem = error.map(|error| self.describe(error));
            let is_transient = matches!(problem, None | Some(Problem::Failed(_)));
            if let Some(problem) = problem {
                self.store.fail(problem);
            }
            sleep(if is_transient { RETRY_INTERVAL } else { ACCESS_CHECK_INTERVAL }).await;
        }
    }

    async fn watch(&self) -> Result<(), Interruption> {
        let mut events = watch_events(self.api.clone(), watcher::Config::default().page_size(PAGE_SIZE));
        let mut listed = Items::default();
        while let Some(event) = events.try_next().await.map_err(|error| Interruption::Api(Box::new(error)))? {
            match event {
                Event::Init => listed = Items::default(),
                Event::InitApply(object) => listed.insert(ObjectKey::of(object.meta()), self.decode(object)?),
                Event::InitDone => self.store.replace(std::mem::take(&mut listed)),
                Event::Apply(object) => {
                    let key = ObjectKey::of(object.meta());
                    let object = self.decode(object)?;
                    self.store.update(|items| items.insert(key, object));
                }
                Event::Delete(object) => self.store.update(|items| items.remove(&ObjectKey::of(object.meta()))),
            }
        }
        Ok(())
    }

    /// Returns when a list fails. This also detects a server that hangs without closing the watch.
    async fn check_access(&self) -> kube::Error {
        loop {
            sleep(ACCESS_CHECK_INTERVAL).await;
            if let Err(error) = self.api.list_metadata(&ListParams::default().limit(1)).await {
                return error;
            }
        }
    }

    fn decode(&self, mut object: K) -> Result<Option<Item>, Interruption> {
        let metadata = object.meta_mut();
        metadata.managed_fields = None;
        if let Some(annotations) = &mut metadata.annotations {
            annotations.remove(LAST_APPLIED);
        }
        let json = serde_json::to_string(&object).unwrap_or_default();
        let charge = self.bytes.charge(json.len()).ok_or(Interruption::ShareExceeded)?;
        Ok((self.kind.decode)(&json).map(|object| Item { object, _charge: Arc::new(charge) }))
    }

    fn share_exceeded(&self) -> Problem {
        Problem::Failed(format!(
            "The {} objects do not fit into your share of the console's memory. Run `allot console` on your machine, \
             or ask an administrator to raise --cache-max-bytes.",
            self.kind.resource.kind
        ))
    }

    fn describe(&self, error: kube::Error) -> Problem {
        let ApiResource { plural, group, .. } = &self.kind.resource;
        match Problem::from(error) {
            Problem::NotFound(_) => Problem::NotServed(format!("The API server does not serve {plural}.{group}.")),
            problem => problem,
        }
    }
}
