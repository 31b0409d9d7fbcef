//! Records a release in the middle of its transfers. It is in Rust, because only the simulated node serves `exec`.
//!
//! It reads these environment variables:
//!
//! - `ALLOTMENT_RECORDED_PROGRAM` is the release's `allot`.
//! - `ALLOTMENT_RECORDING` is the release's directory, which gets `transfers` and `transfer-hosts`.
//! - `ALLOTMENT_RECORDED_PORT` is the first of six ports.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use allotment_fields::Fields as _;
use allotment_testkit::platform::Process;
use flate2::Compression;
use flate2::write::GzEncoder;
use kube::Client;
use serde_json::json;

use super::hosts::{CERTIFICATE_FILE, Host, Hosts, KEY_FILE};
use super::{ROWS_FILE, render_rows};
use crate::conditions::{condition, request, snapshot, wait_for, wait_until_running};
use crate::fixture::Fixture;
use crate::objects::create;

/// The size above which a file is saved with gzip.
const MAX_PLAIN_BYTES: usize = 4096;
const LOCK_FILES: [&str; 2] = ["lock", "server.lock"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "generator: records the transfers of a release, as root and with the transfer image"]
async fn record_transfers() {
    let program = PathBuf::from(read_variable("ALLOTMENT_RECORDED_PROGRAM"));
    let output = PathBuf::from(read_variable("ALLOTMENT_RECORDING"));
    let port: u16 = read_variable("ALLOTMENT_RECORDED_PORT").parse().expect("a port");

    let hosts = create_hosts(&program, port + 3).await;
    let platform = create_platform(&program, port).await;
    // The clusters start on the only host that the platform has at that time.
    add_host(&platform, &hosts.old, port + 1).await;
    for name in ["base", "moving", "awake", "asleep"] {
        create_database(&platform, &hosts, name).await;
    }
    add_host(&platform, &hosts.new, port + 2).await;

    platform.assert_runs("create snapshot seeded --cluster base --with-volumes");
    platform.assert_runs("export snapshot seeded seeded.snapshot");
    platform.assert_runs("delete cluster base --now");
    platform.assert_runs("sleep cluster asleep");

    let _stalls = hosts.stall();
    start_transfers(&platform).await;
    let platform = platform.switch_to(&program).await;
    let hosts_platform = hosts.fixture.switch_to(&program).await;

    save(&platform, &["data", "admin.kubeconfig", "seeded.snapshot"], &output.join("transfers"));
    let files = ["data", "admin.kubeconfig", CERTIFICATE_FILE, KEY_FILE, "old/volumes", "new/volumes"];
    save(&hosts_platform, &files, &output.join("transfer-hosts"));
}

fn read_variable(name: &str) -> String {
    std::env::var(name).expect(name)
}

async fn create_platform(program: &Path, port: u16) -> Fixture {
    let address = format!("127.0.0.1:{port}");
    let command = format!("up --data-dir data --listen {address} --leaf-lifetime 87600h");
    let platform = Fixture::empty(program, &address).serve(&command).await;
    fs::copy(platform.path("data/kubeconfig"), platform.path("admin.kubeconfig")).expect("copy the kubeconfig");
    platform
}

async fn create_hosts(program: &Path, port: u16) -> Hosts {
    let platform = create_platform(program, port).await;
    platform.assert_runs("create cluster old");
    platform.assert_runs("create cluster new");

    let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    fs::write(platform.path(CERTIFICATE_FILE), pair.cert.pem()).expect("write the certificate");
    fs::write(platform.path(KEY_FILE), pair.signing_key.serialize_pem()).expect("write the key");
    Hosts::start(platform).await
}

/// Adds a host whose StorageClass has its name. The platform listens for its Pods on `port`.
async fn add_host(platform: &Fixture, host: &Host, port: u16) {
    let name = host.name;
    let metadata = json!({"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}});
    let class = json!({"metadata": metadata, "provisioner": "example.com/disk"});
    assert_eq!(create(&host.client, "/apis/storage.k8s.io/v1/storageclasses", &class).await, Ok(()));

    fs::write(platform.path("host.kubeconfig"), host.relay.kubeconfig.to_string()).expect("write the kubeconfig");
    // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
    let addresses = format!("--platform-address 192.0.2.1:{port} --listen-address 127.0.0.1:{port}");
    platform.assert_runs(&format!("create host {name} --host-kubeconfig host.kubeconfig {addresses} --timeout 1m"));
}

/// Creates a cluster with the StatefulSet `db`, whose image and rows have the cluster's name.
async fn create_database(platform: &Fixture, hosts: &Hosts, name: &str) {
    platform.assert_runs(&format!("create cluster {name} --pods --timeout 1m"));
    let cluster = platform.connect(name).await;

    let labels = json!({"app": "db"});
    let container = json!({"name": "db", "image": name, "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let claim = json!({"metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let spec = json!({"serviceName": "db", "selector": {"matchLabels": labels}, "volumeClaimTemplates": [claim],
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}}});
    let set = json!({"metadata": {"name": "db"}, "spec": spec});
    assert_eq!(create(&cluster, "/apis/apps/v1/namespaces/default/statefulsets", &set).await, Ok(()));

    wait_until_running(&platform.client("admin").await, name, &cluster).await;
    hosts.volume_of(&cluster).await.write(ROWS_FILE, render_rows(name));
}

/// Starts a move, two snapshots and a copy, and waits until the data of each flows.
///
/// An earlier stage would not last: a hold fails if its Pods have not stopped 15 minutes after its start.
async fn start_transfers(platform: &Fixture) {
    // These commands wait for their transfers. Ending them cancels nothing.
    let _commands = [
        "move cluster moving --to new",
        "create snapshot awake --cluster awake --with-volumes",
        "create snapshot asleep --cluster asleep --with-volumes",
        "create cluster filling --from seeded",
    ]
    .map(|arguments| {
        let child = platform.command(arguments).env("KUBECONFIG", "admin.kubeconfig").spawn();
        Process(child.expect("allot starts"))
    });

    let admin = platform.client("admin").await;
    wait_for_progress(&admin, &request("moving"), "Moving").await;
    wait_for_progress(&admin, &snapshot("awake"), "Ready").await;
    wait_for_progress(&admin, &snapshot("asleep"), "Ready").await;
    wait_for_progress(&admin, &request("filling"), "VolumesFilled").await;
}

/// Waits until a condition has a message such as `copied 64 KiB of 256 KiB`.
async fn wait_for_progress(admin: &Client, path: &str, type_: &str) {
    wait_for(admin, path, |object| condition(object, type_).text("message").contains("B of ")).await;
}

/// Copies files and directories of a stopped platform to a new directory.
fn save(platform: &Fixture, names: &[&str], output: &Path) {
    assert!(!output.exists(), "{} exists; never regenerate a recording", output.display());
    for name in names {
        save_tree(&platform.path(name), &output.join(name)).expect(name);
    }
}

fn save_tree(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        for entry in from.read_dir()? {
            let name = entry?.file_name();
            if !LOCK_FILES.iter().any(|lock| name == *lock) {
                save_tree(&from.join(&name), &to.join(&name))?;
            }
        }
        return Ok(());
    }

    fs::create_dir_all(to.parent().expect("a file has a directory"))?;
    let content = fs::read(from)?;
    if content.len() <= MAX_PLAIN_BYTES {
        return fs::write(to, content);
    }

    let mut encoder = GzEncoder::new(File::create(to.with_added_extension("gz"))?, Compression::best());
    encoder.write_all(&content)?;
    encoder.finish().map(drop)
}
