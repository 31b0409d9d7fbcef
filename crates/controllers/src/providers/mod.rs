//! Cluster providers: the [`Provider`] trait, the built-in providers and the management of external ones.

mod circuit_breaker;
mod configs;
mod connection;
pub mod existing;
pub(crate) mod external;
mod gardener;
pub mod host_name;
pub mod host_role;
pub mod kind;
pub(crate) mod kubeconfig;
pub mod local;
mod nested;
mod registry;
mod remote_client;
mod secret_ref;
mod status;

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::requests::{OidcIssuer, Profile};
pub use allotment_core::providers::{Health, Readiness, Removal};
use allotment_framework::ObjectKey;
use async_trait::async_trait;
pub(crate) use nested::control_plane_key;

pub use crate::admission_check::AdmissionCheck;
pub use crate::contract::{AdminAccess, ClusterContext, Endpoint, IsManaged};
pub use crate::error::{KubeconfigFault, ProviderError, RunnerError};
pub use crate::requests::cache::{AsConfig, Config, ConfigSettings, EXISTING, KIND, LOCAL};
pub use crate::requests::snapshot_volumes::{SnapshotHosts, VolumeStep};
pub(crate) use configs::ConfigController;
pub(crate) use connection::probe_cluster;
pub use external::{Deployments, ExternalProviders, NoopRunner, RunSpec, Runner, StateCallback};
pub use gardener::{ShootUpgradeError, check_shoot_upgrade};
pub use kubeconfig::untrusted_client;
pub use nested::nested_admin_client;
pub use registry::ProviderRegistry;
pub(crate) use remote_client::{KubeconfigSecret, RemoteClient};
pub use status::ProviderController;

/// A version that a profile offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfferedVersion {
    /// The full version, such as `1.36.2`.
    pub version: String,
    /// Whether the version is selected only on explicit request.
    pub deprecated: bool,
}

/// The profile that a ProviderConfig defines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfferedProfile {
    /// The profile's name.
    pub name: String,
    /// The ProviderConfig's name.
    pub config: String,
    /// Versions, oldest first.
    pub versions: Vec<OfferedVersion>,
    /// The traits of the profile's clusters.
    pub traits: Vec<String>,
    /// The maximum number of Clusters.
    pub max_clusters: Option<i32>,
    /// The OIDC issuer that the profile's clusters trust.
    pub oidc: Option<OidcIssuer>,
}

/// The profiles that a provider derives from its ProviderConfigs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offers {
    /// The profiles.
    pub profiles: Vec<OfferedProfile>,
    /// One message for each unusable ProviderConfig.
    pub unusable: Vec<String>,
    /// Whether the result is complete. The provider's status is not updated until it is.
    pub settled: bool,
}

impl Default for Offers {
    fn default() -> Self {
        Offers { profiles: Vec::new(), unusable: Vec::new(), settled: true }
    }
}

/// The outcome of probing a ProviderConfig.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeOutcome {
    /// Whether the offered profile or the health of its Clusters changed.
    pub changed: bool,
    /// The delay until the next probe.
    pub again: Option<Duration>,
}

