//! The types that providers and control plane runtimes exchange.

pub(crate) mod records;

use std::fmt::Debug;

use allotment_api::requests::Cluster;
use allotment_core::metadata::is_forced;
use allotment_core::write::ObjectKey;
use kube::{Resource, ResourceExt};

use crate::moved::cluster_id;
use crate::requests::cache::Config;

/// A test of whether the Cluster with this key and UID has the provider's finalizer, according to the cache.
pub type IsManaged<'a> = dyn Fn(&ObjectKey, &str) -> bool + Sync + 'a;

/// Minimum token lifetime that kube-apiserver accepts in a TokenRequest.
const MIN_TOKEN_LIFETIME_SECS: i64 = 600;

/// The Cluster that a provider operation applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterContext {
    /// The Cluster's namespace.
    pub namespace: String,
    /// The Cluster's name.
    pub name: String,
    /// The UID that the Cluster was created with, which `allot bootstrap` preserves in an annotation. Providers derive
    /// the names of their resources from it.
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
            uid: cluster_id(cluster),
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
