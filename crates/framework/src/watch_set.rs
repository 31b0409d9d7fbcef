//! Shares one watch between all caches that need the same objects.

use std::any::Any;
use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use super::list_watch::{Consumer, ListWatch, downcast};
use super::watch::{PAGE_SIZE, run_watcher};
use super::{Synced, Tasks};

/// The scope and page size of a watch. The default covers all objects of a kind.
pub struct WatchOptions<K> {
    config: watcher::Config,
    /// The namespace to watch, or an empty string for all.
    namespace: String,
    /// Builds the API for `namespace`. It is stored because `Api::namespaced` exists only for namespaced kinds.
    api: fn(Client, &str) -> Api<K>,
}

impl<K: Resource<DynamicType = ()>> Default for WatchOptions<K> {
    fn default() -> Self {
        let config = watcher::Config::default().page_size(PAGE_SIZE);
        WatchOptions { config, namespace: String::new(), api: |client, _| Api::all(client) }
    }
}

impl<K: Resource<DynamicType = ()>> WatchOptions<K> {
    /// Limits the watch to one namespace.
    pub fn namespace(self, namespace: &str) -> Self
    where
        K: Resource<Scope = NamespaceResourceScope>,
    {
        WatchOptions { namespace: namespace.to_owned(), api: Api::namespaced, ..self }
    }

    /// Limits the watch to objects that match a label selector.
    pub fn labels(self, selector: &str) -> Self {
        WatchOptions { config: self.config.labels(selector), ..self }
    }

    /// Sets the number of objects per list call. Reduce it for large objects.
    pub fn page_size(self, page_size: u32) -> Self {
        WatchOptions { config: self.config.page_size(page_size), ..self }
    }
}

impl<K> PartialEq for WatchOptions<K> {
    fn eq(&self, other: &Self) -> bool {
        self.namespace == other.namespace && self.config == other.config
    }
}

/// Watches that have not started yet, deduplicated by object type and options.
#[derive(Default)]
pub struct WatchSet(Vec<Box<dyn AnyWatch>>);

impl WatchSet {
    /// Adds `sink` to the matching watch, creating the watch if needed.
    pub fn subscribe<K>(
        &mut self,
        options: WatchOptions<K>,
        consumer: Box<dyn Consumer>,
        sink: impl FnMut(Event<K>) + Send + 'static,
    ) where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let mut same_type =
            self.0.iter_mut().filter_map(|watch| (watch.as_mut() as &mut dyn Any).downcast_mut::<Watch<K>>());
        match same_type.find(|watch| watch.options == options) {
            Some(watch) => watch.sinks.push((consumer, Box::new(sink))),
            None => self.0.push(Box::new(Watch { options, sinks: vec![(consumer, Box::new(sink))] })),
        }
    }

    pub fn spawn(self, tasks: &Tasks, client: &Client) {
        // The watches share this state, so that an outage is logged once.
        let synced = Synced::default();
        for watch in self.0 {
            watch.spawn(tasks, client.clone(), synced.clone());
        }
    }
}

type Sink<K> = Box<dyn FnMut(Event<K>) + Send>;

struct Watch<K> {
    options: WatchOptions<K>,
    sinks: Vec<(Box<dyn Consumer>, Sink<K>)>,
}

/// A [`Watch`] with its object type erased.
trait AnyWatch: Any + Send {
    fn spawn(self: Box<Self>, tasks: &Tasks, client: Client, synced: Synced);
}

impl<K> AnyWatch for Watch<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    fn spawn(self: Box<Self>, tasks: &Tasks, client: Client, synced: Synced) {
        let Watch { options, sinks } = *self;
        let (consumers, mut sinks): (Vec<_>, Vec<_>) = sinks.into_iter().unzip();
        let api = (options.api)(client, &options.namespace);
        let watch = ListWatch::of_kind(api, options.config).with_consumers(consumers);
        let sink = Box::new(move |event| {
            // The last sink gets the original, so a watch with one sink never clones.
            let events = std::iter::repeat_n(downcast::<K>(event), sinks.len());
            sinks.iter_mut().zip(events).for_each(|(sink, event)| sink(event));
        });
        tasks.spawn(run_watcher(watch, K::plural(&()).into_owned(), synced, sink));
    }
}
