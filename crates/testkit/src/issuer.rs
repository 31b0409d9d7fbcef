//! An OpenID Connect issuer for tests. It serves discovery metadata and keys over TLS on loopback, and signs tokens for
//! any user.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use allotment_pki::{
    CertificateAuthority, CertificatePair, ISSUER_DISCOVERY_PATH, JWKS_PATH, KeySource as _, Leaf, LeafUsage,
    RandomKeys, ServiceAccountKeys, SubjectName, issuer_metadata, jwks,
};
use anyhow::{Context as _, Result};
use rustls::ServerConfig;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// Lifetime of certificates and tokens in seconds; longer than any test run.
const LIFETIME: i64 = 24 * 60 * 60;
const MAX_REQUEST_BYTES: usize = 16 << 10;

/// A running issuer. It stops when dropped.
#[derive(Debug)]
pub struct Issuer {
    address: SocketAddr,
    keys: ServiceAccountKeys,
    ca_pem: String,
    /// The audience of the issued tokens.
    pub client_id: &'static str,
    _serving: JoinSet<()>,
}

impl Issuer {
    /// Starts serving metadata and keys.
    ///
    /// # Errors
    /// Fails if binding a port or generating a key fails.
    pub async fn start(client_id: &'static str) -> Result<Issuer> {
        let keys = ServiceAccountKeys::new(RandomKeys.generate()?, &[])?;
        let (tls, ca_pem) = certificates()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("cannot bind a loopback port")?;
        let address = listener.local_addr()?;
        let url = url(address);
        let metadata = issuer_metadata(&url, &format!("{url}{JWKS_PATH}"), keys.verifying());
        let documents = Arc::new([(ISSUER_DISCOVERY_PATH, metadata), (JWKS_PATH, jwks(keys.verifying()))]);
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, documents) = (tls.clone(), documents.clone());
                // Ignore client disconnects.
                connections.spawn(async move { serve_request(&tls, stream, &*documents).await.ok() });
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(Issuer { address, keys, ca_pem, client_id, _serving: serving })
    }

    /// Returns the issuer URL.
    pub fn url(&self) -> String {
        url(self.address)
    }

    /// Writes the CA certificate to `file` and returns the flags that make kube-apiserver trust this issuer.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn apiserver_flags(&self, file: &Path, username_prefix: &str) -> Result<Vec<String>> {
        std::fs::write(file, &self.ca_pem).with_context(|| format!("cannot write {}", file.display()))?;
        Ok(vec![
            format!("--oidc-issuer-url={}", self.url()),
            format!("--oidc-client-id={}", self.client_id),
            format!("--oidc-ca-file={}", file.display()),
            format!("--oidc-username-prefix={username_prefix}"),
            "--oidc-username-claim=sub".to_owned(),
            "--oidc-groups-claim=groups".to_owned(),
            "--oidc-signing-algs=ES256".to_owned(),
        ])
    }

    /// Returns a token for `user`. All users belong to one group.
    ///
    /// # Errors
    /// Fails if signing fails.
    pub fn token(&self, user: &str) -> Result<String> {
        self.signed_by(&self.keys, user)
    }

    /// Returns a token like [`Issuer::token`], but signed with an unknown key.
    ///
    /// # Errors
    /// Fails if signing fails.
    pub fn forged(&self, user: &str) -> Result<String> {
        self.signed_by(&ServiceAccountKeys::new(RandomKeys.generate()?, &[])?, user)
    }

    fn signed_by(&self, keys: &ServiceAccountKeys, user: &str) -> Result<String> {
        let now = jiff::Timestamp::now().as_second();
        let claims = json!({"iss": self.url(), "aud": self.client_id, "sub": user, "groups": ["everybody"], "iat": now,
            "exp": now + LIFETIME});
        Ok(keys.sign(&claims)?.to_string())
    }
}

fn url(address: SocketAddr) -> String {
    format!("https://{address}")
}

/// Returns a serving certificate for 127.0.0.1 and its CA certificate as PEM.
pub(crate) fn loopback_certificate() -> Result<(CertificatePair, String)> {
    let (now, keys) = (jiff::Timestamp::now().as_second(), RandomKeys);
    let ca = CertificateAuthority::new("issuer", keys.generate()?, now, LIFETIME)?;
    let leaf = Leaf {
        common_name: "issuer".to_owned(),
        organization: None,
        usage: LeafUsage::Server,
        names: vec![SubjectName::from("127.0.0.1")],
        lifetime_secs: LIFETIME,
    };
    Ok((ca.issue(&leaf, keys.generate()?, now)?, ca.certificate().to_pem()))
}

/// Returns a TLS acceptor and its CA certificate as PEM.
fn certificates() -> Result<(TlsAcceptor, String)> {
    let (pair, ca_pem) = loopback_certificate()?;
    let chain = pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der().to_vec())).collect();
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(pair.key().pkcs8().to_vec()));
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    Ok((TlsAcceptor::from(Arc::new(config)), ca_pem))
}

/// Serves one request and closes the connection.
async fn serve_request(tls: &TlsAcceptor, stream: TcpStream, documents: &[(&str, String)]) -> std::io::Result<()> {
    let mut stream = tls.accept(stream).await?;
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") && request.len() < MAX_REQUEST_BYTES {
        if stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let request = String::from_utf8_lossy(&request);
    let path = request.split(' ').nth(1).unwrap_or_default();
    let found = documents.iter().find(|(known, _)| *known == path);
    let (status, body) = found.map_or(("404 Not Found", ""), |(_, document)| ("200 OK", document));
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(body.as_bytes()).await?;
    stream.shutdown().await
}
