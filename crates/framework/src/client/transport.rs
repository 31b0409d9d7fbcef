//! Builds clients, and sends their requests with a timeout and limited retries.

use std::sync::Arc;
use std::time::Duration;

use http::header::{AUTHORIZATION, RETRY_AFTER};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Either, Full, Limited};
use hyper::body::{Bytes, Incoming};
use kube::client::{Body, ConfigExt as _};
use tower::{BoxError, ServiceBuilder};
use tracing::debug;

use super::config::{ClientConfig, Retry};
use super::error::{ConfigError, RequestError, invalid};
use super::session::{Session, Sessions};

/// The default timeout for a request, including its response body. kube-apiserver has the same limit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay after a 429 response without a longer `Retry-After`.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The most times that a request is repeated. client-go has the same limit.
const MAX_RETRIES: u32 = 10;

/// A request extension that replaces the default timeout. The time that a credential plugin needs does not count.
#[derive(Clone, Copy, Debug)]
pub struct RequestTimeout(pub Duration);

/// A request extension that returns the response's body as it arrives. The caller must limit the time.
#[derive(Clone, Copy, Debug)]
pub struct StreamResponse;

type ResponseBody = Either<Limited<Incoming>, Full<Bytes>>;

impl Retry {
    /// Returns the maximum total delay for retrying a request with this method.
    fn budget(self, method: &Method) -> Duration {
        match self {
            // This outlasts the wait for an early compaction of etcd.
            Retry::ReadsAndWrites => Duration::from_secs(50),
            // This fits into the five seconds that the circuit breaker allows.
            Retry::Reads if method == Method::GET => Duration::from_secs(3),
            Retry::Reads => Duration::ZERO,
        }
    }
}

impl ClientConfig {
    /// Builds a client without contacting the server.
    ///
    /// # Errors
    /// Fails if a certificate, key or token is unreadable or malformed.
    pub fn client(&self) -> Result<kube::Client, ConfigError> {
        self.client_with_observer(|_| {})
    }

    /// Builds a client like [`ClientConfig::client`] that passes the head of each response to `observe`.
    ///
    /// # Errors
    /// See [`ClientConfig::client`].
    pub fn client_with_observer(
        &self,
        observe: impl Fn(&http::response::Parts) + Send + Sync + 'static,
    ) -> Result<kube::Client, ConfigError> {
        let mut layers = kube::Config::new(self.server.clone());
        layers.auth_info = self.credentials.headers.clone();
        // kube's messages can quote a credential.
        let authentication = layers.auth_layer().map_err(|_| {
            invalid("has a users[].user.auth-provider that yields no token; use an exec plugin instead")
        })?;
        let impersonation = layers.extra_headers_layer().map_err(|_| invalid("impersonates a malformed name"))?;
        let shared = Arc::new((Sessions::new(self.clone())?, observe));
        let transport = tower::service_fn(move |request: Request<Body>| {
            let shared = shared.clone();
            async move {
                let (head, body) = send(&shared.0, request).await?.into_parts();
                (shared.1)(&head);
                Ok::<_, BoxError>(Response::from_parts(head, body))
            }
        });
        let service = ServiceBuilder::new()
            .layer(layers.base_uri_layer())
            .option_layer(authentication)
            .layer(impersonation)
            .service(transport);
        Ok(kube::Client::new(service, self.namespace.clone()))
    }
}

/// Returns whether the URL starts a watch.
pub fn is_watch(uri: &Uri) -> bool {
    has_flag(uri, "watch")
}

fn has_flag(uri: &Uri, name: &str) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| matches!(parameter.strip_prefix(name), Some("" | "=true" | "=1")))
}

/// Sends a request, and repeats it while the server throttles it and the budget lasts.
async fn send(sessions: &Sessions, request: Request<Body>) -> Result<Response<ResponseBody>, BoxError> {
    let (head, mut body) = request.into_parts();
    let mut budget = sessions.config.retry.budget(&head.method);
    let mut retries = 0;
    loop {
        let session = sessions.current().await?;
        let spare = body.try_clone();
        let request = Request::from_parts(head.clone(), body);
        let response = send_once(&session, request, sessions.config.max_response_bytes).await?;
        debug!(method = %head.method, path = head.uri.path(), status = response.status().as_u16(), "API request");
        if response.status() == StatusCode::UNAUTHORIZED {
            session.reject();
        }
        if retries == MAX_RETRIES {
            return Ok(response);
        }

        let Some((delay, spare)) = retry_delay(&response).filter(|delay| *delay <= budget).zip(spare) else {
            return Ok(response);
        };
        tokio::time::sleep(delay).await;
        budget -= delay;
        body = spare;
        retries += 1;
    }
}

async fn send_once(
    session: &Session,
    mut request: Request<Body>,
    max_bytes: usize,
) -> Result<Response<ResponseBody>, BoxError> {
    if let Some(authorization) = &session.authorization {
        request.headers_mut().insert(AUTHORIZATION, authorization.clone());
    }
    // A server can delay even the headers of a stream until it has something to send.
    let is_stream = request.extensions().get::<StreamResponse>().is_some();
    if is_stream || is_watch(request.uri()) || has_flag(request.uri(), "follow") {
        return Ok(session.pool.request(request).await?.map(|body| Either::Left(Limited::new(body, max_bytes))));
    }
    let timeout = request.extensions().get::<RequestTimeout>().map_or(REQUEST_TIMEOUT, |timeout| timeout.0);
    let complete = async {
        let (head, body) = session.pool.request(request).await?.into_parts();
        // An upgraded connection has an empty body, and continues through an extension of the head.
        let bytes = Limited::new(body, max_bytes).collect().await?.to_bytes();
        Ok::<_, BoxError>(Response::from_parts(head, Either::Right(Full::new(bytes))))
    };
    tokio::time::timeout(timeout, complete).await.map_err(|_| RequestError::Timeout(timeout))?
}

fn retry_delay<B>(response: &Response<B>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let delay = Duration::from_secs(seconds.unwrap_or_default()).max(MIN_RETRY_DELAY);
    (response.status() == StatusCode::TOO_MANY_REQUESTS).then_some(delay)
}
