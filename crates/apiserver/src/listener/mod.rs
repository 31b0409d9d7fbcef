//! Serves HTTP/1.1 and HTTP/2 on a socket, over TLS or, for tests and behind proxies, in plain text.
//!
//! The listener limits connections, streams and header sizes. It times out handshakes, request headers, idle
//! connections and unread responses. At the connection limit, it evicts connections without work (see `slots`).
//!
//! The body of a response with the status 101 has no content, and reading it serves the upgraded connection. That
//! connection keeps its slot, and the listener's timeouts no longer apply to it.

mod batched_writes;
mod connection;
mod limits;
mod slots;
mod write_timeout;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, StatusCode, Version, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use allotment_store::Tenant;

use crate::auth::PeerCertificates;
use crate::body::ResponseBody;
use crate::service::{ApiService, ConnectionTenant};
use crate::tls::{Peer, tenant_of_server_name};
use crate::when_woken::WhenWoken;

pub(crate) use batched_writes::BatchedWrites;
pub use connection::ConnectionState;
pub use limits::Limits;

use connection::{EvictionRank, TimeoutCheck, TrackedBody};
use slots::{Slot, Slots};
use write_timeout::WriteTimeout;

/// Maximum streams that a client may reset before the server accepts them (CVE-2023-44487).
const MAX_PENDING_RESETS: usize = 32;
/// Maximum streams that the server resets for protocol errors before it closes the connection.
const MAX_LOCAL_RESETS: usize = 256;
/// Maximum size of a request's header section.
const MAX_HEADER_BYTES: u32 = 128 * 1024;
const MAX_HEADERS: usize = 128;
/// The interval between HTTP/2 keep-alive pings.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for gracefully closing an idle connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum bytes buffered for a response that the client is not reading: two body chunks.
const MAX_SEND_BUFFER: usize = 128 * 1024;
/// How long requests in flight may take to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A handler for a listener's requests.
///
/// Each request has an `Arc` of its [`ConnectionState`] in its extensions. Until it is marked as authenticated, the
/// connection has a shorter timeout and is evicted first.
pub trait RequestHandler: Clone + Send + Sync + 'static {
    /// Handles one request.
    fn answer(&self, request: Request<Incoming>) -> impl Future<Output = Response<ResponseBody>> + Send;

    /// Runs during a handshake whose server name selects `tenant`, before the certificate is chosen.
    fn before_handshake(&self, _tenant: Tenant) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Runs once, before the listener accepts connections.
    fn listening(&self, _limits: &Limits) {}
}

impl RequestHandler for ApiService {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let Ok(response) = ApiService::handle(self, request).await;
        response
    }

    async fn before_handshake(&self, tenant: Tenant) {
        // After a failure, the handshake uses the last known certificate and the request reports the error.
        let _ = self.server().refresh_tenant(&tenant).await;
    }

    fn listening(&self, limits: &Limits) {
        self.server().set_connection_limit(limits.connections);
    }
}

/// Serves `service` on a listener until `stop` is cancelled, then drains the requests in flight.
///
/// # Errors
/// Only errors of the listener itself. A connection error closes just that connection.
pub async fn serve(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    service: impl RequestHandler,
    limits: Limits,
    stop: CancellationToken,
) -> io::Result<()> {
    service.listening(&limits);
    Server { tls, service: Arc::new(service), limits, stop, tasks: TaskTracker::new() }.run(listener).await;
    Ok(())
}

/// A [`RequestHandler`] without its type. The HTTP stack is then compiled once, in this crate, and not by each caller.
trait DynHandler: Send + Sync {
    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'_, Response<ResponseBody>>;

    fn before_handshake(&self, tenant: Tenant) -> BoxFuture<'_, ()>;
}

impl<A: RequestHandler> DynHandler for A {
    fn answer(&self, request: Request<Incoming>) -> BoxFuture<'_, Response<ResponseBody>> {
        Box::pin(RequestHandler::answer(self, request))
    }

    fn before_handshake(&self, tenant: Tenant) -> BoxFuture<'_, ()> {
        Box::pin(RequestHandler::before_handshake(self, tenant))
    }
}

