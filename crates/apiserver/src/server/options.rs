//! The settings that correspond to flags of kube-apiserver and kube-controller-manager.

use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;

use super::PodHost;

/// The prefix lengths of a Service range. As in Kubernetes, a range has at least eight addresses. The lower bound
/// limits the search for a free one.
const PREFIX_LENGTHS: RangeInclusive<u32> = 8..=29;

/// Options that apply to all tenants of a server. By default, every component is enabled.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ServerOptions {
    /// The components that do not run.
    pub disabled: BTreeSet<Component>,
    /// The range of cluster IPs.
    pub service_range: ServiceRange,
    /// Whether the built-in controllers run only within [`super::ApiServer::run_controllers`]. ClusterRole aggregation
    /// always runs, because it revokes access.
    pub leader_elected: bool,
    /// Whether a deleted Pod that is bound to a node stays until a client deletes it with a grace period of 0, as a
    /// kubelet does. Otherwise this holds only for the tenants of `pod_host`.
    #[doc(hidden)]
    pub external_kubelets: bool,
    /// The system that runs Pods for some tenants.
    #[doc(hidden)]
    pub pod_host: Option<Arc<dyn PodHost>>,
}

// The released type had these traits. The options never call the host, so a panic cannot leave them inconsistent.
impl std::panic::UnwindSafe for ServerOptions {}
impl std::panic::RefUnwindSafe for ServerOptions {}

/// An admission plugin or a controller that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Component {
    /// The admission plugin that rejects objects in missing or terminating namespaces.
    NamespaceLifecycle,
    /// The admission plugin for LimitRanges.
    LimitRanger,
    /// The admission plugin that applies a Pod's ServiceAccount.
    ServiceAccount,
    /// The admission plugin that applies a Pod's PriorityClass.
    Priority,
    /// The admission plugin that applies a Pod's RuntimeClass.
    RuntimeClass,
    /// The admission plugin for ResourceQuotas.
    ResourceQuota,
    /// All controllers that Kubernetes runs in kube-controller-manager.
    ControllerManager,
    /// The controller that computes the status of ResourceQuotas.
    ResourceQuotaController,
    /// The admission plugin that applies a namespace's Pod Security labels.
    PodSecurity,
}

impl ServerOptions {
    pub(crate) fn is_enabled(&self, component: Component) -> bool {
        !self.disabled.contains(&component)
            && (component != Component::ResourceQuotaController || self.is_enabled(Component::ControllerManager))
    }
}

/// An IPv4 network for cluster IPs. The default is `10.0.0.0/16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceRange {
    network: u32,
    prefix_length: u32,
}

/// An invalid [`ServiceRange`].
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("expected one IPv4 network with a prefix length from 8 to 29, such as 10.0.0.0/24; IPv6 is not supported")]
pub struct ServiceRangeError;

impl ServiceRange {
    /// Returns the address of the `default/kubernetes` Service.
    pub(crate) fn first(self) -> Ipv4Addr {
        Ipv4Addr::from(self.network + 1)
    }

    /// Returns the addresses of other Services. They end before the broadcast address.
    pub(crate) fn allocatable(self) -> RangeInclusive<u32> {
        self.network + 2..=self.network + (u32::MAX >> self.prefix_length) - 1
    }
}

impl Default for ServiceRange {
    fn default() -> Self {
        ServiceRange { network: Ipv4Addr::new(10, 0, 0, 0).into(), prefix_length: 16 }
    }
}

impl FromStr for ServiceRange {
    type Err = ServiceRangeError;

    fn from_str(text: &str) -> Result<Self, ServiceRangeError> {
        let (address, length) = text.split_once('/').ok_or(ServiceRangeError)?;
        let address: Ipv4Addr = address.parse().map_err(|_| ServiceRangeError)?;
        let prefix_length = length.parse().ok().filter(|length| PREFIX_LENGTHS.contains(length));
        let prefix_length = prefix_length.ok_or(ServiceRangeError)?;
        Ok(ServiceRange { network: u32::from(address) & !(u32::MAX >> prefix_length), prefix_length })
    }
}

impl fmt::Display for ServiceRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", Ipv4Addr::from(self.network), self.prefix_length)
    }
}
