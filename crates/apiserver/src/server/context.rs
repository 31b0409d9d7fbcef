//! The per-request context that handlers receive.

use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;

use super::{ApiServer, Meter, QuotaScope, TenantState};
use crate::auth::{GROUP_MASTERS, UserInfo};
use crate::endpoints::Conversions;
use crate::registry::Warnings;
use crate::request::RequestInfo;
use crate::shares::RequestShare;
use crate::webhook::RequestSlot;

/// The user that admission sees for the built-in controllers' deletions.
const CONTROLLER_USER: &str = "system:kube-controller-manager";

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
    pub(crate) slot: RequestSlot,
    pub(crate) share: RequestShare,
    pub(crate) conversions: Conversions,
    pub(crate) meter: Meter,
}

impl Context {
    /// Creates the context for a request by `user`.
    pub fn new(server: ApiServer, tenant: Arc<TenantState>, user: Arc<UserInfo>, info: RequestInfo) -> Self {
        let (manager, warnings, slot, share, conversions, meter) = Default::default();
        Context { server, tenant, user, info, manager, warnings, slot, share, conversions, meter }
    }

    /// Creates the context of a background task. See [`Meter::background`].
    pub(crate) fn background(server: ApiServer, tenant: Arc<TenantState>, inline_steps: usize) -> Self {
        let user = Arc::new(UserInfo::in_process(CONTROLLER_USER, &[GROUP_MASTERS]));
        Context { meter: Meter::background(inline_steps), ..Context::new(server, tenant, user, RequestInfo::default()) }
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

    /// Adds a warning to the response, unless the warning limit is reached.
    pub fn warn(&self, text: impl Into<String>) {
        self.warnings.lock().ignore_poison().push(text.into());
    }

    /// Removes and returns the collected warnings.
    pub(crate) fn take_warnings(&self) -> Warnings {
        std::mem::take(&mut *self.warnings.lock().ignore_poison())
    }
}
