//! An OpenID Connect issuer for tests. It serves discovery metadata and keys over TLS on loopback, and signs tokens for
//! any user. Its token endpoint redeems the codes of [`Issuer::code`], and it has no login page.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use allotment_pki::{
    CertificateAuthority, CertificatePair, ISSUER_DISCOVERY_PATH, JWKS_PATH, KeySource as _, Leaf, LeafUsage,
    RandomKeys, ServiceAccountKeys, SubjectName, issuer_metadata, jwks,
};
use anyhow::{Context as _, Result};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// Lifetime of certificates and tokens in seconds; longer than any test run.
const LIFETIME: i64 = 24 * 60 * 60;
const MAX_REQUEST_BYTES: usize = 16 << 10;
const TOKEN_PATH: &str = "/token";

/// A running issuer. It stops when dropped.
#[derive(Debug)]
pub struct Issuer {
    endpoints: Arc<Endpoints>,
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
        Issuer::start_at(Ipv4Addr::LOCALHOST, client_id).await
    }

    /// Starts serving at another address, such as the one at which the Pods of a test node reach its sandbox.
    ///
    /// # Errors
    /// Fails if binding a port or generating a key fails.
    pub async fn start_at(address: Ipv4Addr, client_id: &'static str) -> Result<Issuer> {
        let keys = ServiceAccountKeys::new(RandomKeys.generate()?, &[])?;
        let (tls, ca_pem) = certificates(address)?;
        let listener = TcpListener::bind((address, 0)).await.context("cannot bind a port")?;
        let endpoints = Arc::new(Endpoints { url: format!("https://{}", listener.local_addr()?), client_id, keys });
        let served = endpoints.clone();
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let tls = tls.clone();
                let endpoints = served.clone();
                // Ignore client disconnects.
                connections.spawn(async move { serve_request(&tls, stream, &endpoints).await.ok() });
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(Issuer { endpoints, ca_pem, client_id, _serving: serving })
    }

    /// Returns the issuer URL.
    pub fn url(&self) -> String {
        self.endpoints.url.clone()
    }

    /// Returns the CA certificate as PEM.
    pub fn ca_pem(&self) -> &str {
        &self.ca_pem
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
        Ok(self.endpoints.keys.sign(&self.endpoints.claims(user))?.to_string())
    }

    /// Returns a token with these claims. It gets an issuer, an audience and a lifetime unless it has them.
    ///
    /// # Errors
    /// Fails if signing fails.
    pub fn token_with(&self, mut claims: Value) -> Result<String> {
        let usual = self.endpoints.claims("");
        for name in ["iss", "aud", "iat", "exp"] {
            if claims.get(name).is_none() {
                claims[name] = usual[name].clone();
            }
        }
        Ok(self.endpoints.keys.sign(&claims)?.to_string())
    }

    /// Returns a token like [`Issuer::token`], but signed with an unknown key.
    ///
    /// # Errors
    /// Fails if signing fails.
    pub fn forged(&self, user: &str) -> Result<String> {
        Ok(ServiceAccountKeys::new(RandomKeys.generate()?, &[])?.sign(&self.endpoints.claims(user))?.to_string())
    }

    /// Returns an authorization code. The arguments must need no escaping in a URL.
    pub fn code(user: &str, nonce: &str) -> String {
        format!("{user}.{nonce}")
    }
}

#[derive(Debug)]
struct Endpoints {
    url: String,
    client_id: &'static str,
    keys: ServiceAccountKeys,
}

impl Endpoints {
    fn claims(&self, user: &str) -> Value {
        let now = jiff::Timestamp::now().as_second();
        json!({"iss": self.url, "aud": self.client_id, "sub": user, "groups": ["everybody"], "iat": now,
            "exp": now + LIFETIME})
    }

