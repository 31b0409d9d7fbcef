//! Authenticates the callers of the routes for snapshot files and backups.
//!
//! In external mode, the platform API has the users. A route then checks their credentials as an extension API
//! server does: a token with a TokenReview, and a certificate against the CAs that the API server publishes.

use std::time::Duration;

use allotment_apiserver::auth::{GROUP_AUTHENTICATED, UserInfo};
use allotment_apiserver::service::StreamRequest;
use allotment_apiserver::status::ApiError;
use allotment_pki::CaBundle;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use tokio::time::timeout;
use tracing::warn;

use crate::admission::lookup::{Permission, is_allowed};
use crate::logins::{Failures, review_token};
use crate::owners::platform_party;

const AUTHENTICATION_NAMESPACE: &str = "kube-system";
const AUTHENTICATION_CONFIG_MAP: &str = "extension-apiserver-authentication";
const IMPERSONATE_USER: &str = "impersonate-user";
const IMPERSONATE_GROUP: &str = "impersonate-group";
/// Maximum impersonated groups, each of which costs a request to the platform API.
const MAX_GROUPS: usize = 16;
/// The time for the check of credentials, including the wait behind other attempts.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(20);

/// An authenticated caller.
pub(crate) struct Caller {
    /// The user after impersonation.
    pub(crate) user: UserInfo,
    /// The user whose permission to impersonate must last as long as an export.
    impersonator: Option<UserInfo>,
    /// The users whose blocks the platform API does not enforce.
    pub(crate) unchecked: Vec<String>,
}

pub(crate) async fn authenticate(
    request: &StreamRequest<'_>,
    platform: &Client,
    failures: &Failures,
) -> Result<Caller, ApiError> {
    if let Some(user) = &request.user {
        request.admit(user)?;
        let mut impersonator = None;
        // A constrained impersonation has other verbs, and works without this permission.
        if let Some(authenticated) = &request.impersonator
            && is_allowed(platform, authenticated, permission_to_impersonate(&user.name)).await.map_err(api_failure)?
        {
            impersonator = Some(UserInfo::clone(authenticated));
        }
        return Ok(Caller { user: UserInfo::clone(user), impersonator, unchecked: Vec::new() });
    }
    let attempt = failures.limit(request.peer(), Box::pin(check_credentials(request, platform)));
    let authenticated = match timeout(AUTHENTICATION_TIMEOUT, attempt).await {
        Ok(result) => result,
        Err(_) => Err(ApiError::unavailable("the platform is busy; retry")),
    };
    request.audit_user(authenticated.as_ref().ok());
    let authenticated = authenticated?;
    request.admit(&authenticated)?;
    let mut unchecked = vec![authenticated.name.clone()];
    let Some(user) = impersonate(request, platform, &authenticated).await? else {
        return Ok(Caller { user: authenticated, impersonator: None, unchecked });
    };
    request.audit_impersonation(&user);
    unchecked.push(user.name.clone());
    Ok(Caller { user, impersonator: Some(authenticated), unchecked })
}

impl Caller {
    /// Returns the name under which the caller shares limits with their other identities.
    pub(crate) fn party(&self) -> String {
        platform_party(&self.user.name)
    }

    /// Refuses a caller who can no longer impersonate their user, such as one whose invitation was revoked.
    pub(crate) async fn check_impersonation(&self, platform: &Client) -> Result<(), ApiError> {
        let Some(impersonator) = &self.impersonator else { return Ok(()) };
        require_impersonation(platform, impersonator, permission_to_impersonate(&self.user.name)).await
    }
}

pub(crate) fn forbidden(message: String) -> ApiError {
    ApiError::new(403, "Forbidden", message)
}

async fn check_credentials(request: &StreamRequest<'_>, platform: &Client) -> Result<UserInfo, ApiError> {
    // As in the API server, a valid certificate wins over a token.
    let by_certificate =
        if request.has_certificate() { Some(check_certificate(request, platform).await) } else { None };
    match (by_certificate, request.bearer_token()) {
        (Some(Ok(user)), _) => Ok(user),
        (_, Some(token)) => review_token(platform, token).await,
        (Some(Err(error)), None) => Err(error),
        (None, None) => Err(unauthorized("the request has neither a token nor a client certificate".to_owned())),
    }
}

