//! A gRPC connection to one etcd member.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, Stream};
use http::Uri;
use http::uri::PathAndQuery;
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::proto::{Unary, WATCH_PATH, WatchRequest, WatchResponse};
use super::{EtcdError, EtcdOptions};

const DEFAULT_PORT: u16 = 2379;

/// Interval of the HTTP/2 pings that end an abandoned connection. etcd rejects intervals below 5 seconds.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// The validated URL of a member. It contains no credentials.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    uri: Uri,
    host: String,
    port: u16,
}

impl Endpoint {
    /// Validates the endpoints and the TLS files of `options`.
    pub(super) fn all(options: &EtcdOptions) -> Result<Vec<Endpoint>, EtcdError> {
        let invalid = |message: &str| Err(EtcdError::Options(message.to_owned()));
        let endpoints: Option<Vec<_>> = options.endpoints.iter().map(|url| Endpoint::parse(url)).collect();
        // An invalid URL may contain a password, so the error does not quote it.
        let Some(endpoints) = endpoints.filter(|endpoints| !endpoints.is_empty()) else {
            return invalid("--etcd-servers must be URLs such as https://etcd-0:2379, separated by commas");
        };
        let has_ca = tls_connector(options)?.is_some();
        match endpoints.iter().find(|endpoint| (endpoint.uri.scheme_str() == Some("https")) != has_ca) {
            None => Ok(endpoints),
            Some(_) if has_ca => invalid("--etcd-servers must be https URLs if --etcd-cafile is set"),
            Some(_) => invalid("--etcd-cafile is required for https URLs in --etcd-servers"),
        }
    }

    fn parse(url: &str) -> Option<Endpoint> {
        let uri: Uri = url.parse().ok()?;
        let authority = uri.authority()?;
        let has_port = authority.as_str() != authority.host();
        let port = if has_port { authority.port_u16()? } else { DEFAULT_PORT };
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        let is_plain = !url.contains(['@', '?']) && uri.path() == "/" && !host.is_empty();
        (is_plain && matches!(uri.scheme_str(), Some("http" | "https"))).then_some(Endpoint { uri, host, port })
    }

    pub(super) fn name(&self) -> String {
        self.uri.to_string().trim_end_matches('/').to_owned()
    }

    pub(super) fn unreachable(&self, cause: impl ToString) -> EtcdError {
        EtcdError::Unreachable { endpoint: self.name(), cause: cause.to_string() }
    }
}

/// Reads the TLS files. Returns `None` if TLS is not configured.
fn tls_connector(options: &EtcdOptions) -> Result<Option<TlsConnector>, EtcdError> {
    let client_pair = match (&options.ca_file, &options.cert_file, &options.key_file) {
        (_, None, None) => None,
        (Some(_), Some(cert_file), Some(key_file)) => Some((cert_file, key_file)),
        _ => {
            let message = "--etcd-certfile and --etcd-keyfile require each other and --etcd-cafile";
            return Err(EtcdError::Options(message.to_owned()));
        }
    };
    let Some(ca_file) = &options.ca_file else { return Ok(None) };
    let invalid = |flag: &str, error: rustls::Error| EtcdError::Options(format!("{flag}: {error}"));
    let mut roots = RootCertStore::empty();
    for ca in read_pem::<CertificateDer<'static>>("--etcd-cafile", ca_file, "certificate")? {
        roots.add(ca).map_err(|error| invalid("--etcd-cafile", error))?;
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid("TLS", error))?
        .with_root_certificates(roots);
    let mut config = match client_pair {
        None => builder.with_no_client_auth(),
        Some((cert_file, key_file)) => {
            let chain = read_pem("--etcd-certfile", cert_file, "certificate")?;
            let key = read_pem::<PrivateKeyDer<'static>>("--etcd-keyfile", key_file, "private key")?.remove(0);
            builder.with_client_auth_cert(chain, key).map_err(|error| invalid("--etcd-keyfile", error))?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(TlsConnector::from(Arc::new(config))))
}

/// Returns at least one item. Errors do not quote the file.
fn read_pem<T: PemObject>(flag: &str, path: &Path, kind: &str) -> Result<Vec<T>, EtcdError> {
    let file = path.display();
    let text =
        std::fs::read(path).map_err(|error| EtcdError::Options(format!("{flag}: cannot read {file}: {error}")))?;
    let items = T::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>().ok().filter(|items| !items.is_empty());
    items.ok_or_else(|| EtcdError::Options(format!("{flag}: {file} contains no {kind} in PEM format")))
}

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    /// etcd is over its quota. It may have applied the request that exceeded it.
    #[error("its database is over the quota")]
    NoSpace,
    #[error("the revision has been compacted")]
    Compacted,
    #[error("the lease has expired")]
    LeaseExpired,
    /// etcd did not apply the request.
    #[error("{0}")]
    Rejected(String),
    /// etcd may have applied the request, or may still apply it.
    #[error("{0}")]
    Interrupted(String),
}

