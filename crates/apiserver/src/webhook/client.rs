//! Sends one review to a webhook over HTTP/1.1 and TLS.

use std::time::Duration;

use allotment_machinery::json::{self, Value};
use bytes::Bytes;
use http::{Request, Response, Uri, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::address::{self, BlockedAddress, PrivateAddresses};
use super::limits::{CONNECTION_LIFETIME, CallLimits, Connection};
use super::target::{Peer, Target, host};
use crate::registry::Kind;
use crate::server::{ByteStream, Context};
use crate::shares::json_cost;
use crate::status::ApiError;

/// Maximum size of a response. It fits a patch that replaces the largest object, in base64.
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// Maximum addresses that one call tries, so that a call cannot scan a network.
const MAX_ADDRESSES: usize = 8;
/// Time to connect to one address while others remain to be tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The reason why a call returned no review.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The webhook has no address that calls may reach.
    #[error("Post {url:?}: {cause}")]
    Blocked { url: String, cause: BlockedAddress },
    /// The webhook is unreachable or too slow, or its response is not JSON.
    #[error("Post {url:?}: {cause}")]
    Failed { url: String, cause: String },
    /// The tenant has too many calls, the response exceeds the caller's share, or the server is stopping. The request
    /// must fail whatever the webhook's `failurePolicy` is.
    #[error("{0}")]
    Aborted(ApiError),
}

/// Posts a review of objects of `kind` to a webhook and returns the parsed response. `timeout` is at most 30 seconds.
///
/// A review contains copies of the objects, so `review` runs only once the call may start.
pub(crate) async fn call(
    cx: &Context,
    kind: &Kind,
    target: &Target,
    review: impl FnOnce() -> Vec<u8>,
    timeout: Duration,
) -> Result<Value, CallError> {
    let limits = cx.tenant.webhook_calls().limits(cx, kind);
    prepare_to_wait(cx, &limits).map_err(CallError::Aborted)?;
    // The wait has its own timeout, so that a flood of requests cannot make a webhook fail open.
    let permit = tokio::time::timeout(timeout, limits.calls.acquire()).await;
    let _permit = permit.map_err(|_| CallError::Aborted(overloaded()))?;
    let call = Call { cx, limits: &limits, target, url: format!("{}?timeout={}s", target.url, timeout.as_secs()) };
    let body = Bytes::from(review());
    // A shutdown closes the connection, which must not count as a failure of the webhook.
    tokio::select! {
        biased;
        () = cx.server.stopping().cancelled() => {
            Err(CallError::Aborted(ApiError::unavailable("the server is stopping")))
        }
        response = tokio::time::timeout(timeout, call.exchange(body)) => {
            response.unwrap_or_else(|_| Err(call.failed("context deadline exceeded")))
        }
    }
}

/// Releases what other requests need: the request's seat, and its place among the expensive requests.
pub(super) fn prepare_to_wait(cx: &Context, limits: &CallLimits) -> Result<(), ApiError> {
    // A watch keeps that place, because it would hold the permit until its end.
    if cx.slot.has_seat() || (cx.meter.has_ticket() && cx.info.verb != "watch") {
        if !cx.slot.take_permit(limits) {
            return Err(overloaded());
        }
        cx.meter.release_ticket();
    }
    Ok(())
}

fn overloaded() -> ApiError {
    ApiError::too_many_requests("too many requests in this cluster are waiting for webhooks; retry later")
}

struct Call<'a> {
    cx: &'a Context,
    limits: &'a CallLimits,
    target: &'a Target,
    url: String,
}

