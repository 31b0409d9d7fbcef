//! Issues service account tokens, through the TokenRequest API or directly for in-process callers.

use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use allotment_pki::{BoundObject, Claims, KubernetesClaims, SECRET_TOKEN_ISSUER, SecretTokenClaims, Zeroizing};
use allotment_store::Tenant;
use jiff::{SignedDuration, Timestamp};

use super::ServiceAccountIssuer;
use super::authenticate::{TokenRejection, get_object};
use super::openid::published_issuer;
use super::origin::{self, LONG_LIVED, MAX_MANAGED_LIFETIME_SECS, ORIGIN};
use super::stored_object::StoredObject;
use super::user::service_account_user;
use crate::registry::Connect;
use crate::server::{ApiServer, Context, TenantState};
use crate::status::{ApiError, ErrorSubject};

const DEFAULT_LIFETIME_SECS: i64 = 3600;
const MIN_LIFETIME_SECS: i64 = 600;
const MAX_LIFETIME_SECS: i64 = 1 << 32;
/// The lifetime that a Pod's default volume requests. As in Kubernetes, such a token is renewed on that schedule but
/// stays valid for a year, because some clients never read it again.
const DEFAULT_VOLUME_LIFETIME_SECS: i64 = 3607;
const EXTENDED_LIFETIME_SECS: i64 = 365 * 24 * 3600;

type Payload = serde_json::Map<String, serde_json::Value>;

/// The handler for `serviceaccounts/token`. In-process users are exempt from the minimum lifetime of ten minutes.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenRequest;

#[async_impl]
impl Connect for TokenRequest {
    async fn create(&self, cx: &Context, object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        let namespace = cx.info.namespace.as_str();
        let name = cx.info.name.as_str();
        check_metadata(&object, namespace, name)?;
        let account = service_account(&cx.server, &cx.tenant, namespace, name).await?;
        let is_managed = origin::check_token_request(cx, &account)?;
        check_uid(&object, name, &account)?;
        let issuer = issuer(&cx.tenant)?;
        let mut audiences: Vec<String> = object.texts("spec.audiences").into_iter().map(str::to_owned).collect();
        if audiences.is_empty() {
            audiences = issuer.api_audiences();
        }
        let mut lifetime = object.int("spec.expirationSeconds").unwrap_or(DEFAULT_LIFETIME_SECS);
        let min_lifetime = if cx.user.is_in_process() { 1 } else { MIN_LIFETIME_SECS };
        check_lifetime(lifetime, min_lifetime)?;
        let reference = object.field("spec.boundObjectRef");
        // The tokens of Pods are requested in this process too, but for a lifetime that a user chose. They are bound.
        let is_for_platform = cx.user.is_in_process() && reference.is_null();
        // Authentication rejects a managed account's token that lasts longer without the claim.
        if is_managed && !is_for_platform {
            lifetime = lifetime.min(MAX_MANAGED_LIFETIME_SECS);
        }
        let mut bound = KubernetesClaims {
            namespace: namespace.to_owned(),
            node: None,
            pod: None,
            secret: None,
            serviceaccount: BoundObject { name: name.to_owned(), uid: account.uid.clone() },
        };
        if !reference.is_null() {
            bind(cx, reference, &mut bound).await?;
        }
        let origin = origin::of_new_token(cx, bound.pod.is_some()).await?;
        let mut payload = Payload::new();
        if is_managed && lifetime > MAX_MANAGED_LIFETIME_SECS {
            payload.insert(LONG_LIVED.to_owned(), true.into());
        }
        let is_extended = lifetime == DEFAULT_VOLUME_LIFETIME_SECS
            && bound.pod.is_some()
            && !is_managed
            && audiences.iter().all(|audience| issuer.api_audiences().contains(audience));
        let validity = if is_extended { EXTENDED_LIFETIME_SECS } else { lifetime };
        // Only this server verifies the token of a managed account, so it needs no published issuer.
        let issuer_name = if is_managed { issuer.issuer.clone() } else { published_issuer(cx, &issuer) };
        let claims = new_claims(&cx.server, issuer_name, bound, audiences.clone(), validity);
        let minted = mint(&issuer, &claims, origin, payload)?;
        let audiences: Vec<Value> = audiences.into_iter().map(Value::from).collect();
        let expires = format_time(minted.issued + SignedDuration::from_secs(lifetime));
        Ok(json!({
            "kind": "TokenRequest",
            "apiVersion": "authentication.k8s.io/v1",
            "metadata": {
                "name": name, "namespace": namespace, "uid": (account.uid.as_str()),
                "creationTimestamp": (format_time(cx.server.clock().now()))
            },
            "spec": {
                "audiences": audiences, "expirationSeconds": lifetime,
                "boundObjectRef": (reference.clone())
            },
            "status": {"token": (minted.token.as_str()), "expirationTimestamp": expires}
        }))
    }
}

