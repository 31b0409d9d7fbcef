//! The per-request context that handlers receive.

use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;

use super::{ApiServer, TenantState};
use crate::auth::UserInfo;
use crate::endpoints::Conversions;
use crate::registry::Warnings;
use crate::request::RequestInfo;
use crate::shares::RequestShare;
use crate::webhook::RequestSlot;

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
}

impl Context {
    /// Creates the context for a request by `user`.
    pub fn new(server: ApiServer, tenant: Arc<TenantState>, user: Arc<UserInfo>, info: RequestInfo) -> Self {
        let (slot, share, conversions) = Default::default();
        Context {
            server,
            tenant,
            user,
            info,
            manager: String::new(),
            warnings: Mutex::default(),
            slot,
            share,
            conversions,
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
