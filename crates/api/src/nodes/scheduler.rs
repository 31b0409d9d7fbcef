//! NestedScheduler, the kube-scheduler of a control plane.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::controlplanes::{CommonStatus, Component, ComponentKind, ComponentSpec, ComponentStatus};

/// The desired state of a scheduler.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "controlplane.cluster.x-k8s.io", version = "v1alpha4", namespaced)]
#[kube(kind = "NestedScheduler", plural = "nestedschedulers", shortname = "nsched")]
#[kube(doc = "A NestedScheduler is the kube-scheduler of a NestedControlPlane. The first NodePool creates one.")]
#[kube(category = "capi", category = "capn", status = "CommonStatus", derive = "PartialEq")]
#[kube(printcolumn(name = "Control plane", type_ = "string", json_path = ".spec.controlPlane"))]
#[kube(printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"))]
#[kube(printcolumn(name = "Version", type_ = "string", json_path = ".status.version"))]
#[kube(printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"))]
#[kube(printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"))]
#[serde(rename_all = "camelCase")]
pub struct NestedSchedulerSpec {
    /// Name of the NestedControlPlane in the same namespace. It is immutable.
    #[schemars(length(min = 1, max = 253))]
    pub control_plane: String,
    /// The desired state of a scheduler.
    #[serde(flatten)]
    pub component: ComponentSpec,
}

impl From<NestedScheduler> for Component {
    fn from(NestedScheduler { metadata, spec, status }: NestedScheduler) -> Self {
        Component {
            kind: ComponentKind::Scheduler,
            metadata,
            spec: spec.component,
            status: status.map(|common| ComponentStatus { common, ..ComponentStatus::default() }),
            control_plane: Some(spec.control_plane),
        }
    }
}

impl From<Component> for NestedScheduler {
    fn from(Component { metadata, spec, status, control_plane, .. }: Component) -> Self {
        let spec = NestedSchedulerSpec { control_plane: control_plane.unwrap_or_default(), component: spec };
        NestedScheduler { metadata, spec, status: status.map(|status| status.common) }
    }
}