/// A token to be minted.
#[derive(Clone, Copy, Debug)]
pub struct TokenSpec<'a> {
    /// The account's namespace.
    pub namespace: &'a str,
    /// The account's name.
    pub name: &'a str,
    /// The token's audiences. Defaults to the tenant's API audiences if empty.
    pub audiences: &'a [String],
    /// The lifetime in seconds. Must be positive.
    pub lifetime_secs: i64,
}

/// A minted token.
#[derive(Clone)]
pub struct MintedToken {
    /// The signed JWT.
    pub token: Zeroizing<String>,
    /// The `iat` claim.
    pub issued: Timestamp,
    /// The `exp` claim.
    pub expires: Timestamp,
}

impl std::fmt::Debug for MintedToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MintedToken").field("expires", &self.expires).finish_non_exhaustive()
    }
}

/// Mints a token for a tenant's service account. Performs no authorization, so it is for in-process callers only.
///
/// # Errors
/// The account does not exist (404), the tenant issues no tokens, or the lifetime is out of range (422).
pub async fn mint_service_account_token(
    server: &ApiServer,
    tenant: &TenantState,
    spec: &TokenSpec<'_>,
) -> Result<MintedToken, ApiError> {
    mint_with(server, tenant, spec, Payload::new()).await
}

/// Like [`mint_service_account_token`], for a managed account. The token authenticates as `person`.
pub async fn mint_personal_token(
    server: &ApiServer,
    tenant: &Tenant,
    spec: &TokenSpec<'_>,
    super::Person { name, groups, shares_account }: super::Person,
) -> Result<MintedToken, ApiError> {
    // Only a shared store has other writers, and only there do the caches pass a revision that has no event.
    if server.store().is_shared() {
        server.catch_up(tenant).await?;
    }
    let tenant = server.tenant(tenant).ok_or_else(|| ApiError::unavailable("the cluster is not served yet; retry"))?;
    let claim =
        serde_json::json!({super::personal::PERSON: {"name": name, "groups": groups, "shared": shares_account}});
    mint_with(server, &tenant, spec, fields(claim)).await
}

async fn mint_with(
    server: &ApiServer,
    tenant: &TenantState,
    spec: &TokenSpec<'_>,
    payload: Payload,
) -> Result<MintedToken, ApiError> {
    let account = service_account(server, tenant, spec.namespace, spec.name).await?;
    check_lifetime(spec.lifetime_secs, 1)?;
    let issuer = issuer(tenant)?;
    let audiences = if spec.audiences.is_empty() { issuer.api_audiences() } else { spec.audiences.to_vec() };
    let bound = KubernetesClaims {
        namespace: spec.namespace.to_owned(),
        node: None,
        pod: None,
        secret: None,
        serviceaccount: BoundObject { name: spec.name.to_owned(), uid: account.uid },
    };
    let claims = new_claims(server, issuer.issuer.clone(), bound, audiences, spec.lifetime_secs);
    mint(&issuer, &claims, None, payload)
}

