//! Decides on the CertificateSigningRequests of kubelets.
//!
//! The signers of kube-controller-manager check the usages and the organization. This module checks the names.

use std::net::IpAddr;

use allotment_api::nodes::{NodePool, SourceKind};
use allotment_machinery::names::dns1123_subdomain;
use ipnet::IpNet;

use super::{Node, NodeNetwork, pool};

pub const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client-kubelet";
pub const SERVING_SIGNER: &str = "kubernetes.io/kubelet-serving";
/// The prefix of a kubelet's user name.
pub const NODE_USER_PREFIX: &str = "system:node:";
/// The group of the tokens that Cluster API's bootstrap provider creates.
const KUBEADM_GROUP: &str = "system:bootstrappers:kubeadm:default-node-token";

/// A pending or approved request for a kubelet's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SigningRequest {
    pub name: String,
    pub uid: String,
    pub is_serving: bool,
    pub is_approved: bool,
    pub user: String,
    pub groups: Vec<String>,
    /// The node in the common name.
    pub node: String,
    /// The DNS names and IPs.
    pub hosts: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Approve,
    Deny(String),
    /// Leaves the request as it is, for a later reconcile or for the cluster's administrator.
    Wait,
}

/// The state of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Approver<'a> {
    pub pools: &'a [&'a NodePool],
    pub nodes: &'a [Node],
    pub requests: &'a [SigningRequest],
    pub network: &'a NodeNetwork,
    /// The names in the API server's certificate, which the same CA signs.
    pub api_server_hosts: &'a [String],
}

impl SigningRequest {
    /// Returns whether the names are safe in URLs and messages. Kubernetes accepts almost any name for a request.
    pub fn has_valid_names(&self) -> bool {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        self.name.chars().all(is_plain) && dns1123_subdomain(&self.node).is_empty()
    }
}

impl<'a> Approver<'a> {
    pub fn decide(&self, request: &SigningRequest) -> Verdict {
        if request.is_approved {
            return Verdict::Wait;
        }
        let node = self.nodes.iter().find(|node| node.name() == request.node);
        if !request.is_serving && request.user.starts_with("system:bootstrap:") {
            return self.decide_join(request, node);
        }
        let Some(requester) = request.user.strip_prefix(NODE_USER_PREFIX) else { return Verdict::Wait };
        if requester != request.node {
            return Verdict::Deny(format!("node {requester} cannot get a certificate of node {}", request.node));
        }
        match node.filter(|node| self.pool_of(node.name()).is_some()) {
            Some(node) if request.is_serving => self.decide_serving(request, node),
            Some(_) => Verdict::Approve,
            None => Verdict::Wait,
        }
    }

    /// Returns the pool in a node's label. Until it has that label, the token with which it joined decides.
    pub fn pool_of(&self, node: &str) -> Option<&'a NodePool> {
        match self.nodes.iter().find(|it| it.name() == node).and_then(Node::pool) {
            Some(label) => self.pools.iter().find(|pool| pool::name(pool) == label).copied(),
            None => {
                let approved = self.requests.iter().filter(|it| it.is_approved && it.node == node);
                approved.flat_map(|it| self.pools_of_token(it)).find(|it| it.spec.template.source.manual.is_some())
            }
        }
    }

    fn pools_of_token(&self, request: &SigningRequest) -> Vec<&'a NodePool> {
        let accepts = |pool: &&NodePool| match pool.spec.template.source.kind() {
            Some(SourceKind::Manual) => request.groups.contains(&pool::token_group(pool)),
            Some(SourceKind::ClusterApi) => request.groups.iter().any(|group| group == KUBEADM_GROUP),
            _ => false,
        };
        self.pools.iter().copied().filter(accepts).collect()
    }

    fn decide_join(&self, request: &SigningRequest, node: Option<&Node>) -> Verdict {
        let (name, pools) = (&request.node, self.pools_of_token(request));
        if pools.iter().all(|pool| pool.metadata.deletion_timestamp.is_some()) {
            Verdict::Deny(format!("the token of node {name} belongs to no pool; use `allot node join-command`"))
        } else if node.is_some_and(|node| node.is_ready) || self.pool_of(name).is_some_and(|it| !pools.contains(&it)) {
            Verdict::Deny(format!("node {name} already exists; remove it, or join with another --node-name"))
        } else {
            Verdict::Approve
        }
    }

    /// A kubelet reports its own addresses, so they must also belong to nobody else.
    fn decide_serving(&self, request: &SigningRequest, node: &Node) -> Verdict {
        if let Some(host) = request.hosts.iter().find(|host| self.is_reserved(host)) {
            let name = node.name();
            return Verdict::Deny(format!(
                "node {name} claims {host}, which belongs to the control plane or to a Service; change its name or --node-ip"
            ));
        }
        let is_rival = |other: &&Node| {
            let is_older = other.metadata.creation_timestamp <= node.metadata.creation_timestamp;
            other.name() != node.name() && other.is_ready && is_older
        };
        let is_own = |host: &String| {
            node.addresses.contains(host) && !self.nodes.iter().filter(is_rival).any(|it| it.addresses.contains(host))
        };
        if request.hosts.iter().all(is_own) { Verdict::Approve } else { Verdict::Wait }
    }

    fn is_reserved(&self, host: &str) -> bool {
        let Ok(ip) = host.parse::<IpAddr>().map(|ip| ip.to_canonical()) else {
            let name = host.trim_end_matches('.').to_ascii_lowercase();
            let is_service = name.ends_with(".svc") || name.ends_with(".cluster.local");
            return is_service
                || name.contains('*')
                || self.api_server_hosts.iter().any(|it| it.eq_ignore_ascii_case(&name));
        };
        let mut services = self.network.service_cidr.split(',').filter_map(|range| range.parse::<IpNet>().ok());
        ip.is_loopback() || self.api_server_hosts.contains(&ip.to_string()) || services.any(|range| range.contains(&ip))
    }
}