/// Accepts the next connection. Returns `None` when the server stops.
async fn accept(listener: &TcpListener, stop: &CancellationToken) -> Option<(TcpStream, SocketAddr)> {
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.cancelled() => return None,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok(accepted) => return Some(accepted),
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
            }
        }
    }
}

/// An executor that runs hyper's background tasks in the listener's task set.
#[derive(Clone)]
struct Tasks(TaskTracker);

impl<F> Executor<F> for Tasks
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, future: F) {
        self.0.spawn(future);
    }
}

/// The state shared by all connections.
#[derive(Clone)]
struct Server {
    tls: Option<Arc<ServerConfig>>,
    service: Arc<dyn DynHandler>,
    limits: Limits,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Server {
    /// Accepts connections until the server stops. An `async fn` would be compiled by the crate that awaits it.
    fn run(self, listener: TcpListener) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let slots = Slots::new(&self.limits);
            while let Some((stream, from)) = accept(&listener, &self.stop).await {
                let slot = tokio::select! {
                    biased;
                    () = self.stop.cancelled() => break,
                    slot = slots.acquire(&self.limits) => slot,
                };
                let shared = self.clone();
                self.tasks.spawn(async move { shared.serve_connection(stream, from, slot).await });
            }
            self.tasks.close();
            if tokio::time::timeout(DRAIN_TIMEOUT, self.tasks.wait()).await.is_err() {
                tracing::warn!("requests were still running when the server stopped");
            }
        })
    }

    async fn serve_connection(&self, stream: TcpStream, from: SocketAddr, slot: Slot) {
        slot.state.peer.get_or_init(|| from.ip().to_canonical());
        // Disable Nagle's algorithm, so small responses are not delayed.
        let _ = stream.set_nodelay(true);
        let stream = WriteTimeout::new(stream, self.limits.stalled, Arc::clone(&slot.state.upgraded));
        let Some(tls) = &self.tls else { return self.http(stream, Peer::default(), &slot.state).await };
        let handshake = tokio::time::timeout(self.limits.handshake, Box::pin(self.handshake(stream, tls.clone())));
        let result = tokio::select! {
            biased;
            () = self.stop.cancelled() => return,
            () = slot.state.evicted.cancelled() => return,
            result = handshake => result,
        };
        match result {
            Ok(Ok(stream)) => {
                let peer = Peer::from_connection(stream.get_ref().1);
                self.http(BatchedWrites::new(stream), peer, &slot.state).await;
            }
            Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
            Err(_) => tracing::debug!(%from, "TLS handshake timed out"),
        }
    }

    async fn handshake<S>(&self, stream: S, config: Arc<ServerConfig>) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let started = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let tenant = started.client_hello().server_name().and_then(tenant_of_server_name);
        if let Some(id) = tenant {
            self.service.before_handshake(Tenant::logical(&id)).await;
        }
        started.into_stream(config).await
    }

    async fn http<S>(&self, stream: S, peer: Peer, state: &Arc<ConnectionState>)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let handler = ConnectionService {
            service: self.service.clone(),
            tasks: self.tasks.clone(),
            stop: self.stop.child_token(),
            tenant: peer.tenant.as_deref().map(|id| ConnectionTenant(Tenant::logical(id))),
            certificates: peer.certificates,
            state: Arc::clone(state),
            streams: Arc::new(Semaphore::new(self.limits.streams as usize)),
        };
        let handler = Arc::new(handler);
        let handler = service_fn(move |request| Arc::clone(&handler).handle(request));
        let builder = self.builder();
        let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), handler);
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            biased;
            ended = connection.as_mut() => ended,
            // With a child token, connections do not contend on one lock.
            () = WhenWoken::new(self.stop.child_token().cancelled_owned()) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
            mode = WhenWoken::new(wait_for_timeout(state)) => {
                tracing::debug!(?mode, "closing a timed-out or evicted connection");
                if mode == CloseMode::Abrupt {
                    return;
                }
                connection.as_mut().graceful_shutdown();
                // A new connection waits for the slot, so an evicted client gets no time to acknowledge.
                let timeout = if state.evicted.is_cancelled() { Duration::ZERO } else { CLOSE_TIMEOUT };
                match tokio::time::timeout(timeout, connection).await {
                    Ok(ended) => ended,
                    Err(_) => return,
                }
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection ended with an error");
        }
    }

    fn builder(&self) -> auto::Builder<Tasks> {
        let mut builder = auto::Builder::new(Tasks(self.tasks.clone()));
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(self.limits.idle)
            .max_headers(MAX_HEADERS)
            .max_buf_size(MAX_HEADER_BYTES as usize);
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(self.limits.streams)
            .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
            .max_local_error_reset_streams(MAX_LOCAL_RESETS)
            .max_header_list_size(MAX_HEADER_BYTES)
            .max_send_buf_size(MAX_SEND_BUFFER)
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT);
        builder
    }
}

