//! Authentication with ID tokens. The end-to-end suite logs in at a real issuer.

mod issuer;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use allotment_apiserver::auth::{OidcAuthenticator, OidcConfig};
use allotment_machinery::env::Clock;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Memory;
use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use issuer::{Issuer, new_key, sign};

use super::fixture::{Fixture, next};
use super::{CONFIG_MAPS, config_map};

const NOW: i64 = 1_782_864_000;
const EXPIRY: i64 = NOW + 3600;
/// The time after which the server fetches keys again.
const FETCH_INTERVAL: i64 = 10;

#[derive(Debug)]
struct TestClock(AtomicI64);

impl Clock for TestClock {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(self.0.load(Ordering::Relaxed)).expect("a time")
    }
}

struct Platform {
    fixture: Fixture,
    clock: Arc<TestClock>,
}

impl Platform {
    async fn start(config: OidcConfig) -> Self {
        let clock = Arc::new(TestClock(NOW.into()));
        let fixture = Fixture::with_clock(Memory::default(), clock.clone()).await;
        fixture.server.set_oidc_authenticator(Some(Arc::new(OidcAuthenticator::new(config).expect("valid settings"))));
        Platform { fixture, clock }
    }

    fn advance(&self, seconds: i64) {
        self.clock.0.fetch_add(seconds, Ordering::Relaxed);
    }

    /// Returns the token's user name and groups, separated by spaces, or the reason why it is rejected.
    async fn review(&self, token: &str) -> Result<String, String> {
        let review = json!({"spec": {"token": token}});
        let response = self.fixture.create("/apis/authentication.k8s.io/v1/tokenreviews", review).await;
        let groups = response.body.at(&["status", "user", "groups"]).and_then(Value::as_array);
        let groups = groups.ok_or_else(|| response.text("status.error"))?.iter().filter_map(Value::as_str);
        Ok(groups.fold(response.text("status.user.username"), |text, group| format!("{text} {group}")))
    }

    async fn assert_rejects(&self, token: &str, cause: &str) {
        let result = self.review(token).await;
        assert!(result.as_ref().is_err_and(|error| error.contains(cause)), "expected {cause:?}, got {result:?}");
        assert_eq!(self.fixture.execute(request("/version", token)).await.code, 401, "{cause}");
    }
}

fn request(path: &str, token: &str) -> Request<Full<Bytes>> {
    Request::get(path).header("authorization", format!("Bearer {token}")).body(Full::default()).expect("a request")
}

/// Returns valid claims with some changes. A null removes a claim.
fn claims(issuer: &Issuer, changes: Value) -> Value {
    let mut claims = json!({"iss": (issuer.url.as_str()), "aud": "allot", "exp": EXPIRY, "sub": "jane"});
    let map = claims.as_object_mut().expect("an object");
    for (name, value) in changes.as_object().expect("an object").iter() {
        map.insert(name, value.clone());
    }
    map.retain(|_, value| !value.is_null());
    claims
}

#[tokio::test]
async fn maps_claims_like_kube_apiserver() {
    let issuer = Issuer::start().await;
    let with_issuer = format!("{}#jane", issuer.url);
    for (claim, prefix, groups_prefix, changes, expected) in [
        ("sub", "", "", json!({"email_verified": false}), with_issuer.as_str()),
        ("sub", "-", "", json!({"groups": "dev", "aud": ["other", "allot"], "nbf": (NOW + 60)}), "jane dev"),
        ("email", "", "", json!({"email": "j@example.com"}), "j@example.com"),
        ("email", "u:", "g:", json!({"email": "j", "email_verified": true, "groups": ["a", "b"]}), "u:j g:a g:b"),
        ("sub", "-", "", json!({"groups": ["system:masters", "kubeadm:cluster-admins", "dev"]}), "jane dev"),
        ("sub", "-", "sys", json!({"groups": ["tem:masters"]}), "jane"),
        ("sub", "u:", "g:", json!({"sub": "system:x", "groups": ["system:masters"]}), "u:system:x g:system:masters"),
    ] {
        let mut config = issuer.config();
        (config.username_claim, config.username_prefix) = (claim.into(), prefix.into());
        (config.groups_claim, config.groups_prefix) = ("groups".into(), groups_prefix.into());
        let platform = Platform::start(config).await;
        let user = platform.review(&issuer.sign(&claims(&issuer, changes))).await;
        assert_eq!(user, Ok(format!("{expected} system:authenticated")));
    }
}

