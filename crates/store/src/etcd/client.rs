//! Connects to one etcd member with the store's options, and classifies the errors of calls.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allotment_etcd::{Code, ConnectError, Connection, Leader, Responses, Status, Target, read_gauge};
use allotment_pki::tls::{IdentityError, ServerVerifier, client_builder, client_identity};
use futures::Stream;
use http::Uri;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

use super::proto::{StatusRequest, StatusResponse, Unary, WatchRequest, WatchResponse};
use super::{EtcdError, EtcdOptions};

const PING_INTERVAL: Duration = Duration::from_secs(30);
const QUOTA_METRIC: &str = "etcd_server_quota_backend_bytes";

/// The validated URL of a member. It contains no credentials.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    uri: Uri,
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
        let has_ca = tls_config(options)?.is_some();
        match endpoints.iter().find(|endpoint| (endpoint.uri.scheme_str() == Some("https")) != has_ca) {
            None => Ok(endpoints),
            Some(_) if has_ca => invalid("--etcd-servers must be https URLs if --etcd-cafile is set"),
            Some(_) => invalid("--etcd-cafile is required for https URLs in --etcd-servers"),
        }
    }

    fn parse(url: &str) -> Option<Endpoint> {
        let uri: Uri = url.parse().ok()?;
        let authority = uri.authority()?;
        let has_valid_port = authority.as_str() == authority.host() || authority.port().is_some();
        let has_host = !authority.host().trim_matches(['[', ']']).is_empty();
        let is_plain = !url.contains(['@', '?']) && uri.path() == "/" && has_host && has_valid_port;
        (is_plain && matches!(uri.scheme_str(), Some("http" | "https"))).then_some(Endpoint { uri })
    }

    pub(super) fn name(&self) -> String {
        self.uri.to_string().trim_end_matches('/').to_owned()
    }

    pub(super) fn unreachable(&self, cause: impl ToString) -> EtcdError {
        EtcdError::Unreachable { endpoint: self.name(), cause: cause.to_string() }
    }

    /// Returns the member's quota in bytes, if it serves its metrics on this URL.
    pub(super) async fn read_quota_metric(&self, options: &EtcdOptions) -> Option<i64> {
        let read = read_gauge(self.target(options).ok()?, QUOTA_METRIC);
        let quota = tokio::time::timeout(options.request_timeout, read).await.ok()?.ok()??;
        Some(quota as i64)
    }

    fn target(&self, options: &EtcdOptions) -> Result<Target, EtcdError> {
        Ok(Target {
            url: self.uri.clone(),
            tls: tls_config(options)?,
            server_name: None,
            ping_interval: Some(PING_INTERVAL),
            // Dropping a large tenant produces one very large watch response.
            max_response_bytes: usize::MAX,
        })
    }
}

/// Reads the TLS files. Returns `None` if TLS is not configured.
fn tls_config(options: &EtcdOptions) -> Result<Option<ClientConfig>, EtcdError> {
    let client_pair = match (&options.ca_file, &options.cert_file, &options.key_file) {
        (_, None, None) => None,
        (Some(_), Some(cert_file), Some(key_file)) => Some((cert_file, key_file)),
        _ => {
            let message = "--etcd-certfile and --etcd-keyfile require each other and --etcd-cafile";
            return Err(EtcdError::Options(message.to_owned()));
        }
    };
    let Some(ca_file) = &options.ca_file else { return Ok(None) };
    let builder = client_builder(Arc::new(verifier(ca_file)?));
    let Some((cert_file, key_file)) = client_pair else { return Ok(Some(builder.with_no_client_auth())) };
    let identity = client_identity(&read("--etcd-certfile", cert_file)?, &read("--etcd-keyfile", key_file)?);
    let identity = identity.map_err(|error| {
        let (flag, file) = match error {
            IdentityError::Certificate => ("--etcd-certfile", cert_file),
            _ => ("--etcd-keyfile", key_file),
        };
        EtcdError::Options(format!("{flag}: {} has {error}", file.display()))
    })?;
    Ok(Some(builder.with_client_cert_resolver(identity)))
}

