//! The encryption of snapshot files with their exporter's key.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use allotment_store::Keyring;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::json;

use super::{Fixture, Person};
use crate::create_cluster::check_command;
use crate::harness::{TestEnv, create, eventually, isolated, kube_apiserver_in_soak};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/backup-cluster.sh");
/// The password of the cluster's Secret, as JSON has it.
const PASSWORD: &[u8] = b"aHVudGVyMg==";
const NEEDS_KEY: &str = "the platform is encrypted";

/// Takes the snapshot `golden` of the cluster `base`, which has a Secret, and creates the key file `own.keys`.
async fn prepare(person: &Person<'_>) {
    let secrets = Api::<Secret>::default_namespaced(person.cluster("base").await);
    create(&secrets, json!({"metadata": {"name": "database"}, "stringData": {"password": "hunter2"}})).await;
    person.can("create snapshot golden --cluster base", "Created");
    person.can("store new-key own.keys", "Added key");
}

fn reveals_password(file: &[u8]) -> bool {
    file.windows(PASSWORD.len()).any(|window| window == PASSWORD)
}

fn read(person: &Person<'_>, name: &str) -> Vec<u8> {
    fs::read(person.home.join(name)).expect("a file")
}

fn backup_script(person: &Person<'_>) -> Command {
    let programs = Path::new(env!("CARGO_BIN_EXE_allot")).parent().expect("a directory");
    let mut script = isolated(person.env, SCRIPT);
    script.env("PATH", format!("{}:/usr/bin:/bin", programs.display())).env("KUBECONFIG", person.kubeconfig());
    script.current_dir(&person.home);
    script
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_platform_writes_no_plain_file_by_default() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let platform_keys = env.path().join("platform.keys");
    fs::write(&platform_keys, Keyring::generate_line().as_bytes()).expect("a file");
    let fixture = Fixture::start(env, &[&format!("--encryption-key-file={}", platform_keys.display())]).await;
    let jane = fixture.member("jane", "--team shop");
    prepare(&jane).await;

    jane.cannot("export snapshot golden file", NEEDS_KEY);
    jane.cannot("export snapshot golden file --encryption-key-file ../platform.keys", "has a key of the platform");
    jane.cannot("export snapshot golden file --encryption-key-file missing", "cannot use the key file");
    jane.can("export snapshot later file --encryption-key-file own.keys --dry-run", "can write its file");
    assert!(!jane.home.join("file").exists());

    let redirected = File::create(jane.home.join("redirected")).expect("a file");
    check_command(jane.command().stdout(redirected), "export snapshot golden -", 1, NEEDS_KEY);
    assert!(read(&jane, "redirected").is_empty());
    assert!(reveals_password(jane.can("export snapshot golden -", "not encrypted").as_bytes()));
    jane.can("export snapshot golden plain --unencrypted", "not encrypted");
    assert!(reveals_password(&read(&jane, "plain")));

    jane.can("export snapshot golden file --encryption-key-file own.keys", "It is encrypted with key");
    assert!(!reveals_password(&read(&jane, "file")));
    check_imports(&jane).await;

    jane.cannot("run --export-on-failure evidence -- true", "objects and logs in plain text");
    jane.cannot("run --export-on-failure evidence --unencrypted -- false", "Exported the objects");

    // The script ends before it asks for a snapshot, for which Pods would stop.
    check_command(&mut backup_script(&jane), "garden-shop base .", 1, NEEDS_KEY);
    check_command(backup_script(&jane).env("KEY_FILE", "lost keys"), "garden-shop base .", 1, "key file lost keys");
    check_command(backup_script(&jane).env("KEY_FILE", "own.keys"), "garden-shop base .", 1, "is a logical cluster");
}

/// Imports `file`, which `own.keys` has encrypted.
async fn check_imports(jane: &Person<'_>) {
    let import = "create snapshot rescued --from-file file";
    jane.cannot(import, "pass the file that contains this key");
    jane.cannot(&format!("{import} --encryption-key-file ../platform.keys"), "add that key");

    let file = read(jane, "file");
    fs::write(jane.home.join("cut"), &file[..file.len() - 1]).expect("a file");
    jane.is_denied("create snapshot rescued --from-file cut --encryption-key-file own.keys", "truncated");

    jane.can(&format!("{import} --encryption-key-file own.keys"), "Created snapshot rescued");
    let copy = Api::<Secret>::default_namespaced(jane.cluster("copy --from rescued").await);
    let secret = eventually(async || copy.get("database").await).await;
    assert_eq!(secret.data.expect("data")["password"].0, b"hunter2");

    let mut export = jane.command();
    export.args("export snapshot golden - --encryption-key-file own.keys".split(' ')).stdout(Stdio::piped());
    let mut export = export.spawn().expect("the command starts");
    let pipe = export.stdout.take().expect("a pipe");
    let import = "create snapshot piped --from-file - --encryption-key-file own.keys";
    check_command(jane.command().stdin(pipe), import, 0, "Created snapshot piped");
    assert!(export.wait().expect("an exit status").success());
}

#[tokio::test(flavor = "multi_thread")]
async fn platform_without_encryption_encrypts_a_file_only_on_request() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    prepare(&jane).await;

    jane.can("export snapshot golden plain", "not encrypted");
    assert!(reveals_password(&read(&jane, "plain")));
    jane.can("export snapshot golden file --encryption-key-file own.keys", "It is encrypted with key");
    assert!(!reveals_password(&read(&jane, "file")));
    jane.can("create snapshot older --from-file plain --encryption-key-file own.keys", "Created snapshot older");
}
