//! Lets the server's owner take permissions from one user of the platform tenant. RBAC can only add them.

use allotment_store::{Resource, Store};
use async_trait::async_trait;

use super::{Action, ActionTarget, UserInfo};
use crate::status::ApiError;

/// A source of restrictions.
#[async_trait]
pub trait Restrictions: Send + Sync + 'static {
    /// Returns the resource that stores the restrictions. After each change of it, open watches are authorized again.
    fn resource(&self) -> &Resource;

    /// Returns the restriction that applies to a user's request, if there is one.
    async fn find(
        &self,
        store: &dyn Store,
        user: &UserInfo,
        target: RestrictedTarget<'_>,
    ) -> Result<Option<Restriction>, ApiError>;
}

/// The object of a request. All fields are empty for a non-resource URL.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestrictedTarget<'a> {
    pub group: &'a str,
    pub resource: &'a str,
    pub namespace: &'a str,
    pub name: &'a str,
}

/// A restriction, with the reason that the user gets.
#[derive(Debug)]
pub enum Restriction {
    /// Only a permission on all objects of the resource counts.
    ClusterWideOnly(String),
    /// No permission counts.
    Denied(String),
}

impl<'a> Action<'a> {
    pub(super) fn restricted_target(&self) -> RestrictedTarget<'a> {
        let ActionTarget::Resource(request) = self.target else { return RestrictedTarget::default() };
        RestrictedTarget {
            group: request.api_group,
            resource: request.resource,
            namespace: self.namespace,
            name: request.name,
        }
    }

    /// Returns the same action on all objects of the resource.
    pub(super) fn cluster_wide(mut self) -> Self {
        self.namespace = "";
        if let ActionTarget::Resource(request) = &mut self.target {
            request.name = "";
        }
        self
    }
}