#[tokio::test]
async fn rejects_invalid_tokens() {
    let issuer = Issuer::start().await;
    let mut config = issuer.config();
    (config.username_claim, config.groups_claim) = ("email".into(), "groups".into());
    config.required_claims.insert("sub".into(), "jane".into());
    let platform = Platform::start(config).await;
    for (changes, cause) in [
        (json!({"email": "j", "iss": (format!("{}/", issuer.url))}), "invalid bearer token"),
        (json!({"email": "j", "aud": ["other"]}), "not for the audience"),
        (json!({"email": "j", "aud": null}), "not for the audience"),
        (json!({"email": "j", "exp": NOW}), "has expired"),
        (json!({"email": "j", "exp": null}), "has expired"),
        (json!({"email": "j", "nbf": (NOW + 61)}), "not valid yet"),
        (json!({"email": "j", "sub": "joe"}), "required claim"),
        (json!({"email": "j", "sub": null}), "required claim"),
        (json!({"email": "j", "email_verified": false}), "email not verified"),
        (json!({"email": "j", "email_verified": "true"}), "email not verified"),
        (json!({"email": "j", "groups": [true]}), "groups claim"),
        (json!({"email": ""}), "user name claim"),
        (json!({"email": "system:allotment:controllers"}), "reserved prefix"),
    ] {
        platform.assert_rejects(&issuer.sign(&claims(&issuer, changes)), cause).await;
    }

    let valid = claims(&issuer, json!({"email": "j"}));
    for (header, cause) in [
        (json!({"alg": "none"}), "signing algorithm"),
        (json!({"alg": "HS256"}), "signing algorithm"),
        (json!({"alg": "ES384"}), "signing algorithm"),
        (json!({"alg": "RS256"}), "matches the signature"),
        (json!({"alg": "ES256", "kid": "other"}), "matches the signature"),
        (json!({"alg": "ES256", "crit": ["b64"]}), "JWS extensions"),
    ] {
        let token = sign(&issuer.state().key, &header, &valid);
        platform.assert_rejects(&token, cause).await;
    }
    platform.assert_rejects(&sign(&new_key(), &json!({"alg": "ES256"}), &valid), "matches the signature").await;
    let without_key_id = sign(&issuer.state().key, &json!({"alg": "ES256"}), &valid);
    assert_eq!(platform.review(&without_key_id).await.as_deref(), Ok("j system:authenticated"));
}

#[tokio::test]
async fn logical_clusters_reject_id_tokens() {
    let issuer = Issuer::start().await;
    let Platform { fixture, .. } = Platform::start(issuer.config()).await;
    fixture.tenant("a").await;
    let token = issuer.sign(&claims(&issuer, json!({})));
    assert_eq!(fixture.execute(request("/version", &token)).await.code, 200);
    assert_eq!(fixture.execute(request("/clusters/a/version", &token)).await.code, 401);
    let reviews = "/clusters/a/apis/authentication.k8s.io/v1/tokenreviews";
    let review = fixture.create(reviews, json!({"spec": {"token": token}})).await;
    assert_eq!(review.text("status.error"), "invalid bearer token");
}

#[tokio::test]
async fn follows_key_rotation_with_a_rate_limit() {
    let issuer = Issuer::start().await;
    let platform = Platform::start(issuer.config()).await;
    let old = issuer.sign(&claims(&issuer, json!({})));
    assert!(platform.review(&old).await.is_ok());

    issuer.state().key = new_key();
    let new = issuer.sign(&claims(&issuer, json!({})));
    platform.assert_rejects(&new, "matches the signature").await;
    assert_eq!(issuer.state().fetches, 1);

    platform.advance(FETCH_INTERVAL);
    let results = futures::future::join_all([&new; 5].map(|token| platform.review(token))).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    platform.assert_rejects(&old, "matches the signature").await;
    assert_eq!(issuer.state().fetches, 2);
}

