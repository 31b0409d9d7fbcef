//! The HTTP handler for admission reviews, health probes and metrics.
//!
//! A caller without the token of a webhook is rejected before its body is read, so it uses no memory or slot of a
//! review. Its connection is the first that the listener evicts. Users can see the token of the validating webhook, so
//! the same holds until its review is announced, except that the start of the body is read.
//!
//! The connection and stream limits cover the memory of small bodies, [`MAX_BUFFERED_BYTES`] covers the rest of large
//! bodies, and [`MAX_CONCURRENCY`] covers processing.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::listener::{ConnectionState, Limits, RequestHandler};
use allotment_landscape::ExternalLandscape;
use allotment_landscape::webhook::{
    ANNOUNCE_PATH, Announcements, Authenticator, HEAD_BYTES, MUTATE_PATH, Route, Stage, VALIDATE_PATH, Webhook,
};
use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use http::{Method, Request, Response, StatusCode};
use http_body::Body;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kube::Client;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::error;

use crate::metrics::Metrics;
use crate::scrapes::ScrapeAuthorizer;

/// The paths of the webhooks, without their tokens.
const PATHS: [&str; 3] = [MUTATE_PATH, VALIDATE_PATH, ANNOUNCE_PATH];
/// The largest review: the new and old object at the API server's size limit, plus the envelope.
const MAX_BODY_BYTES: usize = 8 * 1024 * 1024;
/// The part of each body that needs no permit. Most reviews are smaller, so they never wait for large ones.
const SMALL_BODY_BYTES: usize = HEAD_BYTES;
/// The total bytes that all bodies can buffer beyond [`SMALL_BODY_BYTES`].
const MAX_BUFFERED_BYTES: usize = 128 * 1024 * 1024;
/// Processing a review takes several times the memory of its body.
const MAX_CONCURRENCY: usize = 4;
/// The timeout for a handshake, request headers or a body. The API server gives up after the same time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the listener limits. An API server opens few connections and multiplexes requests over them.
pub(super) fn limits() -> Limits {
    Limits {
        connections: 128,
        streams: 16,
        handshake: REQUEST_TIMEOUT,
        first_request: REQUEST_TIMEOUT,
        body: REQUEST_TIMEOUT,
        stalled: REQUEST_TIMEOUT,
        unread: REQUEST_TIMEOUT,
        ..Limits::default()
    }
}

/// The dependencies of the probes and `/metrics`.
#[derive(Clone)]
pub(crate) struct Endpoints {
    metrics: Metrics,
    scrapes: Arc<ScrapeAuthorizer>,
    /// Cancelled when the process starts shutting down, which makes the readiness probe fail.
    shutdown: CancellationToken,
}

impl Endpoints {
    pub(crate) fn new(client: Client, metrics: Metrics, shutdown: CancellationToken) -> Self {
        Endpoints { metrics, scrapes: Arc::new(ScrapeAuthorizer::new(client)), shutdown }
    }

    async fn get(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (request, _) = request.into_parts();
        match request.uri.path() {
            "/readyz" if self.shutdown.is_cancelled() => plain(StatusCode::SERVICE_UNAVAILABLE, "shutting down"),
            // A restart reads the kubeconfig again.
            "/livez" | "/readyz" | "/healthz" if self.metrics.is_locked_out() => {
                plain(StatusCode::SERVICE_UNAVAILABLE, "the API server rejects this replica's credential")
            }
            // Load balancers use this probe to find the one replica that serves clusters.
            "/readyz/clusters" if !self.metrics.serving() => {
                plain(StatusCode::SERVICE_UNAVAILABLE, "this replica is not serving clusters")
            }
            "/livez" | "/readyz" | "/healthz" | "/readyz/clusters" => response(StatusCode::OK, "text/plain", "ok"),
            "/metrics" => {
                if let Err(denial) = self.scrapes.authorize(&request.headers).await {
                    return denial.into_response();
                }
                response(StatusCode::OK, "text/plain; version=0.0.4", self.metrics.render().await)
            }
            _ => not_found(),
        }
    }
}

/// The request handler of the webhook listener.
#[derive(Clone)]
pub(super) struct Reviews {
    webhook: Webhook,
    signer: Webhook,
    authenticator: Arc<Authenticator>,
    endpoints: Endpoints,
    budget: Arc<Semaphore>,
    concurrency: Arc<Semaphore>,
}

impl Reviews {
    pub(super) fn new(external: &ExternalLandscape, endpoints: Endpoints) -> Self {
        let budget = Arc::new(Semaphore::new(MAX_BUFFERED_BYTES));
        let concurrency = Arc::new(Semaphore::new(MAX_CONCURRENCY));
        let webhook = external.webhook();
        let signer = external.signing_webhook();
        let authenticator = external.authenticator();
        Reviews { webhook, signer, authenticator, endpoints, budget, concurrency }
    }

