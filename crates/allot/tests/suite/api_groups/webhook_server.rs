//! An admission webhook on a loopback port, which records its reviews and can hold them open.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use allotment_fields::Fields as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// The message with which `/validate` denies deletions, and objects with the label `verdict: deny`.
pub(super) const DENIAL: &str = "refused by the test";

/// A webhook for the Services `hooks` in `foo-a` and `bar-a`. `/mutate` applies the JSON patch in `spec.patch`.
pub(super) struct WebhookServer {
    pub(super) port: u16,
    pub(super) ca_bundle: String,
    state: Arc<State>,
    _task: JoinSet<()>,
}

struct State {
    requests: Mutex<Vec<Value>>,
    /// The reviews of objects whose names start with `held` wait until this is closed.
    gate: Semaphore,
}

impl WebhookServer {
    pub(super) async fn start() -> Self {
        let authority_key = KeyPair::generate().expect("a key");
        let mut authority = CertificateParams::default();
        authority.distinguished_name.push(DnType::CommonName, "authority");
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca_bundle = STANDARD.encode(authority.self_signed(&authority_key).expect("a CA").pem());
        let key = KeyPair::generate().expect("a key");
        let names = ["127.0.0.1", "hooks.foo-a.svc", "hooks.bar-a.svc"].map(str::to_owned);
        let leaf = CertificateParams::new(names).expect("names");
        let leaf = leaf.signed_by(&key, &Issuer::from_params(&authority, &authority_key)).expect("a certificate");
        let config = allotment_testkit::tls::server_builder()
            .with_no_client_auth()
            .with_single_cert(vec![leaf.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into());
        let acceptor = TlsAcceptor::from(Arc::new(config.expect("a configuration")));

        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let state = Arc::new(State { requests: Mutex::default(), gate: Semaphore::new(0) });
        let mut task = JoinSet::new();
        task.spawn(serve(listener, acceptor, Arc::clone(&state)));
        WebhookServer { port, ca_bundle, state, _task: task }
    }

    /// Returns the distinct values of a field in the requests so far.
    pub(super) fn seen(&self, path: &str) -> BTreeSet<String> {
        let requests = self.state.requests.lock().expect("not poisoned");
        requests.iter().map(|request| request.text(path).to_owned()).collect()
    }

    pub(super) fn release_held_calls(&self) {
        self.state.gate.close();
    }
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, state: Arc<State>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let handshake = acceptor.accept(stream);
        let state = Arc::clone(&state);
        connections.spawn(async move {
            let Ok(stream) = handshake.await else { return };
            let service = hyper::service::service_fn(move |request| respond(request, Arc::clone(&state)));
            let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

async fn respond(call: Request<Incoming>, state: Arc<State>) -> Result<Response<Full<Bytes>>, Infallible> {
    let is_mutating = call.uri().path() == "/mutate";
    let body = call.into_body().collect().await.expect("a body").to_bytes();
    let mut review: Value = serde_json::from_slice(&body).expect("JSON");
    let request = review.take_field("request");
    state.requests.lock().expect("not poisoned").push(request.clone());
    if request.text("name").starts_with("held") {
        let _ = state.gate.acquire().await;
    }
    let mut response = json!({"uid": request["uid"], "allowed": true});
    if is_mutating && request.has("object.spec.patch") {
        response["patchType"] = json!("JSONPatch");
        response["patch"] = json!(STANDARD.encode(request.field("object.spec.patch").to_string()));
    }
    let is_marked = request.entry("object.metadata.labels", "verdict") == Some("deny");
    if !is_mutating && (is_marked || request["operation"] == "DELETE") {
        response = json!({"uid": request["uid"], "allowed": false, "status": {"message": DENIAL}});
    }
    review["response"] = response;
    let response = Response::builder().header("content-type", "application/json");
    Ok(response.body(Full::from(review.to_string())).expect("a response"))
}
