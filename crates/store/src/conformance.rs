//! The conformance suite that every storage backend must pass. It uses only the [`Store`] trait.

mod large;

use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::object::Encoded;

use crate::{
    Event, EventKind, Expect, HistoryLimits, Key, ListQuery, Outcome, Page, Resource, Revision, Scope, Store,
    StoreError, Template, TemplateEntry, Tenant, Watch, WatchScope, Write,
};

pub use large::noise;
use large::{large_bodies, stored};

/// Maximum time to wait for an expected event.
const EVENT_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a minimal object with the given `data` field.
pub fn body(data: &str) -> Encoded {
    let object = json!({"metadata": {"annotations": {"resourceVersion": "1", "z": "1"}, "uid": "u"}, "data": data});
    object.as_object().and_then(Encoded::of).expect("it has a uid")
}

/// Returns the key of a ConfigMap.
pub fn key(tenant: &str, namespace: &str, name: &str) -> Key {
    Key { tenant: Tenant::logical(tenant), resource: configmaps(), namespace: namespace.into(), name: name.into() }
}

fn configmaps() -> Resource {
    Resource::new("configmaps", "")
}

fn scope(tenant: &str, namespace: Option<&str>) -> Scope {
    Scope { tenant: Tenant::logical(tenant), resource: configmaps(), namespace: namespace.map(Arc::from) }
}

fn put(key: Key, expect: Expect, data: &str) -> Write {
    Write::Put { key, expect, body: body(data) }
}

async fn create(store: &dyn Store, key: Key, data: &str) -> Revision {
    store.commit(put(key, Expect::Absent, data)).await.expect("creates").revision
}

async fn delete(store: &dyn Store, key: Key, expect: Revision) -> Outcome {
    store.commit(Write::Delete { key, expect, last: None }).await.expect("deletes")
}

fn list_query(scope: Scope) -> ListQuery {
    ListQuery { scope, at: None, after: None, limit: 0 }
}

fn names(page: &Page) -> Vec<String> {
    page.entries.iter().map(|entry| format!("{}/{}", entry.namespace, entry.name)).collect()
}

async fn next(watch: &mut Box<dyn Watch>) -> Result<Arc<Event>, StoreError> {
    tokio::time::timeout(EVENT_TIMEOUT, watch.next()).await.expect("timed out waiting for an event")
}

fn describe(event: &Event) -> String {
    format!("{:?} {} {}", event.kind, event.revision, event.entry.name)
}

#[track_caller]
fn assert_compacted<T: std::fmt::Debug>(result: Result<T, StoreError>) {
    assert!(matches!(result, Err(StoreError::Compacted { .. })), "expected Compacted, got {result:?}");
}

/// Returns a template with no objects.
pub(crate) fn empty_template() -> Arc<Template> {
    Arc::new(Template { id: "nothing".into(), entries: Vec::new() })
}

/// Creates a tenant with an empty key space.
pub async fn create_tenant(store: &dyn Store, tenant: &str) -> Revision {
    let write = Write::Instantiate { tenant: Tenant::logical(tenant), template: empty_template() };
    store.commit(write).await.expect("creates the tenant").revision
}

#[track_caller]
fn assert_no_tenant(result: Result<Outcome, StoreError>, expected: &str) {
    assert!(
        matches!(&result, Err(StoreError::NoTenant { tenant }) if tenant.as_str() == expected),
        "expected NoTenant for {expected}, got {result:?}"
    );
}

/// Returns a template with three objects in two collections.
pub fn template() -> Arc<Template> {
    let entry = |plural: &str, namespace: &str, name: &str| TemplateEntry {
        resource: Resource::new(plural, ""),
        namespace: namespace.into(),
        name: name.into(),
        body: body(name),
    };
    let entries =
        vec![entry("namespaces", "", "default"), entry("configmaps", "b", "two"), entry("configmaps", "a", "one")];
    Arc::new(Template { id: "three".into(), entries })
}