    async fn review(&self, route: Route, request: Request<Incoming>) -> Response<ResponseBody> {
        let connection = request.extensions().get::<Arc<ConnectionState>>().cloned();
        let protect = || connection.iter().for_each(|connection| connection.mark_authenticated());
        let announcements = self.authenticator.announcements();
        let required = (route == Route::ValidateAnnounced).then_some(announcements);
        // A secret token protects the connection from eviction at once. Without a token, that takes a valid review.
        let has_token = !PATHS.contains(&request.uri().path());
        if has_token && required.is_none() {
            protect();
        }
        let read = read_body(request.into_body(), &self.budget, required);
        let (body, _memory) = match tokio::time::timeout(REQUEST_TIMEOUT, read).await {
            Ok(Ok(read)) => read,
            Ok(Err(error)) => return plain(error.status(), error.to_string()),
            Err(_) => return plain(StatusCode::REQUEST_TIMEOUT, "timed out reading the request body"),
        };
        if has_token {
            protect();
        }
        let (webhook, stage) = match route {
            Route::Rules(stage) => (&self.webhook, stage),
            Route::Sign => (&self.signer, Stage::Mutate),
            Route::ValidateAnnounced => (&self.webhook, Stage::Validate),
            Route::Announce => {
                return match announcements.announce(&body) {
                    Some(allowed) => response(StatusCode::OK, "application/json", allowed),
                    None => plain(StatusCode::BAD_REQUEST, "not an AdmissionReview: request.uid is missing"),
                };
            }
        };
        let Ok(_slot) = self.concurrency.acquire().await else {
            return plain(StatusCode::SERVICE_UNAVAILABLE, "stopping");
        };
        let result = match catch_panic(&self.endpoints.metrics, webhook.handle(stage, &body)).await {
            Ok(result) => result,
            Err(status) => return plain(status, "the review could not be handled"),
        };
        self.endpoints.metrics.reviewed(result.is_ok());
        match result {
            Ok(result) => {
                protect();
                response(StatusCode::OK, "application/json", result)
            }
            Err(error) => plain(StatusCode::BAD_REQUEST, error.to_string()),
        }
    }
}

impl RequestHandler for Reviews {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let path = request.uri().path();
        if request.method() == Method::GET {
            return self.endpoints.get(request).await;
        }
        if request.method() != Method::POST || !PATHS.iter().any(|base| path.starts_with(base)) {
            return not_found();
        }
        match self.authenticator.authenticate(path) {
            Some(route) => self.review(route, request).await,
            None => plain(StatusCode::FORBIDDEN, "the path lacks the current token of the webhook configuration"),
        }
    }
}

/// An error reading a request body.
#[derive(Debug, thiserror::Error)]
enum BodyError {
    #[error("the review exceeds {MAX_BODY_BYTES} bytes")]
    TooLarge,
    #[error("the API server has not announced this review; no changes were saved, retry the request")]
    Unannounced,
    #[error("cannot read the request body: {0}")]
    Read(Box<dyn std::error::Error + Send + Sync>),
}

impl BodyError {
    fn status(&self) -> StatusCode {
        match self {
            BodyError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            BodyError::Unannounced => StatusCode::FORBIDDEN,
            BodyError::Read(_) => StatusCode::BAD_REQUEST,
        }
    }
}

/// Turns a panic in `handler` into the status 500, so that other reviews on the connection are unaffected.
async fn catch_panic<T>(metrics: &Metrics, handler: impl Future<Output = T>) -> Result<T, StatusCode> {
    AssertUnwindSafe(handler).catch_unwind().await.map_err(|_| {
        metrics.panicked();
        error!("an admission review panicked, responding with 500");
        StatusCode::INTERNAL_SERVER_ERROR
    })
}

/// Reads a body, acquiring permits for the bytes beyond [`SMALL_BODY_BYTES`] as they arrive. A declared length reserves
/// nothing. With `announcements`, the body must be announced, and so must its start before it gets any permit.
async fn read_body<B>(
    body: B,
    budget: &Arc<Semaphore>,
    announcements: Option<&Announcements>,
) -> Result<(Bytes, Option<OwnedSemaphorePermit>), BodyError>
where
    B: Body<Data = Bytes> + Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    if body.size_hint().lower() > MAX_BODY_BYTES as u64 {
        return Err(BodyError::TooLarge);
    }
    let mut body = std::pin::pin!(body);
    let mut buffer = BytesMut::new();
    let mut permit = None::<OwnedSemaphorePermit>;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|error| BodyError::Read(error.into()))?.into_data() else { continue };
        let before = buffer.len();
        let after = before + data.len();
        if after > MAX_BODY_BYTES {
            return Err(BodyError::TooLarge);
        }
        let more = u32::try_from(after.saturating_sub(SMALL_BODY_BYTES) - before.saturating_sub(SMALL_BODY_BYTES));
        let more = more.map_err(|_| BodyError::TooLarge)?;
        if more > 0 {
            if permit.is_none() {
                confirm(announcements, &[&buffer[..], &data[..SMALL_BODY_BYTES - before]].concat()).await?;
            }
            let more = budget.clone().acquire_many_owned(more).await.map_err(|error| BodyError::Read(error.into()))?;
            match &mut permit {
                Some(permit) => permit.merge(more),
                None => permit = Some(more),
            }
        }
        buffer.extend_from_slice(&data);
    }
    confirm(announcements, &buffer).await?;
    Ok((buffer.freeze(), permit))
}

