//! Requests that reach into the Pods of a virtual cluster, sent over a TLS listener.

mod echo;
mod extensions;
mod from_pods;
mod metrics;
mod proxies;
mod relay;
mod visits;
mod watches;
mod webhooks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::auth::{AccessConfig, ServiceAccountIssuer, UserInfo};
use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::server::ServerOptions;
use allotment_apiserver::service::ApiService;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_pki::tls::{ServerVerifier, client_builder};
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys, ServiceAccountKeys};
use allotment_store::{HistoryLimits, Memory, Tenant};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::fixture::{FixedClock, Fixture, TestHost, exchange};
use echo::EchoServer;

const CLUSTER: &str = "/clusters/virtual";
const CORE: &str = "/clusters/virtual/api/v1/namespaces/default";
const ROLE: &str = "/clusters/virtual/apis/rbac.authorization.k8s.io/v1/clusterroles/alice";
const TOKEN: &str = "alices-token";
const SPDY: &[(&str, &str)] = &[("connection", "Upgrade"), ("upgrade", "SPDY/3.1")];
const WEBSOCKET: &[(&str, &str)] = &[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")];
/// The upper bound for every wait.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The start and length of the certificates' validity: from 2020, for 200 years. TLS uses the real clock.
const VALIDITY: (i64, i64) = (1_577_836_800, 200 * 365 * 86_400);

type Tunnel = TokioIo<Upgraded>;

/// A virtual cluster behind a listener. Its user `alice` starts with all permissions.
struct Cluster {
    fixture: Fixture,
    host: Arc<TestHost>,
    /// The server behind the host's API, and behind port 8080 of each Pod.
    echo: EchoServer,
    address: SocketAddr,
    /// A certificate for `localhost` and `web.default.svc`, and its CA as PEM.
    tls: Arc<rustls::ServerConfig>,
    ca: String,
    _listener: DropGuard,
}

impl Cluster {
    async fn start() -> Self {
        Cluster::with_limits(Limits::default()).await
    }

    async fn with_limits(limits: Limits) -> Self {
        let echo = EchoServer::start(None).await;
        let host = Arc::new(TestHost { api: Some(echo.address), ..TestHost::default() });
        let options = ServerOptions { pod_host: Some(host.clone()), ..ServerOptions::default() };
        let store = Memory::new(0, HistoryLimits::default());
        let fixture = Fixture::with_options(store, Arc::new(FixedClock), options).await;
        let key = || RandomKeys.generate().expect("a key");
        let access = AccessConfig {
            static_tokens: vec![(TOKEN.to_owned(), UserInfo { name: "alice".to_owned(), ..UserInfo::default() })],
            service_accounts: Some(ServiceAccountIssuer {
                issuer: format!("https://127.0.0.1:1{CLUSTER}"),
                keys: ServiceAccountKeys::new(key(), &[]).expect("keys"),
                audiences: Vec::new(),
            }),
            ..AccessConfig::default()
        };
        for id in ["virtual", "virtual-2", "logical"] {
            fixture.ensure_with_access(Tenant::logical(id), access.clone()).await.expect("a tenant");
        }
        let rbac = format!("{CLUSTER}/apis/rbac.authorization.k8s.io/v1");
        let rules = rules(&["*"], &["*"]);
        fixture.create(&format!("{rbac}/clusterroles"), json!({"metadata": {"name": "alice"}, "rules": rules})).await;
        let binding = json!({"metadata": {"name": "alice"}, "roleRef": {"kind": "ClusterRole", "name": "alice"},
            "subjects": [{"kind": "User", "name": "alice"}]});
        fixture.create(&format!("{rbac}/clusterrolebindings"), binding).await;

        let authority = CertificateAuthority::new("test", key(), VALIDITY.0, VALIDITY.1).expect("a CA");
        let leaf = Leaf {
            common_name: "server".to_owned(),
            organization: None,
            usage: LeafUsage::Server,
            names: vec!["localhost".into(), "web.default.svc".into()],
            lifetime_secs: VALIDITY.1,
        };
        let pair = authority.issue(&leaf, key(), VALIDITY.0).expect("a certificate");
        let tls = server_config(Arc::new(ServingCertificates::new(&pair).expect("usable"))).expect("a configuration");
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (address, stop) = (socket.local_addr().expect("an address"), CancellationToken::new());
        let service = ApiService::new(fixture.server.clone());
        TaskTracker::new().spawn(listener::serve(socket, Some(Arc::clone(&tls)), service, limits, stop.clone()));
        Cluster { fixture, host, echo, address, tls, ca: authority.bundle().to_pem(), _listener: stop.drop_guard() }
    }

    /// Creates a Pod with the label `app=web` and the ports `http` (8080) and `https` (8443). Returns its UID.
    async fn pod(&self, name: &str, is_ready: bool) -> String {
        let ports = json!([{"name": "http", "containerPort": 8080}, {"name": "https", "containerPort": 8443}]);
        let pod = json!({"metadata": {"name": name, "labels": {"app": "web"}},
            "spec": {"nodeName": "node", "containers": [{"name": "app", "image": "app", "ports": ports}]}});
        let uid = self.fixture.create(&format!("{CORE}/pods"), pod).await.text("metadata.uid");
        let condition = json!({"type": "Ready", "status": (if is_ready { "True" } else { "False" })});
        // The Endpoints controller needs an address. The server never dials it.
        let status = json!({"status": {"phase": "Running", "conditions": [condition], "podIP": "192.0.2.1",
            "podIPs": [{"ip": "192.0.2.1"}]}});
        assert_eq!(self.fixture.patch(&format!("{CORE}/pods/{name}/status"), &status).await.code, 200);
        self.host.listen(name, 8080, self.echo.address);
        uid
    }

    /// Creates the Service `web`, with the ports `http` (80) and `https` (443).
    async fn service(&self) {
        let ports = json!([{"name": "http", "port": 80, "targetPort": 8080},
            {"name": "https", "port": 443, "targetPort": "https"}]);
        let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": ports}});
        self.fixture.create(&format!("{CORE}/services"), service).await;
    }

    /// Replaces alice's permissions.
    async fn allow(&self, verbs: &[&str], resources: &[&str]) {
        assert_eq!(self.fixture.patch(ROLE, &json!({"rules": (rules(verbs, resources))})).await.code, 200);
    }

    /// Sends a request as alice, over a new connection.
    async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Response<Incoming> {
        let authorization = format!("Bearer {TOKEN}");
        self.send_anonymous(method, path, &[&[("authorization", authorization.as_str())][..], headers].concat(), body)
            .await
    }

    async fn send_anonymous(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Response<Incoming> {
        let verifier = Arc::new(ServerVerifier::from_pem(self.ca.as_bytes()).expect("a CA"));
        let connector = TlsConnector::from(Arc::new(client_builder(verifier).with_no_client_auth()));
        let stream = TcpStream::connect(self.address).await.expect("a connection");
        let stream = connector.connect("localhost".try_into().expect("a name"), stream).await.expect("a handshake");
        let request = Request::builder().method(method).uri(path).header("host", "api.test");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(Full::new(Bytes::from(body.to_owned())).boxed_unsync()).expect("a request");
        soon(exchange(stream, request)).await
    }

    async fn get(&self, path: &str) -> Response<Incoming> {
        self.send("GET", path, &[], "").await
    }

    /// Opens an upgraded connection, and checks that it echoes.
    async fn tunnel(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Tunnel {
        let response = self.send(method, path, headers, "").await;
        assert_eq!(response.status(), 101, "{}", text(response).await);
        let mut tunnel = TokioIo::new(hyper::upgrade::on(response).await.expect("an upgrade"));
        assert_echoes(&mut tunnel).await;
        tunnel
    }

    /// Returns the URL and the sorted headers of the last request that left the server.
    fn forwarded(&self) -> (String, Vec<String>) {
        let head = self.echo.last_request().expect("a request");
        (head.uri.to_string(), header_lines(&head.headers))
    }
}

fn rules(verbs: &[&str], resources: &[&str]) -> Value {
    let list = |items: &[&str]| items.iter().map(|item| Value::from(*item)).collect::<Vec<_>>();
    json!([{"apiGroups": ["*"], "resources": (list(resources)), "verbs": (list(verbs))}])
}

fn header_lines(headers: &http::HeaderMap) -> Vec<String> {
    let lines = headers.iter().map(|(name, value)| format!("{name}: {}", value.to_str().expect("text")));
    let mut lines: Vec<String> = lines.collect();
    lines.sort();
    lines
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("a result in time")
}

async fn text(response: Response<Incoming>) -> String {
    String::from_utf8_lossy(&soon(response.into_body().collect()).await.expect("a body").to_bytes()).into_owned()
}

async fn assert_fails(response: Response<Incoming>, code: u16, message: &str) {
    let status = response.status().as_u16();
    let body = json::parse(text(response).await.as_bytes()).unwrap_or_default();
    let actual = body.get("message").and_then(Value::as_str).unwrap_or_default();
    assert!(status == code && actual.contains(message), "{status}: {body}");
}

async fn assert_echoes(tunnel: &mut Tunnel) {
    tunnel.write_all(b"ping").await.expect("written");
    tunnel.flush().await.expect("flushed");
    let mut reply = [0; 4];
    soon(tunnel.read_exact(&mut reply)).await.expect("a reply");
    assert_eq!(&reply, b"ping");
}

async fn assert_closed(tunnel: &mut Tunnel) {
    assert_eq!(soon(tunnel.read(&mut [0])).await.unwrap_or(0), 0);
}

/// Returns the body of an open response after its first line.
async fn first_line(response: Response<Incoming>) -> Incoming {
    assert_eq!(response.status(), 200, "{}", text(response).await);
    let mut body = response.into_body();
    let frame = soon(body.frame()).await.expect("a frame").expect("no error");
    assert_eq!(frame.into_data().expect("data"), "line\n");
    body
}

async fn assert_aborted(body: &mut Incoming) {
    assert!(matches!(soon(body.frame()).await, Some(Err(_))), "a cut stream must not look complete");
}