/// Mints a legacy token for a service account token Secret. Returns `None` if the tenant issues no tokens.
pub(crate) fn mint_secret_token(
    cx: &Context,
    namespace: &str,
    account: BoundObject,
    secret: BoundObject,
    origin: Option<BoundObject>,
) -> Result<Option<Zeroizing<String>>, ApiError> {
    let Some(issuer) = cx.tenant.access.service_account_issuer() else { return Ok(None) };
    let legacy = SecretTokenClaims {
        iss: SECRET_TOKEN_ISSUER.to_owned(),
        namespace: namespace.to_owned(),
        secret: secret.name.clone(),
        sub: service_account_user(namespace, &account.name),
        account: account.name.clone(),
        account_uid: account.uid.clone(),
    };
    if origin.is_none() {
        return issuer.keys.sign(&legacy).map(Some).map_err(|error| ApiError::internal(error.to_string()));
    }
    // Verification accepts an origin only beside the claims of a bound token.
    let bound = KubernetesClaims {
        namespace: namespace.to_owned(),
        node: None,
        pod: None,
        secret: Some(secret),
        serviceaccount: account,
    };
    let claims = new_claims(&cx.server, legacy.iss.clone(), bound, Vec::new(), MAX_LIFETIME_SECS);
    let minted = mint(&issuer, &claims, origin, fields(serde_json::json!(legacy)))?;
    Ok(Some(minted.token))
}

fn new_claims(
    server: &ApiServer,
    iss: String,
    bound: KubernetesClaims,
    aud: Vec<String>,
    lifetime_secs: i64,
) -> Claims {
    let now = server.clock().now().as_second();
    let sub = service_account_user(&bound.namespace, &bound.serviceaccount.name);
    Claims {
        aud,
        exp: now + lifetime_secs,
        iat: now,
        iss,
        jti: server.entropy().uid(),
        nbf: now,
        sub,
        kubernetes: bound,
    }
}

/// Signs `claims`, the origin and the claims in `payload`.
fn mint(
    issuer: &ServiceAccountIssuer,
    claims: &Claims,
    origin: Option<BoundObject>,
    mut payload: Payload,
) -> Result<MintedToken, ApiError> {
    let time =
        |second| Timestamp::from_second(second).map_err(|_| ApiError::internal("the token lifetime is out of range"));
    payload.extend(fields(serde_json::json!(claims)));
    payload.extend(origin.map(|origin| (ORIGIN.to_owned(), serde_json::json!(origin))));
    let token = issuer.keys.sign(&payload).map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(MintedToken { token, issued: time(claims.iat)?, expires: time(claims.exp)? })
}

fn fields(object: serde_json::Value) -> Payload {
    serde_json::from_value(object).unwrap_or_default()
}

fn issuer(tenant: &TenantState) -> Result<std::sync::Arc<ServiceAccountIssuer>, ApiError> {
    let issuer = tenant.access.service_account_issuer();
    issuer.ok_or_else(|| ApiError::internal("no service account signing key is configured"))
}

async fn service_account(
    server: &ApiServer,
    tenant: &TenantState,
    namespace: &str,
    name: &str,
) -> Result<StoredObject, ApiError> {
    get_required(server, tenant, "serviceaccounts", namespace, name).await
}

async fn get_required(
    server: &ApiServer,
    tenant: &TenantState,
    resource: &str,
    namespace: &str,
    name: &str,
) -> Result<StoredObject, ApiError> {
    match get_object(server, tenant, resource, namespace, name).await {
        Ok(Some(found)) => Ok(found),
        Ok(None) => Err(ApiError::not_found(ErrorSubject { group: "", resource, name })),
        Err(TokenRejection::Failed(error)) => Err(error),
        Err(other) => Err(ApiError::internal(other.to_review_error())),
    }
}

fn check_metadata(object: &Value, namespace: &str, name: &str) -> Result<(), ApiError> {
    for (field, expected) in [("name", name), ("namespace", namespace)] {
        let actual = object.entry("metadata", field).unwrap_or_default();
        if !actual.is_empty() && actual != expected {
            let detail = format!("must match the service account {field} if specified");
            let error = FieldError::invalid(&Path::new("metadata").child(field), actual, detail);
            return Err(ApiError::invalid("authentication.k8s.io", "TokenRequest", name, &[error]));
        }
    }
    Ok(())
}

