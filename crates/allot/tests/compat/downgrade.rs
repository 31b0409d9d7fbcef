//! Runs the last release, whose binary is at `ALLOTMENT_PREVIOUS_RELEASE`, on data that this build wrote.
//!
//! This build writes no format that the last release lacks, so the tests of a refusal raise the format number.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use allotment_machinery::yaml;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use allotment_testutil::polling::eventually;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use kube::Client;
use serde_json::{Value, json};

use crate::DOWNGRADE_RELEASE;
use crate::etcd::{Etcd, programs};
use crate::fixture::{ALLOT, Fixture};
use crate::newer_data::NewerData;
use crate::objects::{create, text};

const NEWER_FORMAT: u8 = 99;

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn data_directory_is_preserved_or_refused() {
    let command = "up --data-dir data";
    let fixture = assert_round_trip(Fixture::new(DOWNGRADE_RELEASE).serve(command).await, command).await;

    let fixture = fixture.switch_to(previous()).await;
    fs::write(fixture.path("data/store/FORMAT"), format!("allotment-store {NEWER_FORMAT}\n")).expect("the marker");
    let files = || ["data/store", "data/pki"].map(|dir| read_files(&fixture.path(dir)));
    let before = files();
    assert_refuses(&fixture, "up --data-dir data --listen 127.0.0.1:0", 12);
    assert_refuses(&fixture, "store repair --yes --data-dir data", 12);
    assert!(files() == before, "the data directory changed");
}

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn encrypted_data_directory_is_preserved() {
    let command = "up --data-dir encrypted --encryption-key-file store.keys";
    assert_round_trip(Fixture::new(DOWNGRADE_RELEASE).serve(command).await, command).await;
}

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn backup_is_preserved_or_refused() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE).start("--data-dir data").await;
    let data = NewerData::write(&fixture).await;
    fixture.assert_runs("backup current.backup");

    let fixture = fixture.switch_to(previous()).await;
    fixture.assert_runs("restore current.backup --data-dir downgraded");
    let fixture = fixture.serve("up --data-dir downgraded").await;
    data.cause_writes(&fixture).await;
    fixture.assert_runs("backup previous.backup");

    let backup = fs::read(fixture.path("current.backup")).expect("the backup");
    let body = &backup[backup.iter().position(|byte| *byte == b'\n').expect("a header")..];
    let newer = [format!("allotment-backup {NEWER_FORMAT}").as_bytes(), body].concat();
    fs::write(fixture.path("newer.backup"), newer).expect("write the backup");
    assert_refuses(&fixture, "restore newer.backup --data-dir refused", 1);
    assert!(!fixture.path("refused/store").exists());

    let fixture = fixture.switch_to(ALLOT).await;
    fixture.assert_runs("restore previous.backup --take-over --data-dir upgraded");
    data.assert_intact(&fixture.start("--data-dir upgraded").await).await;
}

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary and etcd"]
async fn etcd_prefix_is_preserved_or_refused() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE);
    let etcd = Etcd::load(&fixture.json_lines("etcd.jsonl")).await;
    let up = |address: &str| format!("up --data-dir replica --listen {address} --etcd-servers {}", etcd.url);
    let command = up(&fixture.address());
    let fixture = assert_round_trip(fixture.serve(&command).await, &command).await;

    let fixture = fixture.switch_to(previous()).await;
    let key = BASE64_STANDARD.encode("/allotment/meta");
    let meta = etcd.dump().await.into_iter().find(|pair| pair["key"] == key).expect("the store's record");
    let mut value = BASE64_STANDARD.decode(text(&meta["value"])).expect("base64");
    // The record is a protobuf message that starts with the format.
    value[1] = NEWER_FORMAT;
    etcd.put(&json!({"key": key, "value": BASE64_STANDARD.encode(value)})).await;
    let before = etcd.dump().await;
    assert_refuses(&fixture, &up("127.0.0.1:0"), 12);
    assert!(etcd.dump().await == before, "the keys in etcd changed");
}

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn this_build_gets_an_api_group_from_the_last_release() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE).switch_to(previous()).await;
    let fixture = fixture.serve("up --data-dir new --listen 127.0.0.1:0").await;
    let arguments = "create cluster widgets --purpose onboarding --api-group widgets.example.com \
                     --kubeconfig new/kubeconfig --write-kubeconfig widgets.kubeconfig";
    let mut command = Command::new(ALLOT);
    command.args(arguments.split(' ')).current_dir(fixture.path("")).env("HOME", fixture.path(""));
    let output = command.output().expect("allot runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
#[ignore = "soak(downgrade): needs the last release's binary and kube-apiserver"]
async fn objects_on_an_external_api_server_are_preserved() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE);
    let (programs, dir) = (programs(), fixture.path("kubernetes"));
    let options = Options { programs, dir, controllers: true, quotas: false, durable: false, flags: Vec::new() };
    let kubernetes = Kubernetes::start(&options).await.expect("Kubernetes starts");
    fs::copy(kubernetes.kubeconfig(), fixture.path("admin.kubeconfig")).expect("copy the kubeconfig");
    let admin = fixture.client("admin").await;
    // Admission exempts the platform's own user, so the controllers need another one than the test.
    let mut kubeconfig = read_yaml(&fixture, "admin.kubeconfig");
    kubeconfig["users"][0]["user"] = json!({"token": create_account(&admin).await});
    fs::write(fixture.path("platform.kubeconfig"), kubeconfig.to_string()).expect("write the kubeconfig");
    let command =
        format!("controllers --kubeconfig platform.kubeconfig --data-dir external --listen {}", fixture.address());
    let fixture = fixture.serve(&command).await;

    assert_eq!(create(&admin, "/api/v1/namespaces", &json!({"metadata": {"name": "team-green"}})).await, Ok(()));
    for (file, collection) in [
        ("central.yaml", "cloudprofiles"),
        ("team.yaml", "namespaces/team-green/privatecloudprofiles"),
        ("shoot.yaml", "namespaces/team-green/shoots"),
    ] {
        let object = read_yaml(&fixture, file);
        let path = format!("/apis/core.gardener.cloud/v1beta1/{collection}");
        eventually(async || create(&admin, &path, &object).await).await;
    }
    assert_round_trip(fixture, &command).await;
}