async fn confirm(announcements: Option<&Announcements>, body: &[u8]) -> Result<(), BodyError> {
    match announcements {
        Some(announcements) if !announcements.confirm(body).await => Err(BodyError::Unannounced),
        _ => Ok(()),
    }
}

fn not_found() -> Response<ResponseBody> {
    plain(StatusCode::NOT_FOUND, "404 page not found")
}

fn plain(status: StatusCode, text: impl Into<String>) -> Response<ResponseBody> {
    response(status, "text/plain", text.into() + "\n")
}

fn response(status: StatusCode, media: &'static str, body: impl Into<Bytes>) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::full(body));
    *response.status_mut() = status;
    response.headers_mut().insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(media));
    response
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use http_body::Frame;
    use http_body_util::StreamBody;

    use super::*;

    /// Returns a body of this size. If `open` is set, the body never ends.
    fn body(bytes: usize, open: bool) -> impl Body<Data = Bytes, Error = std::io::Error> + Send {
        let parts = vec![Ok(Frame::data(Bytes::from(vec![b' '; bytes])))];
        let rest =
            if open { futures::stream::pending().left_stream() } else { futures::stream::empty().right_stream() };
        StreamBody::new(futures::stream::iter(parts).chain(rest))
    }

    #[tokio::test(start_paused = true)]
    async fn large_bodies_share_a_budget_that_small_ones_bypass() {
        let budget = Arc::new(Semaphore::new(100 * 1024));
        let slow = tokio::spawn({
            let budget = budget.clone();
            async move { read_body(body(SMALL_BODY_BYTES + 90 * 1024, true), &budget, None).await.map(drop) }
        });
        while budget.available_permits() > 10 * 1024 {
            tokio::task::yield_now().await;
        }
        let hour = Duration::from_secs(3600);
        assert!(
            tokio::time::timeout(hour, read_body(body(SMALL_BODY_BYTES + 20 * 1024, false), &budget, None))
                .await
                .is_err(),
            "the budget is used up"
        );
        let (small, permit) = read_body(body(SMALL_BODY_BYTES, false), &budget, None).await.expect("the body is read");
        assert!(small.len() == SMALL_BODY_BYTES && permit.is_none());
        slow.abort();
        let _ = slow.await;
        let (read, permit) = read_body(body(SMALL_BODY_BYTES + 20 * 1024, false), &budget, None)
            .await
            .expect("the budget is available again");
        assert!(read.len() == SMALL_BODY_BYTES + 20 * 1024 && budget.available_permits() == 80 * 1024);
        drop(permit);
        assert_eq!(budget.available_permits(), 100 * 1024);
    }

    #[tokio::test]
    async fn panic_returns_500_and_is_counted() {
        let metrics = Metrics::default();
        assert_eq!(catch_panic(&metrics, async { 1 }).await.ok(), Some(1));
        let panicked =
            catch_panic::<u8>(&metrics, async { panic!("injected failure") }).await.expect_err("an error response");
        assert_eq!(panicked, StatusCode::INTERNAL_SERVER_ERROR);
        assert!(metrics.render().await.contains("allot_review_panics_total 1"));
    }

    #[tokio::test]
    async fn rejects_oversized_body_and_releases_permits() {
        let budget = Arc::new(Semaphore::new(MAX_BUFFERED_BYTES));
        let check = |error: Result<(Bytes, Option<OwnedSemaphorePermit>), BodyError>| {
            assert!(matches!(error, Err(BodyError::TooLarge)));
            assert_eq!(budget.available_permits(), MAX_BUFFERED_BYTES);
        };
        check(read_body(body(MAX_BODY_BYTES + 1, false), &budget, None).await);
        check(read_body(http_body_util::Full::new(Bytes::from(vec![0; MAX_BODY_BYTES + 1])), &budget, None).await);
        assert!(read_body(body(MAX_BODY_BYTES, false), &budget, None).await.is_ok());
    }
}
