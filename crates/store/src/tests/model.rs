//! Compares each backend under random operations with a model that retains every revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use super::suite::stress_options;
use crate::body::MIN_COMPRESS_BYTES;
use crate::conformance::{body, empty_template, template};
use crate::embedded::simulated::Disk;
use crate::{
    Embedded, Entry, Event, EventKind, Expect, HistoryLimits, Key, ListQuery, Memory, Resource, Revision, Scope, Store,
    StoreError, Template, Tenant, Watch, WatchScope, Write,
};

const TENANTS: [&str; 3] = ["t", "tt", "u"];
const RESOURCES: [&str; 2] = ["configmaps", "namespaces"];
const NAMESPACES: [&str; 3] = ["", "a", "ab"];
const NAMES: [&str; 4] = ["one", "two", "x", "xy"];

/// One operation. Keys and scopes are indexes into the constants above.
#[derive(Clone, Debug)]
enum Step {
    Put { key_choice: KeyChoice, valid: bool, size: usize },
    Delete { key_choice: KeyChoice, valid: bool },
    Instantiate { tenant: usize, filled: bool },
    Drop { tenant: usize },
    List { scope: ScopeChoice, back: Option<u64>, limit: usize },
    Watch { scope: ScopeChoice, back: u64 },
    Compact { back: u64 },
    Restart,
}

type KeyChoice = (usize, usize, usize, usize);

/// Tenant, resource and namespace indexes. Omitting trailing parts widens the scope.
type ScopeChoice = (Option<usize>, usize, Option<usize>);

fn key_choice() -> impl Strategy<Value = KeyChoice> {
    (0..TENANTS.len(), 0..RESOURCES.len(), 0..NAMESPACES.len(), 0..NAMES.len())
}

fn scope() -> impl Strategy<Value = ScopeChoice> {
    (proptest::option::of(0..TENANTS.len()), 0..=RESOURCES.len(), proptest::option::of(0..NAMESPACES.len()))
}

/// Generates body sizes: mostly small, some compressed, and a few near the threshold. All fit in the minimum history
/// size, because the model has no byte limit.
fn size() -> impl Strategy<Value = usize> {
    prop_oneof![16 => 0..200usize, 3 => MIN_COMPRESS_BYTES..4 * MIN_COMPRESS_BYTES, 1 => MIN_COMPRESS_BYTES - 200..MIN_COMPRESS_BYTES]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => (key_choice(), proptest::bool::weighted(0.85), size())
            .prop_map(|(key_choice, valid, size)| Step::Put { key_choice, valid, size }),
        6 => (key_choice(), proptest::bool::weighted(0.85)).prop_map(|(key_choice, valid)| Step::Delete { key_choice, valid }),
        4 => (0..TENANTS.len(), any::<bool>()).prop_map(|(tenant, filled)| Step::Instantiate { tenant, filled }),
        1 => (0..TENANTS.len()).prop_map(|tenant| Step::Drop { tenant }),
        6 => (scope(), proptest::option::of(0..40u64), 0..4usize)
            .prop_map(|(scope, back, limit)| Step::List { scope, back, limit }),
        5 => (scope(), 0..40u64).prop_map(|(scope, back)| Step::Watch { scope, back }),
        1 => (10..40u64).prop_map(|back| Step::Compact { back }),
        1 => Just(Step::Restart),
    ]
}

/// (tenant, resource, namespace, name).
type Name = (String, String, String, String);

/// An object's revision and data.
type Version = (u64, String);

/// An event that a watch is expected to deliver.
#[derive(Clone, Debug, PartialEq)]
struct ModelEvent {
    revision: u64,
    kind: EventKind,
    name: Name,
    version: Version,
    previous: Option<Version>,
}

#[derive(Default)]
struct Model {
    /// The state at each revision, starting at 0.
    states: Vec<BTreeMap<Name, Version>>,
    events: Vec<ModelEvent>,
    tenants: BTreeSet<String>,
    dropped: BTreeMap<String, u64>,
    compacted: u64,
    /// The revision of the template's objects.
    template: Option<u64>,
    limits: HistoryLimits,
}

impl Model {
    fn new(limits: HistoryLimits) -> Self {
        Model { states: vec![BTreeMap::new()], limits, ..Model::default() }
    }

    fn revision(&self) -> u64 {
        self.states.len() as u64 - 1
    }

    fn now(&self) -> &BTreeMap<Name, Version> {
        &self.states[self.states.len() - 1]
    }

    /// Applies `changes` as the next revision.
    fn change(&mut self, changes: Vec<(Name, Option<Version>, Version)>) {
        let mut state = self.now().clone();
        let revision = self.states.len() as u64;
        for (name, new, version) in changes {
            let previous = match &new {
                Some(new) => state.insert(name.clone(), new.clone()),
                None => state.remove(&name),
            };
            let kind = match (&previous, &new) {
                (None, _) => EventKind::Added,
                (Some(_), Some(_)) => EventKind::Modified,
                (Some(_), None) => EventKind::Deleted,
            };
            self.events.push(ModelEvent { revision, kind, name, version, previous });
        }
        self.states.push(state);
    }