/// A built-in provider that creates, monitors and deletes clusters.
///
/// All methods must be idempotent, and must recover from a crash at any point.
///
/// # Examples
/// A provider that offers one small profile of logical clusters:
///
/// ```
/// use std::sync::Arc;
///
/// use allotment_controllers::providers::{
///     AdminAccess, ClusterContext, Config, Health, OfferedProfile, OfferedVersion, Offers, Provider, ProviderError,
///     ProviderRegistry, Removal,
/// };
/// use allotment_controllers::runtimes::logical::LogicalRuntime;
///
/// #[derive(Debug)]
/// struct Sandbox(LogicalRuntime);
///
/// #[async_trait::async_trait]
/// impl Provider for Sandbox {
///     fn package(&self) -> &'static str {
///         "builtin:sandbox"
///     }
///
///     fn finalizer(&self) -> &'static str {
///         "sandbox.cluster.openmcp.cloud/cluster"
///     }
///
///     fn offers(&self, _configs: &[Config]) -> Offers {
///         let profile = OfferedProfile {
///             name: "sandbox".into(),
///             config: "sandbox".into(),
///             versions: vec![OfferedVersion { version: "1.36.2".into(), deprecated: false }],
///             traits: vec!["cluster.openmcp.cloud/workerless".into()],
///             max_clusters: Some(3),
///             oidc: None,
///         };
///         Offers { profiles: vec![profile], ..Offers::default() }
///     }
///
///     fn keeps_prefixes(&self) -> bool {
///         true
///     }
///
///     async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
///         self.0.ensure(context).await
///     }
///
///     async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
///         self.0.observe(context).await
///     }
///
///     async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
///         self.0.remove(context).await
///     }
///
///     async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
///         self.0.admin_access(context).await
///     }
/// }
///
/// fn providers(runtime: LogicalRuntime) -> ProviderRegistry {
///     ProviderRegistry::new(vec![Arc::new(Sandbox(runtime))])
/// }
/// ```
#[async_trait]
pub trait Provider: Debug + Send + Sync + 'static {
    /// Returns the `ClusterProvider.spec.package` that selects this provider: `builtin:NAME`.
    fn package(&self) -> &'static str;

    /// Returns the provider's Cluster finalizer, which identifies it even after the ClusterProvider is deleted.
    fn finalizer(&self) -> &'static str;

    /// Returns whether the provider is operational, and the delay until the next check.
    async fn readiness(&self) -> (Readiness, Option<Duration>) {
        (Readiness::Ready, None)
    }

    /// Returns the profiles that `configs` define, without doing I/O.
    fn offers(&self, configs: &[Config]) -> Offers;

    /// Returns further profiles of the ClusterProvider `provider`, from ProviderConfigs that this provider reads itself.
    fn own_profiles(&self, _provider: &str) -> Vec<Profile> {
        Vec::new()
    }

    /// Returns a message for each such ProviderConfig that is unusable, or `None` until all have been checked.
    fn own_problems(&self, _provider: &str) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    /// Probes the infrastructure behind a ProviderConfig. Called when it changes and after each requested delay.
    async fn look(&self, _config: &Config) -> Result<ProbeOutcome, ProviderError> {
        Ok(ProbeOutcome::default())
    }

    /// Drops any state for a deleted ProviderConfig.
    fn forget(&self, _config: &str) {}

    /// Returns whether the provider calls slow servers or programs. If so, per-target concurrency limits apply.
    fn is_remote(&self) -> bool {
        false
    }

    /// Moves the cluster towards its desired state and returns its health.
    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError>;

    /// Returns the cluster's health without changing anything.
    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError>;

    /// Deletes the cluster and everything that was created for it.
    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError>;

    /// Returns the Clusters that this process serves. They are reconciled at startup even if they no longer exist.
    fn served_clusters(&self) -> Vec<ObjectKey> {
        Vec::new()
    }

    /// Stops serving clusters whose Cluster object disappeared without a call to [`Provider::remove`], and keeps their
    /// data. `uid` belongs to the Cluster that has this key now, if any. Called on every reconcile, so it must be cheap.
    async fn stop_orphans(&self, _cluster: &ObjectKey, _uid: Option<&str>) {}

    /// Deletes the records that an interrupted [`Provider::ensure`] left for Clusters that no longer exist. Called after
    /// each start until it succeeds. It must not touch the records of managed Clusters, which are being reconciled.
    async fn remove_stray_records(&self, _is_managed: &IsManaged<'_>) -> Result<(), ProviderError> {
        Ok(())
    }

    /// Returns whether the clusters enforce name prefixes themselves. If not, the platform installs an admission policy
    /// before it grants access to a shared Cluster.
    fn keeps_prefixes(&self) -> bool {
        false
    }

    /// Returns admin access to the cluster for one operation.
    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError>;
}
