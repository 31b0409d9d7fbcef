//! The views of a Service and its ports.

use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};

use super::optional_text;

/// The cluster IP of a Service that has none, and whose name resolves to its Pods.
pub(crate) const HEADLESS: &str = "None";

/// A Service.
#[derive(Clone, Copy)]
pub(crate) struct Service<'a>(pub(crate) &'a Value);

impl<'a> Service<'a> {
    pub(crate) fn spec(self) -> &'a Value {
        self.0.field("spec")
    }

    pub(crate) fn type_(self) -> &'a str {
        self.0.text("spec.type")
    }

    pub(crate) fn is_external_name(self) -> bool {
        self.type_() == "ExternalName"
    }

    pub(crate) fn is_node_port(self) -> bool {
        self.type_() == "NodePort"
    }

    pub(crate) fn is_load_balancer(self) -> bool {
        self.type_() == "LoadBalancer"
    }

    /// Returns whether the Service asks for clients from outside the host.
    pub(crate) fn is_exposed(self) -> bool {
        self.is_node_port() || self.is_load_balancer()
    }

    pub(crate) fn has_load_balancer_class(self) -> bool {
        self.0.has("spec.loadBalancerClass")
    }

    pub(crate) fn cluster_ip(self) -> &'a str {
        self.0.text("spec.clusterIP")
    }

    /// Returns the cluster IP that a client has written, in either of the two fields for it.
    pub(crate) fn requested_cluster_ip(self) -> &'a str {
        self.0.list("spec.clusterIPs").first().map_or(self.cluster_ip(), |address| address.text(""))
    }

    pub(crate) fn is_headless(self) -> bool {
        self.cluster_ip() == HEADLESS
    }

    /// Returns whether a stored Service comes from a snapshot, and has not got its new addresses yet.
    pub(crate) fn lacks_address(self) -> bool {
        !self.is_external_name() && self.cluster_ip().is_empty()
    }

    pub(crate) fn selector(self) -> Option<&'a Map> {
        self.0.map("spec.selector")
    }

    pub(crate) fn has_selector(self) -> bool {
        self.selector().is_some_and(|selector| !selector.is_empty())
    }

    pub(crate) fn ports(self) -> impl ExactSizeIterator<Item = ServicePort<'a>> {
        self.0.list("spec.ports").iter().map(ServicePort)
    }

    /// Returns the node ports that are set, including that of the health check.
    pub(crate) fn node_ports(self) -> Vec<i64> {
        let of_ports = self.ports().filter_map(ServicePort::node_port);
        let of_health_check = self.0.int("spec.healthCheckNodePort");
        of_ports.chain(of_health_check).filter(|port| *port != 0).collect()
    }
}

/// A port of a Service.
#[derive(Clone, Copy)]
pub(crate) struct ServicePort<'a>(pub(crate) &'a Value);

impl<'a> ServicePort<'a> {
    pub(crate) fn name(self) -> Option<&'a str> {
        optional_text(self.0.field("name"))
    }

    pub(crate) fn protocol(self) -> &'a str {
        self.0.text("protocol")
    }

    pub(crate) fn app_protocol(self) -> &'a str {
        self.0.text("appProtocol")
    }

    pub(crate) fn number(self) -> &'a Value {
        self.0.field("port")
    }

    /// Returns the number or the name of the Pods' port.
    pub(crate) fn target(self) -> &'a Value {
        self.0.get("targetPort").unwrap_or(self.number())
    }

    pub(crate) fn node_port(self) -> Option<i64> {
        self.0.int("nodePort")
    }
}
