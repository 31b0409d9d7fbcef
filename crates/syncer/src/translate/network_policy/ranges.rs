//! Sets of IP addresses.

use std::net::IpAddr;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use ipnet::IpNet;

use crate::translate::list_of;

/// The ranges of private networks. Pods are assumed to be in them, if the host's Nodes do not report their ranges.
pub(super) const PRIVATE: [&str; 4] = ["10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16"];

/// An `ipBlock` that is not empty. Each exception is a strict subset of the range, as API servers require.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Block {
    range: IpNet,
    except: Vec<IpNet>,
}

/// The addresses of one Node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeRanges {
    pods: Vec<IpNet>,
    addresses: Vec<IpNet>,
}

/// The addresses of a host's Pods and Nodes.
#[derive(Debug)]
pub(crate) struct HostRanges {
    /// The IPv4 ranges of the Pods.
    pub(super) pods: Vec<IpNet>,
    /// The ranges of the Pods that the Nodes report, in both families.
    reported_pods: Vec<IpNet>,
    pub(super) all: Vec<IpNet>,
}

impl Block {
    pub(super) fn new(range: IpNet, except: impl IntoIterator<Item = IpNet>) -> Option<Self> {
        let mut except = IpNet::aggregate(&except.into_iter().collect());
        if except.iter().any(|hole| hole.contains(&range)) {
            return None;
        }
        except.retain(|hole| range.contains(hole));
        Some(Block { range, except })
    }

    /// Parses an `ipBlock`. One with an ambiguous range, which clusters before 1.36 accept, selects nothing.
    pub(super) fn parse(block: &Value) -> Option<Self> {
        let except: Option<Vec<IpNet>> = block.list("except").iter().map(|hole| parse_range(hole.text(""))).collect();
        Block::new(parse_range(block.text("cidr"))?, except?)
    }

    pub(super) fn intersect(&self, other: &Block) -> Option<Block> {
        let mut pairs = [(self.range, other.range), (other.range, self.range)].into_iter();
        let (_, inner) = pairs.find(|(outer, inner)| outer.contains(inner))?;
        Block::new(inner, self.except.iter().chain(&other.except).copied())
    }

    pub(super) fn without(&self, address: Option<IpAddr>) -> Option<Block> {
        Block::new(self.range, self.except.iter().copied().chain(address.map(IpNet::from)))
    }

    pub(super) fn contains(&self, range: IpNet) -> bool {
        self.range.contains(&range) && !self.except.iter().any(|hole| hole.contains(&range) || range.contains(hole))
    }

    /// Returns the number of ranges.
    pub(super) fn size(&self) -> usize {
        1 + self.except.len()
    }

    pub(super) fn peer(&self) -> Value {
        let mut peer = json!({"ipBlock": {"cidr": (self.range.to_string())}});
        peer.set("ipBlock.except", list_of(self.except.iter().map(|hole| hole.to_string().into())));
        peer
    }
}

impl From<IpAddr> for Block {
    fn from(address: IpAddr) -> Self {
        Block { range: address.into(), except: Vec::new() }
    }
}

impl NodeRanges {
    pub(crate) fn of(node: &Value) -> Self {
        let address = |it: &Value| it.text("address").parse::<IpAddr>().ok().map(IpNet::from);
        NodeRanges {
            pods: node.list("spec.podCIDRs").iter().filter_map(|range| parse_range(range.text(""))).collect(),
            addresses: node.list("status.addresses").iter().filter_map(address).collect(),
        }
    }
}

impl HostRanges {
    pub(crate) fn new<'a>(nodes: impl Iterator<Item = &'a NodeRanges> + Clone) -> Self {
        let all = nodes.clone().flat_map(|node| node.pods.iter().chain(&node.addresses)).copied().collect();
        let reported_pods: Vec<IpNet> = nodes.flat_map(|node| &node.pods).copied().collect();
        let mut pods: Vec<IpNet> = reported_pods.iter().filter(|it| it.addr().is_ipv4()).copied().collect();
        if pods.is_empty() {
            pods.extend(PRIVATE.into_iter().filter_map(parse_range));
        }
        HostRanges { pods: IpNet::aggregate(&pods), reported_pods, all: IpNet::aggregate(&all) }
    }

    /// Returns whether an entry of `spec.ingress.sourceRanges` admits any address.
    pub(crate) fn admits_from(&self, source_range: &str) -> bool {
        self.without_pods(source_range).is_some()
    }

    /// Removes the Pods' addresses from a source range, because it would otherwise admit the Pods of the whole host.
    pub(super) fn without_pods(&self, source_range: &str) -> Option<Block> {
        let range = parse_range(source_range)?;
        // An overlay network gives each node one address of its Pod range, from which the node's own programs connect.
        if range.prefix_len() == range.max_prefix_len() {
            return Block::new(range, []);
        }
        Block::new(range, self.reported_pods.iter().copied())
    }
}

pub(super) fn parse_range(text: &str) -> Option<IpNet> {
    let range = text.parse::<IpNet>().ok()?.trunc();
    (range.addr() == range.addr().to_canonical()).then_some(range)
}
