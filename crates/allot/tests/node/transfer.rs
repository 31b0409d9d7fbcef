//! Migration, and restores over existing or deleted control planes, on the kubernetes runtime.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::RuntimeKind;
use allotment_controllers::controlplanes::transfer::{Location, Migration, MigrationStep};
use allotment_framework::{Env, ObjectKey};
use allotment_machinery::env::{Clock, Entropy};

use crate::control_planes::{KUBECONFIG, delete, import_images, scale_etcd, wait_for_etcd};
use crate::harness::Kubectl;

const EXAMPLE: &str = include_str!("../../../../examples/control-planes/demo.yaml");

#[derive(Debug)]
struct System;

impl Clock for System {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }
}

impl Entropy for System {
    fn fill(&self, out: &mut [u8]) {
        aws_lc_rs::rand::fill(out).expect("random bytes");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(node): takes minutes"]
async fn data_and_credentials_survive_migration_and_restores() {
    let Some((source, target)) = Kubectl::node("source").zip(Kubectl::node("target")) else { return };
    import_images();
    source.run("create namespace source");
    target.run("create namespace target");
    source.try_run("create -f -", &EXAMPLE.replace("demo", "c")).expect("the objects are created");
    source.wait_for("get ncp c -o jsonpath={.status.ready}", "true");
    let kubeconfig = source.run(KUBECONFIG);

    migrate_with_a_late_write(&Kubectl::connect(&kubeconfig)).await;
    delete(&source);
    let guest = Kubectl::connect(&kubeconfig.replace(".source.svc", ".target.svc"));
    guest.wait_for("get configmap late -o name", "configmap/late");

    scale_etcd(&target, 3);
    let dir = tempfile::tempdir().expect("a directory");
    let backup = dir.path().join("backup").display().to_string();
    target.allot(&format!("cp backup c {backup}"));
    guest.wait_for("delete configmap late -o name", "configmap/late");
    crate::harness::allot(&format!("cp restore {backup} --force"));
    wait_for_etcd(&target, 3);
    guest.wait_for("get configmap late -o name", "configmap/late");

    delete(&target);
    crate::harness::allot(&format!("cp restore {backup}"));
    guest.wait_for("get configmap late -o name", "configmap/late");
    delete(&target);
}

/// Wakes the source after the first copy, which must then be repeated.
async fn migrate_with_a_late_write(guest: &Kubectl) {
    let client = kube::Client::try_default().await.expect("a client");
    let at = |namespace: &str| Location { client: client.clone(), key: ObjectKey::new(namespace, "c") };
    let migration = Migration { source: at("source"), target: at("target"), runtime: RuntimeKind::Kubernetes };
    let env = Env { clock: Arc::new(System), entropy: Arc::new(System) };
    let copy = async || {
        while let MigrationStep::Waiting(_) = migration.prepare().await.expect("a step") {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        migration.copy_etcd(&[], &env).await.expect("the copy succeeds");
    };
    let timeout = Duration::from_secs(600);
    tokio::time::timeout(timeout, copy()).await.expect("the copy ends");
    migration.source.wake().await.expect("the source wakes");
    guest.wait_for("create configmap late -o name", "configmap/late");
    migration.commit().await.expect_err("the copy is outdated");

    tokio::time::timeout(timeout, copy()).await.expect("the copy ends");
    migration.commit().await.expect("the commit succeeds");
    assert!(matches!(migration.prepare().await, Ok(MigrationStep::Committed)));
    migration.copy_etcd(&[], &env).await.expect_err("a committed target is never overwritten");
}
