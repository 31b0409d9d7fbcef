//! A single etcd member, a proxy that disconnects a store from it, and helpers.

use std::hash::{BuildHasher as _, RandomState};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_testutil::polling::eventually_within;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::conformance::body;
use crate::etcd::proto::Unary;
use crate::{Etcd, EtcdOptions, Expect, Key, Outcome, Revision, Store, StoreError, Write};

/// The timeout for every wait.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

/// A running etcd, which is killed on drop.
pub(super) struct Server {
    _process: Child,
    pub(super) port: u16,
    programs: PathBuf,
    /// Holds the certificates and the data.
    dir: Arc<TempDir>,
}

impl Server {
    pub(super) async fn start(flags: &[&str]) -> Server {
        let programs = std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set");
        let dir = Arc::new(TempDir::new().unwrap());
        write_certificates(dir.path());
        Server::launch(programs.into(), dir, "first", flags).await
    }

    /// Starts an unrelated etcd with the same certificates, on the data directory `name`.
    pub(super) async fn sibling(&self, name: &str) -> Server {
        Server::launch(self.programs.clone(), self.dir.clone(), name, &[]).await
    }

    async fn launch(programs: PathBuf, dir: Arc<TempDir>, name: &str, flags: &[&str]) -> Server {
        // Another process may take a port before etcd does.
        for _ in 0..5 {
            let port = 10_000 + (RandomState::new().hash_one(0) % 10_000) as u16;
            let url = format!("https://127.0.0.1:{port}");
            let log = dir.path().join(format!("{name}.log"));
            let mut command = Command::new(programs.join("etcd"));
            command.current_dir(dir.path()).kill_on_drop(true).stderr(std::fs::File::create(&log).unwrap());
            command.args(["--data-dir", name, "--listen-client-urls", &url, "--advertise-client-urls", &url]);
            command.args(["--listen-peer-urls=http://127.0.0.1:0", "--unsafe-no-fsync", "--client-cert-auth"]);
            command.args(["--cert-file=leaf.crt", "--key-file=leaf.key", "--trusted-ca-file=ca.crt"]);
            command.args(["--heartbeat-interval=20", "--election-timeout=200"]).args(flags);
            let mut process = command.spawn().unwrap();
            let is_serving = eventually_within(TIMEOUT, async || {
                let is_serving = std::fs::read_to_string(&log).unwrap().contains("serving client traffic");
                (is_serving || process.try_wait().unwrap().is_some())
                    .then_some(is_serving)
                    .ok_or("etcd is still starting")
            });
            if is_serving.await {
                return Server { _process: process, port, programs, dir };
            }
        }
        panic!("etcd does not start: {:?}", std::fs::read_to_string(dir.path().join(format!("{name}.log"))));
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn options(&self) -> EtcdOptions {
        self.options_for(&[self.port])
    }

    pub(super) fn options_for(&self, ports: &[u16]) -> EtcdOptions {
        let mut options = EtcdOptions::new(ports.iter().map(|port| format!("https://127.0.0.1:{port}")).collect());
        options.ca_file = Some(self.file("ca.crt"));
        options.cert_file = Some(self.file("leaf.crt"));
        options.key_file = Some(self.file("leaf.key"));
        options.open_timeout = TIMEOUT;
        options.request_timeout = TIMEOUT;
        options
    }

    pub(super) async fn open(&self) -> Etcd {
        Etcd::open(self.options()).await.unwrap()
    }

    /// Opens a store whose connection the returned proxy controls.
    pub(super) async fn open_proxied(&self) -> (Etcd, Proxy) {
        let proxy = Proxy::start(self.port).await;
        (Etcd::open(self.options_for(&[proxy.port])).await.unwrap(), proxy)
    }

    /// Turns etcd's access control on, and gives the store's user only its prefix.
    pub(super) async fn limit_access_to_the_prefix(&self) {
        const USER: &str = "rcgen self signed cert";
        self.etcdctl(&["role", "add", "store"]).await;
        self.etcdctl(&["role", "grant-permission", "store", "--prefix", "readwrite", "/allotment/"]).await;
        for (user, role) in [("root", "root"), (USER, "store")] {
            self.etcdctl(&["user", "add", user, "--no-password"]).await;
            self.etcdctl(&["user", "grant-role", user, role]).await;
        }
        self.etcdctl(&["auth", "enable"]).await;
    }

    pub(super) async fn etcdctl(&self, arguments: &[&str]) {
        let endpoints = format!("--endpoints=https://127.0.0.1:{}", self.port);
        let connection = [&*endpoints, "--cacert=ca.crt", "--cert=leaf.crt", "--key=leaf.key", "--dial-timeout=2m"];
        self.run("etcdctl", &[&connection[..], &["--command-timeout=2m"], arguments].concat()).await;
    }

    pub(super) async fn run(&self, program: &str, arguments: &[&str]) {
        let mut command = Command::new(self.programs.join(program));
        let output = command.current_dir(self.dir.path()).args(arguments).stdin(Stdio::null()).output().await.unwrap();
        assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Writes a CA, a leaf for both ends of a connection, and an unrelated CA.
fn write_certificates(dir: &Path) {
    let write = |name: &str, pem: String| std::fs::write(dir.join(name), pem).unwrap();
    let authority = |name: &str| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    };
    let (ca, key) = (authority("ca"), KeyPair::generate().unwrap());
    write("ca.crt", ca.pem());
    write("other-ca.crt", authority("other").pem());
    write("leaf.crt", CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &ca).unwrap().pem());
    write("leaf.key", key.serialize_pem());
}

/// A TCP proxy in front of etcd.
pub(super) struct Proxy {
    pub(super) port: u16,
    route: Arc<Mutex<Arc<Route>>>,
    _task: JoinSet<()>,
}

#[derive(Default)]
struct Route {
    target: Option<u16>,
    muted: AtomicBool,
    closed: CancellationToken,
}

impl Proxy {
    pub(super) async fn start(target: u16) -> Proxy {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let route = Arc::new(Mutex::new(Arc::new(Route { target: Some(target), ..Route::default() })));
        let (mut task, current) = (JoinSet::new(), route.clone());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let route = current.lock().unwrap().clone();
                connections.spawn(async move { route.closed.run_until_cancelled(route.forward(client)).await });
            }
        });
        Proxy { port, route, _task: task }
    }

    /// Closes all connections. New ones go to the port `target`, or are closed if there is none.
    pub(super) fn redirect(&self, target: Option<u16>) {
        let next = Arc::new(Route { target, ..Route::default() });
        std::mem::replace(&mut *self.route.lock().unwrap(), next).closed.cancel();
    }

    /// Discards etcd's responses until the next redirect.
    pub(super) fn mute(&self) {
        self.route.lock().unwrap().muted.store(true, Ordering::Relaxed);
    }
}

