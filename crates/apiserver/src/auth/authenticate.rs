//! Authenticates requests by client certificate, static token, service account token or ID token.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use allotment_fields::Fields as _;
use allotment_machinery::gotext::{go_quote, go_quote_list};
use allotment_machinery::json::{self, Value};
use allotment_machinery::sync::IgnorePoison;
use allotment_pki::{BoundObject, Certificate, Claims, SECRET_TOKEN_ISSUER, TokenError, token_digest};
use allotment_store::{Key, Resource};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::request::Parts;
use jiff::Timestamp;

use super::openid::in_cluster_url;
use super::origin::{self, LONG_LIVED, ORIGIN, PresentedToken};
use super::stored_object::StoredObject;
use super::user::{EXTRA_ORIGIN, GROUP_AUTHENTICATED, GROUP_MASTERS};
use super::{PeerCertificates, ServiceAccountIssuer, UserInfo, oidc};
use crate::server::{ApiServer, TenantState};
use crate::service::FromPod;
use crate::status::ApiError;

const EXTRA_CREDENTIAL_ID: &str = "authentication.kubernetes.io/credential-id";
pub(crate) const EXTRA_POD_NAME: &str = "authentication.kubernetes.io/pod-name";
const EXTRA_POD_UID: &str = "authentication.kubernetes.io/pod-uid";
pub(super) const EXTRA_NODE_NAME: &str = "authentication.kubernetes.io/node-name";
const EXTRA_NODE_UID: &str = "authentication.kubernetes.io/node-uid";

/// How long a bound token stays valid after its object's deletionTimestamp. As in Kubernetes, this lets terminating
/// workloads finish with their identity.
const DELETION_LEEWAY_SECS: i64 = 60;
/// Cache size per tenant for verified certificates and token signatures. This exceeds the number of clients of a busy
/// tenant and costs on the order of 100 KiB.
const MAX_VERIFIED: usize = 256;
/// Maximum size of a token payload, in bytes.
const MAX_PAYLOAD: usize = 64 * 1024;

/// The reason a bearer token was rejected.
#[derive(Debug)]
pub(super) enum TokenRejection {
    /// No authenticator recognizes the token.
    Unknown,
    /// The token is a service account token or an ID token but is not valid.
    Invalid(String),
    /// The token is valid, but suspended.
    Suspended(ApiError),
    /// A store lookup failed.
    Failed(ApiError),
}

impl TokenRejection {
    /// Formats the rejection for a TokenReview's `status.error`.
    pub(super) fn to_review_error(&self) -> String {
        match self {
            TokenRejection::Unknown => "invalid bearer token".to_owned(),
            TokenRejection::Invalid(message) => format!("[invalid bearer token, {message}]"),
            TokenRejection::Suspended(error) | TokenRejection::Failed(error) => error.message.clone(),
        }
    }
}

/// The way in which a token has reached the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenChannel {
    Listener,
    PodListener,
    /// In a TokenReview.
    Review,
}

/// The result of authenticating a valid token.
#[derive(Debug)]
pub(super) struct AuthenticatedToken {
    pub(super) user: UserInfo,
    /// The requested audiences that the token is valid for.
    pub(super) audiences: Vec<String>,
}

/// Cache of credentials with verified signatures, so each certificate or token is verified once. Expiry and bound
/// objects can change, so they are checked on every request.
#[derive(Debug, Default)]
pub(super) struct CredentialCache {
    certificates: Mutex<BTreeMap<[u8; 32], CachedCertificate>>,
    tokens: Mutex<BTreeMap<[u8; 32], VerifiedClaims>>,
}

/// The contents of a token whose signature and issuer are valid.
#[derive(Clone, Debug)]
struct VerifiedClaims {
    claims: Claims,
    origin: Option<BoundObject>,
    is_long_lived: bool,
    person: Option<super::Person>,
}

/// The stored objects behind a valid token.
struct Bindings {
    account: StoredObject,
    /// The Secret that the token is bound to.
    secret: Option<StoredObject>,
}

#[derive(Clone, Debug)]
struct CachedCertificate {
    user: Arc<UserInfo>,
    /// The Unix seconds in which every certificate in the chain is valid.
    validity: RangeInclusive<i64>,
}

impl CredentialCache {
    /// Empties the cache after the keys or CAs have changed.
    pub(super) fn clear(&self) {
        self.certificates.lock().ignore_poison().clear();
        self.tokens.lock().ignore_poison().clear();
    }
}

