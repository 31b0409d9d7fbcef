//! The write that the rules of the requests area review.

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::{Caller, Operation};

/// A write under review.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// The operation.
    pub operation: Operation,
    /// API group of the object.
    pub group: &'a str,
    /// Kind of the object.
    pub kind: &'a str,
    /// Plural resource name. In third-party groups it can be unrelated to the kind.
    pub resource: &'a str,
    /// The subresource, such as `status`; empty for the object itself.
    pub subresource: &'a str,
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: &'a str,
    /// Name; empty on a create with `generateName`.
    pub name: &'a str,
    /// The object as it would be stored; null on delete.
    pub object: &'a Value,
    /// The object as it is stored; null on create.
    pub old_object: &'a Value,
    /// The authenticated user.
    pub caller: &'a Caller,
    /// Whether this is a dry run. The warnings for a ClusterRequest then predict the scheduling decision.
    pub dry_run: bool,
    /// The time of the review.
    pub now: Timestamp,
}