/// Runs every test case, each on a fresh store from `new_store`.
pub async fn run<S: Store>(new_store: impl AsyncFn(HistoryLimits) -> S) {
    let limits = HistoryLimits::default();
    compare_and_swap(&new_store(limits).await).await;
    bodies(&new_store(limits).await).await;
    large_bodies(&new_store(limits).await).await;
    lists(&new_store(limits).await).await;
    historical_pages(&new_store(limits).await).await;
    watches(&new_store(limits).await).await;
    watches_from_future_revision(&new_store(limits).await).await;
    dropped_futures(&new_store(limits).await).await;
    templates(&new_store(limits).await).await;
    key_spaces(&new_store(limits).await).await;
    late_writes(new_store(limits).await).await;
    dropped_tenants(&new_store(limits).await).await;
    counters(new_store(limits).await).await;
    bounded_history(&new_store(HistoryLimits { events: 10, bytes: 1 << 20 }).await).await;
    bounded_bytes(&new_store(HistoryLimits { events: 1000, bytes: 4096 }).await).await;
    history_shrinks_with_state(&new_store(HistoryLimits { events: 1000, bytes: 64 << 20 }).await).await;
}

async fn compare_and_swap(store: &dyn Store) {
    create_tenant(store, "t").await;
    let object_key = key("t", "a", "one");
    let first = create(store, object_key.clone(), "1").await;
    let repeated = store.commit(put(object_key.clone(), Expect::Absent, "2")).await;
    assert!(matches!(repeated, Err(StoreError::Conflict { current: Some(current) }) if current.revision == first));
    let absent = store.commit(put(key("t", "a", "two"), Expect::Revision(first), "2")).await;
    assert!(matches!(absent, Err(StoreError::Conflict { current: None })));
    let second = store.commit(put(object_key.clone(), Expect::Revision(first), "2")).await.expect("updates").revision;
    assert_eq!(second.0, first.0 + 1, "failed writes must not consume a revision");
    let stale = store.commit(put(object_key.clone(), Expect::Revision(first), "3")).await;
    assert!(matches!(stale, Err(StoreError::Conflict { current: Some(current) }) if current.revision == second));
    let stale = store.commit(Write::Delete { key: object_key.clone(), expect: first, last: None }).await;
    assert!(matches!(stale, Err(StoreError::Conflict { .. })));
    delete(store, object_key.clone(), second).await;
    assert!(store.get(&object_key).await.expect("read succeeds").is_none());
    let deleted = store.commit(Write::Delete { key: object_key.clone(), expect: second, last: None }).await;
    assert!(matches!(deleted, Err(StoreError::Conflict { current: None })));
    create(store, object_key, "4").await;
    assert_eq!(store.revision().await.expect("read succeeds").0, second.0 + 2);
}

async fn bodies(store: &dyn Store) {
    create_tenant(store, "t").await;
    let object_key = key("t", "a", "one");
    let body_text = |entry: &crate::Entry| String::from_utf8_lossy(&entry.body()).into_owned();
    let expect = stored;
    let outcome = store.commit(put(object_key.clone(), Expect::Absent, "x")).await.expect("creates");
    let entry = outcome.entry.expect("put returns the entry");
    assert_eq!(body_text(&entry), expect("x", outcome.revision));
    assert_eq!(body_text(&store.get(&object_key).await.expect("read succeeds").expect("exists")), body_text(&entry));
    // An annotation named `resourceVersion` must not be rewritten.
    let deleted = delete(store, object_key.clone(), outcome.revision).await;
    assert_eq!(body_text(&deleted.entry.expect("delete returns the final state")), expect("x", deleted.revision));
    let second = create(store, object_key.clone(), "y").await;
    let write = Write::Delete { key: object_key, expect: second, last: Some(body("last")) };
    let deleted = store.commit(write).await.expect("deletes");
    assert_eq!(body_text(&deleted.entry.expect("delete returns the final state")), expect("last", deleted.revision));
}

