//! Chooses a cluster's address ranges, and divides them.

use std::net::Ipv4Addr;

use allotment_api::reasons::NodeReason;
use allotment_core::nodes::NodeProblem;
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

/// The ranges to choose from, by preference. They avoid the usual Service and Pod ranges of Kubernetes.
const CANDIDATES: [Ipv4Net; 3] = [
    Ipv4Net::new_assert(Ipv4Addr::new(10, 192, 0, 0), 11),
    Ipv4Net::new_assert(Ipv4Addr::new(172, 24, 0, 0), 13),
    Ipv4Net::new_assert(Ipv4Addr::new(198, 18, 0, 0), 15),
];
const NODE_PREFIX: u8 = 24;
/// Enough for 32 nodes with a /24 each.
const POD_PREFIX: u8 = 19;

/// The addresses of a cluster.
///
/// The node range has three links. `.0/30` connects the platform to the router, `.64/29` connects the router to pasta, and
/// `.128/25` is the router's bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ranges {
    #[serde(with = "cidr")]
    pub(super) nodes: Ipv4Net,
    #[serde(with = "cidr")]
    pub(super) pods: Ipv4Net,
}

impl Ranges {
    /// Chooses ranges that overlap none in `used`. The search starts at `seed`, so that two platforms rarely choose the same.
    pub(super) fn choose(pods: Option<Ipv4Net>, used: &[Ipv4Net], seed: u8) -> Result<Self, NodeProblem> {
        let pods = pods.map_or_else(|| free_range(POD_PREFIX, used, seed), Ok)?;
        if let Some(other) = overlap(pods, used) {
            let message = format!(
                "the Pod range {pods} overlaps {other}, which the platform's machine or another cluster uses; choose \
                 another range, or leave it unset"
            );
            return Err(NodeProblem::new(NodeReason::InvalidPool, message));
        }
        Ok(Ranges { nodes: free_range(NODE_PREFIX, &[used, &[pods]].concat(), seed)?, pods })
    }

    /// Returns one of these ranges, and the range in `others` that it overlaps.
    pub(super) fn conflict(self, others: &[Ipv4Net]) -> Option<(Ipv4Net, Ipv4Net)> {
        [self.nodes, self.pods].into_iter().find_map(|own| Some((own, overlap(own, others)?)))
    }

    pub(super) fn platform(self) -> Ipv4Net {
        self.address(1, 30)
    }

    pub(super) fn router_to_platform(self) -> Ipv4Net {
        self.address(2, 30)
    }

    pub(super) fn pasta(self) -> Ipv4Addr {
        self.address(65, 29).addr()
    }

    pub(super) fn router_to_pasta(self) -> Ipv4Net {
        self.address(66, 29)
    }

    /// Returns the address at which pasta forwards queries to the host's resolver.
    pub(super) fn resolver(self) -> Ipv4Addr {
        self.address(67, 29).addr()
    }

    pub(super) fn bridge(self) -> Ipv4Net {
        self.address(129, 25)
    }

    pub(super) fn machine(self, slot: u8) -> Ipv4Net {
        self.address(slot.saturating_add(130), 25)
    }

    fn address(self, last: u8, prefix: u8) -> Ipv4Net {
        Ipv4Net::new_assert(self.nodes.network() | Ipv4Addr::new(0, 0, 0, last), prefix)
    }
}

fn overlap(range: Ipv4Net, others: &[Ipv4Net]) -> Option<Ipv4Net> {
    others.iter().copied().find(|other| other.contains(&range) || range.contains(other))
}

fn free_range(prefix: u8, used: &[Ipv4Net], seed: u8) -> Result<Ipv4Net, NodeProblem> {
    let subnets = CANDIDATES.iter().filter_map(|candidate| candidate.subnets(prefix).ok());
    let mut ranges = subnets.flat_map(|subnets| subnets.skip(seed.into()).chain(subnets.take(seed.into())));
    ranges.find(|range| overlap(*range, used).is_none()).ok_or_else(|| {
        let all = CANDIDATES.map(|range| range.to_string()).join(", ");
        let message = format!("the platform's machine has no free range in {all}; remove a route or a cluster");
        NodeProblem::new(NodeReason::NoAddress, message)
    })
}

mod cidr {
    use ipnet::Ipv4Net;
    use serde::{Deserialize as _, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(range: &Ipv4Net, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(range)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Ipv4Net, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chooses_ranges_that_are_not_in_use() {
        for (pods, used, seed, expected) in [
            ("", "", 0, Ok("10.192.32.0/24 10.192.0.0/19")),
            ("", "10.192.0.7/32", 0, Ok("10.192.1.0/24 10.192.32.0/19")),
            ("", "", 8, Ok("10.192.8.0/24 10.193.0.0/19")),
            ("", "10.0.0.0/8", 255, Ok("172.24.255.0/24 172.24.0.0/19")),
            ("10.192.0.0/16", "", 0, Ok("10.193.0.0/24 10.192.0.0/16")),
            ("10.244.0.0/16", "10.244.1.0/24", 0, Err(NodeReason::InvalidPool)),
            ("", "10.0.0.0/8 172.16.0.0/12 198.18.0.0/15", 0, Err(NodeReason::NoAddress)),
        ] {
            let used: Vec<_> = used.split_whitespace().map(|range| range.parse().unwrap()).collect();
            let chosen = Ranges::choose(pods.parse().ok(), &used, seed).map(|it| format!("{} {}", it.nodes, it.pods));
            assert_eq!(chosen.as_deref().map_err(|problem| problem.reason), expected, "{pods} {used:?}");
        }
    }
}
