//! Authenticates and authorizes requests for `/metrics` with a TokenReview and a SubjectAccessReview.
//!
//! Reviews of unknown tokens are rate-limited, so callers without a valid token cannot load the API server. Tokens that
//! were allowed before are exempt, so those callers cannot lock out a running Prometheus either.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_framework::{LogThrottle, log_failure};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys, sha256};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use k8s_openapi::api::authorization::v1::{NonResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use kube::api::PostParams;
use kube::{Api, Client};
use tokio::time::Instant;
use tracing::warn;

use crate::certificates::Issuer;
use crate::env::system_env;

/// Time for which an allowed token needs no new review.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// Time for which an allowed token keeps working if reviews fail. Metrics matter most during an outage.
const OUTAGE_TTL: Duration = Duration::from_secs(3600);
const MAX_CACHED_TOKENS: usize = 256;
/// The average interval between reviews of unknown tokens, and the number of intervals that a burst can use.
const REVIEW_INTERVAL: Duration = Duration::from_millis(200);
const MAX_BURST: u32 = 20;
/// Half of the default scrape timeout of Prometheus.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// Lifetime of a self-signed certificate, which lasts as long as the process.
const CERTIFICATE_LIFETIME_SECS: u32 = 10 * 365 * 24 * 3600;

/// The authorizer of one metrics endpoint.
pub struct ScrapeAuthorizer {
    client: Client,
    /// The time of the last successful review, by the token's digest.
    allowed: Mutex<BTreeMap<[u8; 32], Instant>>,
    /// The time at which the whole burst of reviews is available again.
    restored_at: Mutex<Instant>,
    throttle: LogThrottle,
}

/// The reason why a scrape is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScrapeDenial {
    #[error("send a bearer token that the Kubernetes API server accepts")]
    Unauthenticated,
    #[error("the token's user may not get /metrics; bind the ClusterRole system:monitoring to it")]
    Forbidden,
    #[error("too many requests with unknown tokens; retry the request")]
    Throttled,
    #[error("cannot review the token; see the server's log")]
    Unavailable,
}

impl ScrapeDenial {
    pub fn into_response(self) -> Response<ResponseBody> {
        let mut response = Response::new(ResponseBody::full(format!("{self}\n")));
        *response.status_mut() = match self {
            ScrapeDenial::Unauthenticated => StatusCode::UNAUTHORIZED,
            ScrapeDenial::Forbidden => StatusCode::FORBIDDEN,
            ScrapeDenial::Throttled => StatusCode::TOO_MANY_REQUESTS,
            ScrapeDenial::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
        response
    }
}

impl ScrapeAuthorizer {
    /// Creates an authorizer. `client` must be able to create both kinds of review.
    pub fn new(client: Client) -> Self {
        let restored_at = Mutex::new(Instant::now());
        ScrapeAuthorizer { client, allowed: Mutex::default(), restored_at, throttle: LogThrottle::default() }
    }

    /// Checks that the request's bearer token belongs to a user who may get `/metrics`.
    pub async fn authorize(&self, headers: &HeaderMap) -> Result<(), ScrapeDenial> {
        let token = bearer_token(headers).ok_or(ScrapeDenial::Unauthenticated)?;
        let digest = sha256(token.as_bytes());
        let age =
            self.allowed.lock().ignore_poison().get(&digest).map(Instant::elapsed).filter(|age| *age < OUTAGE_TTL);
        match age {
            Some(age) if age < CACHE_TTL => return Ok(()),
            Some(_) => {}
            None => self.count_review()?,
        }
        let result = tokio::time::timeout(REVIEW_TIMEOUT, self.review(token)).await.unwrap_or_else(|_| {
            if self.throttle.record("timeout").is_some() {
                warn!("timed out reviewing a token for /metrics");
            }
            Err(ScrapeDenial::Unavailable)
        });
        let mut allowed = self.allowed.lock().ignore_poison();
        if result == Err(ScrapeDenial::Unavailable) {
            return if age.is_some() { Ok(()) } else { result };
        }
        allowed.retain(|other, at| *other != digest && at.elapsed() < OUTAGE_TTL);
        if result.is_ok() && allowed.len() < MAX_CACHED_TOKENS {
            allowed.insert(digest, Instant::now());
        }
        result
    }

    fn count_review(&self) -> Result<(), ScrapeDenial> {
        let (mut restored_at, now) = (self.restored_at.lock().ignore_poison(), Instant::now());
        let next = now.max(*restored_at) + REVIEW_INTERVAL;
        if next > now + REVIEW_INTERVAL * MAX_BURST {
            return Err(ScrapeDenial::Throttled);
        }
        *restored_at = next;
        Ok(())
    }