async fn lists(store: &dyn Store) {
    create_tenant(store, "t").await;
    create_tenant(store, "tt").await;
    for (namespace, name) in [("b", "1"), ("a", "2"), ("a", "1"), ("ab", "1"), ("a", "10"), ("", "z")] {
        create(store, key("t", namespace, name), "x").await;
    }
    create(store, key("tt", "a", "other"), "x").await;
    let page = store.list(list_query(scope("t", None))).await.expect("lists");
    assert_eq!(names(&page), ["/z", "a/1", "a/10", "a/2", "ab/1", "b/1"]);
    assert_eq!((page.remaining, page.revision), (0, store.revision().await.expect("read succeeds")));
    let page = store.list(list_query(scope("t", Some("a")))).await.expect("lists");
    assert_eq!(names(&page), ["a/1", "a/10", "a/2"]);
    let query = ListQuery { limit: 2, after: Some(("a".into(), "1".into())), ..list_query(scope("t", None)) };
    let page = store.list(query).await.expect("lists");
    assert_eq!((names(&page), page.remaining), (vec!["a/10".to_owned(), "a/2".to_owned()], 2));
    let query = ListQuery { limit: 1, after: Some(("a".into(), "1".into())), ..list_query(scope("t", Some("a"))) };
    let page = store.list(query).await.expect("lists");
    assert_eq!((names(&page), page.remaining), (vec!["a/10".to_owned()], 1));
    let page = store.list(list_query(scope("missing", None))).await.expect("lists");
    assert_eq!((page.entries.len(), page.remaining), (0, 0));
    assert_eq!(store.resources(&Tenant::logical("t")).await.expect("read succeeds"), [(configmaps(), 6)]);
    assert_eq!(store.tenants().await.expect("read succeeds"), [Tenant::logical("t"), Tenant::logical("tt")]);
}

async fn historical_pages(store: &dyn Store) {
    create_tenant(store, "t").await;
    let mut revisions = Vec::new();
    for index in 0..20 {
        revisions.push(create(store, key("t", "a", &format!("{index:02}")), "old").await);
    }
    let first_query = ListQuery { limit: 7, ..list_query(scope("t", None)) };
    let first = store.list(first_query.clone()).await.expect("lists");
    assert_eq!(first.remaining, 13);
    // Change every object between two pages.
    for (index, revision) in revisions.iter().enumerate() {
        let key = key("t", "a", &format!("{index:02}"));
        if index % 2 == 0 {
            delete(store, key, *revision).await;
        } else {
            store.commit(put(key, Expect::Revision(*revision), "new")).await.expect("updates");
        }
    }
    create(store, key("t", "a", "05x"), "new").await;
    let mut found = names(&first);
    let mut page = first;
    while page.remaining > 0
        && let Some(last) = page.entries.last()
    {
        let after = Some((last.namespace.clone(), last.name.clone()));
        page = store.list(ListQuery { at: Some(page.revision), after, ..first_query.clone() }).await.expect("lists");
        assert!(page.entries.iter().all(|entry| entry.body().ends_with(b"\"data\":\"old\"}")));
        found.extend(names(&page));
    }
    assert_eq!(found, (0..20).map(|index| format!("a/{index:02}")).collect::<Vec<_>>());
    let now = store.list(list_query(scope("t", None))).await.expect("lists");
    assert_eq!(now.entries.len(), 11);
    let before = store.list(ListQuery { at: Some(Revision(0)), ..first_query.clone() }).await.expect("lists");
    assert_eq!((before.entries.len(), before.remaining), (0, 0));
    let future = Revision(now.revision.0 + 1);
    let result = store.list(ListQuery { at: Some(future), ..first_query }).await;
    assert!(matches!(result, Err(StoreError::Future { asked, current }) if asked == future && current == now.revision));
}

