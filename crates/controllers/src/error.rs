//! The error types that the controllers and the providers share.

use allotment_core::write::ObjectKey;
use allotment_framework::ReconcileError;

/// Maximum kubeconfig size. A Secret holds 1 MiB, but one credential with its CAs needs only a few KiB.
pub(crate) const MAX_KUBECONFIG_BYTES: usize = 256 * 1024;

/// A failure of one of this crate's reconciles, other than that of a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ControllerError {
    /// A TokenRequest response contained no token.
    #[error("the Cluster returned no token for ServiceAccount {account}")]
    NoToken {
        /// The ServiceAccount in the Cluster.
        account: ObjectKey,
    },
    /// Both possible names for an AccessRequest's Secret are in use.
    #[error("Secret {secret} already exists and is not owned by this AccessRequest; delete it")]
    Taken {
        /// The Secret.
        secret: ObjectKey,
    },
    /// A request to a target cluster timed out.
    #[error("timed out waiting for Cluster {cluster}")]
    Slow {
        /// The Cluster.
        cluster: ObjectKey,
    },
    /// Writes to a profile have no lasting effect.
    #[error("{profile} is not converging: updates are being reverted; check whether another controller modifies it")]
    Restless {
        /// The profile.
        profile: String,
    },
    /// An external provider could not be started or stopped.
    #[error("failed to run the provider")]
    Runner(#[source] RunnerError),
    /// A provider operation failed.
    #[error("the provider failed")]
    Provider(#[source] ProviderError),
}

impl From<ControllerError> for ReconcileError {
    fn from(error: ControllerError) -> Self {
        ReconcileError::other(error)
    }
}

impl From<ProviderError> for ReconcileError {
    fn from(error: ProviderError) -> Self {
        ControllerError::Provider(error).into()
    }
}

impl From<RunnerError> for ReconcileError {
    fn from(error: RunnerError) -> Self {
        ControllerError::Runner(error).into()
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

/// A platform-side failure to start or stop an external provider.
#[derive(Debug, thiserror::Error)]
#[error("cannot {what} the process of ClusterProvider {provider}")]
pub struct RunnerError {
    /// The operation: `start` or `stop`.
    pub what: &'static str,
    /// The ClusterProvider.
    pub provider: String,
    /// The cause.
    #[source]
    pub source: Box<dyn std::error::Error + Send + Sync>,
}

/// The reason why a kubeconfig is unusable. It never includes the kubeconfig's content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KubeconfigFault {
    /// The kubeconfig exceeds the size limit.
    #[error("the kubeconfig is longer than {MAX_KUBECONFIG_BYTES} bytes")]
    TooLong,
    /// The kubeconfig is not valid YAML.
    #[error("the kubeconfig is not valid YAML")]
    Unreadable,
    /// A field is missing or malformed.
    #[error("the kubeconfig {what}")]
    Wrong {
        /// The problem, such as `has no current-context`.
        what: String,
    },
    /// The kubeconfig uses a feature that is unsafe in untrusted input.
    #[error("the kubeconfig uses {member}, which is not supported; provide the {instead} inline instead")]
    NotInline {
        /// The field, such as `users[].user.exec`.
        member: String,
        /// The supported alternative.
        instead: &'static str,
    },
    /// A client could not be built.
    #[error("cannot build a client from the kubeconfig's certificates and key")]
    NoClient,
}
