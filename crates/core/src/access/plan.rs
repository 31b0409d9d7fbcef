//! The inputs and outputs of access decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessType, OidcIssuer};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::write::{ObjectKey, Write};

/// The observed state for an access decision.
#[derive(Clone, Debug)]
pub struct AccessObserved<'a> {
    /// The stored AccessRequest.
    pub request: &'a AccessRequest,
    /// The state of the target cluster.
    pub inside: RemoteObservation<'a>,
    /// The AccessRequest's Secret, if it exists. For delegated access this is the Secret that the request names;
    /// otherwise it is the Secret that refers to the request.
    pub secret: Option<&'a ObservedSecret>,
    /// The last successful drift check by this process, if any.
    pub looked: Option<DriftCheck>,
    /// The current time.
    pub now: Timestamp,
    /// The token lifetime to request, in seconds.
    pub token_lifetime_secs: i64,
}

/// A check that found the target cluster's objects in the desired state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DriftCheck {
    /// The AccessRequest generation that was checked. A process with a stale cache may have restored an older
    /// generation's objects, so it checks again when it sees a newer one.
    pub generation: Option<i64>,
    /// The time of the check.
    pub at: Timestamp,
}

/// The result of reading the target cluster.
#[derive(Clone, Copy, Debug)]
pub enum RemoteObservation<'a> {
    /// The cluster has not been read in this reconcile.
    NotRead,
    /// Admin access is unavailable or the cluster did not respond. Holds the cause, if a new one is known.
    Unreachable(Option<&'a str>),
    /// The Cluster is shared and prefix enforcement is not confirmed, so no permissions can be granted. Holds the
    /// reason and cause. With the reason `TokenRejected`, it holds the URL that rejected a new token instead.
    Unguarded(AccessReason, &'a str),
    /// The Cluster no longer exists.
    Gone,
    /// The cluster was read successfully.
    Read(&'a RemoteState),
}

/// An AccessRequest's objects and namespaces in the target cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteState {
    /// Every ServiceAccount, Role, RoleBinding, ClusterRole and ClusterRoleBinding with the label
    /// `cluster.openmcp.cloud/access-request: <uid>`. The objects are complete, including `apiVersion` and `kind`.
    pub objects: Vec<Value>,
    /// The requested namespaces that exist.
    pub namespaces: BTreeSet<String>,
    /// A digest of the cluster's current address and CA.
    pub endpoint: String,
    /// The result of scanning for the tenant's prefix.
    pub prefix: PrefixScan,
}

/// The result of scanning cluster-scoped objects for conflicts with a tenant's prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PrefixScan {
    /// No scan has run in this reconcile.
    #[default]
    NotLooked,
    /// No foreign object uses the prefix.
    Free,
    /// A foreign object of this kind uses the prefix.
    Borne(String),
}

/// The observed properties of an AccessRequest's Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedSecret {
    /// The Secret's name.
    pub name: String,
    /// The Secret's UID.
    pub uid: String,
    /// Whether an owner reference has the AccessRequest's UID.
    pub owned: bool,
    /// Whether the type is `Opaque`, so that the token controller and similar controllers do not write to it.
    pub opaque: bool,
    /// The target Cluster's UID, from the annotation `cluster.openmcp.cloud/live-in`.
    pub cluster_uid: String,
    /// The access type of the Secret's keys. `None` if they are incomplete or mix both types.
    pub holds: Option<AccessType>,
    /// The digest of the stored address and CA, comparable to [`RemoteState::endpoint`].
    pub endpoint: String,
    /// The labels that the platform has written for a GitOps tool, from the annotation that records them.
    pub labels: BTreeMap<String, String>,
    /// A description of unsafe or inconsistent content in the kubeconfig. It matters only for delegated access.
    pub fault: Option<String>,
    /// The OIDC issuer URL and client ID.
    pub issuer: Option<(String, String)>,
    /// The OIDC scopes that clients request in addition to `openid`.
    pub extra_scopes: Vec<String>,
    /// The UID of the token's ServiceAccount.
    pub service_account_uid: String,
    /// The token's `iat` claim.
    pub issued_at: Timestamp,
    /// The token's `exp` claim.
    pub expires_at: Timestamp,
}

/// A reference to a Cluster by name and UID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetCluster {
    /// The Cluster's namespace and name.
    pub key: ObjectKey,
    /// The Cluster's UID.
    pub uid: String,
}

/// A single write to a target cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Delete the object. `NotFound` counts as success.
    Delete {
        /// The object's `apiVersion`.
        api_version: String,
        /// The object's kind.
        kind: String,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The UID precondition.
        uid: String,
    },
    /// Force-apply this configuration. It carries the observed UID and resourceVersion.
    Apply(Value),
    /// Create the object. `AlreadyExists`, as for a namespace, counts as success.
    Create(Value),
}

/// Objects that may remain in an unreachable Cluster after revocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftBehind {
    /// The Cluster.
    pub cluster: TargetCluster,
    /// The objects that may remain.
    pub what: LeftoverObjects,
    /// The expiry time of the last token, if known.
    pub not_after: Option<Timestamp>,
}