/// The way to close a timed-out or evicted connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CloseMode {
    /// Notify the client, which may reconnect immediately.
    Graceful,
    /// Drop the connection, because the client is not reading or not authenticated.
    Abrupt,
}

/// Waits until the connection times out or is evicted.
async fn wait_for_timeout(state: &ConnectionState) -> CloseMode {
    loop {
        let until = match state.check_timeouts() {
            TimeoutCheck::Until(until) => until,
            TimeoutCheck::Idle => return CloseMode::Graceful,
            TimeoutCheck::Unread => return CloseMode::Abrupt,
        };
        tokio::select! {
            biased;
            () = state.evicted.cancelled() => {
                let authenticated = matches!(state.eviction_rank(), Some(EvictionRank::Idle(_)));
                return if authenticated { CloseMode::Graceful } else { CloseMode::Abrupt };
            }
            () = tokio::time::sleep_until(until) => {}
        }
    }
}

/// The HTTP service of one connection.
struct ConnectionService {
    service: Arc<dyn DynHandler>,
    tasks: TaskTracker,
    stop: CancellationToken,
    tenant: Option<ConnectionTenant>,
    certificates: Option<PeerCertificates>,
    state: Arc<ConnectionState>,
    /// Limits concurrent requests. A request keeps its permit while it runs, even if the client resets the stream.
    streams: Arc<Semaphore>,
}

impl ConnectionService {
    async fn handle(self: Arc<Self>, mut request: Request<Incoming>) -> Result<Response<TrackedBody>, Infallible> {
        let guard = self.state.begin();
        if has_oversized_headers(&request) {
            return Ok(headers_too_large().map(|body| TrackedBody::new(body, guard)));
        }

        let extensions = request.extensions_mut();
        if let Ok(stream) = Arc::clone(&self.streams).acquire_owned().await {
            extensions.insert(StreamPermit { _permit: Arc::new(stream) });
        }
        extensions.insert(Arc::clone(&self.state));
        if let Some(certificates) = self.certificates.clone() {
            extensions.insert(certificates);
        }
        if let Some(tenant) = self.tenant.clone() {
            extensions.insert(tenant);
        }
        let mut response = self.service.answer(request).await;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            self.state.upgraded.store(true, Ordering::Relaxed);
            let tunnel = TrackedBody::new(std::mem::take(response.body_mut()), self.state.begin());
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(tunnel.collect()));
        }
        Ok(response.map(|body| TrackedBody::new(body, guard)))
    }
}

/// With HTTP/1.1, hyper checks its limit only between reads, and one read can double the size of its buffer.
fn has_oversized_headers(request: &Request<Incoming>) -> bool {
    let sizes = request.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
    request.version() < Version::HTTP_2 && sizes.sum::<usize>() > MAX_HEADER_BYTES as usize
}

fn headers_too_large() -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::empty());
    *response.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// A request's stream permit, released when all of its work has finished.
#[derive(Clone)]
struct StreamPermit {
    _permit: Arc<OwnedSemaphorePermit>,
}