#[tokio::test]
async fn survives_an_outage_of_the_issuer() {
    let issuer = Issuer::start().await;
    issuer.state().is_down = true;
    let platform = Platform::start(issuer.config()).await;
    let token = issuer.sign(&claims(&issuer, json!({})));
    platform.assert_rejects(&token, "cannot be fetched").await;
    assert!(platform.fixture.server.render_metrics().await.contains("\napiserver_oidc_issuer_up 0\n"));

    issuer.state().is_down = false;
    platform.advance(FETCH_INTERVAL);
    assert!(platform.review(&token).await.is_ok());
    assert!(platform.fixture.server.render_metrics().await.contains("\napiserver_oidc_issuer_up 1\n"));

    issuer.state().is_down = true;
    platform.advance(FETCH_INTERVAL);
    let unknown = sign(&new_key(), &json!({"alg": "ES256"}), &claims(&issuer, json!({})));
    platform.assert_rejects(&unknown, "cannot be fetched").await;
    assert!(platform.review(&token).await.is_ok(), "the known keys stay in use");
}

#[tokio::test]
async fn distrusts_an_issuer_with_another_name_or_ca() {
    let (issuer, other) = (Issuer::start().await, Issuer::start().await);
    let token = issuer.sign(&claims(&issuer, json!({})));
    let mut config = issuer.config();
    config.ca_pem = other.config().ca_pem;
    Platform::start(config).await.assert_rejects(&token, "cannot be fetched").await;
    issuer.state().name = other.url.clone();
    Platform::start(issuer.config()).await.assert_rejects(&token, "cannot be fetched").await;
}

#[tokio::test]
async fn watch_ends_when_its_token_expires_or_its_key_is_withdrawn() {
    let issuer = Issuer::start().await;
    let platform = Platform::start(issuer.config()).await;
    let fixture = &platform.fixture;
    let binding = json!({
        "metadata": {"name": "jane"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "User", "name": (format!("{}#jane", issuer.url))}]
    });
    fixture.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).await;
    let path = format!("{CONFIG_MAPS}?watch=1&fieldSelector=metadata.name%3Dm");
    let watch = async |expiry: i64| {
        let token = issuer.sign(&claims(&issuer, json!({"exp": expiry})));
        fixture.open_watch(request(&path, &token)).await
    };
    let kind = |event: Option<Value>| event.and_then(|event| Some(event.get("type")?.as_str()?.to_owned()));
    let (mut short, mut long) = (watch(EXPIRY).await, watch(EXPIRY + 3600).await);
    fixture.create(CONFIG_MAPS, config_map("m", "before")).await;
    assert_eq!(kind(next(&mut short).await).as_deref(), Some("ADDED"));
    assert_eq!(kind(next(&mut long).await).as_deref(), Some("ADDED"));

    platform.advance(EXPIRY - NOW);
    fixture.patch(&format!("{CONFIG_MAPS}/m"), &config_map("m", "after")).await;
    assert_eq!(next(&mut short).await, None);
    assert_eq!(kind(next(&mut long).await).as_deref(), Some("MODIFIED"));

    issuer.state().key = new_key();
    assert!(platform.review(&issuer.sign(&claims(&issuer, json!({"exp": (EXPIRY + 1)})))).await.is_ok());
    assert_eq!(kind(next(&mut long).await).as_deref(), Some("ERROR"));
}

#[test]
fn rejects_invalid_settings() {
    let check = |flag: &str, change: fn(&mut OidcConfig)| {
        let mut config = OidcConfig::new("https://127.0.0.1:1", "allot");
        change(&mut config);
        let error = OidcAuthenticator::new(config).expect_err(flag).to_string();
        assert!(error.starts_with(&format!("{flag}: ")), "{error}");
    };
    check("--oidc-required-claim", |config| config.issuer_url = "https://token.actions.githubusercontent.com".into());
    check("--oidc-issuer-url", |config| config.issuer_url = "http://127.0.0.1:1".into());
    check("--oidc-issuer-url", |config| config.issuer_url = "https://user:password@127.0.0.1:1".into());
    check("--oidc-issuer-url", |config| config.issuer_url += "/?a=b");
    check("--oidc-client-id", |config| config.client_id.clear());
    check("--oidc-username-prefix", |config| config.username_prefix = "system:".into());
    check("--oidc-groups-prefix", |config| config.groups_prefix = "system:oidc:".into());
    check("--oidc-ca-file", |config| config.ca_pem = Some(b"\n".into()));
    check("--oidc-ca-file", |config| config.ca_pem = Some(b"text".into()));
    check("--oidc-signing-algs", |config| config.signing_algs = vec!["HS256".into()]);
}