    fn respond(&self, path: &str, form: &str) -> Option<String> {
        let Endpoints { url, keys, .. } = self;
        match path {
            JWKS_PATH => Some(jwks(keys.verifying())),
            ISSUER_DISCOVERY_PATH => {
                let metadata = issuer_metadata(url, &format!("{url}{JWKS_PATH}"), keys.verifying());
                let mut metadata: Value = serde_json::from_str(&metadata).ok()?;
                metadata["authorization_endpoint"] = json!(format!("{url}/auth"));
                metadata["token_endpoint"] = json!(format!("{url}{TOKEN_PATH}"));
                Some(metadata.to_string())
            }
            TOKEN_PATH => {
                let (user, nonce) = form.split('&').find_map(|pair| pair.strip_prefix("code="))?.rsplit_once('.')?;
                let mut claims = self.claims(user);
                claims["nonce"] = json!(nonce);
                let token = keys.sign(&claims).ok()?.to_string();
                Some(json!({"token_type": "Bearer", "access_token": "unused", "id_token": token}).to_string())
            }
            _ => None,
        }
    }
}

/// Returns a serving certificate for 127.0.0.1 and its CA certificate as PEM.
pub(crate) fn loopback_certificate() -> Result<(CertificatePair, String)> {
    serving_certificate(Ipv4Addr::LOCALHOST)
}

fn serving_certificate(address: Ipv4Addr) -> Result<(CertificatePair, String)> {
    let now = jiff::Timestamp::now().as_second();
    let keys = RandomKeys;
    let ca = CertificateAuthority::new("issuer", keys.generate()?, now, LIFETIME)?;
    let leaf = Leaf {
        common_name: "issuer".to_owned(),
        organization: None,
        usage: LeafUsage::Server,
        names: vec![SubjectName::Ip(address.into())],
        lifetime_secs: LIFETIME,
    };
    Ok((ca.issue(&leaf, keys.generate()?, now)?, ca.certificate().to_pem()))
}

/// Returns a TLS acceptor and its CA certificate as PEM.
pub(crate) fn certificates(address: Ipv4Addr) -> Result<(TlsAcceptor, String)> {
    let (pair, ca_pem) = serving_certificate(address)?;
    let chain = pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der().to_vec())).collect();
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(pair.key().pkcs8().to_vec()));
    let config = crate::tls::server_builder().with_no_client_auth().with_single_cert(chain, key)?;
    Ok((TlsAcceptor::from(Arc::new(config)), ca_pem))
}

/// Returns the body of a request once all of it has arrived.
fn complete_body(request: &str) -> Option<&str> {
    let (head, body) = request.split_once("\r\n\r\n")?;
    let length =
        head.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    body.get(..length.unwrap_or(0))
}

/// Serves one request and closes the connection.
async fn serve_request(tls: &TlsAcceptor, stream: TcpStream, endpoints: &Endpoints) -> std::io::Result<()> {
    let mut stream = tls.accept(stream).await?;
    let mut request = Vec::new();
    while complete_body(&String::from_utf8_lossy(&request)).is_none() && request.len() < MAX_REQUEST_BYTES {
        if stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let request = String::from_utf8_lossy(&request);
    let path = request.split(' ').nth(1).unwrap_or_default();
    let found = endpoints.respond(path, complete_body(&request).unwrap_or_default());
    let (status, body) = found.as_deref().map_or(("404 Not Found", ""), |document| ("200 OK", document));
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(body.as_bytes()).await?;
    stream.shutdown().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn token_endpoint_redeems_a_complete_request() {
        let form = format!("grant_type=authorization_code&code={}&code_verifier=v", Issuer::code("a", "n"));
        let request = format!("POST /token HTTP/1.1\r\nContent-Length: {}\r\nhost: a\r\n\r\n{form}", form.len());
        assert_eq!((complete_body(&request), complete_body(&request[..request.len() - 1])), (Some(&*form), None));
        let issuer = Issuer::start("allot").await.unwrap();
        assert!(issuer.endpoints.respond(ISSUER_DISCOVERY_PATH, "").unwrap().contains(TOKEN_PATH));
        assert!(issuer.endpoints.respond(TOKEN_PATH, &form).unwrap().contains("id_token"));
    }
}
