//! The data directory: recovery after a crash, and startup errors that leave it unchanged.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use allotment_api::requests::ClusterRequestGrant;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use crate::harness::{Server, TestEnv, allot, client, client_from, create_namespace, embedded_only, run};

/// Returns the content of every file under `dir`.
pub(crate) fn content(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut open = vec![dir.to_owned()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(next).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                open.push(path);
            } else {
                found.insert(path.display().to_string(), std::fs::read(&path).expect("a file"));
            }
        }
    }
    found
}

fn run_up(env: &TestEnv, data: &Path, listen: &str) -> (Option<i32>, String) {
    let output = allot(env).args(["up", "--listen", listen, "--data-dir"]).arg(data).output().expect("allot runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test]
async fn recovers_data_and_address_after_sigkill() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let first = Server::start(&env).await;
    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
    let mode = std::fs::metadata(env.kubeconfig()).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    create_namespace(&client(&env.kubeconfig()).await, "n").await;
    assert!(run(&env, &["request", "r", "-n", "n", "--purpose", "mcp", "--wait"]).status.success());
    first.kill();

    let second = Server::start(&env).await;
    let admin = client_from(&kubeconfig).await;
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "n");
    let grant = grants.get("r").await.expect("the grant survived");
    assert!(run(&env, &["request", "r", "-n", "n", "--purpose", "mcp", "--wait"]).status.success());
    assert_eq!(grants.get("r").await.expect("the object exists").uid(), grant.uid());
    let namespaces =
        Api::<Namespace>::all(admin).list(&ListParams::default()).await.expect("the first kubeconfig works");
    assert!(namespaces.items.iter().any(|namespace| namespace.name_any() == "n"));
    let status = second.interrupt().await;
    assert!(status.success(), "exited with {status} after Ctrl-C");
}

#[tokio::test]
async fn rejects_directory_in_use() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let (code, message) = run_up(&env, &env.data(), "127.0.0.1:0");
    assert_eq!(code, Some(10), "{message}");
    assert_eq!(message.lines().count(), 1, "{message}");
    assert!(message.contains("in use"), "{message}");
}

#[tokio::test]
async fn rejects_foreign_directory() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let foreign = env.path().join("photos");
    std::fs::create_dir(&foreign).expect("a directory");
    std::fs::write(foreign.join("cat.jpg"), "meow").expect("a file");
    let before = content(&foreign);
    let (code, message) = run_up(&env, &foreign, "127.0.0.1:0");
    assert_eq!(code, Some(11), "{message}");
    assert_eq!(message.lines().count(), 1, "{message}");
    assert!(message.contains("cat.jpg"), "{message}");
    assert_eq!(content(&foreign), before);
}

#[tokio::test]
async fn address_in_use_creates_no_directory() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address").to_string();
    let (code, message) = run_up(&env, &env.data(), &address);
    assert_eq!(code, Some(13), "{message}");
    assert_eq!(message.lines().count(), 1, "{message}");
    assert!(message.contains(&address), "{message}");
    assert!(!env.data().exists(), "the data directory was created");
}

#[tokio::test]
async fn rejects_directory_from_newer_version() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    Server::start(&env).await.interrupt().await;
    let format = env.data().join("store").join("FORMAT");
    let text = std::fs::read_to_string(&format).expect("the format marker");
    assert!(text.starts_with("allotment-store "), "{text}");
    std::fs::write(&format, "allotment-store 999\n").expect("the write succeeds");
    let before = content(&env.data());
    let (code, message) = run_up(&env, &env.data(), "127.0.0.1:0");
    assert_eq!(code, Some(12), "{message}");
    assert_eq!(message.lines().count(), 1, "{message}");
    assert_eq!(content(&env.data()), before);
}

#[tokio::test]
async fn rejects_foreign_directory_with_store_entry() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    for (name, file) in [("a", "store/song.mp3"), ("b", "store")] {
        let foreign = env.path().join(name);
        std::fs::create_dir_all(foreign.join(file).parent().expect("a parent directory")).expect("a directory");
        std::fs::write(foreign.join(file), "la").expect("a file");
        let before = content(&foreign);
        let (code, message) = run_up(&env, &foreign, "127.0.0.1:0");
        assert_eq!(code, Some(11), "{file}: {message}");
        assert_eq!(message.lines().count(), 1, "{message}");
        assert_eq!(content(&foreign), before);
    }
}

