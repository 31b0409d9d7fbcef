//! The workload that a runtime receives, and the state that it reports.

use std::time::Duration;

use allotment_api::controlplanes::{ApiEndpoint, ComponentKind, EtcdAddress, Member};
use allotment_api::reasons::ControlPlaneReason;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Service;

/// Etcd's client port in the templates.
pub const ETCD_CLIENT_PORT: i32 = 2379;
/// Etcd's peer port in the templates.
pub const ETCD_PEER_PORT: i32 = 2380;
/// The API server's port in the templates.
pub(crate) const APISERVER_PORT: i32 = 6443;
/// The range of Service IPs inside a control plane.
pub const SERVICE_CIDR: &str = "10.96.0.0/16";
/// The IP of the `kubernetes` Service inside a control plane.
pub const FIRST_SERVICE_IP: &str = "10.96.0.1";

/// The reason why a control plane or component cannot make progress.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// The condition reason.
    pub reason: ControlPlaneReason,
    /// The cause and the fix. It must not change while the problem lasts, because each change is a status write.
    pub message: String,
}

/// A component's rendered and patched objects.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// The component's kind.
    pub kind: ComponentKind,
    /// The version of the template.
    pub version: String,
    /// The StatefulSet, with the component's replicas and resources.
    pub stateful_set: StatefulSet,
    /// The Service. The controller manager has none.
    pub service: Option<Service>,
}

/// The addresses of a control plane's API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Network {
    /// The address for clients.
    pub endpoint: ApiEndpoint,
    /// The TLS server name that clients must send, if it is not the endpoint's host.
    pub tls_server_name: Option<String>,
    /// The URL for the controller manager.
    pub internal_url: String,
    /// Further DNS names and IPs for the serving certificate.
    pub extra_sans: Vec<String>,
}

/// The observed state of a workload.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WorkloadState {
    /// Whether the workload is usable.
    pub readiness: Readiness,
    /// The running version. During a rollout, this is the old version.
    pub version: Option<String>,
    /// The running program, such as `kube-apiserver 1.36.3` or `logical`.
    pub program: Option<String>,
    /// The processes or Pods.
    pub members: Vec<Member>,
    /// The client addresses of etcd's members.
    pub addresses: Vec<EtcdAddress>,
    /// The revision of the Secrets that all members have loaded. It is `None` if they differ or it is unknown.
    pub secrets_revision: Option<String>,
    /// The settings that the runtime does not apply, each as `field: reason`.
    pub not_applied: Vec<String>,
    /// An explanation, if the data of an initialized control plane is gone.
    pub data_loss: Option<String>,
    /// An explanation, if the storage is full or nearly full.
    pub quota_exceeded: Option<String>,
    /// The delay after which to call the runtime again, even without a notification.
    pub recheck_after: Option<Duration>,
}

/// Whether a workload is usable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// The workload passes its probes.
    Ready,
    /// The workload is starting, stopping or failing.
    NotReady(Problem),
    /// The workload does not exist or has no replicas.
    #[default]
    Stopped,
}

impl Problem {
    /// Creates a problem.
    pub fn new(reason: ControlPlaneReason, message: impl Into<String>) -> Self {
        Problem { reason, message: message.into() }
    }
}
