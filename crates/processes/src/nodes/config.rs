//! Renders the configuration of a machine's kubelet and Pod network.

use allotment_core::nodes::NodeNetwork;
use ipnet::Ipv4Net;
use serde_json::{Value, json};

use super::layout::{CA_BUNDLE, SERVING_PAIR, STATIC_PODS};
use super::network::MTU;

/// The most processes and threads of one Pod. All nodes share the process IDs of the machine.
const POD_PIDS_LIMIT: u32 = 4096;

pub(super) fn render_kubelet(network: &NodeNetwork) -> Value {
    let mut config = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": format!("/{CA_BUNDLE}")}},
        "tlsCertFile": format!("/{SERVING_PAIR}"),
        "tlsPrivateKeyFile": format!("/{SERVING_PAIR}"),
        "clusterDomain": "cluster.local",
        "clusterDNS": [network.dns],
        "staticPodPath": format!("/{STATIC_PODS}"),
        "serializeImagePulls": false,
        "volumePluginDir": "/var/lib/kubelet/volume-plugins",
        // Accept the host as it is, and claim no priority over its other processes.
        "failSwapOn": false,
        "failCgroupV1": false,
        "makeIPTablesUtilChains": false,
        "oomScoreAdj": 0,
        // A nearly full disk must neither evict Pods nor remove loaded images, which cannot be pulled again.
        "evictionHard": {"memory.available": "50Mi"},
        "imageGCHighThresholdPercent": 100,
    });
    if network.rootless.is_some() {
        config["featureGates"] = json!({"KubeletInUserNamespace": true});
    }
    if network.has_cgroups() {
        config["podPidsLimit"] = json!(POD_PIDS_LIMIT);
    } else {
        config["cgroupsPerQOS"] = json!(false);
        config["enforceNodeAllocatable"] = json!([]);
    }
    config
}

/// Uses `ptp`, because Services behind a bridge would need the kernel module `br_netfilter`, which affects the whole host.
pub(super) fn render_pod_network(range: Ipv4Net) -> Value {
    let ipam = json!({
        "type": "host-local",
        "ranges": [[{"subnet": range.to_string()}]],
        "routes": [{"dst": "0.0.0.0/0"}],
        // A restart of the machine releases all addresses.
        "dataDir": "/run/cni-ipam",
    });
    json!({
        "cniVersion": "0.4.0",
        "name": "allot",
        "plugins": [
            {"type": "ptp", "mtu": MTU, "ipam": ipam},
            {"type": "portmap", "capabilities": {"portMappings": true}},
        ],
    })
}
