//! Decides on the CertificateSigningRequests of kubelets.
//!
//! The signers of kube-controller-manager check the usages and the organization. This module checks the names.

use std::net::IpAddr;

use allotment_api::nodes::{NodePool, SourceKind};
use allotment_machinery::names::dns1123_subdomain;
use ipnet::IpNet;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::addresses::rival;
use super::{Node, NodeNetwork, pool};

pub const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client-kubelet";
pub const SERVING_SIGNER: &str = "kubernetes.io/kubelet-serving";
/// The prefix of a kubelet's user name.
pub const NODE_USER_PREFIX: &str = "system:node:";
/// The group of the tokens that Cluster API's bootstrap provider creates.
const KUBEADM_GROUP: &str = "system:bootstrappers:kubeadm:default-node-token";
/// Time for which a certificate or a Pod can be late without being a problem.
pub(super) const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(20);
/// Time for which an approval reserves a name for a machine that has not yet registered its Node.
const JOIN_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// A request for a kubelet's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SigningRequest {
    pub name: String,
    pub uid: String,
    pub is_serving: bool,
    pub created: Timestamp,
    pub state: RequestState,
    pub user: String,
    pub groups: Vec<String>,
    /// The node in the common name.
    pub node: String,
    /// The DNS names and IPs.
    pub hosts: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RequestState {
    #[default]
    Pending,
    /// The request waits for its signer.
    Approved,
    Issued,
    /// The request was denied or has failed, with this message.
    Denied(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Approve,
    Deny(String),
    /// Leaves the request as it is, for a later reconcile or for the cluster's administrator. It has the cause.
    Wait(String),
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
    pub now: Timestamp,
}

impl SigningRequest {
    /// Returns whether the names are safe in URLs and messages. Kubernetes accepts almost any name for a request.
    pub fn has_valid_names(&self) -> bool {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        self.name.chars().all(is_plain) && dns1123_subdomain(&self.node).is_empty()
    }

    pub fn is_approved(&self) -> bool {
        matches!(self.state, RequestState::Approved | RequestState::Issued)
    }

    pub fn is_late(&self, now: Timestamp) -> bool {
        now.duration_since(self.created) >= GRACE_PERIOD
    }

    /// Returns whether a machine asks for its first certificate, with a bootstrap token.
    pub(crate) fn is_join(&self) -> bool {
        !self.is_serving && self.user.starts_with("system:bootstrap:")
    }

    /// Returns whether the sender has asked again. A kubelet waits only for its last request.
    pub fn is_superseded(&self, requests: &[SigningRequest]) -> bool {
        let is_same = |it: &SigningRequest| {
            it.node == self.node
                && it.is_serving == self.is_serving
                && (it.user == self.user || (it.is_join() && self.is_join()))
        };
        requests.iter().any(|it| it.created > self.created && is_same(it))
    }
}

impl<'a> Approver<'a> {
    /// Decides on a pending request.
    pub fn decide(&self, request: &SigningRequest) -> Verdict {
        let node = self.nodes.iter().find(|node| node.name() == request.node);
        if request.is_join() {
            return self.decide_join(request, node);
        }
        let Some(requester) = request.user.strip_prefix(NODE_USER_PREFIX) else {
            return Verdict::Wait("no kubelet has sent the request".to_owned());
        };
        if requester != request.node {
            return Verdict::Deny(format!("node {requester} cannot get a certificate of node {}", request.node));
        }
        match node.filter(|node| self.pool_of(node.name()).is_some()) {
            Some(node) if request.is_serving => self.decide_serving(request, node),
            Some(_) => Verdict::Approve,
            None => Verdict::Wait("the node belongs to no pool; run `kubeadm reset` on it, and join again".to_owned()),
        }
    }

    /// Returns the pool in a node's label. Until it has that label, the token with which it last joined decides.
    pub fn pool_of(&self, node: &str) -> Option<&'a NodePool> {
        match self.nodes.iter().find(|it| it.name() == node).and_then(Node::pool) {
            Some(label) => self.pools.iter().find(|pool| pool::name(pool) == label).copied(),
            None => self
                .pools_of_token(self.last_join(node)?)
                .into_iter()
                .find(|it| it.spec.template.source.manual.is_some()),
        }
    }

    fn last_join(&self, node: &str) -> Option<&'a SigningRequest> {
        let joins = self.requests.iter().filter(|it| it.node == node && it.is_join() && it.is_approved());
        joins.max_by_key(|it| it.created)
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
        let name = &request.node;
        let pools = self.pools_of_token(request);
        let is_of_other_pool = self.pool_of(name).is_some_and(|it| !pools.contains(&it));
        let is_joining = self.last_join(name).is_some_and(|it| self.now.duration_since(it.created) < JOIN_TIMEOUT);
        if pools.iter().all(|pool| pool.metadata.deletion_timestamp.is_some()) {
            Verdict::Deny(format!(
                "the token of node {name} belongs to no pool, like those of `kubeadm token create` and those from before \
                 a restore; run `kubeadm reset`, and join with a new command from `allot node join-command`"
            ))
        } else if node.is_some_and(|node| node.is_ready || is_of_other_pool) {
            Verdict::Deny(format!("node {name} already exists; remove it, or join with another --node-name"))
        } else if is_of_other_pool && is_joining {
            // The kubelet asks again.
            Verdict::Deny(format!("node {name} has just joined another pool; wait, or join with another --node-name"))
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
        if let Some(host) = request.hosts.iter().find(|host| !node.addresses.contains(host)) {
            let cause = format!("node {} does not report {host}; its kubelet will ask again", node.name());
            // A kubelet can wait 15 minutes for an outdated request, but it repeats a denied one at once.
            return if request.is_late(self.now) { Verdict::Deny(cause) } else { Verdict::Wait(cause) };
        }
        match request.hosts.iter().find_map(|host| Some((host, rival(self.nodes, node, host)?.name()))) {
            Some((host, holder)) => {
                Verdict::Wait(format!("node {holder} holds {host}; change the name or --node-ip of one"))
            }
            None => Verdict::Approve,
        }
    }

    fn is_reserved(&self, host: &str) -> bool {
        let Ok(ip) = host.parse::<IpAddr>().map(|ip| ip.to_canonical()) else {
            let name = host.trim_end_matches('.').to_ascii_lowercase();
            let is_service = name.ends_with(".svc") || name.ends_with(".cluster.local");
            return is_service
                || name.contains('*')
                || name == self.network.host()
                || self.api_server_hosts.iter().any(|it| it.eq_ignore_ascii_case(&name));
        };
        let mut services = self.network.service_cidr.split(',').filter_map(|range| range.parse::<IpNet>().ok());
        let is_advertised = self.network.addresses().iter().any(|advertised| ip == *advertised);
        ip.is_loopback()
            || is_advertised
            || self.api_server_hosts.contains(&ip.to_string())
            || services.any(|range| range.contains(&ip))
    }
}
