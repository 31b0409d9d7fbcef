//! Cluster providers: the [`Provider`] trait, the built-in providers and the management of external ones.

mod circuit_breaker;
mod config;
mod configs;
mod connection;
pub mod existing;
pub(crate) mod external;
pub mod kind;
mod kubeconfig;
pub mod local;
pub(crate) mod recorded;
mod registry;
mod secret_ref;
mod status;

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::requests::{Cluster, OidcIssuer};
pub use allotment_core::providers::{Health, Readiness, Removal};
use allotment_core::requests::is_forced;
use async_trait::async_trait;
use kube::{Resource, ResourceExt};

pub use crate::deprecated::providers::*;
pub use config::{AsConfig, Config, ConfigSettings};
pub(crate) use configs::ConfigController;
pub(crate) use external::provider_of_lease;
pub use external::{Deployments, ExternalProviders, NoopRunner, RunSpec, Runner, RunnerError, StateCallback};
pub use kubeconfig::KubeconfigFault;
pub use registry::ProviderRegistry;
pub use status::ProviderController;

/// The package of the `local` provider.
pub const LOCAL: &str = "builtin:local";
/// The package of the `existing` provider.
pub const EXISTING: &str = "builtin:existing";
/// The package of the `kind` provider.
pub const KIND: &str = "builtin:kind";

/// Minimum token lifetime that kube-apiserver accepts in a TokenRequest.
const MIN_TOKEN_LIFETIME_SECS: i64 = 600;

/// The Cluster that a provider operation applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterContext {
    /// The Cluster's namespace.
    pub namespace: String,
    /// The Cluster's name.
    pub name: String,
    /// The Cluster's UID. Providers derive the names of their resources from it.
    pub uid: String,
    /// The requested Kubernetes version.
    pub version: String,
    /// Whether the Cluster is terminating. While it is still in use, keep it running but create nothing new.
    pub going: bool,
    /// Whether the deletion is forced. If so, leave unreachable resources behind.
    pub forced: bool,
    /// The ClusterProvider's name.
    pub provider: String,
    /// The profile's name.
    pub profile: String,
    /// The profile's ProviderConfig, if it exists and belongs to the ClusterProvider.
    pub config: Option<Config>,
}

impl ClusterContext {
    /// Builds the context for `cluster`, whose profile comes from `config`.
    pub fn of(cluster: &Cluster, config: Option<Config>) -> Self {
        ClusterContext {
            namespace: cluster.namespace().unwrap_or_default(),
            name: cluster.name_any(),
            uid: cluster.uid().unwrap_or_default(),
            version: cluster.spec.kubernetes.version.clone().unwrap_or_default(),
            going: cluster.meta().deletion_timestamp.is_some(),
            forced: is_forced(cluster.meta()),
            provider: cluster.spec.cluster_provider_ref.name.clone(),
            profile: cluster.spec.cluster_provider_ref.profile.clone(),
            config,
        }
    }
}

/// The address and TLS settings of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// `https://HOST:PORT[/PATH]`, no trailing slash.
    pub server: String,
    /// The CA bundle, as PEM.
    pub certificate_authority: String,
    /// The TLS server name, if it differs from the URL's host.
    pub tls_server_name: Option<String>,
}

/// Admin access to one cluster. It is kept in memory only.
pub struct AdminAccess {
    /// A client with full permissions. Its requests must not hang if the cluster is unresponsive.
    pub client: kube::Client,
    /// The endpoint for the cluster's users.
    pub endpoint: Endpoint,
    /// The minimum token lifetime that the cluster accepts, in seconds.
    pub shortest_token_secs: i64,
}

impl AdminAccess {
    /// Creates admin access to a cluster that this process does not serve.
    pub(crate) fn foreign(client: kube::Client, endpoint: Endpoint) -> Self {
        AdminAccess { client, endpoint, shortest_token_secs: MIN_TOKEN_LIFETIME_SECS }
    }
}

impl Debug for AdminAccess {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("AdminAccess").field("server", &self.endpoint.server).finish_non_exhaustive()
    }
}

/// The reason why a provider operation failed.
#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    /// A request to the platform's API server failed.
    #[error("request to the platform's API server failed")]
    Api(#[from] kube::Error),
    /// A cluster's record is incomplete or belongs to another Cluster.
    #[error("Secret {name} in namespace {namespace} is {what}")]
    Record {
        /// The Secret's namespace.
        namespace: String,
        /// The Secret's name.
        name: String,
        /// The problem, such as `missing key ca.crt`.
        what: &'static str,
    },
    /// Keys or certificates could not be generated or parsed.
    #[error("failed to generate or load keys or certificates")]
    Pki(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The control plane runtime failed.
    #[error("the control plane runtime failed")]
    Runtime(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// An untrusted kubeconfig is unusable.
    #[error("{whose} cannot be used")]
    Kubeconfig {
        /// The kubeconfig's location, such as `Secret allot-planes/access-p, key ...`.
        whose: String,
        /// The problem.
        #[source]
        fault: KubeconfigFault,
    },
    /// The cluster is unreachable or rejects the credentials.
    #[error("{0}")]
    Unreachable(String),
    /// A provisioning tool failed.
    #[error("{0}")]
    Tool(String),
    /// An external provider did not supply admin credentials.
    #[error("ClusterProvider {provider} {what}")]
    Unanswered {
        /// The ClusterProvider.
        provider: String,
        /// The problem, such as `has too many open credential requests`.
        what: String,
    },
    /// The Cluster has no control plane.
    #[error("there is no control plane for Cluster {namespace}/{name}")]
    Absent {
        /// The Cluster's namespace.
        namespace: String,
        /// The Cluster's name.
        name: String,
    },
}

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

    /// Returns whether the clusters enforce name prefixes themselves. If not, the platform installs an admission policy
    /// before it grants access to a shared Cluster.
    fn keeps_prefixes(&self) -> bool {
        false
    }

    /// Returns admin access to the cluster for one operation.
    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError>;
}
