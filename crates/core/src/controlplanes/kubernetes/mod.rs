//! The decisions of the kubernetes runtime, which runs components as StatefulSets on the hosting cluster.

mod etcd;
mod exposure;
mod objects;
mod observed;
mod restore;
#[cfg(test)]
mod tests;

pub use etcd::{MemberConfig, Slot, decide_slot, has_empty_volume, peer_url};
pub use exposure::{Exposure, ServiceType};
pub use objects::{owned_metadata, render_disruption_budget, render_stateful_set};
pub use observed::Observed;
pub use restore::{ContainerPhase, Exec, RestorePlan};

/// Annotation with a component's version: the desired one on a Pod template, the running one on a StatefulSet.
const VERSION: &str = "controlplane.allotment.dev/version";
/// Pod template annotation that rolls the Pods when their Secrets require a restart.
const SECRETS_REVISION: &str = "controlplane.allotment.dev/secrets-revision";
