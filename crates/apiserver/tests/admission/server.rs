//! A webhook server on a loopback port.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::with;

/// The start and length of the certificates' validity: from 2020, for 200 years. TLS uses the real clock.
const VALIDITY: (i64, i64) = (1_577_836_800, 200 * 365 * 86_400);

/// Returns the `response` of a review, given the URL's path and the review's `request`.
pub(crate) type Handler = fn(&str, &Value) -> Value;
type Log = Arc<Mutex<Vec<Value>>>;

/// A server that answers reviews with a [`Handler`]. The paths `/hang`, `/huge` and `/redirect` misbehave.
pub(crate) struct WebhookServer {
    pub(crate) port: u16,
    pub(crate) ca_bundle: String,
    requests: Log,
    _task: JoinSet<()>,
}

impl WebhookServer {
    pub(crate) async fn start(handler: Handler) -> Self {
        let key = || RandomKeys.generate().expect("a key");
        let authority = CertificateAuthority::new("test", key(), VALIDITY.0, VALIDITY.1).expect("a CA");
        let leaf = Leaf {
            common_name: "webhook".to_owned(),
            organization: None,
            usage: LeafUsage::Server,
            names: vec!["127.0.0.1".into(), "hooks.default.svc".into()],
            lifetime_secs: VALIDITY.1,
        };
        let pair = authority.issue(&leaf, key(), VALIDITY.0).expect("a certificate");
        let certificates = Arc::new(ServingCertificates::new(&pair).expect("usable"));
        let acceptor = TlsAcceptor::from(server_config(certificates).expect("a configuration"));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let (requests, mut task) = (Log::default(), JoinSet::new());
        let log = Arc::clone(&requests);
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, log) = (acceptor.clone(), Arc::clone(&log));
                connections.spawn(async move {
                    let Ok(stream) = acceptor.accept(stream).await else { return };
                    let service =
                        hyper::service::service_fn(move |request| respond(request, handler, Arc::clone(&log)));
                    let _ = hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        WebhookServer { port, ca_bundle: STANDARD.encode(authority.bundle().to_pem()), requests, _task: task }
    }

    pub(crate) fn client_config(&self, path: &str) -> Value {
        json!({"url": (format!("https://127.0.0.1:{}{path}", self.port)), "caBundle": (self.ca_bundle.as_str())})
    }

    /// Removes and returns the `request` of each review so far.
    pub(crate) fn take_requests(&self) -> Vec<Value> {
        std::mem::take(&mut *self.requests.lock().expect("not poisoned"))
    }
}

async fn respond(request: Request<Incoming>, handler: Handler, log: Log) -> Result<Response<Full<Bytes>>, Infallible> {
    let path = request.uri().path().to_owned();
    let review = json::parse(&request.into_body().collect().await.expect("a body").to_bytes()).expect("JSON");
    let request = review.get("request").cloned().expect("a request");
    log.lock().expect("not poisoned").push(request.clone());
    let response = match path.as_str() {
        "/hang" => std::future::pending().await,
        "/huge" => Response::builder().body(vec![b' '; 9 << 20]),
        "/redirect" => Response::builder().status(307).header("location", "/allow").body(Vec::new()),
        _ => {
            let uid = request.get("uid").cloned().expect("a UID");
            let response = with(json!({"uid": uid}), handler(&path, &request));
            Response::builder().body(with(review, json!({"request": null, "response": response})).to_vec())
        }
    };
    Ok(response.expect("a response").map(Full::from))
}
