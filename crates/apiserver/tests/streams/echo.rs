//! An HTTP server on loopback, which plays both the host's API server and the Pods.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};

use allotment_apiserver::server::PodStream;
use allotment_machinery::json::{self, Value};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::request::Parts;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

/// The last output of an upgraded connection, which follows the end of its input.
pub(super) const FAREWELL: &[u8] = b"bye";

type Body = UnsyncBoxBody<Bytes, Infallible>;
/// The status and body of the response to each URI.
type Replies = Arc<Mutex<BTreeMap<String, (u16, String)>>>;
/// The body of a request, once the server has echoed it.
type Echoed = Arc<OnceLock<Bytes>>;

/// A server that echoes an upgraded connection or a request's body. A header `x-reply-NAME` sets a header of the
/// response, and `follow=true` or `watch=true` keeps the response open. It has discovery for `example.com/v1`.
pub(super) struct EchoServer {
    pub(super) address: SocketAddr,
    requests: Arc<Mutex<Vec<Parts>>>,
    replies: Replies,
    /// The open connections.
    pub(super) connections: TaskTracker,
    _task: AbortOnDropHandle<()>,
}

impl EchoServer {
    pub(super) async fn start(tls: Option<Arc<rustls::ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let (requests, connections) = (Arc::<Mutex<Vec<Parts>>>::default(), TaskTracker::new());
        let replies = Replies::default();
        let (log, fixed, tasks) = (Arc::clone(&requests), Arc::clone(&replies), connections.clone());
        let task = TaskTracker::new().spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (log, fixed, tls, upgrades) = (Arc::clone(&log), Arc::clone(&fixed), tls.clone(), tasks.clone());
                tasks.spawn(async move {
                    let (stream, peer): (PodStream, _) = match tls {
                        None => (Box::new(stream), None),
                        Some(tls) => {
                            let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await else { return };
                            let peer = stream.get_ref().1.peer_certificates().map(<[_]>::to_vec);
                            (Box::new(stream), peer)
                        }
                    };
                    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
                        request.extensions_mut().insert(peer.clone().unwrap_or_default());
                        let reply = fixed.lock().expect("not poisoned").get(&request.uri().to_string()).cloned();
                        respond(request, reply, Arc::clone(&log), upgrades.clone())
                    });
                    let connection = hyper::server::conn::http1::Builder::new();
                    let _ = connection.serve_connection(TokioIo::new(stream), service).with_upgrades().await;
                });
            }
        });
        connections.close();
        EchoServer { address, requests, replies, connections, _task: AbortOnDropHandle::new(task) }
    }

    /// Sets the response to the requests for `uri`.
    pub(super) fn reply(&self, uri: &str, code: u16, body: &Value) {
        self.replies.lock().expect("not poisoned").insert(uri.to_owned(), (code, body.to_string()));
    }

    /// Returns the head of the first request for `uri`. Its extensions hold the client's certificates.
    pub(super) fn request_for(&self, uri: &str) -> Parts {
        self.requests.lock().expect("not poisoned").iter().find(|head| head.uri == uri).cloned().expect("a request")
    }

    /// Returns the JSON that the server echoed for the first request with this method and `uri`.
    pub(super) fn body_of(&self, method: &str, uri: &str) -> Option<Value> {
        let requests = self.requests.lock().expect("not poisoned");
        let head = requests.iter().find(|head| head.method == method && head.uri == uri)?;
        json::parse(head.extensions.get::<Echoed>()?.get()?).ok()
    }

    pub(super) fn last_request(&self) -> Option<Parts> {
        self.requests.lock().expect("not poisoned").last().cloned()
    }
}

async fn respond(
    mut request: Request<Incoming>,
    reply: Option<(u16, String)>,
    log: Arc<Mutex<Vec<Parts>>>,
    tasks: TaskTracker,
) -> Result<Response<Body>, Infallible> {
    let upgrade = hyper::upgrade::on(&mut request);
    let echoed = Echoed::default();
    request.extensions_mut().insert(Arc::clone(&echoed));
    let (head, body) = request.into_parts();
    log.lock().expect("not poisoned").push(head.clone());
    let mut response = Response::builder().header("x-server", "echo");
    for (name, value) in &head.headers {
        if let Some(name) = name.as_str().strip_prefix("x-reply-") {
            response = response.header(name, value).status(if name == "location" { 302 } else { 200 });
        }
    }
    let query = head.uri.query().unwrap_or_default();
    let body = if let Some(protocol) = head.headers.get("upgrade") {
        response = response.status(101).header("connection", "Upgrade").header("upgrade", protocol);
        response = response.header("x-stream-protocol-version", "v4.channel.k8s.io");
        if query.contains("command=framed") {
            response = response.header("sec-websocket-protocol", "v5.channel.k8s.io");
        }
        tasks.spawn(async move {
            let (mut input, mut output) = tokio::io::split(TokioIo::new(upgrade.await.expect("an upgrade")));
            let _ = tokio::io::copy(&mut input, &mut output).await;
            let _ = output.write_all(FAREWELL).await;
        });
        Body::default()
    } else if query.contains("follow=true") || query.contains("watch=true") {
        let frames = stream::iter([Ok(Frame::data(Bytes::from("line\n")))]).chain(stream::pending());
        Body::new(StreamBody::new(frames))
    } else if let Some((code, text)) = reply {
        response = response.status(code);
        Body::new(Full::from(text))
    } else if head.uri == "/apis/example.com/v1" {
        Body::new(Full::from(
            r#"{"resources": [{"name": "widgets", "namespaced": true, "verbs": ["deletecollection"]}]}"#,
        ))
    } else {
        let bytes = body.collect().await.expect("a body").to_bytes();
        Body::new(Full::new(echoed.get_or_init(|| bytes).clone()))
    };
    Ok(response.body(body).expect("a response"))
}
