//! The accounts of the space in etcd, early compactions, and the recovery of a full etcd.

use std::sync::Arc;
use std::time::Duration;

use allotment_testutil::polling::eventually_within;

use super::fixture::{Server, TIMEOUT, call, create, put, read};
use crate::conformance::{create_tenant, key, noise};
use crate::etcd::client::CallError;
use crate::etcd::proto::{CompactionRequest, RangeRequest, StatusRequest};
use crate::{
    Database as _, Etcd, EtcdOptions, Expect, Key, Occupancy, Revision, Store, StoreError, Template, Tenant, Write,
};

const QUOTA: u64 = 16 << 20;
const LARGE_OBJECT: usize = 200_000;

async fn start_small_etcd() -> Server {
    Server::start(&[&format!("--quota-backend-bytes={QUOTA}")]).await
}

async fn open_with(server: &Server, change: impl FnOnce(&mut EtcdOptions)) -> Etcd {
    let mut options = server.options();
    change(&mut options);
    let store = Etcd::open(options).await.unwrap();
    eventually_within(TIMEOUT, async || store.space().ok_or("the quota is unknown")).await;
    store
}

fn keep_little_history(options: &mut EtcdOptions) {
    options.min_history = Duration::from_millis(200);
}

/// Writes a new large version of an object. Returns `None` once etcd is full.
async fn rewrite(store: &Etcd, object: &Key, seed: u64) -> Option<Revision> {
    let before = read(store, object).await.map(|(_, revision)| revision);
    let expect = before.map_or(Expect::Absent, Expect::Revision);
    let result = put(store, object, expect, &noise(LARGE_OBJECT, seed)).await;

    let after = read(store, object).await.map(|(_, revision)| revision);
    match result {
        Err(StoreError::Full { .. }) if after == before => None,
        // etcd applies the write that reaches its quota, but reports an error.
        Ok(_) | Err(StoreError::Unknown { .. }) if after > before => after,
        other => panic!("{other:?}: the revision went from {before:?} to {after:?}"),
    }
}

async fn fill_with_history(store: &Etcd, object: &Key) {
    let mut seed = 0;
    while rewrite(store, object, seed).await.is_some() {
        seed += 1;
    }
}

async fn wait_until_writable(store: &Etcd) {
    eventually_within(TIMEOUT, async || store.writable().await).await;
    create(store, &key("t", "a", "again"), "x").await;
}