fn cache_insert<V>(cache: &Mutex<BTreeMap<[u8; 32], V>>, key: [u8; 32], value: V) {
    let mut cache = cache.lock().ignore_poison();
    if cache.len() >= MAX_VERIFIED {
        cache.clear();
    }
    cache.insert(key, value);
}

fn cache_get<V: Clone>(cache: &Mutex<BTreeMap<[u8; 32], V>>, key: &[u8; 32]) -> Option<V> {
    cache.lock().ignore_poison().get(key).cloned()
}

/// Authenticates a request. Returns `None` if it has no credentials and anonymous access is off, and 401 for invalid
/// credentials.
///
/// In-process callers skip this step: they put a [`UserInfo`] in the request's extensions.
pub(crate) async fn authenticate(
    server: &ApiServer,
    tenant: &TenantState,
    parts: &Parts,
) -> Result<Option<Arc<UserInfo>>, ApiError> {
    let certificates = parts.extensions.get::<PeerCertificates>();
    if let Some(user) = certificates.and_then(|chain| authenticate_certificate(server, tenant, chain)) {
        let is_administrator = tenant.tenant.is_platform() && user.is_in(GROUP_MASTERS);
        if !is_administrator {
            server.check_suspension().await?;
        }
        return Ok(Some(user));
    }
    if let Some(token) = bearer_token(parts) {
        let audiences = tenant.access.service_account_issuer().map(|issuer| issuer.api_audiences());
        let channel = match parts.extensions.get::<FromPod>() {
            Some(FromPod) => TokenChannel::PodListener,
            None => TokenChannel::Listener,
        };
        return match authenticate_token(server, tenant, token, &audiences.unwrap_or_default(), channel).await {
            Ok(authenticated) => Ok(Some(Arc::new(authenticated.user))),
            Err(TokenRejection::Suspended(error) | TokenRejection::Failed(error)) => Err(error),
            Err(rejection) => {
                tracing::debug!(tenant = tenant.tenant.as_str(), ?rejection, "rejected a bearer token");
                Err(ApiError::unauthorized())
            }
        };
    }
    // Credentials that failed must not fall back to anonymous access.
    if certificates.is_some() || parts.headers.contains_key(http::header::AUTHORIZATION) {
        return Err(ApiError::unauthorized());
    }
    Ok(tenant.access.allows_anonymous().then(|| Arc::new(UserInfo::anonymous())))
}

/// Returns the claims of the request's service account token, if its signature is valid.
pub(super) fn token_claims(server: &ApiServer, tenant: &TenantState, parts: &Parts) -> Option<Claims> {
    let issuer = tenant.access.service_account_issuer()?;
    let verified = verified_claims(server, tenant, &issuer, bearer_token(parts)?).ok()?;
    Some(verified.claims)
}

/// Returns the resource, namespace and name of each object that a token refers to.
pub(super) fn bound_objects(claims: &Claims) -> Vec<(&'static str, &str, &str)> {
    let bound = &claims.kubernetes;
    let namespace = bound.namespace.as_str();
    let mut objects = vec![("serviceaccounts", namespace, bound.serviceaccount.name.as_str())];
    objects.extend(bound.secret.iter().map(|secret| ("secrets", namespace, secret.name.as_str())));
    objects.extend(bound.pod.iter().map(|pod| ("pods", namespace, pod.name.as_str())));
    objects.extend(bound.node.iter().map(|node| ("nodes", "", node.name.as_str())));
    objects
}

/// Returns the first time after `now` at which one of the request's credentials can become invalid without a write.
pub(super) async fn next_expiry(
    server: &ApiServer,
    tenant: &TenantState,
    parts: &Parts,
    now: Timestamp,
) -> Result<Timestamp, ApiError> {
    let mut seconds = Vec::new();
    if let Some(peer) = parts.extensions.get::<PeerCertificates>() {
        let chain: Vec<_> = peer.chain().iter().filter_map(|der| Certificate::from_der(der).ok()).collect();
        let authorities = tenant.access.client_authorities();
        seconds.extend(chain.iter().chain(authorities.authorities()).map(|certificate| certificate.not_after() + 1));
    }
    if let Some(claims) = token_claims(server, tenant, parts) {
        seconds.push(claims.exp);
        for (resource, namespace, name) in bound_objects(&claims) {
            let object = get_object(server, tenant, resource, namespace, name).await;
            let object = object.map_err(|rejection| ApiError::internal(rejection.to_review_error()))?;
            seconds.extend(object.and_then(|object| object.deleted_at).map(|at| at + DELETION_LEEWAY_SECS + 1));
        }
    }
    seconds.extend(bearer_token(parts).and_then(|token| oidc::expiry(server, tenant, token)));
    let times = seconds.into_iter().filter_map(|second| Timestamp::from_second(second).ok());
    Ok(times.filter(|time| *time > now).min().unwrap_or(Timestamp::MAX))
}

