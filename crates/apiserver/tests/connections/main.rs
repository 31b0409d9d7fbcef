//! Tests that the listener's limits contain abusive clients while other clients are still served.
//!
//! This is a separate test binary whose tests run serially, because some measure the memory of the process.

#[path = "../fixture/env.rs"]
mod env;
mod floods;
mod http2;
mod memory;
mod shares;
mod slow_clients;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, UserInfo};
use allotment_apiserver::builtin;
use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{
    AdmissionRequest, ApiServer, InProcessAdmission, ServerConfig, TenantConfig, bootstrap_template,
};
use allotment_apiserver::service::ApiService;
use allotment_apiserver::status::ApiError;
use allotment_machinery::env::Clock as _;
use allotment_store::{HistoryLimits, Memory, Tenant};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use env::{Counter, FixedClock};

/// The upper bound for every wait.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A server timeout that a test waits out.
const SHORT_TIMEOUT: Duration = Duration::from_millis(200);
/// The administrator's token.
const TOKEN: &str = "open-sesame";
/// The token of an authenticated user without permissions.
const UNPRIVILEGED_TOKEN: &str = "open-barley";

/// Serializes the tests.
static SERIAL: Mutex<()> = Mutex::const_new(());

/// A server on a loopback port. Only one exists at a time.
struct TestServer {
    address: SocketAddr,
    api: ApiServer,
    gate: Arc<Gate>,
    stop: CancellationToken,
    /// The number of tasks before any client connected.
    tasks: usize,
    _guard: MutexGuard<'static, ()>,
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// An admission plugin that blocks ConfigMap writes in `kube-public` until it is opened.
#[derive(Debug, Default)]
struct Gate {
    waiting: AtomicUsize,
    open: tokio::sync::Notify,
}

#[async_trait::async_trait]
impl InProcessAdmission for Gate {
    fn covers(&self, _: &str, resource: &str, namespace: &str) -> bool {
        resource == "configmaps" && namespace == "kube-public"
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.name != "kube-root-ca.crt" {
            let open = self.open.notified();
            self.waiting.fetch_add(1, Ordering::SeqCst);
            open.await;
            self.waiting.fetch_sub(1, Ordering::SeqCst);
        }
        Ok(Vec::new())
    }
}

impl TestServer {
    async fn new(limits: Limits) -> TestServer {
        let mut server = TestServer::open(limits, None).await;
        // Wait for the default objects, so only clients start tasks from here on.
        for namespace in ["default", "kube-public", "kube-system", "kube-node-lease"] {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps/kube-root-ca.crt");
            server.wait_for(async || server.get(&path).await.starts_with("HTTP/1.1 200"), "the root CA").await;
        }
        server.settle().await;
        server
    }

    async fn tls(limits: Limits, config: Arc<rustls::ServerConfig>) -> TestServer {
        let mut server = TestServer::open(limits, Some(config)).await;
        server.settle().await;
        server
    }

    /// Records the number of tasks of the idle server.
    async fn settle(&mut self) {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        self.tasks = self.task_count();
    }

    async fn open(limits: Limits, tls: Option<Arc<rustls::ServerConfig>>) -> TestServer {
        let guard = SERIAL.lock().await;
        let gate = Arc::<Gate>::default();
        let api = ApiServer::start(ServerConfig {
            store: Arc::new(Memory::new(0, HistoryLimits::default())),
            clock: Arc::new(FixedClock),
            entropy: Arc::<Counter>::default(),
            builtin: Registry::new(builtin::kinds()),
            admission: vec![Arc::clone(&gate) as Arc<dyn InProcessAdmission>],
            readiness: Vec::new(),
        });
        let admin = UserInfo { name: "admin".into(), groups: vec![GROUP_MASTERS.into()], ..UserInfo::default() };
        let unprivileged = UserInfo { name: "unprivileged".into(), ..UserInfo::default() };
        let static_tokens = vec![(TOKEN.to_owned(), admin), (UNPRIVILEGED_TOKEN.to_owned(), unprivileged)];
        let config = TenantConfig {
            tenant: Tenant::platform(),
            version: "1.36.0".to_owned(),
            server_url: "https://127.0.0.1:1".to_owned(),
            root_ca_pem: "".into(),
            access: AccessConfig { static_tokens, ..AccessConfig::default() },
            template: Arc::new(bootstrap_template(FixedClock.now())),
        };
        api.ensure_tenant(config).await.expect("a tenant");
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = socket.local_addr().expect("an address");
        let stop = CancellationToken::new();
        let serving = listener::serve(socket, tls, ApiService::new(api.clone()), limits, stop.clone());
        api.tasks().spawn(async move { serving.await.expect("serves") });
        TestServer { address, api, gate, stop, tasks: 0, _guard: guard }
    }

    /// Returns the current number of tasks.
    fn task_count(&self) -> usize {
        tokio::runtime::Handle::current().metrics().num_alive_tasks()
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.expect("connects")
    }

    /// Sends a valid GET on a new connection and returns the raw response.
    async fn get(&self, path: &str) -> String {
        let mut stream = self.connect().await;
        stream.write_all(request("GET", path, "connection: close\r\n").as_bytes()).await.expect("writes");
        read_to_close(&mut stream).await
    }

    /// Asserts that a well-behaved client is served.
    async fn assert_serving(&self) {
        let response = self.get("/api/v1/namespaces/default").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }

    /// Waits until all tasks started for clients have ended.
    async fn wait_until_idle(&self) {
        self.wait_for(async || self.task_count() <= self.tasks, "all client tasks to end").await;
    }

    async fn wait_for(&self, condition: impl AsyncFn() -> bool, description: &str) {
        let waiting = async {
            while !condition().await {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let in_time = tokio::time::timeout(TIMEOUT, waiting).await;
        assert!(
            in_time.is_ok(),
            "timed out waiting for {description}: {} tasks, {} before",
            self.task_count(),
            self.tasks
        );
    }
}

/// Builds the head of an HTTP/1.1 request with the administrator's token.
fn request(method: &str, path: &str, extra_headers: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {TOKEN}\r\n{extra_headers}\r\n")
}

/// Reads until the connection is closed or reset.
async fn read_to_close<S: AsyncRead + Unpin>(stream: &mut S) -> String {
    let mut bytes = Vec::new();
    let mut part = [0; 16 * 1024];
    let reading = async {
        while let Ok(count @ 1..) = stream.read(&mut part).await {
            bytes.extend_from_slice(&part[..count]);
        }
    };
    assert!(tokio::time::timeout(TIMEOUT, reading).await.is_ok(), "the server did not close the connection");
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Reads until `text` has arrived.
async fn read_until<S: AsyncRead + Unpin>(stream: &mut S, text: &str) -> String {
    let mut bytes = Vec::new();
    let reading = async {
        while !String::from_utf8_lossy(&bytes).contains(text) {
            bytes.push(stream.read_u8().await.expect("more data"));
        }
    };
    if tokio::time::timeout(TIMEOUT, reading).await.is_err() {
        panic!("timed out waiting for {text:?}; received {}", String::from_utf8_lossy(&bytes));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Writes `part` repeatedly until the peer stops reading. Returns the number of bytes written.
async fn flood<S: AsyncWrite + Unpin>(stream: &mut S, part: &[u8], max_bytes: usize) -> usize {
    let mut written = 0;
    let writing = async {
        while written < max_bytes && stream.write_all(part).await.is_ok() {
            written += part.len();
        }
    };
    // A peer that stops reading blocks the write once the socket buffers are full.
    let _ = tokio::time::timeout(SHORT_TIMEOUT * 5, writing).await;
    written
}
