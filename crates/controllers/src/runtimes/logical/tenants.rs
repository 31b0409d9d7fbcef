//! The interface to the API server that serves logical control planes.

use std::fmt::Debug;

use allotment_framework::ObjectKey;
use allotment_pki::{CaBundle, CertificateAuthority, CertificatePair, PrivateKey, ServiceAccountKeys};
use async_trait::async_trait;

use super::snapshots::Snapshots;
use crate::contract::Endpoint;

/// The identity and keys of a logical control plane.
#[derive(Clone)]
pub struct Tenant {
    /// The permanent UID of the storage tenant.
    pub id: String,
    /// The Cluster that owns the control plane.
    pub cluster: ObjectKey,
    /// The Cluster's UID.
    pub cluster_uid: String,
    /// The version that `/version` reports, such as `1.36.2`.
    pub version: String,
    /// The certificate authority for client certificates.
    pub authority: CertificateAuthority,
    /// The signing key for service account tokens.
    pub service_account_key: PrivateKey,
    /// The ID of the store that holds the data. See [`Tenants::home`].
    pub home: String,
}

impl Debug for Tenant {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Tenant").field("id", &self.id).field("version", &self.version).finish_non_exhaustive()
    }
}

/// A failure to serve or remove a tenant.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct TenantError {
    /// The cause. It must not contain secrets.
    pub message: String,
}

/// An API server that hosts logical control planes.
#[async_trait]
pub trait Tenants: Debug + Send + Sync + 'static {
    /// Starts serving the tenant and returns once it accepts requests. Idempotent.
    async fn ensure(&self, tenant: &Tenant) -> Result<(), TenantError>;

    /// Returns the ID of this server's store, or an empty string if the platform can have only one store.
    fn home(&self) -> &str;

    /// Returns whether the tenant is being served.
    fn is_served(&self, id: &str) -> bool;

    /// Returns true only if the tenant is served for this Cluster and version, so that [`Tenants::ensure`] would change
    /// nothing. The caller then need not parse the tenant's keys.
    fn is_current(&self, _id: &str, _cluster: &ObjectKey, _cluster_uid: &str, _version: &str) -> bool {
        false
    }

    /// Stops serving the tenant, closes its watches and deletes all of its data. Succeeds if it does not exist.
    async fn remove(&self, id: &str) -> Result<(), TenantError>;

    /// Returns whether the store certainly has no data of the tenant.
    async fn is_absent(&self, _id: &str) -> Result<bool, TenantError> {
        Ok(false)
    }

    /// Returns whether the store also holds the platform's objects, so that a restore keeps both consistent.
    fn stores_records(&self) -> bool {
        false
    }

    /// Returns the Clusters of the served tenants.
    fn served_clusters(&self) -> Vec<ObjectKey> {
        Vec::new()
    }

    /// Stops serving the tenants of Clusters that had this key and a UID other than `uid`. Their data is kept.
    async fn stop_orphans(&self, _cluster: &ObjectKey, _uid: Option<&str>) {}

    /// Records that the tenant's owner is gone, so that its clients get a final refusal while it is not served.
    fn mark_orphaned(&self, _id: &str) {}

    /// Waits for requests to tenants that have not been served since the server started, and returns their IDs. It must be
    /// cancel-safe.
    async fn next_requested(&self) -> Vec<String> {
        std::future::pending().await
    }

    /// Returns the snapshots in the store, or `None` if the server does not support them.
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }

    /// Returns a client with full permissions in the tenant.
    fn admin(&self, id: &str) -> kube::Client;

    /// Returns the tenant's endpoint.
    fn endpoint(&self, id: &str) -> Endpoint;
}

/// The API server configuration of a nested control plane. It holds keys, so it does not implement `Debug`.
pub struct NestedServer {
    /// The version that `/version` reports.
    pub version: String,
    /// The CAs for client certificates, which are also published as `kube-root-ca.crt`.
    pub authorities: CaBundle,
    /// The keys that sign and verify service account tokens.
    pub service_account_keys: ServiceAccountKeys,
    /// The maximum number of concurrent requests, if it is below the default.
    pub seats: Option<usize>,
}

/// Separate control over a tenant's storage, API and controllers, for nested control planes. All methods are
/// idempotent.
#[async_trait]
pub trait NestedTenants: Tenants {
    /// Returns whether the tenant has any objects.
    async fn has_storage(&self, id: &str) -> Result<bool, TenantError>;

    /// Creates the tenant's key space with the bootstrap objects.
    async fn create_storage(&self, id: &str) -> Result<(), TenantError>;

    /// Records the tenant's NestedControlPlane, the Cluster whose Purposes limit it, and its own byte limit.
    fn register(&self, id: &str, owner: ObjectKey, cluster: Option<ObjectKey>, max_bytes: Option<u64>);

    /// Records the Shoot whose control plane the tenant is.
    fn set_shoot(&self, _id: &str, _shoot: ObjectKey) {}

    /// Records the ID of the API server that stores the tenant's NestedControlPlane.
    fn set_host(&self, _id: &str, _host: &str) {}

    /// Returns the ID and the NestedControlPlane of each served tenant with this host.
    fn served_for(&self, _host: &str) -> Vec<(String, ObjectKey)> {
        Vec::new()
    }

    /// Stores the tenant's host and NestedControlPlane with its data, for [`NestedTenants::unserved_for`].
    async fn store_owner(&self, _id: &str, _host: &str, _owner: &ObjectKey) -> Result<(), TenantError> {
        Ok(())
    }

    /// Returns the ID and the NestedControlPlane of each tenant with this host that is stored but not served.
    async fn unserved_for(&self, _host: &str) -> Result<Vec<(String, ObjectKey)>, TenantError> {
        Ok(Vec::new())
    }

    /// Replaces the key space of `target` with a copy of `source`. Fails if either is served, or the source is empty.
    async fn copy_storage(&self, source: &str, target: &str) -> Result<(), TenantError>;

    /// Returns the utilization of the tenant's quota, in percent.
    fn percent_used(&self, id: &str) -> u64;

    /// Returns why the store rejects writes, if it does.
    async fn store_problem(&self) -> Option<String>;

    /// Sets the certificate for the tenant's TLS server name.
    fn set_certificate(&self, id: &str, certificate: &CertificatePair) -> Result<(), TenantError>;

    /// Starts serving the tenant, or reconfigures it without interrupting requests.
    async fn serve(&self, id: &str, server: NestedServer) -> Result<(), TenantError>;

    /// Ends the tenant's watches and responds to its requests with 503. Keeps its data.
    async fn suspend(&self, id: &str);

    /// Starts or stops the tenant's built-in controllers.
    fn set_controllers_running(&self, id: &str, running: bool);
}
