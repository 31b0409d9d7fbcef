//! The upstream images that a cluster with nodes runs.

/// The registry of the upstream images.
pub const DEFAULT_REGISTRY: &str = "registry.k8s.io";
pub const COREDNS_VERSION: &str = "1.13.1";
pub const KONNECTIVITY_VERSION: &str = "0.34.0";
/// The names of the add-ons in a NodePool.
pub const ADD_ONS: [&str; 3] = ["kube-proxy", "coredns", "konnectivity-agent"];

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
