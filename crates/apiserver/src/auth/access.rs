//! Per-tenant authentication and authorization state: authenticators, keys and the RBAC index.

use std::fmt;
use std::sync::{Arc, RwLock};

use allotment_machinery::sync::IgnorePoison;
use allotment_pki::{CaBundle, ServiceAccountKeys, token_digest};
use allotment_store::Event;
use rustls_pki_types::CertificateDer;
use tokio_util::task::AbortOnDropHandle;

use super::authenticate::CredentialCache;
use super::impersonate::ModeCache;
use super::rbac::RbacIndex;
use super::user::{GROUP_AUTHENTICATED, GROUP_MASTERS};
use super::watchers::Watchers;
use super::{Action, Attributes, Decision, Restriction, UserInfo};
use crate::server::{ApiServer, Context, TenantState};

/// A tenant's authentication settings. Contains secrets and must never be logged.
#[derive(Clone, Default)]
pub struct AccessConfig {
    /// Static bearer tokens and their users.
    pub static_tokens: Vec<(String, UserInfo)>,
    /// The CAs trusted for client certificates. If empty, all client certificates are rejected.
    pub client_authorities: CaBundle,
    /// The issuer of service account tokens. `None` disables these tokens.
    pub service_accounts: Option<ServiceAccountIssuer>,
    /// Whether requests without credentials are authenticated as `system:anonymous`.
    pub anonymous: bool,
}

/// The issuer of a tenant's service-account tokens.
#[derive(Clone, Debug)]
pub struct ServiceAccountIssuer {
    /// The `iss` claim, an HTTPS URL.
    pub issuer: String,
    /// The signing key and the verification keys.
    pub keys: ServiceAccountKeys,
    /// The API audiences. Defaults to the issuer if empty.
    pub audiences: Vec<String>,
}

impl ServiceAccountIssuer {
    /// Returns the audiences that this API accepts. They are also the default audiences of new tokens.
    pub fn api_audiences(&self) -> Vec<String> {
        if self.audiences.is_empty() { vec![self.issuer.clone()] } else { self.audiences.clone() }
    }
}

/// A tenant's authenticators and access rules.
pub struct Access {
    /// Keyed by the token's SHA-256 digest, so comparison timing does not leak the token.
    static_tokens: Vec<([u8; 32], UserInfo)>,
    anonymous: bool,
    authorities: RwLock<Arc<CaBundle>>,
    issuer: RwLock<Option<Arc<ServiceAccountIssuer>>>,
    pub(super) verified: CredentialCache,
    pub(super) impersonation_modes: ModeCache,
    pub(super) rbac: RbacIndex,
    pub(crate) watchers: Watchers,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").finish_non_exhaustive()
    }
}

/// The client certificate chain of a connection, leaf first. The listener adds it to each request's extensions.
///
/// The peer has proved that it holds the private key, but the chain has not been verified against a CA.
#[derive(Clone, Debug)]
pub struct PeerCertificates {
    chain: Arc<[CertificateDer<'static>]>,
    digest: [u8; 32],
}

impl PeerCertificates {
    /// Copies a connection's certificate chain.
    pub fn new(chain: &[CertificateDer<'_>]) -> Self {
        let concatenated: Vec<u8> = chain.iter().flat_map(|certificate| certificate.iter().copied()).collect();
        let owned = chain.iter().map(|certificate| certificate.clone().into_owned());
        PeerCertificates { chain: owned.collect(), digest: token_digest(&concatenated) }
    }

    pub(crate) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.chain
    }

    /// Returns the SHA-256 digest of the concatenated certificates.
    pub(super) fn digest(&self) -> &[u8; 32] {
        &self.digest
    }
}

impl Access {
    pub(crate) fn new(config: AccessConfig) -> Self {
        let known = |(token, mut user): (String, UserInfo)| {
            user.add_group(GROUP_AUTHENTICATED);
            (token_digest(token.as_bytes()), user)
        };
        Access {
            static_tokens: config.static_tokens.into_iter().map(known).collect(),
            anonymous: config.anonymous,
            authorities: RwLock::new(Arc::new(config.client_authorities)),
            issuer: RwLock::new(config.service_accounts.map(Arc::new)),
            verified: CredentialCache::default(),
            impersonation_modes: ModeCache::default(),
            rbac: RbacIndex::default(),
            watchers: Watchers::default(),
        }
    }

    /// Updates the RBAC index. Must be called for each of the tenant's events, in order.
    pub(crate) fn apply(&self, event: &Event) {
        self.rbac.apply(event);
    }

    /// Invalidates the RBAC index after missed events. It is reloaded on next use.
    pub(crate) fn reset(&self) {
        self.rbac.reset();
        self.watchers.notify_all();
    }

    /// Returns the CAs trusted for client certificates.
    pub fn client_authorities(&self) -> Arc<CaBundle> {
        Arc::clone(&self.authorities.read().ignore_poison())
    }

