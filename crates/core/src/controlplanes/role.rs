//! Extends the three component kinds and their Secrets with those that nodes need
//! (docs/adr/nodes.md#joinable-control-planes).
//!
//! [`ComponentKind`] cannot gain a variant. A scheduler follows the same rules as a controller manager, so it is a
//! [`Component`] of that kind with a mark. Use the kind to select rules, and the [`Role`] to name or find anything.

use std::fmt;

use allotment_api::controlplanes::{Component, ComponentKind, ComponentStatus, names};
use allotment_api::nodes::{NestedScheduler, NestedSchedulerSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

use super::{SecretKind, Workload};
use crate::metadata::annotation;

/// The mark of a scheduler, with its `spec.controlPlane`. The key is invalid, so no stored object can have it.
const SCHEDULER_OF: &str = "scheduler of";

/// What a component does in its control plane. Roles are ordered as they start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Role {
    /// A NestedEtcd.
    Etcd,
    /// A NestedAPIServer.
    ApiServer,
    /// A NestedControllerManager.
    ControllerManager,
    /// A NestedScheduler.
    Scheduler,
}

/// Any Secret of a control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SecretId {
    /// A Secret that does not depend on nodes.
    Base(SecretKind),
    /// The scheduler's client certificate and kubeconfig.
    Scheduler,
    /// The konnectivity server's certificate and kubeconfig.
    Tunnel,
}

impl Role {
    /// Returns all roles, in start order.
    pub fn all() -> impl DoubleEndedIterator<Item = Role> {
        [Self::Etcd, Self::ApiServer, Self::ControllerManager, Self::Scheduler].into_iter()
    }

    /// Returns the role of a component.
    pub fn of(component: &Component) -> Self {
        annotation(&component.metadata, SCHEDULER_OF).map_or(component.kind.into(), |_| Self::Scheduler)
    }

    /// Returns the kind whose start order and skew limits apply.
    pub const fn rules(self) -> ComponentKind {
        match self {
            Self::Etcd => ComponentKind::Etcd,
            Self::ApiServer => ComponentKind::ApiServer,
            Self::ControllerManager | Self::Scheduler => ComponentKind::ControllerManager,
        }
    }

    /// Returns the name of the API kind.
    pub fn kind(self) -> &'static str {
        if self == Self::Scheduler { "NestedScheduler" } else { self.rules().kind() }
    }

    /// Returns the suffix of the workload's name.
    pub fn suffix(self) -> &'static str {
        if self == Self::Scheduler { "scheduler" } else { self.rules().suffix() }
    }

    /// Returns the name of the program, which is also the name of its package and container.
    pub fn program(self) -> &'static str {
        if self == Self::Scheduler { "kube-scheduler" } else { self.rules().program() }
    }

    /// Returns a reference that makes a component of this role the controller of another object.
    pub fn owner_reference(self, component: &Component) -> OwnerReference {
        OwnerReference { kind: self.kind().to_owned(), ..component.owner_reference() }
    }
}

impl From<ComponentKind> for Role {
    fn from(kind: ComponentKind) -> Self {
        match kind {
            ComponentKind::Etcd => Self::Etcd,
            ComponentKind::ApiServer => Self::ApiServer,
            ComponentKind::ControllerManager => Self::ControllerManager,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.kind())
    }
}

impl Workload {
    /// Returns the role that the workload was rendered for.
    pub fn role(&self) -> Role {
        // Patches cannot change this label.
        let label = self.stateful_set.metadata.labels.as_ref().and_then(|labels| labels.get(names::COMPONENT_LABEL));
        if label.is_some_and(|label| label == Role::Scheduler.suffix()) { Role::Scheduler } else { self.kind.into() }
    }
}

impl SecretId {
    /// Returns all Secrets. Each CA precedes the certificates that it signs.
    pub fn all() -> impl Iterator<Item = SecretId> {
        SecretKind::ALL.into_iter().map(Self::Base).chain([Self::Scheduler, Self::Tunnel])
    }

    /// Returns the part of the Secret's name that follows the cluster name and a hyphen.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Base(kind) => kind.suffix(),
            Self::Scheduler => "scheduler",
            Self::Tunnel => "konnectivity",
        }
    }

    /// Returns the Secret's name for a cluster name.
    pub fn name(self, cluster_name: &str) -> String {
        format!("{cluster_name}-{}", self.suffix())
    }

    /// Returns the component with which the Secret is created.
    pub fn role(self) -> Role {
        match self {
            Self::Base(kind) => kind.component().into(),
            Self::Scheduler => Role::Scheduler,
            Self::Tunnel => Role::ApiServer,
        }
    }
}

impl From<SecretKind> for SecretId {
    fn from(kind: SecretKind) -> Self {
        Self::Base(kind)
    }
}

/// Returns a scheduler as a component with [`Role::Scheduler`].
pub fn from_scheduler(NestedScheduler { mut metadata, spec, status }: NestedScheduler) -> Component {
    metadata.annotations.get_or_insert_default().insert(SCHEDULER_OF.to_owned(), spec.control_plane);
    let status = status.map(|common| ComponentStatus { common, ..ComponentStatus::default() });
    Component { kind: Role::Scheduler.rules(), metadata, spec: spec.component, status }
}

/// Reverses [`from_scheduler`].
pub fn to_scheduler(Component { mut metadata, spec: component, status, .. }: Component) -> NestedScheduler {
    let mut spec = NestedSchedulerSpec::default();
    spec.control_plane = metadata.annotations.as_mut().and_then(|all| all.remove(SCHEDULER_OF)).unwrap_or_default();
    spec.component = component;
    metadata.annotations.take_if(|all| all.is_empty());
    NestedScheduler { metadata, spec, status: status.map(|status| status.common) }
}