async fn watches(store: &dyn Store) {
    create_tenant(store, "t").await;
    create_tenant(store, "tt").await;
    let object_key = key("t", "a", "one");
    let first = create(store, object_key.clone(), "1").await;
    let second = store.commit(put(object_key.clone(), Expect::Revision(first), "2")).await.expect("updates").revision;
    let third = create(store, key("t", "b", "two"), "1").await;
    let fourth = create(store, key("tt", "a", "three"), "1").await;
    let fifth = delete(store, object_key, second).await.revision;
    let all = [
        format!("Added {first} one"),
        format!("Modified {second} one"),
        format!("Added {third} two"),
        format!("Added {fourth} three"),
        format!("Deleted {fifth} one"),
    ];
    let tenant = Tenant::logical("t");
    for (scope, from, expect) in [
        (WatchScope::All, 0, vec![0, 1, 2, 3, 4]),
        (WatchScope::All, second.0, vec![2, 3, 4]),
        (WatchScope::Tenant(tenant.clone()), 0, vec![0, 1, 2, 4]),
        (WatchScope::Scope(scope("t", None)), first.0, vec![1, 2, 4]),
        (WatchScope::Scope(scope("t", Some("a"))), first.0, vec![1, 4]),
        (WatchScope::Scope(scope("t", Some("b"))), 0, vec![2]),
        (WatchScope::Scope(scope("tt", None)), 0, vec![3]),
    ] {
        let mut watch = store.watch(scope.clone(), Revision(from)).await.expect("watches");
        for index in expect {
            assert_eq!(describe(&next(&mut watch).await.expect("watch is open")), all[index], "{scope:?} after {from}");
        }
        let more = tokio::time::timeout(Duration::from_millis(1), watch.next()).await;
        assert!(more.is_err(), "{scope:?} after {from}: {more:?}");
        assert_eq!(watch.progress(), fifth, "an idle watch is up to date");
    }
    let mut watch = store.watch(WatchScope::Tenant(tenant), second).await.expect("watches");
    next(&mut watch).await.expect("watch is open");
    let event = next(&mut watch).await.expect("watch is open");
    assert_eq!(event.kind, EventKind::Deleted);
    assert_eq!(event.previous.as_ref().map(|entry| entry.revision), Some(second));
    assert_eq!((event.entry.revision, event.tenant.as_str()), (fifth, "t"));
    // Events in other scopes also advance the progress of an idle watch.
    let mut quiet = store.watch(WatchScope::Scope(scope("t", Some("b"))), fifth).await.expect("watches");
    let sixth = create(store, key("tt", "b", "four"), "1").await;
    assert_eq!(quiet.progress(), sixth);
    let seventh = create(store, key("t", "b", "five"), "1").await;
    assert_eq!(quiet.progress().0, seventh.0 - 1, "progress must stop before an undelivered event");
    assert_eq!(next(&mut quiet).await.expect("watch is open").revision, seventh);
}

async fn watches_from_future_revision(store: &dyn Store) {
    create_tenant(store, "t").await;
    let first = create(store, key("t", "a", "1"), "x").await;
    let mut watch = store.watch(WatchScope::Scope(scope("t", None)), Revision(first.0 + 2)).await.expect("watches");
    assert!(watch.progress() <= first, "progress must not exceed the current revision");
    for name in ["2", "3", "4"] {
        create(store, key("t", "a", name), "x").await;
    }
    assert_eq!(&*next(&mut watch).await.expect("watch is open").entry.name, "4");
}

async fn dropped_futures(store: &dyn Store) {
    create_tenant(store, "t").await;
    create_tenant(store, "u").await;
    let mut watch = store.watch(WatchScope::Scope(scope("t", None)), Revision(0)).await.expect("watches");
    for index in 0..50 {
        // Cancel `next` while it is pending. The watch must not lose later events.
        let _ = tokio::time::timeout(Duration::ZERO, watch.next()).await.map(|event| event.map(drop));
        create(store, key("u", "a", &index.to_string()), "x").await;
    }
    let mut expect = Vec::new();
    for index in 0..50 {
        let revision = create(store, key("t", "a", &index.to_string()), "x").await;
        expect.push(revision);
    }
    for revision in expect {
        assert_eq!(next(&mut watch).await.expect("watch is open").revision, revision);
    }
}