    fn drop_tenant(&mut self, tenant: &str) {
        let mut state = self.now().clone();
        state.retain(|name, _| name.0 != tenant);
        self.states.push(state);
        self.events.retain(|event| event.name.0 != tenant);
        self.tenants.remove(tenant);
        self.dropped.insert(tenant.to_owned(), self.revision());
    }

    /// Returns the oldest revision that must be available in `scope`.
    fn oldest(&self, scope: &WatchScope) -> u64 {
        let tenant = match scope {
            WatchScope::All => None,
            WatchScope::Tenant(tenant) => Some(tenant),
            WatchScope::Scope(scope) => Some(&scope.tenant),
        };
        let dropped = tenant.and_then(|tenant| self.dropped.get(tenant.as_str())).copied().unwrap_or(0);
        dropped.max(self.compacted).max(self.revision().saturating_sub(self.limits.events as u64))
    }
}

fn key((tenant, resource, namespace, name): KeyChoice) -> Key {
    Key {
        tenant: Tenant::logical(TENANTS[tenant]),
        resource: Resource::new(RESOURCES[resource], ""),
        namespace: NAMESPACES[namespace].into(),
        name: NAMES[name].into(),
    }
}

fn name(tenant: &Tenant, entry: &Entry) -> Name {
    (tenant.as_str().into(), entry.resource.as_str().into(), entry.namespace.to_string(), entry.name.to_string())
}

fn version(entry: &Entry) -> Version {
    let text = String::from_utf8_lossy(&entry.body()).into_owned();
    let revision = format!("\"resourceVersion\":\"{}\",\"uid\"", entry.revision);
    assert!(text.contains(&revision), "{text} does not contain {revision}");
    (entry.revision.0, text.rsplit('"').nth(1).unwrap_or_default().to_owned())
}

fn model_event(event: &Event) -> ModelEvent {
    let previous = event.previous.as_ref().map(|entry| version(entry));
    let name = name(&event.tenant, &event.entry);
    ModelEvent { revision: event.revision.0, kind: event.kind, name, version: version(&event.entry), previous }
}

fn watch_scope((tenant, resource, namespace): ScopeChoice) -> WatchScope {
    match tenant {
        None => WatchScope::All,
        Some(tenant) if resource == RESOURCES.len() => WatchScope::Tenant(Tenant::logical(TENANTS[tenant])),
        Some(tenant) => WatchScope::Scope(Scope {
            tenant: Tenant::logical(TENANTS[tenant]),
            resource: Resource::new(RESOURCES[resource], ""),
            namespace: namespace.map(|namespace| NAMESPACES[namespace].into()),
        }),
    }
}

fn within(scope: &WatchScope, name: &Name) -> bool {
    match scope {
        WatchScope::All => true,
        WatchScope::Tenant(tenant) => name.0 == tenant.as_str(),
        WatchScope::Scope(scope) => {
            name.0 == scope.tenant.as_str()
                && name.1 == scope.resource.as_str()
                && scope.namespace.as_ref().is_none_or(|namespace| name.2 == **namespace)
        }
    }
}

/// The backend under test.
enum Backend {
    Memory(Memory),
    Embedded(Arc<Disk>, Embedded),
}

impl Backend {
    async fn embedded(limits: HistoryLimits) -> Self {
        let disk = Arc::new(Disk::default());
        let store = Self::open(&disk, limits).await;
        Backend::Embedded(disk, store)
    }

    async fn open(disk: &Arc<Disk>, limits: HistoryLimits) -> Embedded {
        Embedded::open_on(disk.clone(), stress_options(limits)).await.expect("opens")
    }

    fn store(&self) -> &dyn Store {
        match self {
            Backend::Memory(store) => store,
            Backend::Embedded(_, store) => store,
        }
    }

    async fn restart(&mut self, limits: HistoryLimits) -> bool {
        let Backend::Embedded(disk, store) = self else { return false };
        store.close().await;
        *store = Self::open(disk, limits).await;
        true
    }

    fn compact(&self, revision: Revision) {
        match self {
            Backend::Memory(store) => store.compact(revision),
            Backend::Embedded(_, store) => store.compact(revision),
        }
    }
}

/// A backend and its model.
struct Harness {
    backend: Backend,
    model: Model,
    /// Watches that stay open across steps.
    watches: Vec<(WatchScope, u64, Box<dyn Watch>)>,
}

