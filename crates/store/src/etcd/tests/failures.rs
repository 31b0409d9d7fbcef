//! Lost connections, compaction, and a restored or replaced etcd.

use std::time::Duration;

use allotment_testutil::polling::eventually_within;

use super::fixture::{Proxy, Server, TIMEOUT, call, create, put, read};
use crate::conformance::{create_tenant, key};
use crate::etcd::proto::{CompactionRequest, RangeRequest};
use crate::{Etcd, Expect, Store, StoreError, WatchScope, Write};

#[tokio::test]
#[ignore = "needs etcd"]
async fn fails_over_without_losing_events() {
    let server = Server::start(&[]).await;
    let (failing, other) = (Proxy::start(server.port).await, server.open().await);
    let store = Etcd::open(server.options_for(&[failing.port, server.port])).await.unwrap();
    let start = create_tenant(&store, "t").await;
    let mut watch = store.watch(WatchScope::All, start).await.unwrap();
    // The member hangs, which only the health check can detect.
    failing.mute();
    let missed = create(&other, &key("t", "a", "missed"), "x").await;
    assert_eq!(read(&store, &key("t", "a", "missed")).await, Some(("x".to_owned(), missed)));
    let own = create(&store, &key("t", "a", "own"), "x").await;
    assert_eq!((watch.next().await.unwrap().revision, watch.next().await.unwrap().revision), (missed, own));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lost_response_is_unknown() {
    let server = Server::start(&[]).await;
    let ((store, proxy), other) = (server.open_proxied().await, server.open().await);
    create_tenant(&store, "t").await;
    let object = key("t", "a", "x");
    proxy.mute();
    let disconnect = async {
        eventually_within(TIMEOUT, async || read(&other, &object).await.ok_or("the write has not arrived")).await;
        proxy.redirect(Some(server.port));
    };
    let (result, ()) = tokio::join!(put(&store, &object, Expect::Absent, "x"), disconnect);
    assert!(matches!(result, Err(StoreError::Unknown { .. })), "{result:?}");
    assert_eq!(read(&store, &object).await, read(&other, &object).await);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compacted_watch_loads_everything_again() {
    let server = Server::start(&[]).await;
    let ((store, proxy), other) = (server.open_proxied().await, server.open().await);
    create_tenant(&store, "t").await;
    let (old, new) = (key("t", "a", "old"), key("t", "a", "new"));
    let created = create(&store, &old, "x").await;
    let mut watch = store.watch(WatchScope::All, created).await.unwrap();
    proxy.redirect(None);
    other.commit(Write::Delete { key: old.clone(), expect: created, last: None }).await.unwrap();
    let missed = create(&other, &new, "x").await;
    let revision = other.engine.mirror().applied;
    call(&other, CompactionRequest::up_to(revision)).await;
    proxy.redirect(Some(server.port));
    assert!(matches!(watch.next().await, Err(StoreError::Compacted { .. })));
    assert_eq!((read(&store, &old).await, read(&store, &new).await), (None, Some(("x".to_owned(), missed))));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn revisions_advance_after_a_restore() {
    let server = Server::start(&[]).await;
    let writer = server.open().await;
    create_tenant(&writer, "t").await;
    let (kept, lost) = (key("t", "a", "kept"), key("t", "a", "lost"));
    create(&writer, &kept, "x").await;
    server.etcdctl(&["snapshot", "save", "snapshot"]).await;
    let seen = create(&writer, &lost, "x").await;
    // The restored etcd is either behind the store, or has other writes at the same revisions.
    for (name, other_writes) in [("behind", 0), ("diverged", 3)] {
        let (store, proxy) = server.open_proxied().await;
        let mut watch = store.watch(WatchScope::All, seen).await.unwrap();
        server.run("etcdutl", &["snapshot", "restore", "snapshot", "--data-dir", name]).await;
        let restored = server.sibling(name).await;
        let other = restored.open().await;
        for index in 0..other_writes {
            create(&other, &key("t", "b", &index.to_string()), "x").await;
        }
        proxy.redirect(Some(restored.port));
        assert!(matches!(watch.next().await, Err(StoreError::Compacted { .. })), "{name}");
        let (_, revision) = read(&store, &kept).await.unwrap();
        assert!(revision > seen && read(&store, &lost).await.is_none(), "{name}");
        assert_eq!(read(&other, &kept).await.unwrap().1, revision, "{name}");
        put(&other, &kept, Expect::Revision(revision), "y").await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_empty_etcd_is_unavailable_instead_of_empty() {
    let server = Server::start(&[]).await;
    let (proxy, empty) = (Proxy::start(server.port).await, server.sibling("empty").await);
    create_tenant(&server.open().await, "t").await;
    let mut options = server.options_for(&[proxy.port]);
    options.request_timeout = Duration::from_millis(500);
    let store = Etcd::open(options).await.unwrap();
    proxy.redirect(Some(empty.port));
    eventually_within(TIMEOUT, async || store.engine.link().await.err().ok_or("the store is still connected")).await;
    assert!(matches!(store.tenants().await, Err(StoreError::Unavailable { .. })));
    let write = put(&store, &key("t", "a", "x"), Expect::Absent, "x").await;
    assert!(matches!(write, Err(StoreError::Unavailable { .. })), "{write:?}");
    let mut options = empty.options();
    options.prefix = "/probe".to_owned();
    let meta = RangeRequest::count(store.engine.layout.meta());
    assert_eq!(call(&Etcd::open(options).await.unwrap(), meta).await.count, 0);
    proxy.redirect(Some(server.port));
    assert_eq!(eventually_within(TIMEOUT, async || store.tenants().await).await.len(), 1);
}
