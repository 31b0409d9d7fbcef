//! The status of components, and the fields that they share with a control plane.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::reasons::ControlPlanePhase;
use crate::requests::conditions_schema;

/// The status fields of control planes and components. All are optional, because external controllers write them too.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CommonStatus {
    /// Whether the object is usable now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Same as `ready`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// `Pending`, `Provisioning`, `Ready`, `NotReady`, `Sleeping` or `Deleting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The running version, which can differ from the requested one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Problems that need attention.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
    /// The generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`, and one condition for each current problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
    /// The processes or Pods, with their restarts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
}

/// The observed state of a component.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentStatus {
    /// The observed state of a component.
    #[serde(flatten)]
    pub common: CommonStatus,
    /// NestedEtcd only: the client address of each member. Empty on the logical runtime.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<EtcdAddress>,
    /// NestedAPIServer only: the Service in front of the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apiserver_service: Option<ObjectReference>,
}

/// The client address of an etcd member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EtcdAddress {
    /// IP address of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    /// DNS name of the member. It is preferred to `ip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Client port of the member.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

/// One process or Pod of a component.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Name of the member.
    pub name: String,
    /// Number of restarts.
    #[serde(default)]
    pub restart_count: i32,
    /// The most recent exit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_exit: Option<Exit>,
}

/// The exit of a member's process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Exit {
    /// Exit code, or 128 plus the number of the signal that ended the process.
    pub code: i32,
    /// Time of the exit.
    pub at: Time,
}

impl CommonStatus {
    /// Returns `ready` if it is set, and otherwise whether the phase is `Ready`.
    pub fn is_ready(&self) -> bool {
        self.ready.unwrap_or_else(|| self.phase.as_deref() == Some(ControlPlanePhase::Ready.as_str()))
    }
}

impl EtcdAddress {
    /// Returns the member's client URL, or `None` if the address has no host.
    pub fn url(&self) -> Option<String> {
        let host = self.hostname.iter().chain(&self.ip).find(|host| !host.is_empty())?;
        Some(super::ApiEndpoint { host: host.clone(), port: self.port }.url())
    }
}