impl Harness {
    async fn step(&mut self, step: Step) {
        match step {
            Step::Put { key_choice, valid, size } => self.put(key(key_choice), valid, size).await,
            Step::Delete { key_choice, valid } => self.delete(key(key_choice), valid).await,
            Step::Instantiate { tenant, filled } => {
                let template = if filled { template() } else { empty_template() };
                self.instantiate(Tenant::logical(TENANTS[tenant]), template).await;
            }
            Step::Drop { tenant } => self.drop_tenant(Tenant::logical(TENANTS[tenant])).await,
            Step::List { scope, back, limit } => self.list(watch_scope(scope), back, limit).await,
            Step::Watch { scope, back } => self.watch(watch_scope(scope), back).await,
            Step::Compact { back } => {
                // Compaction only affects memory, so a restart of the embedded backend could undo it.
                if matches!(self.backend, Backend::Memory(_)) {
                    let to = self.model.revision().saturating_sub(back);
                    self.backend.compact(Revision(to));
                    self.model.compacted = self.model.compacted.max(to);
                }
            }
            Step::Restart => {
                self.check_watches().await;
                if self.backend.restart(self.model.limits).await {
                    self.watches.clear();
                }
            }
        }
        assert_eq!(self.backend.store().revision().await.expect("read succeeds").0, self.model.revision());
        let tenants = self.backend.store().tenants().await.expect("read succeeds");
        assert!(tenants.iter().map(Tenant::as_str).eq(&self.model.tenants), "{tenants:?}");
    }

    async fn put(&mut self, key: Key, valid: bool, size: usize) {
        let model_key =
            (key.tenant.as_str().into(), key.resource.as_str().into(), key.namespace.to_string(), key.name.to_string());
        let current = self.model.now().get(&model_key).cloned();
        let expect = match (&current, valid) {
            (Some((revision, _)), true) => Expect::Revision(Revision(*revision)),
            (None, true) | (Some(_), false) => Expect::Absent,
            (None, false) => Expect::Revision(Revision(1)),
        };
        let data = "x".repeat(size);
        let tenant_exists = self.model.tenants.contains(key.tenant.as_str());
        let result = self.backend.store().commit(Write::Put { key, expect, body: body(&data) }).await;
        if !tenant_exists {
            assert!(matches!(result, Err(StoreError::NoTenant { .. })), "expected no tenant, got {result:?}");
        } else if valid {
            let new = (self.model.revision() + 1, data);
            assert_eq!(result.expect("precondition is met").entry.map(|entry| version(&entry)), Some(new.clone()));
            self.model.change(vec![(model_key, Some(new.clone()), new)]);
        } else {
            let Err(StoreError::Conflict { current: found }) = result else {
                panic!("expected a conflict, got {result:?}")
            };
            assert_eq!(found.map(|entry| version(&entry)), current);
        }
    }

    async fn delete(&mut self, key: Key, valid: bool) {
        let model_key =
            (key.tenant.as_str().into(), key.resource.as_str().into(), key.namespace.to_string(), key.name.to_string());
        let current = self.model.now().get(&model_key).cloned();
        let expect = Revision(current.as_ref().map_or(1, |(revision, _)| *revision) + u64::from(!valid));
        let tenant_exists = self.model.tenants.contains(key.tenant.as_str());
        let result = self.backend.store().commit(Write::Delete { key, expect, last: None }).await;
        match (result, current) {
            (Err(StoreError::NoTenant { .. }), None) => assert!(!tenant_exists),
            (Ok(outcome), Some((_, data))) if valid => {
                let last = (self.model.revision() + 1, data);
                assert_eq!(outcome.entry.map(|entry| version(&entry)), Some(last.clone()));
                self.model.change(vec![(model_key, None, last)]);
            }
            (Err(StoreError::Conflict { current: found }), current) => {
                assert!(!valid || current.is_none());
                assert_eq!(found.map(|entry| version(&entry)), current);
            }
            (other, current) => panic!("unexpected result {other:?} for current state {current:?}"),
        }
    }

    async fn instantiate(&mut self, tenant: Tenant, template: Arc<Template>) {
        let write = Write::Instantiate { tenant: tenant.clone(), template: template.clone() };
        let outcome = self.backend.store().commit(write).await.expect("instantiates");
        if self.model.tenants.insert(tenant.as_str().to_owned()) {
            let next = self.model.states.len() as u64;
            let revision = if template.entries.is_empty() { 0 } else { *self.model.template.get_or_insert(next) };
            let mut objects = template
                .entries
                .iter()
                .map(|entry| {
                    let name = (
                        tenant.as_str().into(),
                        entry.resource.as_str().into(),
                        entry.namespace.to_string(),
                        entry.name.to_string(),
                    );
                    (name, (revision, entry.name.to_string()))
                })
                .collect::<Vec<(Name, Version)>>();
            objects.sort();
            self.model
                .change(objects.into_iter().map(|(name, version)| (name, Some(version.clone()), version)).collect());
        }
        assert_eq!(outcome.revision.0, self.model.revision());
    }