/// Writes to the running platform. Then serves it with `command` of the last release, and of this build again.
async fn assert_round_trip(fixture: Fixture, command: &str) -> Fixture {
    let data = NewerData::write(&fixture).await;
    let fixture = fixture.switch_to(previous()).await.serve(command).await;
    data.cause_writes(&fixture).await;
    let fixture = fixture.switch_to(ALLOT).await.serve(command).await;
    data.assert_intact(&fixture).await;
    fixture
}

/// Creates a ServiceAccount with all permissions, and returns its token.
async fn create_account(admin: &Client) -> String {
    let (accounts, metadata) = ("/api/v1/namespaces/default/serviceaccounts", json!({"name": "platform"}));
    assert_eq!(create(admin, accounts, &json!({"metadata": metadata})).await, Ok(()));
    let binding = json!({"metadata": metadata, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "platform"}]});
    assert_eq!(create(admin, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding).await, Ok(()));
    let request = http::Request::post(format!("{accounts}/platform/token")).body(b"{}".to_vec());
    let response: Value = admin.request(request.expect("a valid request")).await.expect("a token");
    text(&response["status"]["token"]).to_owned()
}

#[track_caller]
fn assert_refuses(fixture: &Fixture, command: &str, exit_code: i32) {
    let output = fixture.run(command);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("newer release") || error.contains("newer version"), "allot {command}: {error}");
    assert_eq!(output.status.code(), Some(exit_code), "allot {command}: {error}");
}

pub(crate) fn previous() -> PathBuf {
    std::env::var_os("ALLOTMENT_PREVIOUS_RELEASE").expect("ALLOTMENT_PREVIOUS_RELEASE is set").into()
}

fn read_yaml(fixture: &Fixture, file: &str) -> Value {
    serde_json::from_slice(&yaml::parse(&fixture.read(file)).expect(file).to_vec()).expect(file)
}

fn read_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = dir.read_dir().expect("a directory").map(|entry| entry.expect("an entry").path());
    paths.map(|path| (path.clone(), fs::read(path).expect("a file"))).collect()
}