async fn templates(store: &dyn Store) {
    create_tenant(store, "other").await;
    let left = Tenant::logical("left");
    let right = Tenant::logical("right");
    let instantiate = |tenant: &Tenant| Write::Instantiate { tenant: tenant.clone(), template: template() };
    let before = create(store, key("other", "a", "x"), "x").await;
    let mut waiting = store.watch(WatchScope::Scope(scope("right", Some("a"))), before).await.expect("watches");
    let first = store.commit(instantiate(&left)).await.expect("instantiates").revision;
    let second = store.commit(instantiate(&right)).await.expect("instantiates").revision;
    assert_eq!((first.0, second.0), (before.0 + 1, before.0 + 2));
    let repeated = store.commit(instantiate(&right)).await.expect("does nothing");
    assert_eq!(repeated.revision, store.revision().await.expect("read succeeds"));
    assert_eq!(store.revision().await.expect("read succeeds"), second);

    let right_one = key("right", "a", "one");
    let left_one = store.get(&key("left", "a", "one")).await.expect("read succeeds").expect("exists");
    let shared = store.get(&right_one).await.expect("read succeeds").expect("exists");
    assert!(Arc::ptr_eq(&left_one, &shared), "tenants of one template share its objects");
    assert_eq!(
        store.resources(&right).await.expect("read succeeds"),
        [(configmaps(), 2), (Resource::new("namespaces", ""), 1)]
    );
    let event = next(&mut waiting).await.expect("watch is open");
    assert_eq!(describe(&event), format!("Added {second} one"));
    assert_eq!(event.tenant, right);
    let mut all = store.watch(WatchScope::All, first).await.expect("watches");
    for name in ["one", "two", "default"] {
        assert_eq!(describe(&next(&mut all).await.expect("watch is open")), format!("Added {second} {name}"));
    }
    // Watches deliver the template's objects before later writes.
    let from = store.revision().await.expect("read succeeds");
    let third = store.commit(instantiate(&Tenant::logical("late"))).await.expect("instantiates").revision;
    let last = create(store, key("late", "b", "zoe"), "x").await;
    let mut late = store.watch(WatchScope::Scope(scope("late", Some("b"))), from).await.expect("watches");
    for expect in [format!("Added {third} two"), format!("Added {last} zoe")] {
        assert_eq!(describe(&next(&mut late).await.expect("watch is open")), expect);
    }
    // Updating a shared object in one tenant does not affect the other.
    let update = put(right_one.clone(), Expect::Revision(shared.revision), "mine");
    store.commit(update).await.expect("updates");
    assert_eq!(
        store.get(&key("left", "a", "one")).await.expect("read succeeds").expect("exists").revision,
        left_one.revision
    );
    let at = |revision| ListQuery { at: Some(revision), ..list_query(scope("right", None)) };
    let page = store.list(at(second)).await.expect("lists");
    assert_eq!(names(&page), ["a/one", "b/two"]);
    assert_eq!(page.entries[0].revision, shared.revision);
    assert_eq!(store.list(at(first)).await.expect("lists").entries.len(), 0);
}

/// Checks that a key space exists exactly from `Instantiate` to `DropTenant`.
async fn key_spaces(store: &dyn Store) {
    let instantiate = |template| Write::Instantiate { tenant: Tenant::logical("t"), template };
    let tenants = async || store.tenants().await.expect("read succeeds");
    let object_key = key("t", "a", "one");
    assert_no_tenant(store.commit(put(object_key.clone(), Expect::Absent, "1")).await, "t");
    assert_no_tenant(store.commit(put(object_key.clone(), Expect::Revision(Revision(1)), "1")).await, "t");
    let delete_one = Write::Delete { key: object_key.clone(), expect: Revision(1), last: None };
    assert_no_tenant(store.commit(delete_one.clone()).await, "t");
    let noop = store.commit(Write::DropTenant { tenant: Tenant::logical("t") }).await.expect("does nothing");
    assert_eq!((noop.revision, tenants().await), (Revision(0), vec![]), "rejected writes must not consume a revision");
    assert!(store.get(&object_key).await.expect("read succeeds").is_none());

    assert_eq!(create_tenant(store, "t").await, Revision(1));
    assert_eq!(tenants().await, [Tenant::logical("t")], "an empty tenant exists");
    let repeated = store.commit(instantiate(template())).await.expect("does nothing");
    assert_eq!(
        (repeated.revision, store.resources(&Tenant::logical("t")).await.expect("read succeeds")),
        (Revision(1), vec![])
    );
    let created = create(store, object_key.clone(), "1").await;
    delete(store, object_key.clone(), created).await;
    assert_eq!(tenants().await, [Tenant::logical("t")], "a tenant outlives its last object");
    let created = create(store, object_key.clone(), "2").await;

    store.commit(Write::DropTenant { tenant: Tenant::logical("t") }).await.expect("drops");
    let latest = store.revision().await.expect("read succeeds");
    assert_no_tenant(store.commit(put(object_key.clone(), Expect::Absent, "3")).await, "t");
    assert_no_tenant(store.commit(put(object_key.clone(), Expect::Revision(created), "3")).await, "t");
    assert_no_tenant(store.commit(delete_one).await, "t");
    assert_eq!((store.revision().await.expect("read succeeds"), tenants().await), (latest, vec![]));

    store.commit(instantiate(template())).await.expect("recreates the tenant");
    let found = store.get(&key("t", "b", "two")).await.expect("read succeeds").expect("exists");
    let listed = store.list(list_query(scope("t", Some("b")))).await.expect("lists");
    assert_eq!(found.body().into_owned(), listed.entries[0].body().into_owned());
    create(store, key("t", "a", "three"), "3").await;
}

