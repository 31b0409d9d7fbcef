//! The conformance suite, and several stores on one etcd.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use allotment_testutil::polling::eventually_within;

use super::fixture::{Server, TIMEOUT, call, create, put, read};
use crate::conformance::{self, body, create_tenant, key, template};
use crate::etcd::client::CallError;
use crate::etcd::proto::{RangeRequest, RequestOp, TxnRequest};
use crate::{Etcd, EventKind, Expect, Store, StoreError, Tenant, WatchScope, Write, with_one_read_barrier};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn conforms() {
    let server = Server::start(&["--max-request-bytes=2097152"]).await;
    let count = AtomicU32::new(0);
    conformance::run(async |history| {
        let mut options = server.options();
        options.prefix = format!("/{}", count.fetch_add(1, Ordering::Relaxed));
        options.history = history;
        Etcd::open(options).await.unwrap()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn stores_see_each_others_writes() {
    let server = Server::start(&[]).await;
    let (left, right) = tokio::join!(server.open(), server.open());
    let start = create_tenant(&left, "t").await;
    let mut watch = right.watch(WatchScope::All, start).await.unwrap();
    let counter = key("t", "a", "counter");
    let mut revision = create(&right, &counter, "0").await;
    for (round, (writer, reader)) in [(&left, &right), (&right, &left)].repeat(20).into_iter().enumerate() {
        let stale = Expect::Revision(revision);
        revision = put(writer, &counter, stale, &round.to_string()).await.unwrap().revision;
        // No event announces the revision of a key outside the prefix.
        call(writer, TxnRequest::new(Vec::new(), vec![RequestOp::put("/other".into(), "x")])).await;
        assert_eq!(read(reader, &counter).await, Some((round.to_string(), revision)));
        let rejected = put(reader, &counter, stale, "stale").await;
        assert!(matches!(rejected, Err(StoreError::Conflict { current: Some(entry) }) if entry.revision == revision));
    }
    left.commit(Write::Delete { key: counter.clone(), expect: revision, last: Some(body("last")) }).await.unwrap();
    for kind in [EventKind::Added].into_iter().chain([EventKind::Modified; 40]) {
        assert_eq!(watch.next().await.unwrap().kind, kind);
    }
    let deleted = watch.next().await.unwrap();
    assert!(deleted.kind == EventKind::Deleted && deleted.entry.body().ends_with(b"\"last\"}"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_rejects_what_a_stale_mirror_permits() {
    let server = Server::start(&[]).await;
    let (left, right) = (server.open().await, server.open().await);
    for round in 0..20 {
        let tenant = format!("t{round}");
        tokio::join!(create_tenant(&left, &tenant), create_tenant(&right, &tenant));
        let object = key(&tenant, "a", "x");
        let results = tokio::join!(put(&left, &object, Expect::Absent, "l"), put(&right, &object, Expect::Absent, "r"));
        assert!(results.0.is_ok() != results.1.is_ok(), "{results:?}");
        let late = key(&tenant, "a", "late");
        let drop_tenant = left.commit(Write::DropTenant { tenant: Tenant::logical(&tenant) });
        tokio::join!(drop_tenant, put(&right, &late, Expect::Absent, "x")).0.unwrap();
    }
    let (key, range_end) = left.engine.layout.all();
    let remaining = call(&left, RangeRequest { range_end, ..RangeRequest::get(key) }).await.kvs;
    let remaining: Vec<_> = remaining.into_iter().map(|kv| kv.key).collect();
    assert_eq!(remaining, ["/allotment/meta", "/allotment/templates/nothing"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_store_loads_templates_and_their_changes() {
    let server = Server::start(&[]).await;
    let first = server.open().await;
    for tenant in ["plain", "edited"] {
        first.commit(Write::Instantiate { tenant: Tenant::logical(tenant), template: template() }).await.unwrap();
    }
    let (one, two) = (key("edited", "a", "one"), key("edited", "b", "two"));
    let (_, original) = read(&first, &one).await.unwrap();
    let edited = put(&first, &one, Expect::Revision(original), "mine").await.unwrap().revision;
    first.commit(Write::Delete { key: two.clone(), expect: original, last: None }).await.unwrap();
    let names: Vec<_> = (0..350).map(|index| key("edited", "many", &index.to_string())).collect();
    futures::future::join_all(names.iter().map(|key| create(&first, key, "x"))).await;

    let second = server.open().await;
    assert_eq!(read(&second, &key("plain", "a", "one")).await, Some(("one".to_owned(), original)));
    assert_eq!(read(&second, &one).await, Some(("mine".to_owned(), edited)));
    assert_eq!(read(&second, &two).await, None);
    assert_eq!(second.usage(&one.tenant, &[]), first.usage(&one.tenant, &[]));
    create(&second, &two, "again").await;
    second.commit(Write::Delete { key: one.clone(), expect: edited, last: None }).await.unwrap();
    for store in [first, server.open().await] {
        assert_eq!((read(&store, &one).await, read(&store, &two).await.unwrap().0), (None, "again".to_owned()));
    }
    let (key, range_end) = crate::etcd::layout::range(second.engine.layout.tenant(&Tenant::logical("plain")));
    assert_eq!(call(&second, RangeRequest { range_end, ..RangeRequest::count(key) }).await.count, 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_large_store_loads_every_slice() {
    let server = Server::start(&[]).await;
    let (first, tenants) = (server.open().await, ["00a", "01", "7f", "7f0", "ff", "ff1", "_other", "last"]);
    for tenant in tenants {
        create_tenant(&first, tenant).await;
        let count = crate::etcd::pages::MIN_SLICED_KEYS / 7;
        let keys: Vec<_> = (0..count).map(|index| key(tenant, "a", &index.to_string())).collect();
        futures::future::join_all(keys.iter().map(|key| create(&first, key, "x"))).await;
    }
    let second = server.open().await;
    for tenant in tenants.map(Tenant::logical) {
        assert_eq!(second.resources(&tenant).await.unwrap(), first.resources(&tenant).await.unwrap(), "{tenant:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_first_read_of_a_request_contacts_etcd() {
    let server = Server::start(&[]).await;
    let store = server.open().await;
    with_one_read_barrier(async {
        store.revision().await.unwrap();
        store.close().await;
        store.revision().await.unwrap();
    })
    .await;
    assert!(matches!(with_one_read_barrier(store.revision()).await, Err(StoreError::Unavailable { .. })));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn compacts_etcd_periodically() {
    let server = Server::start(&[]).await;
    let mut options = server.options();
    options.compaction_interval = Some(Duration::from_millis(20));
    let store = Etcd::open(options).await.unwrap();
    create_tenant(&store, "t").await;
    let oldest = RangeRequest { revision: 2, ..RangeRequest::get(store.engine.layout.meta()) };
    eventually_within(TIMEOUT, async || {
        let result = store.engine.link().await.unwrap().client.call(oldest.clone()).await;
        matches!(result, Err(CallError::Compacted)).then_some(()).ok_or("the revision is not compacted")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn transfer_leaves_bodies_in_etcd() {
    use crate::tests::export::{collect, content, put, sample};

    let server = Server::start(&[]).await;
    let source = sample().await;
    for name in 0..18 {
        put(&source, "kept", &format!("large-{name}"), &conformance::noise(1 << 20, name)).await;
    }
    let (export, mut options) = (source.export().await.unwrap(), server.options());
    options.resident_tenants = Some(|tenant| tenant.as_str() == "empty");
    let target = Etcd::open(options.clone()).await.unwrap();
    export.import_into(&target).await.unwrap();
    for store in [target, Etcd::open(options).await.unwrap()] {
        let resident = store.export().await.unwrap().objects(&Tenant::logical("kept"));
        assert!(resident.iter().any(|entry| entry.body.location().is_some()), "all bodies are in memory");
        assert!(content(&collect(store.records().await.unwrap().1).await) == content(&export));
    }
}