/// Returns the unverified issuer of the bearer token, if that is the request's only credential.
pub(crate) fn claimed_issuer(parts: &Parts) -> Option<String> {
    if parts.extensions.get::<PeerCertificates>().is_some() || parts.extensions.get::<UserInfo>().is_some() {
        return None;
    }
    unverified_issuer(bearer_token(parts)?)
}

pub(crate) fn bearer_token(parts: &Parts) -> Option<&str> {
    let header = parts.headers.get(http::header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = header.trim().split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// Verifies a certificate chain against the tenant's CAs. The common name becomes the user name, and the organizations
/// become groups.
fn authenticate_certificate(
    server: &ApiServer,
    tenant: &TenantState,
    chain: &PeerCertificates,
) -> Option<Arc<UserInfo>> {
    let now = server.clock().now().as_second();
    let verified = &tenant.access.verified.certificates;
    if let Some(cached) = cache_get(verified, chain.digest())
        && cached.validity.contains(&now)
    {
        return Some(cached.user);
    }
    let authorities = tenant.access.client_authorities();
    if let Err(error) = authorities.verify_client(chain.chain(), now) {
        tracing::debug!(tenant = tenant.tenant.as_str(), %error, "rejected a client certificate");
        return None;
    }
    let certificates: Vec<Certificate> =
        chain.chain().iter().map(|der| Certificate::from_der(der)).collect::<Result<_, _>>().ok()?;
    let leaf = certificates.first().filter(|leaf| !leaf.common_name().is_empty())?;
    let mut user = UserInfo {
        name: leaf.common_name().to_owned(),
        groups: leaf.organizations().to_vec(),
        extra: BTreeMap::from([(EXTRA_CREDENTIAL_ID.to_owned(), vec![format!("X509SHA256={}", leaf.fingerprint())])]),
        ..UserInfo::default()
    };
    user.add_group(GROUP_AUTHENTICATED);
    // The cache must not outlast any certificate that the verification may have used.
    let mut not_before = i64::MIN;
    let mut not_after = i64::MAX;
    for certificate in certificates.iter().chain(authorities.authorities()) {
        not_before = not_before.max(certificate.not_before());
        not_after = not_after.min(certificate.not_after());
    }
    let validity = not_before..=not_after;
    let user = Arc::new(user);
    cache_insert(verified, *chain.digest(), CachedCertificate { user: Arc::clone(&user), validity });
    Some(user)
}

/// Authenticates a bearer token, which must be valid for one of `audiences`.
pub(super) async fn authenticate_token(
    server: &ApiServer,
    tenant: &TenantState,
    token: &str,
    audiences: &[String],
    channel: TokenChannel,
) -> Result<AuthenticatedToken, TokenRejection> {
    if let Some(user) = tenant.access.static_token(token) {
        return Ok(AuthenticatedToken { user: user.clone(), audiences: audiences.to_vec() });
    }
    match authenticate_service_account(server, tenant, token, audiences, channel).await {
        Err(TokenRejection::Unknown) => {}
        result => return result,
    }

    // Boxed, so that the futures of other requests stay small.
    let authenticated = Box::pin(oidc::authenticate(server, tenant, token, audiences)).await?;
    server.check_suspension().await.map_err(TokenRejection::Suspended)?;
    Ok(authenticated)
}

async fn authenticate_service_account(
    server: &ApiServer,
    tenant: &TenantState,
    token: &str,
    audiences: &[String],
    channel: TokenChannel,
) -> Result<AuthenticatedToken, TokenRejection> {
    let issuer = tenant.access.service_account_issuer().ok_or(TokenRejection::Unknown)?;
    let VerifiedClaims { mut claims, origin: claimed, is_long_lived, person } =
        verified_claims(server, tenant, &issuer, token)?;
    // Legacy tokens have no audience and are valid for the API audiences.
    let token_audiences = if claims.aud.is_empty() { issuer.api_audiences() } else { claims.aud.clone() };
    let matching: Vec<String> =
        audiences.iter().filter(|audience| token_audiences.contains(audience)).cloned().collect();
    if matching.is_empty() {
        return Err(TokenRejection::Invalid(format!(
            "token audiences {} is invalid for the target audiences {}",
            go_quote_list(&token_audiences),
            go_quote_list(audiences)
        )));
    }
    let now = server.clock().now().as_second();
    claims.check_time(now).map_err(|error| TokenRejection::Invalid(error.to_string()))?;
    let Bindings { account, secret } = check_bindings(server, tenant, &claims, token, now).await?;
    let presented = PresentedToken {
        claims: &claims,
        claimed,
        is_long_lived,
        person: person.as_ref(),
        account: &account,
        secret: secret.as_ref(),
        is_from_pod: channel == TokenChannel::PodListener,
    };
    let origin = origin::of_token(server, tenant, presented).await?;
    if server.suspension().is_some_and(|suspension| !suspension.spares(&claims.kubernetes, &account, channel)) {
        server.check_suspension().await.map_err(TokenRejection::Suspended)?;
    }
    if claims.kubernetes.node.is_none() && server.pod_host(&tenant.tenant).is_some() {
        claims.kubernetes.node = Box::pin(node_of_pod(server, tenant, &claims)).await?;
    }
    let mut user = user_from_claims(&claims);
    // Only the tokens of managed accounts have an origin and a person.
    if let Some(origin) = origin {
        if let Some(person) = person {
            user = person.assume(user);
        }
        user.extra.insert(EXTRA_ORIGIN.to_owned(), vec![origin.name, origin.uid]);
    }
    Ok(AuthenticatedToken { user, audiences: matching })
}

/// Verifies a token's signature and issuer, and returns its claims.
fn verified_claims(
    server: &ApiServer,
    tenant: &TenantState,
    issuer: &ServiceAccountIssuer,
    token: &str,
) -> Result<VerifiedClaims, TokenRejection> {
    let verified = &tenant.access.verified.tokens;
    let key = token_digest(token.as_bytes());
    if let Some(claims) = cache_get(verified, &key) {
        return Ok(claims);
    }
    // A token from another issuer is unknown rather than invalid.
    let claimed_issuer = unverified_issuer(token).ok_or(TokenRejection::Unknown)?;
    let is_own =
        |name: &str| name == issuer.issuer || name == in_cluster_url(tenant) || server.is_former_url(tenant, name);
    if !is_own(&claimed_issuer) && claimed_issuer != SECRET_TOKEN_ISSUER {
        return Err(TokenRejection::Unknown);
    }
    let mut claims = issuer.keys.verify(token).map_err(|error| match error {
        TokenError::Malformed => TokenRejection::Unknown,
        other => TokenRejection::Invalid(other.to_string()),
    })?;
    // The issuer above was read before the signature was verified, so it is checked again.
    if !is_own(&claims.iss) && !claims.is_legacy() {
        return Err(TokenRejection::Unknown);
    }
    let account = &claims.kubernetes;
    if claims.sub != super::user::service_account_user(&account.namespace, &account.serviceaccount.name) {
        return Err(TokenRejection::Invalid("the subject of the token is not its service account".to_owned()));
    }
    if claims.aud.iter().any(|audience| server.is_former_url(tenant, audience)) {
        claims.aud.extend(issuer.api_audiences());
    }
    let origin = claimed_origin(token);
    let payload = payload(token).unwrap_or_default();
    let is_long_lived = payload.get(LONG_LIVED).and_then(Value::as_bool) == Some(true);
    let person = super::Person::of_token(&payload);
    let claims = VerifiedClaims { claims, origin, is_long_lived, person };
    cache_insert(verified, key, claims.clone());
    Ok(claims)
}

/// Returns the origin that a token names, without verifying the signature.
pub fn claimed_origin(token: &str) -> Option<BoundObject> {
    let payload = payload(token)?;
    let name = payload.get(ORIGIN)?.field("name").as_str()?;
    let uid = payload.get(ORIGIN)?.field("uid").as_str()?;
    Some(BoundObject { name: name.to_owned(), uid: uid.to_owned() })
}

/// Returns a token's `iss` claim without verifying the signature.
fn unverified_issuer(token: &str) -> Option<String> {
    payload(token)?.get("iss").and_then(Value::as_str).map(str::to_owned)
}

fn payload(token: &str) -> Option<Value> {
    let payload = token.split('.').nth(1).filter(|payload| payload.len() <= MAX_PAYLOAD)?;
    json::parse(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()
}

/// Checks that the token's ServiceAccount and bound object still exist and have not been recreated.
async fn check_bindings(
    server: &ApiServer,
    tenant: &TenantState,
    claims: &Claims,
    token: &str,
    now: i64,
) -> Result<Bindings, TokenRejection> {
    let bound = &claims.kubernetes;
    let namespace = bound.namespace.as_str();
    let invalidated = || TokenRejection::Invalid("service account token has been invalidated".to_owned());
    let account = &bound.serviceaccount;
    let found = get_object(server, tenant, "serviceaccounts", namespace, &account.name).await?;
    let found = found
        .ok_or_else(|| TokenRejection::Invalid(format!("serviceaccounts {} not found", go_quote(&account.name))))?;
    if found.uid != account.uid {
        let message = format!("service account UID ({}) does not match claim ({})", found.uid, account.uid);
        return Err(TokenRejection::Invalid(message));
    }
    if is_deleted_at(&found, now) {
        return Err(TokenRejection::Invalid(format!("service account {namespace}/{} has been deleted", account.name)));
    }
    // As in Kubernetes, the Node in a Pod's token is only information, and may be gone.
    let node = if bound.pod.is_some() { None } else { bound.node.as_ref() };
    let objects =
        [("secrets", namespace, bound.secret.as_ref()), ("pods", namespace, bound.pod.as_ref()), ("nodes", "", node)];
    let mut secret = None;
    for (resource, namespace, object) in objects {
        let Some(object) = object else { continue };
        let found = get_object(server, tenant, resource, namespace, &object.name).await?.ok_or_else(invalidated)?;
        // A legacy token does not name the UID of its Secret, so the Secret must still hold the token.
        let same = if claims.is_legacy() { contains_token(&found, token) } else { found.uid == object.uid };
        if !same || is_deleted_at(&found, now) {
            return Err(invalidated());
        }
        if resource == "secrets" {
            secret = Some(found);
        }
    }
    Ok(Bindings { account: found, secret })
}

/// Returns the Node of a token's Pod. A Pod of a virtual cluster gets its token before the host schedules it.
async fn node_of_pod(
    server: &ApiServer,
    tenant: &TenantState,
    claims: &Claims,
) -> Result<Option<BoundObject>, TokenRejection> {
    let Some(pod) = &claims.kubernetes.pod else { return Ok(None) };
    let pod = get_object(server, tenant, "pods", &claims.kubernetes.namespace, &pod.name).await?;
    let Some(name) = pod.and_then(|pod| pod.text(&["spec", "nodeName"])) else {
        return Ok(None);
    };
    let uid = get_object(server, tenant, "nodes", "", &name).await?.map(|node| node.uid).unwrap_or_default();
    Ok(Some(BoundObject { name, uid }))
}

fn user_from_claims(claims: &Claims) -> UserInfo {
    let bound = &claims.kubernetes;
    let account = &bound.serviceaccount;
    let mut user = UserInfo::service_account(&bound.namespace, &account.name, &account.uid);
    let mut add = |key: &str, value: String| user.extra.insert(key.to_owned(), vec![value]);
    if !claims.jti.is_empty() {
        add(EXTRA_CREDENTIAL_ID, format!("JTI={}", claims.jti));
    }
    if let Some(pod) = &bound.pod {
        add(EXTRA_POD_NAME, pod.name.clone());
        add(EXTRA_POD_UID, pod.uid.clone());
    }
    if let Some(node) = &bound.node {
        add(EXTRA_NODE_NAME, node.name.clone());
        if !node.uid.is_empty() {
            add(EXTRA_NODE_UID, node.uid.clone());
        }
    }
    user
}

fn contains_token(secret: &StoredObject, token: &str) -> bool {
    let stored = secret.text(&["data", "token"]).unwrap_or_default();
    // Compare digests, so timing does not leak the Secret.
    token_digest(stored.as_bytes()) == token_digest(STANDARD.encode(token).as_bytes())
}

fn is_deleted_at(object: &StoredObject, now: i64) -> bool {
    object.deleted_at.is_some_and(|at| at < now - DELETION_LEEWAY_SECS)
}

/// Reads the current object from the store.
pub(super) async fn get_object(
    server: &ApiServer,
    tenant: &TenantState,
    resource: &str,
    namespace: &str,
    name: &str,
) -> Result<Option<StoredObject>, TokenRejection> {
    let key = Key {
        tenant: tenant.tenant.clone(),
        resource: Resource::new(resource, ""),
        namespace: namespace.into(),
        name: name.into(),
    };
    let entry = server.store().get(&key).await;
    let Some(entry) = entry.map_err(|error| TokenRejection::Failed(ApiError::internal(error.to_string())))? else {
        return Ok(None);
    };
    let object = StoredObject::new(entry.body().into_owned());
    object.map(Some).ok_or_else(|| TokenRejection::Failed(ApiError::internal("failed to decode a stored object")))
}
