//! An issuer on a loopback port that signs any claims, including those that a real issuer never would.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_apiserver::auth::OidcConfig;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, PrivateKey, RandomKeys};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use jsonwebtoken::{Algorithm, EncodingKey};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// The start and length of the certificates' validity: from 2020, for 200 years. TLS uses the real clock.
const VALIDITY: (i64, i64) = (1_577_836_800, 200 * 365 * 86_400);

pub(super) struct Issuer {
    pub(super) url: String,
    ca_pem: String,
    state: Arc<Mutex<State>>,
    _task: JoinSet<()>,
}

pub(super) struct State {
    /// The only key that the issuer publishes.
    pub(super) key: PrivateKey,
    /// The issuer's name in its discovery document.
    pub(super) name: String,
    pub(super) is_down: bool,
    /// The number of requests for the discovery document.
    pub(super) fetches: usize,
}

pub(super) fn new_key() -> PrivateKey {
    RandomKeys.generate().expect("a key")
}

/// Returns a token that is signed with ES256, whatever its header says.
pub(super) fn sign(key: &PrivateKey, header: &Value, claims: &Value) -> String {
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_vec())).join(".");
    let signature =
        jsonwebtoken::crypto::sign(signed.as_bytes(), &EncodingKey::from_ec_der(key.pkcs8()), Algorithm::ES256);
    format!("{signed}.{}", signature.expect("a signature"))
}

impl Issuer {
    pub(super) async fn start() -> Self {
        let authority = CertificateAuthority::new("test", new_key(), VALIDITY.0, VALIDITY.1).expect("a CA");
        let leaf = Leaf {
            common_name: "issuer".to_owned(),
            organization: None,
            usage: LeafUsage::Server,
            names: vec!["127.0.0.1".into()],
            lifetime_secs: VALIDITY.1,
        };
        let pair = authority.issue(&leaf, new_key(), VALIDITY.0).expect("a certificate");
        let certificates = Arc::new(ServingCertificates::new(&pair).expect("usable"));
        let acceptor = TlsAcceptor::from(server_config(certificates).expect("a configuration"));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("https://{}", listener.local_addr().expect("an address"));
        let state = Arc::new(Mutex::new(State { key: new_key(), name: url.clone(), is_down: false, fetches: 0 }));
        let (mut task, shared) = (JoinSet::new(), Arc::clone(&state));
        task.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(stream) = acceptor.accept(stream).await else { continue };
                let service = hyper::service::service_fn(|request| {
                    std::future::ready(Ok::<_, Infallible>(shared.lock().expect("not poisoned").respond(&request)))
                });
                let mut builder = hyper::server::conn::http1::Builder::new();
                let _ = builder.keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
            }
        });
        Issuer { url, ca_pem: authority.bundle().to_pem(), state, _task: task }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("not poisoned")
    }

    /// Returns the default settings for this issuer and the client `allot`.
    pub(super) fn config(&self) -> OidcConfig {
        let mut config = OidcConfig::new(self.url.as_str(), "allot");
        config.ca_pem = Some(self.ca_pem.clone().into_bytes());
        config.signing_algs = vec!["RS256".to_owned(), "ES256".to_owned()];
        config
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        let state = self.state();
        sign(&state.key, &json!({"alg": "ES256", "kid": (state.key.public_key().key_id())}), claims)
    }
}

impl State {
    fn respond(&mut self, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        let document = if request.uri().path() == "/keys" {
            // The DER encoding of a P-256 key ends with its coordinates.
            let public = self.key.public_key();
            let (x, y) = public.der()[public.der().len() - 64..].split_at(32);
            let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
            let key = json!({"kty": "EC", "crv": "P-256", "kid": (public.key_id()), "x": x, "y": y});
            json!({"keys": [{"kty": "oct", "k": "c2VjcmV0"}, key]})
        } else {
            self.fetches += 1;
            let host = request.headers()["host"].to_str().expect("a host");
            json!({"issuer": (self.name.as_str()), "jwks_uri": (format!("https://{host}/keys"))})
        };
        let response = Response::builder().status(if self.is_down { 503 } else { 200 });
        response.body(Full::from(document.to_vec())).expect("a response")
    }
}
