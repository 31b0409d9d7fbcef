//! The per-request context that handlers receive.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;

use super::{ApiServer, Meter, QuotaScope, TenantState};
use crate::auth::{GROUP_MASTERS, UserInfo};
use crate::endpoints::Conversions;
use crate::registry::Warnings;
use crate::request::RequestInfo;
use crate::shares::RequestShare;
use crate::webhook::{RequestSlot, Wake};

/// The user that admission sees for the built-in controllers' deletions.
const CONTROLLER_USER: &str = "system:kube-controller-manager";

/// Maximum size of an audit annotation, which can list every container of a large Pod.
const MAX_ANNOTATION_BYTES: usize = 16 * 1024;

/// The context of one request.
#[derive(Debug)]
pub struct Context {
    /// The server.
    pub server: ApiServer,
    /// The tenant that the request addresses.
    pub tenant: Arc<TenantState>,
    /// The requesting user, after impersonation.
    pub user: Arc<UserInfo>,
    /// The request's verb and target.
    pub info: RequestInfo,
    /// The field manager. May be empty.
    pub manager: String,
    warnings: Mutex<Warnings>,
    audit_annotations: Mutex<BTreeMap<&'static str, String>>,
    pub(crate) slot: RequestSlot,
    pub(crate) share: RequestShare,
    pub(crate) conversions: Conversions,
    pub(crate) meter: Meter,
    pub(crate) wake: Wake,
}

impl Context {
    /// Creates the context for a request by `user`.
    pub fn new(server: ApiServer, tenant: Arc<TenantState>, user: Arc<UserInfo>, info: RequestInfo) -> Self {
        let (manager, warnings, audit_annotations, slot, share, conversions, meter) = Default::default();
        Context {
            server,
            tenant,
            user,
            info,
            manager,
            warnings,
            audit_annotations,
            slot,
            share,
            conversions,
            meter,
            wake: Wake::default(),
        }
    }

    /// Creates the context of a background task. See [`Meter::background`].
    pub(crate) fn background(server: ApiServer, tenant: Arc<TenantState>, inline_steps: usize) -> Self {
        let user = Arc::new(UserInfo::in_process(CONTROLLER_USER, &[GROUP_MASTERS]));
        Context { meter: Meter::background(inline_steps), ..Context::new(server, tenant, user, RequestInfo::default()) }
    }

    /// Like [`Context::background`], for a task whose parsed objects count toward `share`.
    pub(crate) fn background_with(server: ApiServer, tenant: Arc<TenantState>, share: RequestShare) -> Self {
        Context { share, ..Context::background(server, tenant, super::INLINE_STEPS) }
    }

    /// Creates the context of a background task that waits for the CPU in the queue of `user`.
    pub(crate) fn background_for(server: ApiServer, tenant: Arc<TenantState>, user: UserInfo) -> Self {
        Context { meter: Meter::background(0), ..Context::new(server, tenant, Arc::new(user), RequestInfo::default()) }
    }

    /// Returns the name prefix of the tenant that owns `namespace`, if this is a shared cluster.
    pub(crate) fn tenant_prefix(&self, namespace: &str) -> Option<String> {
        let prefix = &namespace[..=namespace.find('-')?];
        let policy = self.server.shared.quota_policy.get().filter(|_| !self.tenant.tenant.is_platform())?;
        match policy.quota(&self.tenant.tenant, Some(prefix))?.scope {
            QuotaScope::Prefix(prefix) => Some(prefix),
            QuotaScope::AllExcept(_) => None,
        }
    }

    /// Returns whether the request is for a logical cluster that has tenants with name prefixes.
    pub(crate) fn is_in_shared_cluster(&self) -> bool {
        if self.tenant.tenant.is_platform() {
            return false;
        }
        let policy = self.server.shared.quota_policy.get();
        let quota = policy.and_then(|policy| policy.quota(&self.tenant.tenant, None));
        quota.is_some_and(|quota| matches!(quota.scope, QuotaScope::AllExcept(prefixes) if !prefixes.is_empty()))
    }

    /// Adds a warning to the response, unless the warning limit is reached.
    pub fn warn(&self, text: impl Into<String>) {
        self.warnings.lock().ignore_poison().push(text.into());
    }

    /// Adds an annotation to the request's audit event.
    pub(crate) fn annotate_audit(&self, key: &'static str, mut value: String) {
        value.truncate(value.floor_char_boundary(MAX_ANNOTATION_BYTES));
        self.audit_annotations.lock().ignore_poison().insert(key, value);
    }

    /// Removes and returns the collected audit annotations.
    pub(crate) fn take_audit_annotations(&self) -> BTreeMap<&'static str, String> {
        std::mem::take(&mut *self.audit_annotations.lock().ignore_poison())
    }

    /// Removes and returns the collected warnings.
    pub(crate) fn take_warnings(&self) -> Warnings {
        std::mem::take(&mut *self.warnings.lock().ignore_poison())
    }
}
