//! The three component kinds, and one type that can hold any of them.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ComponentSpec, ComponentStatus, names};

/// The kind of a component. Kinds are ordered as they start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ComponentKind {
    /// A NestedEtcd.
    #[serde(rename = "NestedEtcd")]
    Etcd,
    /// A NestedAPIServer.
    #[serde(rename = "NestedAPIServer")]
    ApiServer,
    /// A NestedControllerManager.
    #[serde(rename = "NestedControllerManager")]
    ControllerManager,
    /// A NestedScheduler.
    #[serde(rename = "NestedScheduler")]
    Scheduler,
}

/// A component of any kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Component {
    /// The kind.
    pub kind: ComponentKind,
    /// The object metadata.
    #[serde(default)]
    pub metadata: ObjectMeta,
    /// The desired state.
    #[serde(default)]
    pub spec: ComponentSpec,
    /// The observed state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ComponentStatus>,
    /// The `spec.controlPlane` of a scheduler.
    #[serde(skip)]
    pub control_plane: Option<String>,
}

macro_rules! component_kind {
    ($variant:ident, $root:ident, $spec:ident, $kind:tt, $plural:tt, $short:tt, $doc:tt) => {
        /// The desired state of a component.
        #[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[kube(group = "controlplane.cluster.x-k8s.io", version = "v1alpha4", namespaced)]
        #[kube(kind = $kind, plural = $plural, shortname = $short, doc = $doc)]
        #[kube(category = "capi", category = "capn", status = "ComponentStatus", derive = "PartialEq")]
        #[kube(printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"))]
        #[kube(printcolumn(name = "Version", type_ = "string", json_path = ".status.version"))]
        #[kube(printcolumn(
            name = "Reason",
            type_ = "string",
            json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
        ))]
        #[kube(printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"))]
        pub struct $spec {
            /// The desired state of a component.
            #[serde(flatten)]
            pub component: ComponentSpec,
        }

        impl From<Component> for $root {
            fn from(Component { metadata, spec, status, .. }: Component) -> Self {
                $root { metadata, spec: $spec { component: spec }, status }
            }
        }

        impl From<$root> for Component {
            fn from($root { metadata, spec, status }: $root) -> Self {
                Component { kind: ComponentKind::$variant, metadata, spec: spec.component, status, control_plane: None }
            }
        }
    };
}

component_kind!(
    Etcd,
    NestedEtcd,
    NestedEtcdSpec,
    "NestedEtcd",
    "nestedetcds",
    "netcd",
    "A NestedEtcd is the etcd cluster of a NestedControlPlane."
);
component_kind!(
    ApiServer,
    NestedAPIServer,
    NestedAPIServerSpec,
    "NestedAPIServer",
    "nestedapiservers",
    "nkas",
    "A NestedAPIServer is the kube-apiserver of a NestedControlPlane."
);
component_kind!(
    ControllerManager,
    NestedControllerManager,
    NestedControllerManagerSpec,
    "NestedControllerManager",
    "nestedcontrollermanagers",
    "nkcm",
    "A NestedControllerManager is the kube-controller-manager of a NestedControlPlane."
);

impl ComponentKind {
    /// All kinds, in start order.
    pub const ALL: [ComponentKind; 4] = [Self::Etcd, Self::ApiServer, Self::ControllerManager, Self::Scheduler];
    /// The kinds that a NestedControlPlane refers to, in start order. A scheduler names its control plane instead.
    pub const REFERENCED: [ComponentKind; 3] = [Self::Etcd, Self::ApiServer, Self::ControllerManager];

    /// Returns whether the component is a client of the API server, whose start and version it must follow.
    pub const fn is_client(self) -> bool {
        matches!(self, Self::ControllerManager | Self::Scheduler)
    }

    /// Returns the name of the API kind.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Etcd => "NestedEtcd",
            Self::ApiServer => "NestedAPIServer",
            Self::ControllerManager => "NestedControllerManager",
            Self::Scheduler => "NestedScheduler",
        }
    }

    /// Returns the name of the API resource.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Etcd => "nestedetcds",
            Self::ApiServer => "nestedapiservers",
            Self::ControllerManager => "nestedcontrollermanagers",
            Self::Scheduler => "nestedschedulers",
        }
    }

    /// Returns the field of a control plane's spec that refers to this kind.
    pub const fn field(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "apiserver",
            Self::ControllerManager => "controllerManager",
            Self::Scheduler => "scheduler",
        }
    }

    /// Returns the suffix of the workload's name.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "apiserver",
            Self::ControllerManager => "controller-manager",
            Self::Scheduler => "scheduler",
        }
    }

    /// Returns the name of the program, which is also the name of its package and container.
    pub const fn program(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
        }
    }
}

impl fmt::Display for ComponentKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl Component {
    /// Returns the component's name.
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Returns whether the status reports the component as ready.
    pub fn is_ready(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.common.is_ready())
    }

    /// Returns a reference that makes this component the controller of another object.
    pub fn owner_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: names::API_VERSION.to_owned(),
            kind: self.kind.kind().to_owned(),
            name: self.name().to_owned(),
            uid: self.metadata.uid.clone().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }
}