async fn is_compacted(store: &Etcd, etcd_revision: i64) -> bool {
    let probe = RangeRequest { revision: etcd_revision, ..RangeRequest::count(store.engine.layout.meta()) };
    matches!(store.engine.link().await.unwrap().client.call(probe).await, Err(CallError::Compacted))
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_status_and_the_metrics_have_the_quota() {
    let server = start_small_etcd().await;
    let store = open_with(&server, |_| ()).await;
    assert_eq!(store.space().unwrap().quota, QUOTA);

    let metric = store.engine.endpoints[0].read_quota_metric(&store.engine.options).await;
    assert_eq!(metric, Some(QUOTA.cast_signed()));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn every_server_counts_the_writes_of_all_until_a_compaction() {
    let server = Server::start(&[]).await;
    let writer = server.open().await;
    let observer = open_with(&server, keep_little_history).await;
    let tenant = Tenant::logical("t");
    create_tenant(&writer, "t").await;
    for seed in 0..3 {
        rewrite(&writer, &key("t", "hot-1", "x"), seed).await.unwrap();
    }
    create(&writer, &key("t", "default", "y"), "small").await;

    observer.revision().await.unwrap();
    let hot = observer.occupancy(&tenant, Some("hot-"));
    assert!(hot.stored.abs_diff(LARGE_OBJECT as u64) < 5000, "{hot:?}");
    assert_eq!(hot.written, 3 * hot.stored);
    let whole = observer.occupancy(&tenant, None);
    assert_eq!(whole, hot + observer.occupancy(&tenant, Some("")));
    assert_eq!(server.open().await.occupancy(&tenant, None), Occupancy { written: 0, ..whole });

    // Dropping a tenant frees nothing in etcd before a compaction.
    writer.commit(Write::DropTenant { tenant: tenant.clone() }).await.unwrap();
    observer.revision().await.unwrap();
    assert_eq!(observer.occupancy(&tenant, None), Occupancy { stored: 0, ..whole });

    let revision = writer.engine.mirror().applied;
    call(&writer, CompactionRequest::up_to(revision)).await;
    eventually_within(TIMEOUT, async || observer.occupants().is_empty().then_some(()).ok_or("a tenant is left")).await;
    assert_eq!(observer.space().unwrap().own, Occupancy::default());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_copy_occupies_only_what_it_changes() {
    let server = Server::start(&[]).await;
    let store = server.open().await;
    let base = Tenant::base("team", "id");
    store.commit(Write::Instantiate { tenant: base.clone(), template: Arc::new(Template::empty()) }).await.unwrap();
    for name in ["changed", "deleted"] {
        create(&store, &Key { tenant: base.clone(), ..key("", "a", name) }, &noise(LARGE_OBJECT, 1)).await;
    }
    let copy = Tenant::logical("copy");
    let template = Arc::new(Template::of_base(&base));
    store.commit(Write::Instantiate { tenant: copy.clone(), template }).await.unwrap();
    assert_eq!(store.occupancy(&copy, None), Occupancy::default());

    rewrite(&store, &key("copy", "a", "changed"), 2).await.unwrap();
    let deleted = key("copy", "a", "deleted");
    let (_, expect) = read(&store, &deleted).await.unwrap();
    store.commit(Write::Delete { key: deleted, expect, last: None }).await.unwrap();

    let changed = store.get(&key("copy", "a", "changed")).await.unwrap().unwrap();
    assert_eq!(store.occupancy(&copy, None).stored, changed.database_bytes());
    assert_eq!(server.open().await.occupancy(&copy, None).stored, changed.database_bytes());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_estimate_is_close_to_the_size_in_etcd() {
    let server = Server::start(&[]).await;
    let store = open_with(&server, |_| ()).await;
    let size_in_use = async || {
        // etcd counts a freed page as used until two more commits, which it makes every 100 ms while it has writes.
        let link = store.engine.link().await.unwrap();
        for _ in 0..5 {
            _ = link.client.call(CompactionRequest { revision: 1, physical: true }).await;
            tokio::time::sleep(std::time::Duration::from_millis(120)).await;
        }
        call(&store, StatusRequest {}).await.db_size_in_use.unsigned_abs()
    };

    for (size, count) in [(300, 500), (1000, 300), (2000, 200), (9000, 100), (LARGE_OBJECT, 10)] {
        // A cluster's tenant is named by a UUID.
        let name = format!("{size:036}");
        create_tenant(&store, &name).await;
        let before = size_in_use().await;
        for index in 0..count {
            create(&store, &key(&name, "a", &index.to_string()), &noise(size, index)).await;
        }

        let actual = size_in_use().await - before;
        let estimate = store.occupancy(&Tenant::logical(&name), None).stored;
        assert!(estimate.abs_diff(actual) < actual / 4, "objects of {size} bytes: {estimate} against {actual}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_large_history_is_compacted_early_unless_a_transfer_reads_it() {
    let server = start_small_etcd().await;
    let store = open_with(&server, keep_little_history).await;
    let reader = server.open().await;
    create_tenant(&store, "t").await;
    let start = store.engine.mirror().applied;

    let (_, records) = reader.records().await.unwrap();
    for seed in 0..10 {
        rewrite(&store, &key("t", "a", "x"), seed).await.unwrap();
    }
    let age = store.engine.options.min_history * 3;
    eventually_within(TIMEOUT, async || {
        let period = store.engine.mirror().accounts.newest_period_older_than(age, tokio::time::Instant::now());
        period.ok_or("no compaction is overdue")
    })
    .await;
    assert!(!is_compacted(&store, start).await);

    drop(records);
    eventually_within(TIMEOUT, async || is_compacted(&store, start).await.then_some(()).ok_or("not compacted")).await;
    eventually_within(TIMEOUT, async || {
        let written = store.space().unwrap().own.written;
        (written < QUOTA / 16).then_some(()).ok_or("the writes still count")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_full_of_history_recovers_by_itself() {
    let server = start_small_etcd().await;
    let store = server.open().await;
    let other = server.open().await;
    create_tenant(&store, "t").await;
    let object = key("t", "a", "x");
    fill_with_history(&store, &object).await;
    let last = read(&store, &object).await;

    wait_until_writable(&store).await;
    eventually_within(TIMEOUT, async || other.writable().await).await;
    assert_eq!(read(&other, &object).await, last);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_full_of_objects_recovers_after_deletions() {
    let server = start_small_etcd().await;
    let store = server.open().await;
    create_tenant(&store, "t").await;
    let mut created = Vec::new();
    for index in 0.. {
        let object = key("t", "a", &index.to_string());
        let Some(revision) = rewrite(&store, &object, index).await else { break };
        created.push((object, revision));
    }

    let error = store.writable().await.unwrap_err().to_string();
    assert!(error.contains("raise etcd's --quota-backend-bytes") && error.contains("etcdctl defrag"), "{error}");
    let rejects_writes = async || store.engine.rejects_writes(&store.engine.link().await.unwrap()).await.unwrap();
    assert!(rejects_writes().await);

    for (key, expect) in created {
        store.commit(Write::Delete { key, expect, last: None }).await.unwrap();
    }
    wait_until_writable(&store).await;
    assert!(!rejects_writes().await);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_must_not_compact_recovers_after_anothers_compaction() {
    let server = start_small_etcd().await;
    let store = open_with(&server, |options| options.compaction_interval = None).await;
    create_tenant(&store, "t").await;
    let start = store.engine.mirror().applied;
    fill_with_history(&store, &key("t", "a", "x")).await;

    assert!(store.engine.recover(true).await.is_none());
    assert!(!is_compacted(&store, start).await);

    let revision = store.engine.mirror().applied.to_string();
    server.etcdctl(&["compact", &revision]).await;
    wait_until_writable(&store).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_without_the_role_root_leaves_a_full_etcd_to_the_operator() {
    let server = start_small_etcd().await;
    server.limit_access_to_the_prefix().await;
    let store = open_with(&server, |_| ()).await;
    create_tenant(&store, "t").await;
    fill_with_history(&store, &key("t", "a", "x")).await;

    let failure = store.engine.recover(true).await.unwrap().to_string();
    assert!(failure.contains("permission denied"), "{failure}");
    assert!(store.writable().await.unwrap_err().is_disk_full());
}
