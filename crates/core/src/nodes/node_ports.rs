//! Places the node ports of a cluster with local nodes on 127.0.0.1 of the platform's machine.

use std::net::{Ipv4Addr, SocketAddrV4};

use allotment_fields::Fields as _;
use serde_json::Value;

use super::Forward;

/// The published node ports of one cluster. Each takes a socket.
const MAX_PORTS: usize = 1024;

/// A node port of a Service.
#[derive(Debug)]
pub struct NodePort<'a> {
    pub service: &'a Value,
    number: u16,
    obstacle: Option<Obstacle>,
}

/// The reason why the machine does not try to listen on a node port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    NotPublished,
    NotTcp,
    LoadBalancer,
    TooMany,
}

impl<'a> NodePort<'a> {
    /// Returns the node ports of `services`, which come oldest first. `balanced` are the forwards of the load balancers.
    pub fn place(services: &[&'a Value], is_published: bool, balanced: &[Forward]) -> Vec<Self> {
        let mut placed = Vec::new();
        let mut published = 0;
        for &service in services {
            for port in service.list("spec.ports") {
                let Some(number) = port.int("nodePort").and_then(|number| u16::try_from(number).ok()) else { continue };
                let is_rival = |forward: &Forward| forward.listen == address(number) && forward.node_port != number;
                let obstacle = if !is_published {
                    Some(Obstacle::NotPublished)
                } else if port.text("protocol") != "TCP" {
                    Some(Obstacle::NotTcp)
                } else if balanced.iter().any(is_rival) {
                    Some(Obstacle::LoadBalancer)
                } else if published == MAX_PORTS {
                    Some(Obstacle::TooMany)
                } else {
                    published += 1;
                    None
                };
                placed.push(NodePort { service, number, obstacle });
            }
        }
        placed
    }

    pub fn forward(&self) -> Option<Forward> {
        self.obstacle.is_none().then(|| Forward { listen: address(self.number), node_port: self.number })
    }

    /// Says why the port does not answer, if a user would expect it to. `failure` is the result of listening on it.
    pub fn problem(&self, failure: Option<&str>, is_rootless: bool) -> Option<String> {
        let is_wanted = self.service.text("spec.type") == "NodePort";
        let cause = match self.obstacle {
            None => format!(
                "{}; another program or another cluster with nodes has that port, so stop it or choose another nodePort",
                failure?
            ),
            // The clients of a load balancer use its own address.
            Some(_) if !is_wanted => return None,
            // As root, the machine has a route to the nodes' addresses.
            Some(Obstacle::NotPublished) if !is_rootless => return None,
            Some(Obstacle::NotPublished) => {
                "the NodePool does not set spec.source.local.publishNodePorts; use an Ingress, a LoadBalancer or \
                 `kubectl port-forward`"
                    .to_owned()
            }
            Some(Obstacle::NotTcp) => "only TCP is forwarded; send other traffic from a Pod".to_owned(),
            Some(Obstacle::LoadBalancer) => "a LoadBalancer Service has that port; choose another nodePort".to_owned(),
            Some(Obstacle::TooMany) => format!("the nodes publish at most {MAX_PORTS} ports; delete some Services"),
        };
        Some(format!("node port {} does not answer on 127.0.0.1 of the platform's machine: {cause}", self.number))
    }
}

fn address(port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn port_is_forwarded_or_has_a_reason() {
        let balanced = [Forward { listen: address(30001), node_port: 31000 }];
        for (type_, protocol, number, is_published, failure, expected) in [
            ("NodePort", "TCP", 30080, true, None, (true, "")),
            ("LoadBalancer", "TCP", 30080, true, None, (true, "")),
            ("NodePort", "TCP", 30080, true, Some("address in use"), (true, "another program")),
            ("NodePort", "UDP", 30080, true, None, (false, "only TCP")),
            ("NodePort", "TCP", 30001, true, None, (false, "a LoadBalancer Service has")),
            ("NodePort", "TCP", 30080, false, None, (false, "publishNodePorts")),
            ("LoadBalancer", "TCP", 30080, false, None, (false, "")),
        ] {
            let service = json!({"spec": {"type": type_, "ports": [{"protocol": protocol, "nodePort": number}]}});
            let placed = NodePort::place(&[&service], is_published, &balanced);
            let (is_forwarded, cause) = expected;
            let problem = placed[0].problem(failure, true).unwrap_or_default();
            assert_eq!(placed[0].forward().is_some(), is_forwarded, "{service}");
            assert!(problem.contains(cause) && problem.is_empty() == cause.is_empty(), "{service}: {problem}");
        }
    }
}
