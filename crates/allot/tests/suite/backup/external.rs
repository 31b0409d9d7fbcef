//! Encryption, backup, restore and migration of the logical clusters of `allot controllers`.

use super::{Workload, check, reveals_secrets};
use crate::etcd::EtcdCluster;
use crate::harness::{Server, TestEnv};

/// Takes the data of the leader `server` through every operation. It reuses another test's kube-apiserver.
pub(crate) async fn check_store_operations(env: &TestEnv, server: Server) {
    let start = async |flags: &str| Server::start_with(env, &flags.split(' ').collect::<Vec<_>>()).await;
    let workload = Workload::create(env).await;
    server.interrupt().await;
    assert!(reveals_secrets(&env.data()));

    let keys = env.path().join("keys");
    let key = format!("--encryption-key-file={}", keys.display());
    check(env, "store new-key keys", 0, "Added key");
    let server = start(&key).await;
    workload.verify().await;
    check(env, "backup live --data-dir data", 14, "pass the file that contains");
    check(env, &format!("backup live --data-dir data {key}"), 0, "lacks the objects of the API server");
    server.interrupt().await;
    assert!(!reveals_secrets(&env.data()));
    check(env, "controllers --listen 127.0.0.1:0 --data-dir data", 14, "pass the file that contains");

    // The restore encrypts with the new key, so the old one can go.
    std::fs::remove_dir_all(env.data()).expect("the directory exists");
    check(env, "store new-key keys", 0, "Added key");
    check(env, &format!("restore live --data-dir data --keep-access {key}"), 0, "allot-access/");
    let text = std::fs::read_to_string(&keys).expect("the key file");
    std::fs::write(&keys, text.lines().next().expect("the new key")).expect("the write succeeds");
    check(env, &format!("up --listen 127.0.0.1:0 --data-dir data {key}"), 11, "belongs to `allot controllers`");
    let server = start(&key).await;
    assert!(workload.verify().await > 1_000_000_000);
    server.interrupt().await;

    let etcd = EtcdCluster::start().await;
    let on_etcd = format!("{key} {}", etcd.flags().join(" "));
    check(env, &format!("store migrate --to etcd --data-dir data {on_etcd}"), 0, "is now in etcd");
    let server = start(&on_etcd).await;
    workload.verify().await;
    check(env, &format!("backup shared {on_etcd}"), 0, "It is encrypted");
    server.interrupt().await;

    std::fs::remove_dir_all(env.data()).expect("the directory exists");
    check(
        env,
        &format!("restore shared --data-dir data --invalidate-access {key}"),
        0,
        "shared kubeconfigs still fetch",
    );
    let _server = start(&key).await;
    check(env, "confirm-access", 0, "default/dev");
    workload.verify_new_token(env).await;
}
