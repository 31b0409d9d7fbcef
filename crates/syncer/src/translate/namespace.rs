//! Renders a cluster's host namespace, and the objects in it that confine the cluster and connect it to the platform.

use std::net::{IpAddr, SocketAddr};

use allotment_controllers::providers::host_role::NAMESPACE_ROLE;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::mounts;
use super::network_policy::SharedBackend;
use super::offers::Offers;
use super::services::SERVICE_NAME;
use crate::names::{CLUSTER, CLUSTER_ID, VirtualCluster};
use crate::settings::Settings;
use crate::translate::pod::resources::Overhead;

/// The name of the RoleBinding, the ResourceQuota, the LimitRange and the NetworkPolicy.
pub(crate) const GUARD: &str = "allot";
/// The ServiceAccount of all Pods. Hosts often attach registry credentials to `default`.
pub(crate) const SERVICE_ACCOUNT: &str = "workloads";
/// The name of the Service and the EndpointSlice that lead to the platform.
pub(crate) const API_SERVICE: &str = "kubernetes";

/// The facts about a host that its namespaces depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wiring {
    /// The platform's user name on the host.
    pub(crate) user: String,
    /// The address at which Pods reach the platform.
    pub(crate) platform: SocketAddr,
    /// The address at which the ingress controllers reach the listener for visits, if the host has one.
    pub(crate) visits: Option<SocketAddr>,
    /// The platform's namespace, if it runs on the host. Some network plugins never match Pods by their address.
    pub(crate) platform_namespace: Option<String>,
    /// The DNS servers of the nodes.
    pub(crate) nameservers: Vec<IpAddr>,
    /// Only the leader knows this, and the fields below.
    pub(crate) pod_setup: PodSetup,
    pub(crate) shared_services: Vec<SharedBackend>,
    pub(crate) offers: Offers,
    /// The port of `localhost` at which the owner's registry serves the clusters now.
    pub(crate) registry_port: Option<u16>,
    /// The Services of the ingress controllers, if Pods may reach them.
    pub(crate) controllers: Vec<SharedBackend>,
}

/// How a host sets up a Pod, as its probe has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PodSetup {
    /// The search domains of the nodes.
    pub(crate) searches: Vec<String>,
    pub(crate) overhead: Overhead,
    /// Whether the network plugin rejects a new Pod's connections until it has written its rules, as kube-router does.
    pub(crate) rejects_new_pods: bool,
}

/// Returns the objects that give the platform a namespace in which it can create Pods.
pub(crate) fn access(cluster: &VirtualCluster, settings: &Settings, user: &str) -> [(Kind, Value); 3] {
    let mut namespace = cluster.object(&cluster.namespace);
    namespace.take_field("metadata.namespace");
    namespace.set_entry("metadata.labels", "pod-security.kubernetes.io/enforce", settings.pod_security);
    namespace.set_entry("metadata.annotations", CLUSTER, cluster.key.to_string());
    namespace.set_entry("metadata.annotations", CLUSTER_ID, cluster.tenant.as_str());
    let mut binding = cluster.object(GUARD);
    let group = Kind::RoleBinding.group();
    binding.set("roleRef", json!({"apiGroup": group, "kind": "ClusterRole", "name": NAMESPACE_ROLE}));
    binding.set("subjects", json!([{"apiGroup": group, "kind": "User", "name": user}]));
    let mut account = cluster.object(SERVICE_ACCOUNT);
    account.set("automountServiceAccountToken", false);
    [(Kind::Namespace, namespace), (Kind::RoleBinding, binding), (Kind::ServiceAccount, account)]
}

/// Returns the objects in the namespace that must exist before the cluster's first Pod. So must its NetworkPolicies,
/// which only the leader can compile.
pub(crate) fn guards(cluster: &VirtualCluster, settings: &Settings, wiring: &Wiring) -> [(Kind, Value); 3] {
    let with_spec = |name: &str, spec: Value| {
        let mut object = cluster.object(name);
        object.set("spec", spec);
        object
    };
    let hard = mounts::with_room(settings.quota_on_host(), settings.mounts().len());
    let limits = settings.default_limits.clone();
    let requests = settings.default_requests.clone();
    let range = json!({"limits": [{"type": "Container", "default": limits, "defaultRequest": requests}]});
    let mut slice = cluster.object(API_SERVICE);
    slice.set_entry("metadata.labels", SERVICE_NAME, API_SERVICE);
    slice.set("addressType", "IPv4");
    slice.set("endpoints", json!([{"addresses": [(wiring.platform.ip().to_string())], "conditions": {"ready": true}}]));
    slice.set("ports", json!([{"name": "https", "port": (i64::from(wiring.platform.port())), "protocol": "TCP"}]));
    [
        (Kind::ResourceQuota, with_spec(GUARD, json!({"hard": hard}))),
        (Kind::LimitRange, with_spec(GUARD, range)),
        (Kind::EndpointSlice, slice),
    ]
}

/// Returns the Service that leads to the platform, through the EndpointSlice among the [`guards`].
pub(crate) fn api_service(cluster: &VirtualCluster) -> Value {
    let spec = json!({"ipFamilies": ["IPv4"], "ports": [{"name": "https", "port": 443_i64}], "type": "ClusterIP"});
    let mut service = cluster.object(API_SERVICE);
    service.set("spec", spec);
    service
}
