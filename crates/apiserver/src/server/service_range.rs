//! The networks from which Services get their cluster IPs.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use ipnet::{IpAdd as _, IpNet, Ipv4Net};

/// One network for cluster IPs, or one of each IP family. The first has the default family. The default is
/// `10.0.0.0/16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceRange {
    primary: ServiceNetwork,
    secondary: Option<ServiceNetwork>,
}

/// An invalid [`ServiceRange`].
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "expected an IPv4 network with a prefix length from 8 to 29, an IPv6 network with one from 64 to 125, or one of \
     each, such as 10.0.0.0/24,fd00::/108"
)]
pub struct ServiceRangeError;

/// The cluster IPs of one family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ServiceNetwork(IpNet);

impl ServiceRange {
    /// Returns the address of the `default/kubernetes` Service.
    pub(crate) fn first(self) -> IpAddr {
        self.primary.nth(0)
    }

    pub(crate) fn networks(self) -> impl Iterator<Item = ServiceNetwork> {
        std::iter::once(self.primary).chain(self.secondary)
    }

    pub(crate) fn network(self, family: &str) -> Option<ServiceNetwork> {
        self.networks().find(|network| ip_family(network.0.addr()) == family)
    }

    pub(crate) fn is_dual_stack(self) -> bool {
        self.secondary.is_some()
    }
}

/// Returns the family of an address, as `spec.ipFamilies` names it.
pub(crate) fn ip_family(address: IpAddr) -> &'static str {
    if address.is_ipv6() { "IPv6" } else { "IPv4" }
}

impl ServiceNetwork {
    /// Returns the number of usable addresses, up to `u32::MAX`. It excludes the network and IPv4 broadcast addresses.
    pub(crate) fn size(self) -> u32 {
        let reserved = if self.0.addr().is_ipv4() { 2 } else { 1 };
        u32::try_from((1_u128 << (self.0.max_prefix_len() - self.0.prefix_len())) - reserved).unwrap_or(u32::MAX)
    }

    /// Returns a usable address. `index` must be less than [`Self::size`].
    pub(crate) fn nth(self, index: u32) -> IpAddr {
        match self.0.addr() {
            IpAddr::V4(network) => network.saturating_add(index + 1).into(),
            IpAddr::V6(network) => network.saturating_add(u128::from(index) + 1).into(),
        }
    }

    pub(crate) fn is_usable(self, address: IpAddr) -> bool {
        self.0.contains(&address) && address != self.0.addr() && (address.is_ipv6() || address != self.0.broadcast())
    }

    /// As in Kubernetes, a network has at least eight addresses.
    fn parse(text: &str) -> Result<Self, ServiceRangeError> {
        let network: IpNet = text.parse().map_err(|_| ServiceRangeError)?;
        let lengths = if network.addr().is_ipv4() { 8..=29 } else { 64..=125 };
        lengths.contains(&network.prefix_len()).then(|| ServiceNetwork(network.trunc())).ok_or(ServiceRangeError)
    }
}

impl Default for ServiceRange {
    fn default() -> Self {
        let network = Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 16);
        ServiceRange { primary: ServiceNetwork(network.into()), secondary: None }
    }
}

impl FromStr for ServiceRange {
    type Err = ServiceRangeError;

    fn from_str(text: &str) -> Result<Self, ServiceRangeError> {
        match text.split(',').map(ServiceNetwork::parse).collect::<Result<Vec<_>, _>>()?[..] {
            [primary] => Ok(ServiceRange { primary, secondary: None }),
            [primary, other] if primary.0.addr().is_ipv4() != other.0.addr().is_ipv4() => {
                Ok(ServiceRange { primary, secondary: Some(other) })
            }
            _ => Err(ServiceRangeError),
        }
    }
}

impl fmt::Display for ServiceRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.primary)?;
        self.secondary.map_or(Ok(()), |secondary| write!(f, ",{secondary}"))
    }
}

impl fmt::Display for ServiceNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
