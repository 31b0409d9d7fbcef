//! The version that the built-in substitutes serve, and the upstream flags that they ignore.

/// The version of Kubernetes whose APIs `allot apiserver` serves.
pub const KUBERNETES_VERSION: &str = "1.36.3";

/// Flags of kube-apiserver that tune its performance, logs or network setup, or that configure kubelets, bootstrap
/// tokens and aggregated API servers. Ignoring them grants no access.
pub const IGNORED_BY_APISERVER: &[&str] = &[
    "advertise-address",
    "delete-collection-workers",
    "enable-aggregator-routing",
    "enable-bootstrap-token-auth",
    "enable-priority-and-fairness",
    "endpoint-reconciler-type",
    "event-ttl",
    "kubelet-client-certificate",
    "kubelet-client-key",
    "kubelet-preferred-address-types",
    "logging-format",
    "max-mutating-requests-inflight",
    "max-requests-inflight",
    "min-request-timeout",
    "profiling",
    "proxy-client-cert-file",
    "proxy-client-key-file",
    "request-timeout",
    "requestheader-allowed-names",
    "requestheader-client-ca-file",
    "requestheader-extra-headers-prefix",
    "requestheader-group-headers",
    "requestheader-username-headers",
    "shutdown-watch-termination-grace-period",
    "storage-media-type",
    "v",
    "vmodule",
    "watch-cache",
];

/// Flags of kube-controller-manager that tune it, or that configure something that the substitute lacks or that
/// `allot apiserver` does with its own settings.
pub const IGNORED_BY_CONTROLLER_MANAGER: &[&str] = &[
    "authentication-kubeconfig",
    "authentication-skip-lookup",
    "authorization-kubeconfig",
    "client-ca-file",
    "cluster-name",
    "cluster-signing-cert-file",
    "cluster-signing-key-file",
    "feature-gates",
    "flex-volume-plugin-dir",
    "kube-api-burst",
    "kube-api-qps",
    "leader-elect",
    "logging-format",
    "profiling",
    "root-ca-file",
    "service-account-private-key-file",
    "use-service-account-credentials",
    "v",
    "vmodule",
];