impl From<Status> for CallError {
    /// Classifies an error. As in etcd's own client, only the message tells some errors apart.
    fn from(status: Status) -> Self {
        match (status.code(), status.message().strip_prefix("etcdserver: ")) {
            (Code::ResourceExhausted, Some("mvcc: database space exceeded")) => CallError::NoSpace,
            (Code::OutOfRange, Some("mvcc: required revision has been compacted")) => CallError::Compacted,
            (Code::NotFound, Some("requested lease not found")) => CallError::LeaseExpired,
            (Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated, _)
            | (Code::ResourceExhausted, Some("too many requests")) => CallError::Rejected(status.message().to_owned()),
            _ => {
                let causes = std::iter::successors(std::error::Error::source(&status), |error| error.source());
                CallError::Interrupted(causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string))
            }
        }
    }
}

/// A connection. It stays open until the last clone is dropped, so a failover does not interrupt requests.
#[derive(Clone)]
pub(super) struct Client {
    grpc: Grpc<Channel>,
    timeout: Duration,
    _driver: Arc<JoinSet<()>>,
}

impl Client {
    pub(super) async fn connect(endpoint: &Endpoint, options: &EtcdOptions) -> Result<Client, EtcdError> {
        let connector = tls_connector(options)?;
        let stream = TcpStream::connect((endpoint.host.as_str(), endpoint.port)).await;
        let stream = stream.map_err(|error| endpoint.unreachable(error))?;
        stream.set_nodelay(true).map_err(|error| endpoint.unreachable(error))?;
        let Some(connector) = connector else { return Client::handshake(stream, endpoint, options).await };
        let tls_error = |cause: String| EtcdError::Tls { endpoint: endpoint.name(), cause };
        let name = ServerName::try_from(endpoint.host.clone()).map_err(|error| tls_error(error.to_string()))?;
        match connector.connect(name, stream).await {
            Ok(stream) => Client::handshake(stream, endpoint, options).await,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(tls_error(error.to_string())),
            Err(error) => Err(endpoint.unreachable(error)),
        }
    }

    async fn handshake<S>(stream: S, endpoint: &Endpoint, options: &EtcdOptions) -> Result<Client, EtcdError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL);
        let handshake = builder.handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(|error| endpoint.unreachable(error))?;
        let mut driver = JoinSet::new();
        // A connection error also fails the requests, which report it.
        driver.spawn(connection.map(drop));
        // Dropping a large tenant produces one very large watch response.
        let grpc = Grpc::with_origin(Channel(sender), endpoint.uri.clone()).max_decoding_message_size(usize::MAX);
        Ok(Client { grpc, timeout: options.request_timeout, _driver: Arc::new(driver) })
    }

    pub(super) async fn call<R: Unary>(&self, message: R) -> Result<R::Response, CallError> {
        let mut grpc = self.grpc.clone();
        let codec = ProstCodec::<R, R::Response>::default();
        let response = grpc.unary(requiring_leader(message), PathAndQuery::from_static(R::PATH), codec);
        match tokio::time::timeout(self.timeout, response).await {
            Ok(response) => Ok(response?.into_inner()),
            Err(_) => Err(CallError::Interrupted(format!("no response within {:?}", self.timeout))),
        }
    }

    pub(super) async fn watch(
        &self,
        requests: impl Stream<Item = WatchRequest> + Send + 'static,
    ) -> Result<Streaming<WatchResponse>, CallError> {
        let mut grpc = self.grpc.clone();
        let path = PathAndQuery::from_static(WATCH_PATH);
        Ok(grpc.streaming(requiring_leader(requests), path, ProstCodec::default()).await?.into_inner())
    }
}

/// Returns a request that fails, instead of waiting, while the member has no leader.
fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

/// Adapts hyper's HTTP/2 connection to tonic.
#[derive(Clone)]
struct Channel(http2::SendRequest<Body>);

impl tower::Service<http::Request<Body>> for Channel {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    /// hyper queues requests without a limit, so the channel is always ready.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.0.send_request(request).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_plain_urls() {
        for (url, host, port) in [("https://etcd", "etcd", 2379), ("http://[::1]:1/", "::1", 1)] {
            assert_eq!(Endpoint::parse(url).map(|url| (url.host, url.port)), Some((host.to_owned(), port)));
        }
        for url in ["", "etcd:2379", "unix://etcd", "https://user:pw@etcd", "http://etcd/v3", "http://etcd:99999"] {
            assert!(Endpoint::parse(url).is_none(), "{url}");
        }
    }
}