impl Call<'_> {
    fn failed(&self, cause: impl ToString) -> CallError {
        CallError::Failed { url: self.url.clone(), cause: cause.to_string() }
    }

    async fn exchange(&self, body: Bytes) -> Result<Value, CallError> {
        let uri: Uri = self.url.parse().map_err(|error: http::uri::InvalidUri| self.failed(error))?;
        let addresses = self.permitted_addresses(&uri).await?;
        // The webhook may have closed an idle connection, so a failure there is retried on a new one.
        if let Some(mut idle) = self.cx.tenant.webhook_calls().take_idle(&self.target.identity, &addresses)
            && let Ok(response) = self.send(&mut idle, &uri, body.clone()).await
        {
            return self.read(idle, response).await;
        }
        let mut connection = self.connect(&uri, &addresses).await?;
        let response = self.send(&mut connection, &uri, body).await?;
        self.read(connection, response).await
    }

    /// Resolves the target. Only the returned addresses are dialed, so a name cannot change after the check.
    async fn permitted_addresses(&self, uri: &Uri) -> Result<Vec<Peer>, CallError> {
        let mut addresses = self.target.resolve(self.cx, self.limits, uri).await.map_err(|cause| self.failed(cause))?;
        addresses.truncate(MAX_ADDRESSES);
        let allowed = self.cx.server.webhook_allowed_addresses();
        let mut blocked = None;
        let private = PrivateAddresses::of(&self.cx.tenant.tenant);
        addresses.retain(|candidate| {
            let Peer::Address(candidate) = candidate else { return true };
            let verdict = address::check(candidate.ip(), allowed, private, address::is_local);
            blocked = blocked.or(verdict.err());
            verdict.is_ok()
        });
        match blocked {
            Some(cause) if addresses.is_empty() => Err(CallError::Blocked { url: self.url.clone(), cause }),
            _ => Ok(addresses),
        }
    }

    async fn dial(&self, addresses: &[Peer]) -> Result<(Peer, Box<dyn ByteStream>), CallError> {
        let Some((last, others)) = addresses.split_last() else { return Err(self.failed("the host has no address")) };
        for address in others {
            if let Ok(Ok(stream)) = tokio::time::timeout(CONNECT_TIMEOUT, self.open(address)).await {
                return Ok((address.clone(), stream));
            }
        }
        Ok((last.clone(), self.open(last).await?))
    }

    async fn open(&self, peer: &Peer) -> Result<Box<dyn ByteStream>, CallError> {
        let address = match peer {
            Peer::Pod(pod) => return pod.connect(self.cx).await.map_err(|error| self.failed(error.message)),
            Peer::Address(address) => *address,
        };
        let stream = TcpStream::connect(address).await;
        let stream =
            stream.map_err(|error| self.failed(format!("dial tcp {address}: connect: {error}").to_lowercase()))?;
        stream.set_nodelay(true).map_err(|error| self.failed(error))?;
        Ok(Box::new(stream))
    }

    async fn connect(&self, uri: &Uri, addresses: &[Peer]) -> Result<Connection, CallError> {
        let connector = TlsConnector::from(self.target.tls().map_err(|cause| self.failed(cause))?);
        let name = ServerName::try_from(host(uri).to_owned()).map_err(|error| self.failed(error))?;
        let (address, stream) = self.dial(addresses).await?;
        let stream = connector.connect(name, stream).await.map_err(|error| self.failed(format!("tls: {error}")))?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = handshake.map_err(|error| self.failed(error))?;
        let stopped = self.cx.server.stopping().clone().cancelled_owned();
        self.cx.server.tasks().spawn(async move {
            tokio::select! {
                biased;
                () = stopped => {}
                // The call that uses the connection reports its errors.
                _ = tokio::time::timeout(CONNECTION_LIFETIME, driver) => {}
            }
        });
        Ok(Connection { identity: self.target.identity, address, opened: Instant::now(), sender })
    }

    async fn send(&self, connection: &mut Connection, uri: &Uri, body: Bytes) -> Result<Response<Incoming>, CallError> {
        let request = Request::post(format!("{}?{}", clean_path(uri.path()), uri.query().unwrap_or_default()))
            .header(header::HOST, uri.authority().map_or("", |authority| authority.as_str()))
            .header(header::USER_AGENT, "kube-apiserver-admission")
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ACCEPT, "application/json, */*")
            .body(Full::new(body));
        let request = request.map_err(|error| self.failed(error))?;
        connection.sender.ready().await.map_err(|error| self.failed(error))?;
        connection.sender.send_request(request).await.map_err(|error| self.failed(error))
    }

    /// Reads a response. Errors never quote its body, because the peer may be a service other than a webhook.
    async fn read(&self, connection: Connection, response: Response<Incoming>) -> Result<Value, CallError> {
        if !response.status().is_success() {
            return Err(self.failed(format!("the webhook responded with {}", response.status())));
        }
        let charge = |cost| self.cx.share.grow(cost).map_err(CallError::Aborted);
        let mut frames = response.into_body();
        let mut body = Vec::new();
        while let Some(frame) = frames.frame().await {
            let data = frame.map_err(|error| self.failed(error))?.into_data().unwrap_or_default();
            if body.len() + data.len() > MAX_RESPONSE_BYTES {
                return Err(self.failed(format!("the response is larger than {MAX_RESPONSE_BYTES} bytes")));
            }
            charge(data.len() as u64)?;
            body.extend_from_slice(&data);
        }
        self.cx.tenant.webhook_calls().keep_idle(connection);
        charge(json_cost(&body))?;
        json::parse(&body).map_err(|_| self.failed("the response is not JSON"))
    }
}

/// Removes empty, `.` and `..` segments, as kube-apiserver does. envtest configures paths that start with `//`, which
/// Go's servers redirect.
fn clean_path(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').filter(|segment| !matches!(*segment, "" | ".")) {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    format!("/{}", segments.join("/"))
}
