//! Timeouts and a circuit breaker for clients of remote clusters.
//!
//! # Guarantees
//! - A request, including its response body, completes within [`REQUEST_TIMEOUT`]. For a watch this covers only the
//!   headers, so the caller must bound the stream.
//! - After a timeout, and while the breaker is tripped, requests fail immediately. A dead cluster with many objects
//!   therefore costs little time.
//! - A watch that times out does not trip the breaker, because a server can delay the headers until the first event.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_framework::client::is_watch;
use allotment_machinery::sync::IgnorePoison;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;
use kube::{Client, Error};
use tokio::time::{Instant, timeout};
use tower::BoxError;

/// Timeout for one request. Listing a few thousand objects takes about a second.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long requests fail fast after a timeout.
const COOLDOWN: Duration = Duration::from_secs(3);

/// The circuit breaker of one cluster.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreaker {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Closed,
    /// Requests fail with this reason until the breaker is reset.
    Tripped(String),
    /// Requests fail until this time.
    CoolingDown(Instant),
}

impl CircuitBreaker {
    /// Allows requests again.
    pub(crate) fn reset(&self) {
        self.set(State::Closed);
    }

    /// Fails all requests with `reason` until the breaker is reset.
    pub(crate) fn trip(&self, reason: &str) {
        self.set(State::Tripped(reason.to_owned()));
    }

    fn start_cooldown(&self) {
        let mut state = self.lock();
        if !matches!(*state, State::Tripped(_)) {
            *state = State::CoolingDown(Instant::now() + COOLDOWN);
        }
    }

    fn check(&self) -> Result<(), Unreachable> {
        match &*self.lock() {
            State::Tripped(reason) => Err(Unreachable(reason.clone())),
            State::CoolingDown(until) if Instant::now() < *until => {
                Err(Unreachable("a recent request timed out".to_owned()))
            }
            State::Closed | State::CoolingDown(_) => Ok(()),
        }
    }

    fn set(&self, state: State) {
        *self.lock() = state;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }
}

/// The error for a request that was blocked or timed out.
#[derive(Debug, thiserror::Error)]
#[error("the cluster's API server is unreachable: {0}")]
struct Unreachable(String);

/// Wraps `client` with the request timeout and `breaker`.
pub(crate) fn with_circuit_breaker(client: Client, breaker: Arc<CircuitBreaker>) -> Client {
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let breaker = breaker.clone();
        async move {
            breaker.check()?;
            let streaming = is_watch(request.uri());
            match timeout(REQUEST_TIMEOUT, send(&client, request, streaming)).await {
                Ok(response) => response,
                Err(_) => {
                    if !streaming {
                        breaker.start_cooldown();
                    }
                    Err(BoxError::from(Unreachable(format!("timed out after {} s", REQUEST_TIMEOUT.as_secs()))))
                }
            }
        }
    });
    Client::new(service, "default")
}

/// Sends a request and buffers the response body. A successful watch is streamed instead.
async fn send(client: &Client, request: Request<Body>, streaming: bool) -> Result<Response<Body>, BoxError> {
    let response = client.send(request).await.map_err(innermost)?;
    if streaming && response.status().is_success() {
        return Ok(response);
    }
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await?.to_bytes();
    Ok(Response::from_parts(parts, Body::from(bytes)))
}

/// Unwraps a service error, because the outer client wraps it again.
fn innermost(error: Error) -> BoxError {
    match error {
        Error::Service(inner) => inner,
        other => Box::new(other),
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use http_body_util::{BodyStream, StreamBody};

    use super::*;

    /// Returns a mock server that responds after `delay`.
    fn slow(delay: Duration) -> Client {
        let service = tower::service_fn(move |_: Request<Body>| async move {
            tokio::time::sleep(delay).await;
            Ok::<_, BoxError>(Response::new(Body::from("ok".as_bytes().to_vec())))
        });
        Client::new(service, "default")
    }

    async fn get_readyz(client: &Client) -> Result<String, String> {
        let request = Request::get("/readyz").body(Vec::new()).expect("a request");
        client.request_text(request).await.map_err(|error| allotment_framework::error_chain(&error))
    }

    #[tokio::test(start_paused = true)]
    async fn fails_fast_after_a_timeout() {
        let breaker = Arc::new(CircuitBreaker::default());
        let client = with_circuit_breaker(slow(Duration::from_secs(60)), breaker.clone());
        let started = Instant::now();
        let error = get_readyz(&client).await.expect_err("the request times out");
        assert!(error.contains("timed out after 5 s"), "{error}");
        assert_eq!(started.elapsed(), REQUEST_TIMEOUT);
        let error = get_readyz(&client).await.expect_err("the request fails fast");
        assert!(error.contains("a recent request"), "{error}");
        assert_eq!(started.elapsed(), REQUEST_TIMEOUT);
        tokio::time::advance(COOLDOWN).await;
        get_readyz(&client).await.expect_err("the request is sent and times out");
        assert_eq!(started.elapsed(), REQUEST_TIMEOUT * 2 + COOLDOWN);
    }

    /// Returns a mock server whose response body never ends.
    fn endless(status: u16) -> Client {
        let service = tower::service_fn(move |_: Request<Body>| async move {
            let first = BodyStream::new(Body::from(b"{}\n".to_vec()));
            let body = StreamBody::new(first.chain(futures::stream::pending()));
            Response::builder().status(status).body(body).map_err(BoxError::from)
        });
        Client::new(service, "default")
    }

    #[tokio::test(start_paused = true)]
    async fn streams_watches_without_tripping() {
        let send = async |client: Client, path: &str| {
            let breaker = Arc::new(CircuitBreaker::default());
            let started = Instant::now();
            let request = Request::get(path).body(Body::empty()).expect("a request");
            let response = with_circuit_breaker(client, breaker.clone()).send(request).await;
            let first = match response {
                Ok(response) => response.into_body().frame().await.and_then(Result::ok),
                Err(_) => None,
            };
            let allowed = breaker.check().is_ok();
            (first.is_some(), started.elapsed(), allowed)
        };
        for (client, path, expected) in [
            (endless(200), "/apis/g/v1/things?watch=true&timeoutSeconds=240", (true, Duration::ZERO, true)),
            (endless(200), "/apis/g/v1/things?limit=1&watch=1", (true, Duration::ZERO, true)),
            // The body of a rejected watch is subject to the timeout.
            (endless(403), "/apis/g/v1/things?watch=true", (false, REQUEST_TIMEOUT, true)),
            (slow(REQUEST_TIMEOUT * 2), "/apis/g/v1/things?watch=true", (false, REQUEST_TIMEOUT, true)),
            // So is the body of every other response.
            (endless(200), "/apis/g/v1/things?limit=1", (false, REQUEST_TIMEOUT, false)),
            (endless(200), "/apis/g/v1/watch=true", (false, REQUEST_TIMEOUT, false)),
        ] {
            assert_eq!(send(client, path).await, expected, "{path}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn tripped_breaker_blocks_until_reset() {
        let breaker = Arc::new(CircuitBreaker::default());
        let client = with_circuit_breaker(slow(Duration::ZERO), breaker.clone());
        assert_eq!(get_readyz(&client).await.as_deref(), Ok("ok"));
        breaker.trip("probe failed");
        assert!(get_readyz(&client).await.expect_err("the breaker is tripped").contains("probe failed"));
        tokio::time::advance(COOLDOWN * 10).await;
        assert!(get_readyz(&client).await.is_err());
        breaker.reset();
        assert_eq!(get_readyz(&client).await.as_deref(), Ok("ok"));
    }
}