fn verifier(ca_file: &Path) -> Result<ServerVerifier, EtcdError> {
    let invalid = |cause: String| EtcdError::Options(format!("--etcd-cafile: {cause}"));
    let authorities: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read("--etcd-cafile", ca_file)?).collect();
    // The verifier would skip a malformed certificate.
    for ca in authorities.iter().flatten() {
        RootCertStore::empty().add(ca.clone()).map_err(|error| invalid(error.to_string()))?;
    }
    let verifier = authorities.ok().and_then(ServerVerifier::new);
    verifier.ok_or_else(|| invalid(format!("{} contains no certificate in PEM format", ca_file.display())))
}

fn read(flag: &str, path: &Path) -> Result<Vec<u8>, EtcdError> {
    allotment_pki::input::read_file(path)
        .map_err(|error| EtcdError::Options(format!("{flag}: cannot read {}: {error}", path.display())))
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
    #[error("permission denied: the user that the client certificate names needs readwrite on --etcd-prefix")]
    Denied,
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
            (Code::PermissionDenied, _) => CallError::Denied,
            // A handler that does not convert the error reports it without a code.
            (Code::Unknown, _) if status.message() == "auth: permission denied" => CallError::Denied,
            (Code::InvalidArgument | Code::Unauthenticated, _)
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
    connection: Connection,
    timeout: Duration,
}

impl Client {
    pub(super) async fn connect(endpoint: &Endpoint, options: &EtcdOptions) -> Result<Client, EtcdError> {
        match Connection::open(endpoint.target(options)?).await {
            Ok(connection) => Ok(Client { connection, timeout: options.request_timeout }),
            Err(ConnectError::Tls(cause)) => Err(EtcdError::Tls { endpoint: endpoint.name(), cause }),
            Err(ConnectError::Unreachable(cause)) => Err(endpoint.unreachable(cause)),
        }
    }

    pub(super) async fn call<R: Unary>(&self, message: R) -> Result<R::Response, CallError> {
        self.call_within(self.timeout, message).await
    }

    pub(super) async fn call_within<R: Unary>(&self, timeout: Duration, message: R) -> Result<R::Response, CallError> {
        match tokio::time::timeout(timeout, self.connection.call(message, Leader::Required)).await {
            Ok(response) => Ok(response?),
            Err(_) => Err(CallError::Interrupted(format!("no response within {timeout:?}"))),
        }
    }

    /// Returns `None` if the user may not read the status, which needs the role `root` in etcd 3.6.0 to 3.6.11.
    pub(super) async fn status(&self) -> Result<Option<StatusResponse>, CallError> {
        match self.call(StatusRequest {}).await {
            Err(CallError::Denied) => Ok(None),
            result => result.map(Some),
        }
    }

    pub(super) async fn watch(
        &self,
        requests: impl Stream<Item = WatchRequest> + Send + 'static,
    ) -> Result<Responses<WatchResponse>, CallError> {
        Ok(self.connection.stream(requests, Leader::Required).await?)
    }
}

#[cfg(test)]
mod tests {
    use allotment_etcd::host_and_port;

    use super::*;

    #[test]
    fn classifies_the_messages_of_etcd() {
        let classify = |code, message: &str| CallError::from(Status::new(code, message));
        let no_space = classify(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
        assert!(matches!(no_space, CallError::NoSpace));
        let busy = classify(Code::ResourceExhausted, "etcdserver: too many requests");
        assert!(matches!(busy, CallError::Rejected(_)));
        let compacted = classify(Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted");
        assert!(matches!(compacted, CallError::Compacted));
        assert!(matches!(classify(Code::NotFound, "etcdserver: requested lease not found"), CallError::LeaseExpired));
        assert!(matches!(classify(Code::Unknown, "auth: permission denied"), CallError::Denied));
    }

    #[test]
    fn accepts_only_plain_urls() {
        for (url, host, port) in [("https://etcd", "etcd", 2379), ("http://[::1]:1/", "::1", 1)] {
            assert_eq!(host_and_port(&Endpoint::parse(url).unwrap().uri), (host, port));
        }
        for url in ["", "etcd:2379", "unix://etcd", "https://user:pw@etcd", "http://etcd/v3", "http://etcd:99999"] {
            assert!(Endpoint::parse(url).is_none(), "{url}");
        }
    }
}
