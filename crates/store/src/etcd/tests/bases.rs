//! Bases on several servers.

use super::fixture::{Server, create, put, read};
use crate::conformance::{create_tenant, key};
use crate::tests::bases::{base, check, copy, fill};
use crate::{Etcd, Expect, Key, Keyring, Resource, Revision, Store, Tenant, WatchScope, Write};

#[tokio::test]
async fn servers_agree_on_copies_through_an_upgrade_races_and_key_rotation() {
    let Some(server) = Server::start(&[]).await else { return };
    let (old, new) = (Keyring::generate_line(), Keyring::generate_line());
    let open = async |lines: &[&str], start_after| {
        let mut options = server.options();
        (options.keyring, options.start_after) = (Keyring::parse(&lines.concat()).ok(), Revision(start_after));
        Etcd::open(options).await.unwrap()
    };
    let (left, right) = (open(&[&old, &new], 0).await, open(&[&old, &new], 0).await);
    let mut watch = right.watch(WatchScope::All, create_tenant(&left, "t").await).await.unwrap();
    assert!(!right.engine.mirror().allows_bases);
    fill(&left).await;
    check(&right).await;
    check(&open(&[&old], 0).await).await;
    assert_eq!(watch.next().await.unwrap().tenant, base(), "the new format must not end watches");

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
    assert!(raised.engine.mirror().allows_bases, "raising the revisions must keep the format");
}
