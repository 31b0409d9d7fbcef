//! Bases on several servers.

use prost::Message as _;

use super::fixture::{Server, call, create, put, read};
use crate::conformance::{create_tenant, key};
use crate::etcd::proto::{RangeResponse, RequestOp, TxnRequest};
use crate::tests::bases::{base, check, copy, fill, recording};
use crate::{Etcd, Expect, Key, Keyring, Resource, Revision, Store, Tenant, WatchScope, Write};

#[tokio::test]
#[ignore = "needs etcd"]
async fn servers_agree_on_copies_through_races_and_key_rotation() {
    let server = Server::start(&[]).await;
    let (old, new) = (Keyring::generate_line(), Keyring::generate_line());
    let open = async |lines: &[&str], start_after| {
        let mut options = server.options();
        (options.keyring, options.start_after) = (Keyring::parse(&lines.concat()).ok(), Revision(start_after));
        Etcd::open(options).await.unwrap()
    };
    let (left, right) = (open(&[&old, &new], 0).await, open(&[&old, &new], 0).await);
    let mut watch = right.watch(WatchScope::All, create_tenant(&left, "t").await).await.unwrap();
    fill(&left).await;
    check(&right).await;
    check(&open(&[&old], 0).await).await;
    assert_eq!(watch.next().await.unwrap().tenant, base());

    let remove = |tenant: &str| Write::DropTenant { tenant: Tenant::logical(tenant) };
    left.commit(remove("1")).await.unwrap();
    for _ in 0..10 {
        left.commit(remove("0")).await.unwrap();
        create_tenant(&right, base().as_str()).await;
        let (copied, dropped) = tokio::join!(left.commit(copy("0")), right.commit(remove(base().as_str())));
        assert!(copied.is_ok() != dropped.is_ok(), "{copied:?} {dropped:?}");
    }

    let secret = |tenant: &str| Key { resource: Resource::new("secrets", ""), ..key(tenant, "a", "s") };
    left.commit(remove("0")).await.unwrap();
    create_tenant(&left, base().as_str()).await;
    let revision = create(&left, &secret(base().as_str()), "hunter2").await;
    left.commit(copy("0")).await.unwrap();
    open(&[&new, &old], 0).await;
    for store in [&right, &open(&[&new], 0).await] {
        assert_eq!(read(store, &secret("0")).await, Some(("hunter2".to_owned(), revision)));
    }
    put(&right, &secret("0"), Expect::Revision(revision), "changed").await.unwrap();
    let raised = open(&[&new, &old], 9000).await;
    assert!(raised.has_current_format(), "raising the revisions must keep the format");
}

/// The recording is etcd's response to a read of all keys after [`fill`].
#[tokio::test]
#[ignore = "needs etcd"]
async fn opens_the_recording_of_format_2_and_raises_its_format() {
    let server = Server::start(&[]).await;
    let mut options = server.options();
    options.prefix = "/loader".into();
    let loader = Etcd::open(options).await.unwrap();
    let mut pairs = RangeResponse::decode(std::fs::read(recording("etcd-2")).unwrap().as_slice()).unwrap().kvs;
    pairs.retain(|pair| pair.lease == 0);
    pairs.sort_by_key(|pair| pair.mod_revision);
    for pair in pairs {
        call(&loader, TxnRequest::new(Vec::new(), vec![RequestOp::put(pair.key, pair.value)])).await;
    }
    let store = server.open().await;
    check(&store).await;
    assert!(!store.has_current_format(), "opening the store must not stop the servers of an earlier release");

    // Only the session without a value belongs to an earlier release.
    let (other, old_session) = (server.open().await, store.engine.layout.session(1));
    other.announce().await.unwrap();
    call(&loader, TxnRequest::new(Vec::new(), vec![RequestOp::put(old_session.clone(), "")])).await;
    assert_eq!(store.outdated_servers().await.unwrap(), 1);
    call(&loader, TxnRequest::new(Vec::new(), vec![RequestOp::delete(old_session)])).await;
    assert_eq!(store.outdated_servers().await.unwrap(), 0);

    let mut watch = other.watch(WatchScope::All, create_tenant(&store, "later").await).await.unwrap();
    let (first, second) = tokio::join!(store.raise_format(), other.raise_format());
    assert!(first.is_ok() && second.is_ok() && other.has_current_format(), "{first:?} {second:?}");
    let revision = create(&store, &key("later", "a", "x"), "x").await;
    assert_eq!(watch.next().await.unwrap().entry.revision, revision, "the new format must not end watches");

    let reopened = server.open().await;
    assert!(reopened.has_current_format());
    check(&reopened).await;
}
