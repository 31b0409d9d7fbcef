//! The credentials of one identity for one cluster, and requests that it sends.

use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::yaml;
use allotment_pki::tls::{ServerVerifier, client_builder};
use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;
use tokio::time::Instant;

use crate::client::{Client, Request};
use crate::target::Target;

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) target: Target,
    /// The path of the cluster's URL.
    root: String,
    /// The namespace that the identity works in.
    pub(crate) namespace: String,
}

impl Caller {
    pub(crate) fn from_kubeconfig(text: &str) -> Result<Caller> {
        let document = yaml::parse_stream(text)?.pop().context("the kubeconfig is empty")?;
        let kubeconfig: Value = serde_json::from_slice(&document.value.to_vec())?;
        let cluster = &kubeconfig["clusters"][0]["cluster"];
        let user = &kubeconfig["users"][0]["user"];
        let url: http::Uri = cluster["server"].as_str().context("the kubeconfig has no server")?.parse()?;
        let verifier = ServerVerifier::from_pem(&decode(&cluster["certificate-authority-data"])?);
        let tls = client_builder(Arc::new(verifier.context("the kubeconfig has no CA")?));
        let token = user["token"].as_str().unwrap_or_default();
        let tls = if token.is_empty() {
            let certificate = CertificateDer::from_pem_slice(&decode(&user["client-certificate-data"])?)?;
            let key = PrivateKeyDer::from_pem_slice(&decode(&user["client-key-data"])?)?;
            tls.with_client_auth_cert(vec![certificate], key)?
        } else {
            tls.with_no_client_auth()
        };
        let address = url.authority().context("the server's URL has no host")?.as_str().parse()?;
        let target = Target { name: "allot", address, tls: Some(Arc::new(tls).into()), token: token.into() };
        Ok(Caller { target, root: url.path().trim_end_matches('/').to_owned(), namespace: "default".to_owned() })
    }

    /// Returns a caller of the same server that has only `token`.
    pub(crate) fn with_token(&self, token: &str) -> Result<Caller> {
        let mut tls = self.tls_config()?;
        let anonymous = client_builder(Arc::new(ServerVerifier::reject_all())).with_no_client_auth();
        tls.client_auth_cert_resolver = anonymous.client_auth_cert_resolver;
        // A resumed session would keep the client certificate.
        tls.resumption = rustls::client::Resumption::disabled();
        let target = Target { tls: Some(Arc::new(tls).into()), token: token.into(), ..self.target.clone() };
        Ok(Caller { target, ..self.clone() })
    }

    pub(crate) fn tls_config(&self) -> Result<rustls::ClientConfig> {
        Ok(rustls::ClientConfig::clone(self.target.tls.as_ref().context("the server has no TLS")?.config()))
    }

    pub(crate) fn in_namespace(self, namespace: &str) -> Caller {
        Caller { namespace: namespace.to_owned(), ..self }
    }

    /// Returns the path of a resource of the core group in the caller's namespace.
    pub(crate) fn core(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.namespace)
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(self.target.clone())
    }

    pub(crate) fn request(&self, method: &str, path: &str, body: Option<Vec<u8>>) -> Request {
        Request { method: method.to_owned(), path: format!("{}{path}", self.root), headers: Vec::new(), body }
    }

    /// Sends one request on a new connection, and returns the body. Fails unless the first attempt succeeds.
    pub(crate) async fn expect(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let request = self.request(method, path, body.map(|body| body.to_string().into_bytes()));
        let response = self.client().attempt(&request).await.with_context(|| format!("{method} {path} failed"))?;
        let text = String::from_utf8_lossy(&response.body);
        ensure!(response.status < 300, "{method} {path} returned {}: {text}", response.status);
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    /// Polls `path` until `is_done` accepts the status and the body, and returns the body.
    pub(crate) async fn wait_for(&self, path: &str, is_done: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut client = self.client();
        loop {
            let response = client.attempt(&self.request("GET", path, None)).await;
            let response = response.map(|it| (it.status, serde_json::from_slice(&it.body).unwrap_or(Value::Null)));
            match response {
                Ok((status, body)) if is_done(status, &body) => return Ok(body),
                last if Instant::now() > deadline => bail!("{path} still returns {last:?} after {WAIT_TIMEOUT:?}"),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
}

pub(crate) fn decode(base64: &Value) -> Result<Vec<u8>> {
    Ok(STANDARD.decode(base64.as_str().context("a field with base64 data is missing")?)?)
}
