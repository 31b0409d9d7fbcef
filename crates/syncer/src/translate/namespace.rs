//! Renders a cluster's host namespace, and the objects in it that confine the cluster and connect it to the platform.

use std::net::{IpAddr, SocketAddr};

use allotment_controllers::providers::host_role::NAMESPACE_ROLE;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Kind};

use super::services::SERVICE_NAME;
use crate::names::{CLUSTER, CLUSTER_ID, VirtualCluster};
use crate::settings::Settings;

/// The name of the RoleBinding, the ResourceQuota, the LimitRange and the NetworkPolicy.
pub(crate) const GUARD: &str = "allot";
/// The ServiceAccount of all Pods. Hosts often attach registry credentials to `default`.
pub(crate) const SERVICE_ACCOUNT: &str = "workloads";
/// The name of the Service and the EndpointSlice that lead to the platform.
pub(crate) const API_SERVICE: &str = "kubernetes";

/// The IPv4 ranges that are not public, and Azure's address for its virtual machine agent.
const NOT_PUBLIC: [&str; 11] = [
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "168.63.129.16/32",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.0.0/24",
    "192.168.0.0/16",
    "198.18.0.0/15",
    "224.0.0.0/3",
];

/// The facts about a host that its namespaces depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wiring {
    /// The platform's user name on the host.
    pub(crate) user: String,
    /// The address at which Pods reach the platform.
    pub(crate) platform: SocketAddr,
    /// The platform's namespace, if it runs on the host. Some network plugins never match Pods by their address.
    pub(crate) platform_namespace: Option<String>,
    /// The DNS servers of the nodes.
    pub(crate) nameservers: Vec<IpAddr>,
}

/// Returns the objects that give the platform a namespace in which it can create Pods.
pub(crate) fn access(cluster: &VirtualCluster, settings: &Settings, user: &str) -> [(Kind, Value); 3] {
    let mut namespace = cluster.object(&cluster.namespace);
    namespace.take("metadata.namespace");
    namespace.set_entry("metadata.labels", "pod-security.kubernetes.io/enforce", settings.pod_security);
    namespace.set_entry("metadata.annotations", CLUSTER, cluster.key.to_string());
    namespace.set_entry("metadata.annotations", CLUSTER_ID, cluster.tenant.as_str());
    let (mut binding, group) = (cluster.object(GUARD), Kind::RoleBinding.group());
    binding.set("roleRef", json!({"apiGroup": group, "kind": "ClusterRole", "name": NAMESPACE_ROLE}));
    binding.set("subjects", json!([{"apiGroup": group, "kind": "User", "name": user}]));
    let mut account = cluster.object(SERVICE_ACCOUNT);
    account.set("automountServiceAccountToken", false);
    [(Kind::Namespace, namespace), (Kind::RoleBinding, binding), (Kind::ServiceAccount, account)]
}

/// Returns the objects in the namespace that must exist before the cluster's first Pod.
pub(crate) fn guards(cluster: &VirtualCluster, settings: &Settings, wiring: &Wiring) -> [(Kind, Value); 5] {
    let with_spec = |name: &str, spec: Value| {
        let mut object = cluster.object(name);
        object.set("spec", spec);
        object
    };
    let (limits, requests) = (settings.default_limits.clone(), settings.default_requests.clone());
    let range = json!({"limits": [{"type": "Container", "default": limits, "defaultRequest": requests}]});
    let mut slice = cluster.object(API_SERVICE);
    slice.set_entry("metadata.labels", SERVICE_NAME, API_SERVICE);
    slice.set("addressType", "IPv4");
    slice.set("endpoints", json!([{"addresses": [(wiring.platform.ip().to_string())], "conditions": {"ready": true}}]));
    slice.set("ports", json!([{"name": "https", "port": (i64::from(wiring.platform.port())), "protocol": "TCP"}]));
    let service = json!({"ipFamilies": ["IPv4"], "ports": [{"name": "https", "port": 443_i64}], "type": "ClusterIP"});
    [
        (Kind::ResourceQuota, with_spec(GUARD, json!({"hard": (settings.quota.clone())}))),
        (Kind::LimitRange, with_spec(GUARD, range)),
        (Kind::NetworkPolicy, with_spec(GUARD, network_policy(settings, wiring))),
        (Kind::EndpointSlice, slice),
        (Kind::Service, with_spec(API_SERVICE, service)),
    ]
}

/// The platform needs no ingress rule, because it reaches Pods through port forwarding.
fn network_policy(settings: &Settings, wiring: &Wiring) -> Value {
    let own_pods = json!({"podSelector": {}});
    let controllers = settings.ingress.iter().flat_map(|ingress| &ingress.namespaces);
    let sources: Vec<Value> =
        [own_pods.clone()].into_iter().chain(controllers.map(|name| namespace_peer(name))).collect();
    let not_public: Vec<Value> = NOT_PUBLIC.map(Value::from).into();
    let public = [json!({"ipBlock": {"cidr": "0.0.0.0/0", "except": not_public}}), range_peer("2000::/3")];
    let added = settings.egress.iter().map(|range| range_peer(range));
    let targets: Vec<Value> = [own_pods].into_iter().chain(public).chain(added).collect();
    let mut egress = vec![json!({"to": targets}), platform_rule(wiring)];
    // A rule without peers would allow every address.
    if !wiring.nameservers.is_empty() {
        let servers: Vec<Value> = wiring.nameservers.iter().map(|address| address_peer(*address)).collect();
        egress.push(json!({"to": servers, "ports": [(port(53, "UDP")), (port(53, "TCP"))]}));
    }
    json!({"podSelector": {}, "policyTypes": ["Ingress", "Egress"], "ingress": [{"from": sources}], "egress": egress})
}

/// Returns the egress rule that admits connections to the platform.
pub(crate) fn platform_rule(wiring: &Wiring) -> Value {
    let mut peers = vec![address_peer(wiring.platform.ip())];
    peers.extend(wiring.platform_namespace.as_deref().map(namespace_peer));
    json!({"to": peers, "ports": [(port(wiring.platform.port(), "TCP"))]})
}

pub(crate) fn port(number: u16, protocol: &str) -> Value {
    json!({"port": (i64::from(number)), "protocol": protocol})
}

fn namespace_peer(name: &str) -> Value {
    json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}})
}

fn range_peer(range: &str) -> Value {
    json!({"ipBlock": {"cidr": range}})
}

fn address_peer(address: IpAddr) -> Value {
    range_peer(&ipnet::IpNet::from(address).to_string())
}