/// Checks that writes racing with `DropTenant` do not recreate the tenant.
async fn late_writes<S: Store>(store: S) {
    let store = Arc::new(store);
    for round in 0..10 {
        let tenant = format!("t{round}");
        create_tenant(&*store, &tenant).await;
        let mut writers = tokio::task::JoinSet::new();
        for writer in 0..8 {
            let store = store.clone();
            let tenant = tenant.clone();
            writers.spawn(async move {
                for count in 0..100_000 {
                    let key = key(&tenant, "a", &format!("{writer}-{count}"));
                    match store.commit(put(key, Expect::Absent, "x")).await {
                        Ok(_) => tokio::task::yield_now().await,
                        Err(StoreError::NoTenant { .. }) => return,
                        Err(error) => panic!("{error}"),
                    }
                }
                panic!("{tenant} was never dropped");
            });
        }
        let first = scope(&tenant, None);
        while store.list(list_query(first.clone())).await.expect("lists").entries.len() < 8 {
            tokio::task::yield_now().await;
        }
        let deleted =
            store.commit(Write::DropTenant { tenant: Tenant::logical(&tenant) }).await.expect("drops").revision;
        while let Some(written) = writers.join_next().await {
            written.expect("ends");
        }
        assert_eq!(store.revision().await.expect("read succeeds"), deleted, "nothing was written after the drop");
        assert_eq!(store.tenants().await.expect("read succeeds"), []);
    }
}

async fn dropped_tenants(store: &dyn Store) {
    create_tenant(store, "a").await;
    create_tenant(store, "ab").await;
    let tenant = Tenant::logical("a");
    let first = create(store, key("a", "n", "one"), "x").await;
    create(store, key("ab", "n", "one"), "x").await;
    let mut scope_watch = store.watch(WatchScope::Scope(scope("a", None)), first).await.expect("watches");
    let mut tenant_watch = store.watch(WatchScope::Tenant(tenant.clone()), first).await.expect("watches");
    let deleted = store.commit(Write::DropTenant { tenant: tenant.clone() }).await.expect("drops").revision;
    assert_eq!(deleted.0, first.0 + 2);
    assert_compacted(next(&mut scope_watch).await);
    assert_compacted(next(&mut tenant_watch).await);
    assert!(store.get(&key("a", "n", "one")).await.expect("read succeeds").is_none());
    assert!(store.get(&key("ab", "n", "one")).await.expect("read succeeds").is_some());
    assert_eq!(store.tenants().await.expect("read succeeds"), [Tenant::logical("ab")]);
    assert_eq!(store.resources(&tenant).await.expect("read succeeds"), []);
    let repeated = store.commit(Write::DropTenant { tenant: tenant.clone() }).await.map(|outcome| outcome.revision);
    assert!(repeated.is_ok_and(|revision| revision.0 <= deleted.0 + 1));

    let latest = create_tenant(store, "a").await;
    let second = create(store, key("a", "n", "two"), "x").await;
    assert_compacted(store.watch(WatchScope::Scope(scope("a", None)), first).await);
    assert_compacted(store.list(ListQuery { at: Some(first), ..list_query(scope("a", None)) }).await);
    let mut fresh = store.watch(WatchScope::Tenant(tenant), latest).await.expect("watches");
    assert_eq!(describe(&next(&mut fresh).await.expect("watch is open")), format!("Added {second} two"));
    // A global watch omits the events of dropped tenants.
    let mut all = store.watch(WatchScope::All, Revision(0)).await.expect("watches");
    assert_eq!(next(&mut all).await.expect("watch is open").tenant.as_str(), "ab");
    assert_eq!(describe(&next(&mut all).await.expect("watch is open")), format!("Added {second} two"));
}

