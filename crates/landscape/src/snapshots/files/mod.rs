//! The route through which a snapshot leaves the platform as a file, or enters it (docs/adr/volumes.md#snapshot-files).
//! Both run modes serve it beside the logical clusters, on every replica.
//!
//! # Guarantees
//! - Permissions are checked before any object is read, so a denial does not reveal whether a snapshot exists.
//! - The data of volumes passes through in chunks. The objects of an import count against the storage share from
//!   their arrival.
//! - A stalled or slow client loses its slots, and so does an export whose caller loses the permission.

mod export;
mod import;
mod objects;
mod pace;
mod reader;
#[cfg(test)]
mod tests;
mod volumes;

use std::sync::{Arc, Weak};

use allotment_api::requests::ClusterSnapshot;
use allotment_apiserver::service::{StreamBody, StreamRequest, StreamRoutes};
use allotment_apiserver::status::ApiError;
use allotment_controllers::runtimes::logical::SnapshotError;
use allotment_core::access::people::describe_block;
use allotment_core::requests::RequestIndex;
use allotment_core::snapshots::file::{ImportOptions, ROUTE};
use allotment_core::write::ObjectKey;
use allotment_machinery::names::{dns1123_label, dns1123_subdomain};
use allotment_macros::async_impl;
use allotment_syncer::{FileVolumes, VirtualClusters};
use allotment_volumes::{Failure, Shares};
use http::Method;
use kube::{Api, Client};

use super::StoredSnapshots;
use crate::admission::lookup::{Permission, is_allowed};
use crate::caller::{self, api_failure, forbidden};
use crate::directory::ClusterDirectory;
use crate::logins::Failures;

/// The audit annotations that name the direction and the snapshot.
const AUDIT_DIRECTION: &str = "allotment.dev/snapshot-file";
const AUDIT_SNAPSHOT: &str = "allotment.dev/snapshot";
const AUDIT_DECISION: &str = "authorization.k8s.io/decision";

/// The handler of the route.
pub(crate) struct SnapshotFiles {
    snapshots: Weak<StoredSnapshots>,
    directory: Arc<ClusterDirectory>,
    virtual_clusters: Arc<VirtualClusters>,
    /// The files that each party can transfer at once. Further ones wait.
    shares: Arc<Shares>,
    failures: Failures,
}

/// One request for the file of a snapshot.
struct Transfer {
    directory: Arc<ClusterDirectory>,
    virtual_clusters: Arc<VirtualClusters>,
    shares: Arc<Shares>,
    snapshots: Arc<StoredSnapshots>,
    platform: Client,
    key: ObjectKey,
    caller: caller::Caller,
}

#[async_impl]
impl StreamRoutes for SnapshotFiles {
    fn prefix(&self) -> &'static str {
        ROUTE
    }

    async fn handle(&self, request: &StreamRequest<'_>, body: StreamBody) -> Result<StreamBody, ApiError> {
        let platform = self.directory.platform.get().ok_or_else(starting)?.clone();
        let caller = caller::authenticate(request, &platform, &self.failures).await?;
        let key = parse_path(request.parts.uri.path()).ok_or_else(ApiError::unknown_resource)?;
        request.audit(AUDIT_SNAPSHOT, &key.to_string());
        let snapshots = self.snapshots.upgrade().ok_or_else(starting)?;
        let transfer = Transfer {
            directory: self.directory.clone(),
            virtual_clusters: self.virtual_clusters.clone(),
            shares: self.shares.clone(),
            snapshots,
            platform,
            key,
            caller,
        };
        let result = match request.parts.method {
            Method::GET => {
                request.audit(AUDIT_DIRECTION, "export");
                Box::pin(transfer.export()).await
            }
            Method::PUT => {
                request.audit(AUDIT_DIRECTION, "import");
                let options = ImportOptions::parse(request.parts.uri.query().unwrap_or_default());
                let options = options.ok_or_else(|| ApiError::bad_request("the query is invalid; update allot"))?;
                Box::pin(transfer.import(body, &options)).await
            }
            _ => Err(ApiError::method_not_allowed()),
        };
        let is_forbidden = result.as_ref().is_err_and(|error| error.code == 403);
        request.audit(AUDIT_DECISION, if is_forbidden { "forbid" } else { "allow" });
        result
    }
}

impl SnapshotFiles {
    /// Creates the handler. The server owns it, so it must not keep `snapshots` alive, which own the server.
    pub(crate) fn new(
        snapshots: &Arc<StoredSnapshots>,
        directory: Arc<ClusterDirectory>,
        virtual_clusters: Arc<VirtualClusters>,
    ) -> Self {
        SnapshotFiles {
            snapshots: Arc::downgrade(snapshots),
            directory,
            virtual_clusters,
            shares: Arc::default(),
            failures: Failures::default(),
        }
    }
}

impl Transfer {
    fn api(&self) -> Api<ClusterSnapshot> {
        Api::namespaced(self.platform.clone(), &self.key.namespace)
    }

    async fn read_snapshot(&self) -> Result<ClusterSnapshot, ApiError> {
        let ObjectKey { namespace, name } = &self.key;
        let found = self.api().get_opt(name).await.map_err(api_failure)?;
        found.ok_or_else(|| {
            let message = format!(
                "snapshot {name} does not exist in namespace {namespace}; run `allot get snapshots -n {namespace}`"
            );
            ApiError::new(404, "NotFound", message)
        })
    }

    fn with_state<T>(&self, read: impl FnOnce(&RequestIndex) -> T) -> Result<T, ApiError> {
        let controllers = self.directory.controllers.with_complete_index().ok_or_else(starting)?;
        Ok(controllers.with_index(read))
    }

    async fn has_permission(&self, permission: Permission<'_>) -> Result<bool, ApiError> {
        is_allowed(&self.platform, &self.caller.user, permission).await.map_err(api_failure)
    }

    /// Refuses a caller who is blocked in the snapshot's namespace, or on the whole platform.
    fn check_blocks(&self) -> Result<(), ApiError> {
        for user in &self.caller.unchecked {
            if let Some(block) = self.with_state(|state| state.find_block(&self.key.namespace, user).cloned())? {
                return Err(forbidden(describe_block(&block.namespace, user)));
            }
        }
        Ok(())
    }

    fn volumes(&self) -> FileVolumes {
        FileVolumes::new(self.virtual_clusters.clone(), self.platform.clone())
    }
}

/// Returns the snapshot that a path names. In a URL of the platform API, an invalid name could lead to another object.
fn parse_path(path: &str) -> Option<ObjectKey> {
    let (namespace, name) = path.strip_prefix(ROUTE)?.strip_prefix('/')?.split_once('/')?;
    let is_valid = dns1123_label(namespace).is_empty() && dns1123_subdomain(name).is_empty();
    is_valid.then(|| ObjectKey::new(namespace, name))
}

/// Returns the error for a file or a snapshot with which a repetition would fail too.
fn refused(message: impl Into<String>) -> ApiError {
    ApiError::new(422, "Invalid", message)
}

fn starting() -> ApiError {
    ApiError::unavailable("the platform is starting; retry")
}

fn store_failure(error: SnapshotError) -> ApiError {
    match error {
        SnapshotError::Unavailable(cause) => ApiError::unavailable(format!("{cause}; retry")),
        other => refused(other.to_string()),
    }
}

fn volume_failure(failure: Failure) -> ApiError {
    if failure.is_transient { ApiError::unavailable(failure.message) } else { refused(failure.message) }
}