impl Route {
    async fn forward(&self, mut client: TcpStream) -> std::io::Result<()> {
        let Some(target) = self.target else { return Ok(()) };
        let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, target)).await?;
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
        let responses = async {
            let mut buffer = vec![0; 16 << 10];
            while let len @ 1.. = from_server.read(&mut buffer).await? {
                if !self.muted.load(Ordering::Relaxed) {
                    to_client.write_all(&buffer[..len]).await?;
                }
            }
            Ok(())
        };
        tokio::select! {
            biased;
            result = tokio::io::copy(&mut from_client, &mut to_server) => result.map(drop),
            result = responses => result,
        }
    }
}

/// Sends a request on the store's connection.
pub(super) async fn call<R: Unary>(store: &Etcd, request: R) -> R::Response {
    store.engine.link().await.unwrap().client.call(request).await.unwrap()
}

pub(super) async fn put(store: &Etcd, key: &Key, expect: Expect, data: &str) -> Result<Outcome, StoreError> {
    store.commit(Write::Put { key: key.clone(), expect, body: body(data) }).await
}

pub(super) async fn create(store: &Etcd, key: &Key, data: &str) -> Revision {
    put(store, key, Expect::Absent, data).await.unwrap().revision
}

/// Returns the `data` field and the revision of an object.
pub(super) async fn read(store: &Etcd, key: &Key) -> Option<(String, Revision)> {
    let entry = store.get(key).await.unwrap()?;
    Some((String::from_utf8_lossy(&entry.body()).rsplit('"').nth(1).unwrap().to_owned(), entry.revision))
}