fn check_uid(object: &Value, name: &str, account: &StoredObject) -> Result<(), ApiError> {
    let uid = object.text("metadata.uid");
    if uid.is_empty() || uid == account.uid {
        return Ok(());
    }
    let message =
        format!("the UID in the token request ({uid}) does not match the UID of the service account ({})", account.uid);
    let subject = ErrorSubject { group: "authentication.k8s.io", resource: "TokenRequest", name };
    Err(ApiError::conflict(subject, &message))
}

fn check_lifetime(seconds: i64, min: i64) -> Result<(), ApiError> {
    let path = Path::new("spec").child("expirationSeconds");
    let detail = if seconds < min {
        "may not specify a duration less than 10 minutes"
    } else if seconds > MAX_LIFETIME_SECS {
        "may not specify a duration larger than 2^32 seconds"
    } else {
        return Ok(());
    };
    let error = FieldError::invalid(&path, seconds, detail);
    Err(ApiError::invalid("authentication.k8s.io", "TokenRequest", "", &[error]))
}

/// Binds the token to the referenced object. The token is valid only while that object exists.
async fn bind(cx: &Context, reference: &Value, bound: &mut KubernetesClaims) -> Result<(), ApiError> {
    let kind = reference.text("kind");
    let name = reference.text("name");
    let api_version = reference.text("apiVersion");
    let (group, version) = api_version.rsplit_once('/').unwrap_or(("", api_version));
    let namespace = cx.info.namespace.as_str();
    if group.is_empty() && matches!(kind, "Pod" | "Secret" | "Node") && name.is_empty() {
        return Err(ApiError::bad_request("Name parameter required."));
    }
    let found = match (group, kind) {
        ("", "Pod") => get_required(&cx.server, &cx.tenant, "pods", namespace, name).await?,
        ("", "Secret") => get_required(&cx.server, &cx.tenant, "secrets", namespace, name).await?,
        ("", "Node") => get_required(&cx.server, &cx.tenant, "nodes", "", name).await?,
        _ => {
            let message = format!("cannot bind token to object of type {group}/{version}, Kind={kind}");
            return Err(ApiError::bad_request(message));
        }
    };
    if kind == "Pod" {
        let account = found.text(&["spec", "serviceAccountName"]).unwrap_or_default();
        if account != cx.info.name {
            let message = format!(
                "cannot bind token for serviceaccount {:?} to pod running with different serviceaccount name.",
                cx.info.name
            );
            return Err(ApiError::bad_request(message));
        }
        bound.node = node_of(cx, &found).await?;
    }
    let uid = reference.text("uid");
    if !uid.is_empty() && uid != found.uid {
        let message = format!(
            "the UID in the bound object reference ({uid}) does not match the UID in record. The object might have \
             been deleted and then recreated"
        );
        return Err(ApiError::conflict(ErrorSubject { group, resource: kind, name }, &message));
    }
    let object = Some(BoundObject { name: name.to_owned(), uid: found.uid });
    match kind {
        "Pod" => bound.pod = object,
        "Secret" => bound.secret = object,
        _ => bound.node = object,
    }
    Ok(())
}

/// Returns a reference to a Pod's node. The UID is empty if the Node does not exist.
async fn node_of(cx: &Context, pod: &StoredObject) -> Result<Option<BoundObject>, ApiError> {
    let name = pod.text(&["spec", "nodeName"]).unwrap_or_default();
    if name.is_empty() {
        return Ok(None);
    }
    match get_required(&cx.server, &cx.tenant, "nodes", "", &name).await {
        Ok(node) => Ok(Some(BoundObject { name, uid: node.uid })),
        Err(error) if error.code == 404 => Ok(Some(BoundObject { name, uid: String::new() })),
        Err(error) => Err(error),
    }
}

pub(super) fn format_time(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