    async fn review(&self, token: &str) -> Result<(), ScrapeDenial> {
        let failed = |error: kube::Error| {
            log_failure(&self.throttle, "failed to review a token for /metrics", &error);
            ScrapeDenial::Unavailable
        };
        let spec = TokenReviewSpec { token: token.to_owned(), audiences: None };
        let params = PostParams::default();
        let review = TokenReview { spec, ..TokenReview::default() };
        let review = Api::<TokenReview>::all(self.client.clone()).create(&params, &review).await.map_err(failed)?;
        let status = review.status.filter(|status| status.authenticated == Some(true));
        let user = status.and_then(|status| status.user).ok_or(ScrapeDenial::Unauthenticated)?;
        let attributes = NonResourceAttributes { path: Some("/metrics".to_owned()), verb: Some("get".to_owned()) };
        let spec = SubjectAccessReviewSpec {
            user: user.username,
            uid: user.uid,
            groups: user.groups,
            extra: user.extra,
            non_resource_attributes: Some(attributes),
            ..SubjectAccessReviewSpec::default()
        };
        let review = SubjectAccessReview { spec, ..SubjectAccessReview::default() };
        let review =
            Api::<SubjectAccessReview>::all(self.client.clone()).create(&params, &review).await.map_err(failed)?;
        if review.status.is_some_and(|status| status.allowed) { Ok(()) } else { Err(ScrapeDenial::Forbidden) }
    }
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.trim().split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns a TLS configuration with a new self-signed certificate, so that tokens are not sent in plain text.
pub fn self_signed_tls() -> anyhow::Result<Arc<rustls::ServerConfig>> {
    let now = system_env().now();
    let lifetime = CERTIFICATE_LIFETIME_SECS;
    let ca = CertificateAuthority::new("allotment-metrics", RandomKeys.generate()?, now.as_second(), lifetime.into())?;
    let pair = Issuer::new(&ca, &[], Duration::from_secs(lifetime.into())).serving(now)?;
    Ok(server_config(Arc::new(ServingCertificates::new(&pair)?))?)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    /// Returns an authorizer whose API server responds with `code`. A token is its user's name, and only `prometheus`
    /// is allowed.
    fn authorizer(code: Arc<AtomicU16>) -> ScrapeAuthorizer {
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let code = code.load(Ordering::Relaxed);
            async move {
                let mut review: Value =
                    serde_json::from_slice(&request.into_body().collect_bytes().await.unwrap()).unwrap();
                let spec = review["spec"].clone();
                review["status"] = json!({"authenticated": spec["token"] != "unknown", "user": {"username": spec["token"]},
                    "allowed": spec["user"] == "prometheus" && spec["nonResourceAttributes"]["path"] == "/metrics"});
                Response::builder().status(code).body(Body::from(review.to_string().into_bytes()))
            }
        });
        ScrapeAuthorizer::new(Client::new(server, "default"))
    }

    async fn scrape(authorizer: &ScrapeAuthorizer, token: &str) -> Result<(), ScrapeDenial> {
        authorizer.authorize(&HeaderMap::from_iter([(AUTHORIZATION, format!("Bearer {token}").parse().unwrap())])).await
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_tokens_do_not_lock_out_an_allowed_one() {
        let authorizer = authorizer(Arc::new(AtomicU16::new(201)));
        assert_eq!(authorizer.authorize(&HeaderMap::new()).await, Err(ScrapeDenial::Unauthenticated));
        assert_eq!(scrape(&authorizer, "alice").await, Err(ScrapeDenial::Forbidden));
        assert_eq!(scrape(&authorizer, "prometheus").await, Ok(()));
        tokio::time::advance(CACHE_TTL).await;
        for _ in 0..MAX_BURST {
            assert_eq!(scrape(&authorizer, "unknown").await, Err(ScrapeDenial::Unauthenticated));
        }
        assert_eq!(scrape(&authorizer, "unknown").await, Err(ScrapeDenial::Throttled));
        assert_eq!(scrape(&authorizer, "prometheus").await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_allowed_tokens_work_during_an_outage() {
        let code = Arc::new(AtomicU16::new(201));
        let authorizer = authorizer(code.clone());
        assert_eq!(scrape(&authorizer, "prometheus").await, Ok(()));
        code.store(500, Ordering::Relaxed);
        tokio::time::advance(CACHE_TTL).await;
        assert_eq!(scrape(&authorizer, "prometheus").await, Ok(()));
        assert_eq!(scrape(&authorizer, "alice").await, Err(ScrapeDenial::Unavailable));
        tokio::time::advance(OUTAGE_TTL).await;
        assert_eq!(scrape(&authorizer, "prometheus").await, Err(ScrapeDenial::Unavailable));
    }
}