    /// Replaces the CAs trusted for client certificates.
    pub(crate) fn set_client_authorities(&self, authorities: CaBundle) {
        *self.authorities.write().ignore_poison() = Arc::new(authorities);
        self.verified.clear();
        self.watchers.notify_all();
    }

    /// Returns the issuer of service account tokens.
    pub fn service_account_issuer(&self) -> Option<Arc<ServiceAccountIssuer>> {
        self.issuer.read().ignore_poison().clone()
    }

    /// Replaces the issuer of service-account tokens, or its keys.
    pub fn set_service_account_issuer(&self, issuer: Option<ServiceAccountIssuer>) {
        *self.issuer.write().ignore_poison() = issuer.map(Arc::new);
        self.verified.clear();
        self.watchers.notify_all();
    }

    pub(super) fn allows_anonymous(&self) -> bool {
        self.anonymous
    }

    /// Returns the user of a static bearer token.
    pub(super) fn static_token(&self, token: &str) -> Option<&UserInfo> {
        if self.static_tokens.is_empty() {
            return None;
        }
        let digest = token_digest(token.as_bytes());
        self.static_tokens.iter().find(|(known, _)| *known == digest).map(|(_, user)| user)
    }
}

/// Authorizes a request. The reason of an allowed request may be empty, because building it costs as much as deciding.
pub(crate) async fn authorize(server: &ApiServer, tenant: &TenantState, attributes: &Attributes<'_>) -> Decision {
    evaluate(server, tenant, attributes.user, &Action::from_request(attributes.request, attributes.verb), false).await
}

/// Decides whether `user` may perform `action`, and gives the reason.
pub(crate) async fn decide(server: &ApiServer, tenant: &TenantState, user: &UserInfo, action: &Action<'_>) -> Decision {
    evaluate(server, tenant, user, action, true).await
}

async fn evaluate(
    server: &ApiServer,
    tenant: &TenantState,
    user: &UserInfo,
    action: &Action<'_>,
    explains: bool,
) -> Decision {
    if user.is_in(GROUP_MASTERS) {
        return Decision::Allow { reason: String::new() };
    }
    let restriction = match server.restrictions(&tenant.tenant) {
        Some(restrictions) => restrictions.find(server.store().as_ref(), user, action.restricted_target()).await,
        None => Ok(None),
    };
    match restriction {
        Ok(None) => evaluate_rbac(server, tenant, user, action, explains).await,
        Ok(Some(Restriction::ClusterWideOnly(reason))) => {
            // Boxed, so that the rare case does not enlarge every request.
            match Box::pin(evaluate_rbac(server, tenant, user, &action.cluster_wide(), explains)).await {
                Decision::NoOpinion { .. } => Decision::NoOpinion { reason },
                allowed => allowed,
            }
        }
        Ok(Some(Restriction::Denied(reason))) => Decision::NoOpinion { reason },
        // A failed lookup denies, because the user might be restricted.
        Err(error) => Decision::NoOpinion { reason: error.message },
    }
}

async fn evaluate_rbac(
    server: &ApiServer,
    tenant: &TenantState,
    user: &UserInfo,
    action: &Action<'_>,
    explains: bool,
) -> Decision {
    let decision = tenant
        .access
        .rbac
        .with_policy(server.store(), tenant, |policy| policy.try_decide(user, action, explains))
        .await;
    // An earlier process may have exited after writing roles but before aggregating them.
    if tenant.access.rbac.take_fresh() {
        server.aggregation().enqueue(&tenant.tenant);
    }
    let decision = match decision {
        Ok(Some(decision)) => Ok(decision),
        Ok(None) => Box::pin(decide_metered(server, tenant, user, action)).await,
        Err(error) => Err(error.to_string()),
    };
    decision.unwrap_or_else(|error| Decision::NoOpinion { reason: format!("RBAC: {error}") })
}

/// Decides as expensive work, for a user with many bindings or large roles.
///
/// It runs in its own task. A watch whose client has stopped reading is not polled, and would keep its CPU seat.
async fn decide_metered(
    server: &ApiServer,
    tenant: &TenantState,
    user: &UserInfo,
    action: &Action<'_>,
) -> Result<Decision, String> {
    let tenant = server.known_tenant(&tenant.tenant).ok_or("the cluster is no longer served")?;
    let cx = Context::background_for(server.clone(), tenant, user.clone());
    let (request, verb) = action.to_request();
    let task = server.tasks().spawn(async move {
        let work = async {
            cx.meter.spend_all().await;
            let rbac = &cx.tenant.access.rbac;
            let store = cx.server.store();
            let grants = rbac.with_policy(store, &cx.tenant, |policy| policy.grants(&cx.user, &request.namespace));
            let grants = grants.await.map_err(|error| error.to_string())?;
            Ok(grants.decide(&cx.user, &Action::from_request(&request, &verb)))
        };
        cx.metered(work).await.map_err(|error| error.message)?
    });
    AbortOnDropHandle::new(task).await.map_err(|error| error.to_string())?
}