    async fn drop_tenant(&mut self, tenant: Tenant) {
        // Global watches skip a dropped tenant's unread events, so drain them first.
        self.check_watches().await;
        let outcome = self.backend.store().commit(Write::DropTenant { tenant: tenant.clone() }).await.expect("drops");
        if self.model.tenants.contains(tenant.as_str()) {
            self.model.drop_tenant(tenant.as_str());
        }
        assert_eq!(outcome.revision.0, self.model.revision());
    }

    async fn list(&self, scope: WatchScope, back: Option<u64>, limit: usize) {
        let WatchScope::Scope(list_scope) = scope.clone() else { return };
        let at = back.map(|back| self.model.revision().saturating_sub(back));
        let mut query = ListQuery { scope: list_scope, at: at.map(Revision), after: None, limit };
        let state = &self.model.states[at.unwrap_or(self.model.revision()) as usize];
        let expect: Vec<_> = state.iter().filter(|(name, _)| within(&scope, name)).collect();
        let mut found = Vec::new();
        loop {
            let page = match self.backend.store().list(query.clone()).await {
                Ok(page) => page,
                Err(StoreError::Compacted { .. }) if at.is_some_and(|at| at < self.model.oldest(&scope)) => return,
                Err(error) => panic!("{query:?}: {error}"),
            };
            found.extend(page.entries.iter().map(|entry| (name(&query.scope.tenant, entry), version(entry))));
            assert_eq!(page.remaining, expect.len() - found.len(), "{query:?}");
            assert!(limit == 0 || page.entries.len() <= limit);
            let Some(last) = page.entries.last().filter(|_| page.remaining > 0) else { break };
            query.after = Some((last.namespace.clone(), last.name.clone()));
            query.at = Some(page.revision);
        }
        assert_eq!(found.iter().map(|(name, version)| (name, version)).collect::<Vec<_>>(), expect, "{query:?}");
    }

    async fn watch(&mut self, scope: WatchScope, back: u64) {
        let from = self.model.revision().saturating_sub(back);
        match self.backend.store().watch(scope.clone(), Revision(from)).await {
            Ok(watch) => self.watches.push((scope, from, watch)),
            Err(StoreError::Compacted { .. }) => {
                assert!(from < self.model.oldest(&scope), "{scope:?} after {from} was compacted too early");
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Asserts that each watch delivers exactly the expected events since the last check.
    async fn check_watches(&mut self) {
        let model = &self.model;
        let mut kept = Vec::new();
        for (scope, from, mut watch) in self.watches.drain(..) {
            let is_expected = |event: &&ModelEvent| event.revision > from && within(&scope, &event.name);
            let mut expect = model.events.iter().filter(is_expected);
            let ended = loop {
                match tokio::time::timeout(Duration::ZERO, watch.next()).await {
                    Ok(Ok(event)) => assert_eq!(Some(&model_event(&event)), expect.next(), "{scope:?} after {from}"),
                    Ok(Err(StoreError::Compacted { .. })) => break true,
                    Ok(Err(error)) => panic!("{error}"),
                    Err(_) => break false,
                }
            };
            if ended {
                assert!(from < model.oldest(&scope), "{scope:?} after {from} was compacted too early");
                continue;
            }
            assert_eq!(expect.next(), None, "{scope:?} after {from} missed an event");
            assert_eq!(watch.progress().0, model.revision());
            kept.push((scope, model.revision(), watch));
        }
        self.watches = kept;
    }
}

async fn compare(backend: Backend, limits: HistoryLimits, steps: Vec<Step>) {
    let mut harness = Harness { backend, model: Model::new(limits), watches: Vec::new() };
    for (count, step) in steps.into_iter().enumerate() {
        harness.step(step).await;
        if count % 7 == 0 {
            harness.check_watches().await;
        }
    }
    harness.check_watches().await;
}

fn run(backend: impl Future<Output = Backend>, limits: HistoryLimits, steps: Vec<Step>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("builds");
    runtime.block_on(async { compare(backend.await, limits, steps).await });
}

fn limits() -> impl Strategy<Value = HistoryLimits> {
    let few = HistoryLimits { events: 12, ..HistoryLimits::default() };
    prop_oneof![3 => Just(HistoryLimits::default()), 1 => Just(few)]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    proptest::collection::vec(step(), 1..160)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(80))]

    #[test]
    fn memory_matches_model(limits in limits(), steps in steps()) {
        run(async { Backend::Memory(Memory::new(0, limits)) }, limits, steps);
    }

    #[test]
    fn embedded_matches_model_across_restarts(limits in limits(), steps in steps()) {
        run(Backend::embedded(limits), limits, steps);
    }
}
