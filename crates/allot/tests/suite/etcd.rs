//! A fixture that runs a real etcd cluster on loopback, with TLS and client certificates.
//!
//! Tests that use it are ignored by default, because they need `ALLOTMENT_KUBERNETES`.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};
use allotment_testkit::ports;
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::harness::eventually;

/// Certificate lifetime in seconds, which is longer than any test.
const LIFETIME: i64 = 24 * 60 * 60;

/// A child process that logs to a file and is killed on drop.
struct Process {
    command: Command,
    child: Child,
    log: PathBuf,
}

impl Process {
    fn start(mut command: Command, log: PathBuf) -> Self {
        let file = File::create(&log).expect("a log file");
        command.stdin(Stdio::null()).stdout(file.try_clone().expect("a file handle")).stderr(file);
        Process { child: command.spawn().expect("the program starts"), command, log }
    }

    /// Panics with the log if the process has exited.
    fn check(&mut self) {
        if let Some(status) = self.child.try_wait().expect("a status") {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            panic!("{:?} exited with {status}:\n{log}", self.command.get_program());
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The members of an etcd cluster, which stop on drop.
pub(crate) struct EtcdCluster {
    /// Declared before `dir`, so that the members stop before their data is removed.
    _members: Vec<Process>,
    pub(crate) urls: Vec<String>,
    dir: TempDir,
}

impl EtcdCluster {
    /// Starts a single member.
    pub(crate) async fn start() -> Self {
        EtcdCluster::start_with(1, &[]).await
    }

    /// Starts `size` members with additional flags, and waits until they listen.
    pub(crate) async fn start_with(size: usize, flags: &[&str]) -> Self {
        let dir = TempDir::with_prefix("allot-etcd-").expect("a temporary directory");
        write_certificates(dir.path());
        let ports: Vec<[u16; 2]> = (0..size).map(|_| ports::unused().expect("ports")).collect();
        let urls: Vec<_> = ports.iter().map(|[client, _]| format!("https://127.0.0.1:{client}")).collect();
        let peers: Vec<_> = ports.iter().map(|[_, peer]| format!("http://127.0.0.1:{peer}")).collect();
        let cluster: Vec<_> = peers.iter().enumerate().map(|(index, peer)| format!("m{index}={peer}")).collect();
        let start = |index: usize| {
            let (url, peer) = (urls[index].as_str(), peers[index].as_str());
            let mut command = Command::new(programs().join("etcd"));
            command.current_dir(dir.path()).arg(format!("--name=m{index}"));
            command.args(["--listen-client-urls", url, "--advertise-client-urls", url]);
            command.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
            command.args(["--initial-cluster", &cluster.join(","), "--log-level=warn"]);
            command.args(["--cert-file=etcd.crt", "--key-file=etcd.key", "--trusted-ca-file=ca.crt"]);
            command.args(["--client-cert-auth", "--heartbeat-interval=50", "--election-timeout=500"]).args(flags);
            Process::start(command, dir.path().join(format!("m{index}.log")))
        };
        let mut members: Vec<_> = (0..size).map(start).collect();
        for (member, [port, _]) in members.iter_mut().zip(&ports) {
            eventually(async || {
                member.check();
                TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).await.map_err(|error| format!("etcd: {error}"))
            })
            .await;
        }
        EtcdCluster { _members: members, urls, dir }
    }

    /// Returns the path of `ca.crt`, `client.crt`, `client.key` or another file of the cluster.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the flags with which `allot` connects to this cluster.
    pub(crate) fn flags(&self) -> Vec<String> {
        let file = |flag: &str, name: &str| format!("--etcd-{flag}={}", self.file(name).display());
        let servers = format!("--etcd-servers={}", self.urls.join(","));
        vec![servers, file("cafile", "ca.crt"), file("certfile", "client.crt"), file("keyfile", "client.key")]
    }

    /// Stores a value as another program would. Returns whether etcd accepted it.
    pub(crate) fn put(&self, key: &str, value: &str) -> bool {
        // The value can exceed the limit on the length of an argument.
        let input = self.file("value");
        std::fs::write(&input, value).expect("the file is written");
        let mut command = self.etcdctl(&["put", key]);
        command.stdin(File::open(input).expect("the file exists")).output().expect("etcdctl runs").status.success()
    }

    pub(crate) fn delete_prefix(&self, prefix: &str) {
        self.run_etcdctl(&["del", "--prefix", prefix]);
    }

    /// Discards all history.
    pub(crate) fn compact(&self) {
        let response = self.run_etcdctl(&["get", "/", "--write-out=json"]);
        let response: serde_json::Value = serde_json::from_slice(&response).expect("JSON");
        self.run_etcdctl(&["compact", &response["header"]["revision"].to_string()]);
    }

    fn run_etcdctl(&self, arguments: &[&str]) -> Vec<u8> {
        let output = self.etcdctl(arguments).output().expect("etcdctl runs");
        assert!(output.status.success(), "etcdctl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn etcdctl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(programs().join("etcdctl"));
        command.current_dir(self.dir.path()).arg(format!("--endpoints={}", self.urls.join(",")));
        command.args(["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]);
        command.args(["--dial-timeout=1m", "--command-timeout=1m"]).args(arguments);
        command
    }
}

fn programs() -> PathBuf {
    std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set").into()
}

fn write_certificates(dir: &Path) {
    let now = jiff::Timestamp::now().as_second();
    let key = || RandomKeys.generate().expect("a key");
    let write = |name: String, text: &str| std::fs::write(dir.join(name), text).expect("the file is written");
    let ca = CertificateAuthority::new("etcd", key(), now, LIFETIME).expect("a CA");
    write("ca.crt".to_owned(), &ca.certificate().to_pem());
    for (name, usage) in [("etcd", LeafUsage::Peer), ("client", LeafUsage::Client)] {
        let names = vec!["127.0.0.1".into()];
        let leaf = Leaf { common_name: name.to_owned(), organization: None, usage, names, lifetime_secs: LIFETIME };
        let pair = ca.issue(&leaf, key(), now).expect("a certificate");
        write(format!("{name}.crt"), &pair.certificate_pem());
        write(format!("{name}.key"), &pair.key_pem());
    }
}