/// Checks that 16 writers can increment one counter by compare-and-swap while a watcher sees every value.
async fn counters<S: Store>(store: S) {
    const INCREMENTS_PER_WRITER: u64 = 20;
    let store = Arc::new(store);
    create_tenant(&*store, "t").await;
    let counter = key("t", "a", "counter");
    let first = create(&*store, counter.clone(), "0").await;
    let mut watch = store.watch(WatchScope::Scope(scope("t", None)), first).await.expect("watches");
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let store = store.clone();
        let counter = counter.clone();
        tasks.spawn(async move {
            let mut done = 0;
            while done < INCREMENTS_PER_WRITER {
                let current = store.get(&counter).await.expect("read succeeds").expect("exists");
                let text = String::from_utf8_lossy(&current.body()).into_owned();
                let value: u64 = text.rsplit('"').nth(1).and_then(|number| number.parse().ok()).expect("a number");
                let write = put(counter.clone(), Expect::Revision(current.revision), &(value + 1).to_string());
                match store.commit(write).await {
                    Ok(_) => done += 1,
                    Err(StoreError::Conflict { .. }) => (),
                    Err(error) => panic!("{error}"),
                }
            }
        });
    }
    for index in 1..=16 * INCREMENTS_PER_WRITER {
        let event = next(&mut watch).await.expect("watch is open");
        assert_eq!(event.revision.0, first.0 + index);
        assert!(event.entry.body().ends_with(format!("\"{index}\"}}").as_bytes()), "lost an increment");
    }
    while let Some(task) = tasks.join_next().await {
        task.expect("finishes");
    }
}

async fn bounded_history(store: &dyn Store) {
    create_tenant(store, "t").await;
    let quiet = create(store, key("t", "quiet", "x"), "x").await;
    let mut idle = store.watch(WatchScope::Scope(scope("t", Some("quiet"))), quiet).await.expect("watches");
    let mut behind = store.watch(WatchScope::Scope(scope("t", None)), quiet).await.expect("watches");
    assert!(tokio::time::timeout(Duration::from_millis(1), idle.next()).await.is_err());
    for index in 0..30 {
        create(store, key("t", "busy", &format!("{index:02}")), "x").await;
    }
    assert_compacted(next(&mut behind).await);
    assert_compacted(store.watch(WatchScope::All, quiet).await);
    assert_compacted(store.list(ListQuery { at: Some(quiet), ..list_query(scope("t", None)) }).await);
    let latest = store.revision().await.expect("read succeeds");
    let Err(StoreError::Compacted { oldest, .. }) = store.watch(WatchScope::All, quiet).await else {
        panic!("expected Compacted")
    };
    assert_eq!(oldest.0, latest.0 - 10);
    let page = store.list(ListQuery { at: Some(oldest), ..list_query(scope("t", None)) }).await.expect("lists");
    assert_eq!(page.entries.len(), 21);
    store.watch(WatchScope::All, oldest).await.expect("the reported oldest revision is watchable");
    // An idle watch has missed no events, so it survives compaction.
    let event = create(store, key("t", "quiet", "y"), "x").await;
    assert_eq!(next(&mut idle).await.expect("watch is open").revision, event);
}

async fn bounded_bytes(store: &dyn Store) {
    create_tenant(store, "t").await;
    let key = key("t", "a", "x");
    let first = create(store, key.clone(), &"x".repeat(1000)).await;
    for index in 0..5 {
        let write = put(key.clone(), Expect::Revision(Revision(first.0 + index)), &"x".repeat(1000));
        store.commit(write).await.expect("updates");
    }
    assert_compacted(store.watch(WatchScope::All, Revision(first.0 - 1)).await);
    let latest = store.revision().await.expect("read succeeds");
    store.watch(WatchScope::All, Revision(latest.0 - 3)).await.expect("three fit");
}

/// Checks that the history's byte limit grows and shrinks with the size of the live objects.
async fn history_shrinks_with_state(store: &dyn Store) {
    create_tenant(store, "t").await;
    let large = noise(1 << 20, 1);
    let mut written = Vec::new();
    for index in 0..6 {
        written.push(create(store, key("t", "a", &index.to_string()), &large).await);
    }
    let before = Revision(written[0].0 - 1);
    drop(store.watch(WatchScope::All, before).await.expect("six large objects keep their history"));
    for (index, revision) in written.into_iter().enumerate() {
        delete(store, key("t", "a", &index.to_string()), revision).await;
    }
    create(store, key("t", "a", "small"), "x").await;
    assert_compacted(store.watch(WatchScope::All, before).await);
}
