//! Adds the settings for nodes to rendered workloads. They are not in the templates, so custom templates get them too.

use super::tunnel;
use crate::controlplanes::{ControlPlane, Workload};
use crate::nodes::NodeNetwork;
use allotment_api::controlplanes::ComponentKind;

const JWKS_URI: &str = "https://kubernetes.default.svc/openid/v1/jwks";
/// The controller manager sets up a ServiceAccount and a token for each controller before it runs any of them. With the
/// default burst of 30 requests, that delays the first Pods by seconds. The sustained rate stays as it is.
const STARTUP_BURST: &str = "300";

/// Adds flags and the tunnel. A flag that the template or a patch sets stays as it is.
pub fn adapt_to_nodes(workload: &mut Workload, plane: &ControlPlane, network: &NodeNetwork, registry: Option<&str>) {
    match workload.kind {
        ComponentKind::ApiServer => {
            if let Some(ca) = workload.flag("client-ca-file").map(str::to_owned) {
                default_flag(workload, "kubelet-certificate-authority", &ca);
            }
            if workload.flag("external-hostname").is_none() {
                // The default has the advertised address, which the cluster's Pods may not reach.
                default_flag(workload, "service-account-jwks-uri", JWKS_URI);
            }
            if network.tunnel.is_none() {
                // No kube-proxy translates Service addresses where the API server runs.
                default_flag(workload, "enable-aggregator-routing", "true");
                if network.rootless.is_some() && workload.flag(tunnel::EGRESS_FLAG).is_none() {
                    tunnel::use_gateway(workload);
                }
            } else if workload.flag(tunnel::EGRESS_FLAG).is_none() {
                tunnel::add_sidecar(workload, plane, registry);
            }
        }
        ComponentKind::ControllerManager => {
            default_flag(workload, "allocate-node-cidrs", "true");
            default_flag(workload, "cluster-cidr", &network.pod_cidr);
            // Other nodes take far longer to join, so their control planes need not restart for this flag.
            if network.is_local {
                default_flag(workload, "kube-api-burst", STARTUP_BURST);
            }
        }
        ComponentKind::Etcd | ComponentKind::Scheduler => {}
    }
}

fn default_flag(workload: &mut Workload, name: &str, value: &str) {
    if workload.flag(name).is_none()
        && let Some(pod) = workload.stateful_set.spec.as_mut().and_then(|set| set.template.spec.as_mut())
        && let Some(main) = pod.containers.first_mut()
    {
        main.args.get_or_insert_default().push(format!("--{name}={value}"));
    }
}