#[tokio::test]
async fn validates_output_paths_before_starting() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let user_config = env.path().join("config");
    std::fs::write(&user_config, "clusters: [{name: prod, cluster: {server: https://prod}}]\n").expect("a file");
    let before = content(env.path());
    let absent = env.path().join("absent").join("file");
    for (flag, path, message) in [
        ("--kubeconfig", &user_config, "prod"),
        ("--kubeconfig", &absent, "absent"),
        ("--kubeconfig", &env.path().to_owned(), "is a directory"),
        ("--pid-file", &absent, "absent"),
    ] {
        let mut command = allot(&env);
        command.args(["up", "--listen", "127.0.0.1:0", "--data-dir"]).arg(env.data()).arg(flag).arg(path);
        let output = command.output().expect("allot runs");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert_eq!(text.lines().count(), 1, "{text}");
        assert!(text.contains(message) && text.contains(flag), "{text}");
        assert_eq!(content(env.path()), before, "{flag}: files were created or changed");
    }
}

#[tokio::test]
async fn never_regenerates_missing_ca_or_address() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    Server::start(&env).await.interrupt().await;
    let data = env.data();
    for (file, text) in [("pki/ca.crt", None), ("pki/ca.key", Some("")), ("address", Some("nowhere\n"))] {
        let path = data.join(file);
        let original = std::fs::read(&path).expect("the file exists");
        match text {
            Some(text) => std::fs::write(&path, text).expect("the write succeeds"),
            None => std::fs::remove_file(&path).expect("delete succeeds"),
        }
        let before = content(&data);
        let (code, message) = run_up(&env, &data, "127.0.0.1:0");
        assert_eq!(code, Some(14), "{file}: {message}");
        assert!(message.lines().count() == 1 && message.contains(file), "{message}");
        assert_eq!(content(&data), before, "{file}");
        std::fs::write(&path, original).expect("the write succeeds");
    }
}

#[tokio::test]
async fn reports_and_repairs_damaged_store() {
    embedded_only!("tests the data directory of `allot up`");
    let env = TestEnv::new();
    let first = Server::start(&env).await;
    create_namespace(&client(&env.kubeconfig()).await, "early").await;
    let log = env.data().join("store").join("log-00000000000000000001");
    let early = env.data().join("early");
    std::fs::copy(&log, &early).expect("a copy");
    create_namespace(&client(&env.kubeconfig()).await, "late").await;
    let data = env.data().display().to_string();
    let store = |arguments: &[&str]| {
        let output = run(&env, &[&["store"], arguments, &["--data-dir", &data]].concat());
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    };
    let (code, _, message) = store(&["check"]);
    assert_eq!(code, Some(10), "{message}");
    assert!(message.contains("Stop the server first") && !message.contains("kill"), "{message}");
    first.interrupt().await;
    let (code, message, _) = store(&["check"]);
    assert_eq!(code, Some(0));
    assert!(message.starts_with("No damage found: revision "), "{message}");
    assert_eq!(store(&["repair", "--yes"]).1, "No damage found. There is nothing to repair.\n");

    // Corrupt the first frame written after namespace `early`.
    let used = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0).expect("not empty") + 1;
    let offset = used(&std::fs::read(&early).expect("the file exists")) + 40;
    std::fs::remove_file(early).expect("delete succeeds");
    let mut bytes = std::fs::read(&log).expect("the file exists");
    assert!(offset + 100 < bytes.len(), "the damage must be in the middle of the log");
    bytes[offset] ^= 0xff;
    std::fs::write(&log, &bytes).expect("the write succeeds");
    let before = content(&env.data());
    let (code, message) = run_up(&env, &env.data(), "127.0.0.1:0");
    assert_eq!((code, message.lines().count()), (Some(14), 1), "{message}");
    assert!(message.contains("log-00000000000000000001 is damaged at byte "), "{message}");
    let (code, _, message) = store(&["check"]);
    assert_eq!(code, Some(14), "{message}");
    let (code, plan, message) = store(&["repair"]);
    assert_eq!(code, Some(1), "{message}");
    assert!(plan.contains("to lose:") && plan.contains("to keep:") && plan.contains("damaged-log-"), "{plan}");
    assert_eq!(content(&env.data()), before, "files changed without --yes");
    let (code, done, message) = store(&["repair", "--yes"]);
    assert_eq!(code, Some(0), "{message}");
    assert!(done.contains("kept:"), "{done}");
    assert_eq!(std::fs::read(log.with_file_name("damaged-log-00000000000000000001")).expect("the saved log"), bytes);
    let _second = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let namespaces = Api::<Namespace>::all(admin).list(&ListParams::default()).await.expect("list succeeds");
    assert!(
        namespaces.items.iter().any(|namespace| namespace.name_any() == "early"),
        "data before the damage was lost"
    );
    let version = namespaces.metadata.resource_version.and_then(|version| version.parse::<u64>().ok());
    assert!(version.is_some_and(|version| version > 1_000_000_000), "{version:?}");
}