/// The objects that an AccessRequest left in a target cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeftoverObjects {
    /// A ServiceAccount, and roles and bindings with the same name.
    ServiceAccount(ObjectKey),
    /// An OIDC user's roles and bindings with this name.
    Bindings(String),
    /// Objects created by the named ClusterProvider.
    OfProvider(String),
}

impl fmt::Display for LeftBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LeftBehind { cluster, what, not_after } = self;
        match what {
            LeftoverObjects::ServiceAccount(account) => write!(f, "ServiceAccount {account}, its roles and bindings")?,
            LeftoverObjects::Bindings(name) => write!(f, "roles and bindings named {name}")?,
            LeftoverObjects::OfProvider(provider) => {
                write!(f, "objects that ClusterProvider {provider:?} created for the AccessRequest")?
            }
        }
        write!(f, " may remain in Cluster {}", cluster.key)?;
        match (not_after, what) {
            (Some(end), _) => write!(f, ", and the last token may work until {end}")?,
            (None, LeftoverObjects::Bindings(_)) => {}
            (None, LeftoverObjects::ServiceAccount(_) | LeftoverObjects::OfProvider(_)) => {
                f.write_str(", and the token may work until it expires")?
            }
        }
        match what {
            LeftoverObjects::OfProvider(_) => f.write_str("; the provider must remove them when it recovers"),
            LeftoverObjects::ServiceAccount(_) | LeftoverObjects::Bindings(_) => {
                f.write_str("; they will be removed when the Cluster is reachable")
            }
        }
    }
}

/// The next step for an AccessRequest.
#[derive(Clone, Debug, PartialEq)]
pub enum AccessPlan {
    /// No action is needed.
    Done {
        /// When to requeue. `None` waits for a change.
        again: Option<Timestamp>,
    },
    /// Read the target cluster with admin access, then decide again.
    Observe {
        /// The Cluster.
        cluster: TargetCluster,
        /// The namespaces to check for existence.
        namespaces: BTreeSet<String>,
    },
    /// Scan the cluster-scoped objects for foreign names with the prefix, then decide again.
    LookForNames {
        /// The Cluster.
        cluster: TargetCluster,
        /// The prefix.
        prefix: String,
        /// The ClusterRequest's UID. Objects with this value in the [`allotment_api::names::TENANT`] label belong to
        /// the tenant.
        tenant: String,
    },
    /// Record the target Cluster or a verified prefix, before any object is created.
    Record(Write),
    /// Apply changes to the target cluster in order. Stop at the first failure, then decide again.
    Change {
        /// The Cluster.
        cluster: TargetCluster,
        /// Changes that remove permissions. They are applied first, even if the others are blocked.
        takes: Vec<Change>,
        /// Changes that can add permissions. On a shared Cluster, they are applied only while prefixes are enforced.
        gives: Vec<Change>,
    },
    /// Issue a token with a TokenRequest, create or replace the Secret, then decide again.
    Mint {
        /// The Cluster.
        cluster: TargetCluster,
        /// The ServiceAccount in the target cluster.
        service_account: ObjectKey,
        /// The token lifetime to request, in seconds.
        lifetime_secs: i64,
        /// Name of the Secret in the AccessRequest's namespace.
        secret: String,
        /// The labels by which a GitOps tool selects the Secret.
        labels: BTreeMap<String, String>,
    },
    /// Create or replace the Secret with the OIDC configuration, then decide again.
    Describe {
        /// The Cluster.
        cluster: TargetCluster,
        /// The issuer that the Cluster trusts.
        issuer: OidcIssuer,
        /// Name of the Secret in the AccessRequest's namespace.
        secret: String,
    },
    /// Create an empty `Opaque` Secret, owned by the AccessRequest, for the provider to fill. Then decide again.
    MakeSecret {
        /// The Cluster.
        cluster: TargetCluster,
        /// Name of the Secret in the AccessRequest's namespace.
        secret: String,
    },
    /// Apply the RBAC objects that let the provider update the Secret, then apply the write.
    Approve {
        /// A Role and RoleBinding owned by the AccessRequest; see [`crate::access::secret_rbac`]. They are deleted by
        /// name before the Secret is.
        rights: Vec<Value>,
        /// The write.
        write: Write,
    },
    /// Delete the Secret.
    DeleteSecret {
        /// The Secret's namespace and name.
        key: ObjectKey,
        /// The UID precondition.
        uid: String,
    },
    /// Report the objects in the Cluster's `status.leftovers` and in an Event, then apply the write.
    LeaveBehind {
        /// The objects that may remain.
        left: LeftBehind,
        /// The write that clears the AccessRequest's target annotations.
        write: Write,
    },
    /// Remove users from the cluster's role bindings, or else record them in the Cluster. Then apply the write.
    Unbind {
        /// The Cluster.
        cluster: TargetCluster,
        /// The users' names.
        users: Vec<String>,
        /// The write that makes their departure final.
        write: Write,
    },
    /// Clear the target annotations after all objects are deleted.
    Forget(Write),
    /// Remove the finalizer from a terminating AccessRequest.
    RemoveFinalizer(Write),
    /// Update the AccessRequest's status.
    WriteStatus(Write),
}
