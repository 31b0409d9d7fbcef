//! Forwards an HTTP request to a port of a Pod, without the client's credentials.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::header::{self, HeaderMap, HeaderName};
use http::request::Parts;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use super::{Backend, service_unavailable, tunnel};
use crate::body::RequestBody;
use crate::server::{Context, PodStream, RelayBody};
use crate::status::ApiError;

/// The timeout for sending a request and receiving the headers of its response. It leaves room for long polling.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Maximum Pods that one request tries to connect to.
const MAX_ATTEMPTS: usize = 3;
/// Maximum size of a response's headers, and of the buffer for its body.
const MAX_BUFFER_BYTES: usize = 64 << 10;

/// The headers that describe one connection (RFC 9110, section 7.6.1).
const HOP_BY_HOP: &[&str] = &["connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"];
/// The request headers that identify a user, or that the server sets. An entry that ends with `-` is a prefix.
const PRIVATE_REQUEST_HEADERS: &[&str] =
    &["authorization", "cookie", "expect", "host", "impersonate-", "proxy-", "x-remote-"];
/// The response headers that would affect the server's origin, which all tenants share.
const ORIGIN_HEADERS: &[&str] = &[
    "access-control-",
    "alt-svc",
    "audit-id",
    "clear-site-data",
    "nel",
    "proxy-",
    "refresh",
    "report-to",
    "service-worker-allowed",
    "set-cookie",
    "strict-transport-security",
    "www-authenticate",
];
/// Gives a page an origin of its own, so that its scripts cannot call the API as the user.
const SANDBOX: &str = "sandbox allow-downloads allow-forms allow-modals allow-popups allow-scripts";

/// The Pods that can serve a request.
pub(super) struct Destination {
    pub(super) backends: Vec<Backend>,
    pub(super) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

/// Builds the request for a Pod from that of the client. `path` is still percent-encoded.
pub(super) fn request(
    parts: &Parts,
    host: &str,
    path: &str,
    body: RequestBody,
) -> Result<Request<RequestBody>, ApiError> {
    let uri = parts.uri.query().map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    let mut request = Request::builder().method(&parts.method).uri(uri);
    if let Some(headers) = request.headers_mut() {
        *headers = without(&parts.headers, PRIVATE_REQUEST_HEADERS);
        tunnel::remove_tokens(headers);
        if let Some(protocol) = tunnel::requested_protocol(parts) {
            tunnel::set_protocol(headers, protocol.clone());
        }
    }
    request.header(header::HOST, host).body(body).map_err(|error| ApiError::bad_request(error.to_string()))
}

impl Destination {
    /// Sends a request over a new connection, which is closed when `ended` is cancelled.
    pub(super) async fn send(
        &self,
        cx: &Context,
        request: Request<RequestBody>,
        ended: &CancellationToken,
    ) -> Result<Response<RelayBody>, ApiError> {
        let stream = TokioIo::new(self.connect(cx).await?);
        let mut builder = hyper::client::conn::http1::Builder::new();
        let (mut sender, driver) = builder.max_buf_size(MAX_BUFFER_BYTES).handshake(stream).await.map_err(failed)?;
        // The response or its body reports the connection's errors.
        cx.server.tasks().spawn(ended.clone().run_until_cancelled_owned(driver.with_upgrades()));
        let request = request.map(|body| body.map_err(incomplete_body));
        let mut response = sender.send_request(request).await.map_err(failed)?;
        let mut headers = without(response.headers(), ORIGIN_HEADERS);
        headers.append(header::CONTENT_SECURITY_POLICY, header::HeaderValue::from_static(SANDBOX));
        if response.status() == StatusCode::SWITCHING_PROTOCOLS
            && let Some(protocol) = response.headers().get(header::UPGRADE)
        {
            tunnel::set_protocol(&mut headers, protocol.clone());
        }
        *response.headers_mut() = headers;
        Ok(response.map(RelayBody::new))
    }

    async fn connect(&self, cx: &Context) -> Result<PodStream, ApiError> {
        let mut result = Err(service_unavailable("no endpoints available"));
        for backend in self.backends.iter().take(MAX_ATTEMPTS) {
            result = backend.connect(cx).await;
            if result.is_ok() {
                break;
            }
        }
        let stream = result.map_err(|error| unreachable(&error.message))?;
        let Some((config, name)) = self.tls.clone() else { return Ok(stream) };
        let stream = TlsConnector::from(config).connect(name, stream).await;
        Ok(Box::new(stream.map_err(|error| unreachable(&format!("tls: {error}")))?))
    }
}

/// Builds the error for a redirect that leaves the proxy. Kubernetes clients would send their token to its target.
pub(super) fn forbidden_redirect() -> ApiError {
    ApiError::new(502, "", "the backend attempted to redirect this request, which is not permitted")
}

fn incomplete_body((): ()) -> io::Error {
    io::Error::other("the request body ended unexpectedly")
}

fn failed(error: hyper::Error) -> ApiError {
    unreachable(&std::error::Error::source(&error).map_or_else(|| error.to_string(), ToString::to_string))
}

fn unreachable(cause: &str) -> ApiError {
    service_unavailable(format!("error trying to reach service: {cause}"))
}

/// Copies the end-to-end headers, except those in `removed`.
fn without(headers: &HeaderMap, removed: &[&str]) -> HeaderMap {
    let is_removed = |name: &HeaderName| {
        let name = name.as_str();
        HOP_BY_HOP.contains(&name)
            || removed.iter().any(|entry| if entry.ends_with('-') { name.starts_with(entry) } else { name == *entry })
    };
    let kept = headers.iter().filter(|(name, _)| !is_removed(name));
    let mut kept: HeaderMap = kept.map(|(name, value)| (name.clone(), value.clone())).collect();
    for name in tunnel::list(headers, &header::CONNECTION) {
        kept.remove(name);
    }
    // A length that contradicts the framing could make the next hop read a second message.
    if headers.contains_key(header::TRANSFER_ENCODING) {
        kept.remove(header::CONTENT_LENGTH);
    }
    kept
}