async fn check_certificate(request: &StreamRequest<'_>, platform: &Client) -> Result<UserInfo, ApiError> {
    let config_maps = Api::<ConfigMap>::namespaced(platform.clone(), AUTHENTICATION_NAMESPACE);
    let published = match config_maps.get_opt(AUTHENTICATION_CONFIG_MAP).await {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            return Err(unauthorized(format!(
                "the platform cannot verify client certificates; use a token, or ask an administrator to bind the Role \
                 {AUTHENTICATION_NAMESPACE}/{AUTHENTICATION_CONFIG_MAP}-reader to the platform's ServiceAccount"
            )));
        }
        result => result.map_err(api_failure)?,
    };
    let pem = published.and_then(|config_map| config_map.data?.remove("client-ca-file"));
    let authorities = pem.and_then(|pem| CaBundle::from_pem(&pem).ok()).unwrap_or_default();
    let user = request.certificate_user(&authorities);
    user.ok_or_else(|| unauthorized("the platform API does not trust your client certificate; use a token".to_owned()))
}

/// Returns the user whom the request impersonates, as that of an invited user does.
async fn impersonate(
    request: &StreamRequest<'_>,
    platform: &Client,
    authenticated: &UserInfo,
) -> Result<Option<UserInfo>, ApiError> {
    let headers = &request.parts.headers;
    let texts = |name: &str| -> Vec<String> {
        headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).collect()
    };
    let Some(name) = texts(IMPERSONATE_USER).into_iter().next() else { return Ok(None) };
    let groups = texts(IMPERSONATE_GROUP);
    if name.is_empty() || groups.len() > MAX_GROUPS || groups.iter().any(String::is_empty) {
        return Err(ApiError::bad_request(format!("impersonate one named user, with at most {MAX_GROUPS} groups")));
    }

    require_impersonation(platform, authenticated, permission_to_impersonate(&name)).await?;
    for group in &groups {
        let permission = Permission { verb: "impersonate", group: "", resource: "groups", namespace: "", name: group };
        require_impersonation(platform, authenticated, permission).await?;
    }

    let mut user = match parse_service_account(&name) {
        Some((namespace, account)) if groups.is_empty() => UserInfo::service_account(namespace, account, ""),
        _ => UserInfo { name: name.clone(), groups, ..UserInfo::default() },
    };
    if !user.is_in(GROUP_AUTHENTICATED) {
        user.groups.push(GROUP_AUTHENTICATED.to_owned());
    }
    Ok(Some(user))
}

fn permission_to_impersonate(user: &str) -> Permission<'_> {
    let of_user = Permission { verb: "impersonate", group: "", resource: "users", namespace: "", name: user };
    match parse_service_account(user) {
        Some((namespace, name)) => Permission { resource: "serviceaccounts", namespace, name, ..of_user },
        None => of_user,
    }
}

async fn require_impersonation(platform: &Client, user: &UserInfo, permission: Permission<'_>) -> Result<(), ApiError> {
    let denial = format!("user {:?} cannot impersonate {:?}", user.name, permission.name);
    if !is_allowed(platform, user, permission).await.map_err(api_failure)? {
        return Err(forbidden(denial));
    }
    Ok(())
}

/// Returns the namespace and the name of a user that is a ServiceAccount.
fn parse_service_account(user: &str) -> Option<(&str, &str)> {
    user.strip_prefix("system:serviceaccount:")?.split_once(':')
}

fn unauthorized(message: String) -> ApiError {
    ApiError::new(401, "Unauthorized", message)
}

/// Logs the cause, which the caller must not see.
pub(crate) fn api_failure(error: impl std::fmt::Display) -> ApiError {
    warn!(%error, "failed to serve a file, because the platform API failed");
    ApiError::unavailable("the platform API failed; retry, or ask an administrator to check the platform's log")
}
