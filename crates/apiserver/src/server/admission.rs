//! The interface for in-process admission plugins, which add rules for kinds that this crate does not know.

use std::fmt::Debug;

use allotment_machinery::json::Value;
use allotment_store::Tenant;
use async_trait::async_trait;

use crate::auth::UserInfo;
use crate::registry::Subresource;
use crate::status::ApiError;

/// The operation under admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionOperation {
    /// A new object.
    Create,
    /// A changed object.
    Update,
    /// A deletion.
    Delete,
    /// A create that stores nothing, such as a TokenRequest.
    Connect,
}

/// The attributes of a write, as in an `AdmissionReview`.
#[derive(Debug)]
pub struct AdmissionRequest<'a> {
    /// The storage tenant.
    pub tenant: &'a Tenant,
    /// The requesting user.
    pub user: &'a UserInfo,
    /// The operation.
    pub operation: AdmissionOperation,
    /// API group of the kind.
    pub group: &'a str,
    /// Version that the request names.
    pub version: &'a str,
    /// Kind.
    pub kind: &'a str,
    /// Plural resource name.
    pub resource: &'a str,
    /// The subresource, or empty.
    pub subresource: &'a str,
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: &'a str,
    /// The object name. Empty if it is still to be generated.
    pub name: &'a str,
    /// Whether nothing will be stored.
    pub dry_run: bool,
    /// The object with `apiVersion` and `kind`, which mutating admission may change; `null` in deletes.
    pub object: &'a mut Value,
    /// The existing object; `null` in creates.
    pub old: &'a Value,
}

/// A lock guard that keeps the inputs of an admission decision from changing until it is dropped.
pub type AdmissionGuard = Box<dyn Send + Sync>;

/// An in-process admission plugin. The phases are `turn` (locking), `mutate`, `validate`, `complete` and `reserve`.
/// Each phase runs for all plugins, in registration order.
#[async_trait]
pub trait InProcessAdmission: Debug + Send + Sync + 'static {
    /// Returns whether the plugin handles writes to this resource. `namespace` is empty for cluster-scoped objects.
    /// Other writes skip the plugin entirely. The server asks when a write begins, and again before `validate`.
    ///
    /// The second result applies only to `validate` and `complete`. A plugin that begins to cover a write midway gets
    /// those two calls, but not `turn`, `mutate` or `reserve`, so that write holds none of its guards.
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool;

    /// Returns the subresources to add to a custom resource of the platform tenant, which its CRD cannot declare.
    fn subresources(&self, _group: &str, _resource: &str) -> Vec<Subresource> {
        Vec::new()
    }

    /// Returns whether a write bypasses the tenant's webhooks, admission policies and ResourceQuotas, as those of
    /// in-process users do. This does not depend on [`InProcessAdmission::covers`].
    fn exempts(&self, _user: &UserInfo, _group: &str, _resource: &str, _namespace: &str, _name: &str) -> bool {
        false
    }

    /// Acquires the locks that serialize this write with conflicting ones. The server holds the guard until the write
    /// succeeds or fails.
    async fn turn(&self, _request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        Ok(None)
    }

    /// Mutates or rejects the object. Returns warnings for the client.
    async fn mutate(&self, _request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }

    /// Validates the final object. Returns warnings for the client.
    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError>;

    /// Returns the annotations for the audit event of a valid write. Their keys start with `allotment.dev/`.
    fn audit_annotations(&self, _request: &AdmissionRequest<'_>) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// Adds derived fields, such as a status, to a valid object. The result is not validated again.
    async fn complete(&self, _request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        Ok(())
    }

    /// Takes a place for a new object within a limit. The server holds the guard until the create succeeds or fails.
    /// Unlike the guard of `turn`, it is not held during calls to admission webhooks.
    async fn reserve(&self, _request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        Ok(None)
    }
}
