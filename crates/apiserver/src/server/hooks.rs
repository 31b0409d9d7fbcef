//! The optional parts of a server that its owner sets before it accepts connections.

use std::sync::RwLock;
use std::sync::{Arc, OnceLock};

use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Tenant;

use super::{ApiServer, TenantState};
use crate::audit::AuditLog;
use crate::auth::origin::ManagedAccounts;
use crate::auth::{EnforcedSuspension, OidcAuthenticator, Restrictions, Suspension};
use crate::service::StreamRoutes;

type TenantNames = Box<dyn Fn(&Tenant) -> Option<String> + Send + Sync>;

#[derive(Default)]
pub(super) struct Hooks {
    oidc: OnceLock<Arc<OidcAuthenticator>>,
    managed_accounts: OnceLock<ManagedAccounts>,
    former_urls: OnceLock<Vec<String>>,
    audit_log: OnceLock<Option<AuditLog>>,
    tenant_names: OnceLock<TenantNames>,
    routes: OnceLock<Box<dyn crate::service::Routes>>,
    stream_routes: RwLock<Vec<Arc<dyn StreamRoutes>>>,
    restrictions: OnceLock<Box<dyn Restrictions>>,
    suspension: OnceLock<EnforcedSuspension>,
    startup_caches: OnceLock<Box<dyn crate::service::StartupCaches>>,
}

impl ApiServer {
    /// Makes the platform accept ID tokens, and starts fetching the issuer's keys. Only the first authenticator is used.
    pub fn set_oidc_authenticator(&self, authenticator: Option<Arc<OidcAuthenticator>>) {
        if let Some(authenticator) = authenticator
            && self.shared.hooks.oidc.set(Arc::clone(&authenticator)).is_ok()
        {
            self.spawn_critical("the OIDC key refresh", authenticator.run(self.clone()));
        }
    }

    /// Reserves the ServiceAccounts of logical clusters that are in `namespace` and start with `prefix`. Tokens and
    /// webhooks end with the account through which they were created. Only the first call has an effect.
    pub fn set_managed_accounts(&self, namespace: &'static str, prefix: &'static str) {
        self.shared.hooks.managed_accounts.get_or_init(|| ManagedAccounts { namespace, prefix });
    }

    pub(crate) fn managed_accounts(&self, tenant: &TenantState) -> Option<&ManagedAccounts> {
        self.shared.hooks.managed_accounts.get().filter(|_| !tenant.tenant.is_platform())
    }

    /// Sets the server's earlier URLs, whose tokens stay valid. Only the first call has an effect.
    pub fn set_former_urls(&self, urls: Vec<String>) {
        self.shared.hooks.former_urls.get_or_init(|| urls);
    }

    /// Returns whether a logical cluster had this URL, which was the issuer and the audience of its tokens.
    pub(crate) fn is_former_url(&self, tenant: &TenantState, url: &str) -> bool {
        let Some((base, id)) = url.rsplit_once("/clusters/") else { return false };
        let mut former = self.shared.hooks.former_urls.get().into_iter().flatten();
        id == tenant.tenant.as_str() && former.any(|former| former == base)
    }

    /// Sets the audit log of all tenants, if there is one. Only the first call has an effect.
    pub fn set_audit_log(&self, log: Option<AuditLog>) {
        self.shared.hooks.audit_log.get_or_init(|| log);
    }

    /// Sets the source of the names that audit events give logical clusters. Only the first call has an effect.
    pub fn set_tenant_names(&self, name: impl Fn(&Tenant) -> Option<String> + Send + Sync + 'static) {
        self.shared.hooks.tenant_names.get_or_init(|| Box::new(name));
    }

    /// Adds routes to the server. Only the first call has an effect.
    pub fn set_routes(&self, routes: impl crate::service::Routes) {
        self.shared.hooks.routes.get_or_init(|| Box::new(routes));
    }

    pub(crate) fn routes(&self) -> Option<&dyn crate::service::Routes> {
        self.shared.hooks.routes.get().map(Box::as_ref)
    }

    /// Adds routes that stream their bodies.
    pub fn add_stream_routes(&self, routes: impl StreamRoutes) {
        self.shared.hooks.stream_routes.write().ignore_poison().push(Arc::new(routes));
    }

    /// Returns the routes whose prefix `is_selected` accepts.
    pub(crate) fn stream_routes(&self, is_selected: impl Fn(&str) -> bool) -> Option<Arc<dyn StreamRoutes>> {
        let all = self.shared.hooks.stream_routes.read().ignore_poison();
        all.iter().find(|routes| is_selected(routes.prefix())).cloned()
    }

    /// Sets the restrictions for the users of the platform tenant. Only the first call has an effect.
    pub fn set_restrictions(&self, restrictions: impl Restrictions) {
        self.shared.hooks.restrictions.get_or_init(|| Box::new(restrictions));
    }

    pub(crate) fn restrictions(&self, tenant: &Tenant) -> Option<&dyn Restrictions> {
        if !tenant.is_platform() {
            return None;
        }
        self.shared.hooks.restrictions.get().map(Box::as_ref)
    }

    /// Suspends the credentials of all tenants until `suspension` ends. Only the first call has an effect.
    pub fn set_suspension(&self, suspension: impl Suspension) {
        self.shared.hooks.suspension.get_or_init(|| EnforcedSuspension::new(suspension));
    }

    /// Returns the suspension, unless it is known to have ended.
    pub(crate) fn suspension(&self) -> Option<&EnforcedSuspension> {
        self.shared.hooks.suspension.get().filter(|suspension| !suspension.has_ended())
    }

    /// Makes requests wait until `caches` have synced, if their checks need them. Only the first call has an effect.
    pub fn set_startup_caches(&self, caches: impl crate::service::StartupCaches) {
        self.shared.hooks.startup_caches.get_or_init(|| Box::new(caches));
    }

    /// Returns the owner's caches until they have synced for the first time.
    pub(crate) fn unsynced_caches(&self) -> Option<&dyn crate::service::StartupCaches> {
        let caches = self.shared.hooks.startup_caches.get()?;
        if caches.have_synced() { None } else { Some(caches.as_ref()) }
    }

    /// Waits until the audit events so far are written. [`ApiServer::stop`] does this too.
    pub async fn flush_audit_log(&self) {
        if let Some(log) = self.audit_log() {
            log.flush().await;
        }
    }

    pub(crate) fn oidc_authenticator(&self) -> Option<&OidcAuthenticator> {
        self.shared.hooks.oidc.get().map(Arc::as_ref)
    }

    pub(crate) fn audit_log(&self) -> Option<&AuditLog> {
        self.shared.hooks.audit_log.get()?.as_ref()
    }

    pub(crate) fn tenant_name(&self, tenant: &Tenant) -> Option<String> {
        self.shared.hooks.tenant_names.get()?(tenant)
    }
}
