//! The upstream images that a cluster with nodes runs.

/// The registry of the upstream images.
pub const DEFAULT_REGISTRY: &str = "registry.k8s.io";
pub const COREDNS_VERSION: &str = "1.13.1";
pub const METRICS_SERVER_VERSION: &str = "0.8.1";
pub const KONNECTIVITY_VERSION: &str = "0.34.0";
/// The names of the add-ons that every NodePool has by default.
pub const ADD_ONS: [&str; 3] = ["kube-proxy", "coredns", "konnectivity-agent"];
pub const VOLUMES: &str = "volumes";
pub const NETWORK_POLICIES: &str = "network-policies";
pub const METRICS: &str = "metrics";
pub const INGRESS: &str = "ingress";
/// The platform itself serves these, so this add-on has no image.
pub const LOAD_BALANCERS: &str = "load-balancers";
/// The add-ons that local nodes get on request.
pub const OPTIONAL_ADD_ONS: [&str; 5] = [VOLUMES, NETWORK_POLICIES, METRICS, INGRESS, LOAD_BALANCERS];
/// The key in `spec.addOns.images` for the Pods that create and delete the directories of volumes.
pub const VOLUME_HELPER: &str = "volume-helper";

pub const BUSYBOX: &str = "docker.io/library/busybox:1.37.0";
pub const KUBE_ROUTER: &str = "docker.io/cloudnativelabs/kube-router:v2.1.0";
pub const LOCAL_PATH_PROVISIONER: &str = "docker.io/rancher/local-path-provisioner:v0.0.37";
pub const TRAEFIK: &str = "docker.io/library/traefik:v3.7.1";

pub fn metrics_server(registry: &str) -> String {
    format!("{registry}/metrics-server/metrics-server:v{METRICS_SERVER_VERSION}")
}

/// Returns the image of kube-proxy. It has `kube-proxy` and `nft` in its `PATH`.
pub fn kube_proxy(registry: &str, version: &str) -> String {
    format!("{registry}/kube-proxy:v{version}")
}

/// Returns the image whose entry point is CoreDNS.
pub fn coredns(registry: &str) -> String {
    format!("{registry}/coredns/coredns:v{COREDNS_VERSION}")
}

/// Returns the image whose entry point is konnectivity's `proxy-agent` or `proxy-server`.
pub fn konnectivity(registry: &str, program: &str) -> String {
    format!("{registry}/kas-network-proxy/{program}:v{KONNECTIVITY_VERSION}")
}
