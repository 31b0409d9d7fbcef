//! The errors of `allot envtest` and its programs. The Go suite in `tests/envtest` covers their normal use.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_processes::assets::Assets;
use allotment_testkit::ports;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::commands::check;
use crate::etcd::EtcdCluster;
use crate::harness::{TIMEOUT, TestEnv, embedded_only, run};

/// Writes the programs and the server's keys to the environment's directory.
fn install(env: &TestEnv) {
    let dir = env.path().to_str().expect("a UTF-8 path");
    check(&run(env, &["envtest", dir]), 0, &[dir]);
    let key = RandomKeys.generate().expect("a key");
    let ca = CertificateAuthority::new("test", key, jiff::Timestamp::now().as_second(), 3600).expect("a CA");
    std::fs::write(env.path().join("apiserver.crt"), ca.pair().certificate_pem()).expect("the file is written");
    std::fs::write(env.path().join("apiserver.key"), ca.pair().key_pem()).expect("the file is written");
}

fn program(dir: &Path, name: &str) -> Command {
    let mut command = Command::new(dir.join(name));
    command.current_dir(dir).env_remove("ALLOT_LOG").kill_on_drop(true);
    command
}

fn apiserver(dir: &Path, etcd: &str) -> Command {
    let mut command = program(dir, "kube-apiserver");
    command.args(["--cert-dir=.", "--secure-port=0", "--service-account-signing-key-file=apiserver.key"]);
    command.args(["--service-account-issuer=https://localhost", "--etcd-servers", etcd]);
    command
}

async fn finish(command: &mut Command) -> Output {
    tokio::time::timeout(TIMEOUT, command.output()).await.expect("the program exits").expect("the program starts")
}

/// Runs a server until it serves, and returns the line that it logs then.
async fn start_once(command: &mut Command) -> String {
    let mut server = command.stderr(Stdio::piped()).spawn().expect("the server starts");
    let mut log = BufReader::new(server.stderr.take().expect("a pipe")).lines();
    loop {
        let line = log.next_line().await.expect("a log").expect("the server runs");
        if line.contains("serving") {
            return line;
        }
    }
}

#[tokio::test]
async fn passes_a_served_version_to_the_api_server() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    let dir = env.path().to_str().expect("a UTF-8 path");
    for (given, full) in [("1.30", "1.30.0"), ("1.33.x", "1.33.0"), ("v1.36.2", "1.36.2")] {
        check(&run(&env, &["envtest", dir, "--version", given]), 0, &[dir]);
        let output = finish(program(env.path(), "kube-apiserver").arg("--version")).await;
        check(&output, 0, &[&format!("Kubernetes v{full}\n")]);
        assert_eq!(Assets::within(env.path()).installed("kube-apiserver").count(), 0, "it is no upstream program");
    }
    for given in ["1.29", "1.3", "1.300", "1.37.0", "2.30", "latest", "1.30.0-a b"] {
        check(&run(&env, &["envtest", dir, "--version", given]), 64, &["expected a version from 1.30 to 1.36"]);
    }
}

#[tokio::test]
async fn replaces_only_its_own_programs() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    install(&env);
    install(&env);
    std::fs::write(env.path().join("etcd"), "real").expect("the file is written");
    check(&run(&env, &["envtest", env.path().to_str().expect("a UTF-8 path")]), 1, &["etcd exists and was not"]);
    assert_eq!(std::fs::read_to_string(env.path().join("etcd")).expect("the file exists"), "real");
}

#[tokio::test]
async fn rejects_flags_that_it_cannot_honor() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    install(&env);
    for (flag, code, message) in [
        ("--audit-webhook-mode=batch", 64, "supports only some flags of kube-apiserver"),
        ("--enable-admission-plugins=AlwaysPullImages", 64, "AlwaysPullImages is not implemented"),
        ("--service-node-port-range=2-1", 64, "expected a range of ports"),
        ("--disable-admission-plugins=ServiceAccount,Odd", 64, "Odd is not an admission plugin"),
        ("--service-cluster-ip-range=10.0.0.0/24,10.1.0.0/24", 64, "or one of each"),
        ("--allow-privileged=false", 64, "--allow-privileged"),
        ("--client-ca-file=missing", 1, "--client-ca-file: cannot read missing"),
        ("--v=2", 1, "--etcd-servers must be URLs"),
    ] {
        check(&finish(apiserver(env.path(), "none").arg(flag)).await, code, &[message]);
    }
}

#[tokio::test]
async fn names_the_flags_that_have_no_effect() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    install(&env);
    let mut server = apiserver(env.path(), "none");
    server.args(["--v=1", "--v=2", "--profiling", "--audit-log-format=json", "--authorization-mode=Node,RBAC"]);
    server.arg("--enable-admission-plugins=NodeRestriction");
    let notices = ["have no effect: --profiling, --v\n", "Node has no effect", "NodeRestriction has no effect"];
    check(&finish(&mut server).await, 1, &notices);
}

#[tokio::test]
async fn stand_in_rejects_the_data_of_a_real_etcd() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    install(&env);
    std::fs::create_dir(env.path().join("member")).expect("the directory is created");
    let flags = ["--listen-client-urls=http://127.0.0.1:0", "--data-dir=."];
    check(&finish(program(env.path(), "etcd").args(flags)).await, 11, &["the data of a real etcd"]);
}

#[tokio::test]
async fn second_api_server_is_rejected_instead_of_starting_empty() {
    embedded_only!("it needs no platform");
    let env = TestEnv::new();
    install(&env);
    let [port] = ports::unused().expect("a port");
    let url = format!("http://127.0.0.1:{port}");
    let _etcd = program(env.path(), "etcd").args(["--listen-client-urls", &url]).spawn().expect("etcd starts");
    let started = async {
        while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        start_once(&mut apiserver(env.path(), &url)).await;
    };
    tokio::time::timeout(TIMEOUT, started).await.expect("the first server starts");
    check(&finish(&mut apiserver(env.path(), &url)).await, 1, &["another API server has used the stand-in"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn never_replaces_a_real_etcd_with_memory() {
    embedded_only!("it needs no platform");
    let (env, etcd) = (TestEnv::new(), EtcdCluster::start().await);
    install(&env);
    let key = allotment_store::Keyring::generate_line();
    std::fs::write(env.path().join("key"), key.as_bytes()).expect("the file is written");
    let mut encrypting = apiserver(env.path(), &etcd.urls[0]);
    encrypting.args(etcd.flags()).arg("--encryption-key-file=key");
    let line = tokio::time::timeout(TIMEOUT, start_once(&mut encrypting)).await.expect("the server starts");
    assert!(line.contains("objects are kept in etcd"), "{line}");
    let without_key = finish(apiserver(env.path(), &etcd.urls[0]).args(etcd.flags())).await;
    check(&without_key, 14, &["/allotment/encryption", "--encryption-key-file"]);
}
