//! The names and labels that openmcp-operator derives from a ControlPlane.

use std::fmt;

use allotment_pki::login::digest;
use serde_json::{Value, json};

/// The namespace in which openmcp-operator runs.
pub const SYSTEM_NAMESPACE: &str = "openmcp-system";
pub(super) const MANAGED_BY_LABEL: &str = "openmcp.cloud/managed-by";
pub(super) const CONTROLLER_NAME: &str = "ManagedControlPlane";

/// The key of a ControlPlane on the onboarding cluster.
#[derive(Clone, Debug)]
pub struct ControlPlane {
    pub namespace: String,
    pub name: String,
}

impl ControlPlane {
    pub fn new(namespace: &str, name: &str) -> Self {
        ControlPlane { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// Returns its namespace on the platform cluster: `mcp--` and a UUID, which does not reveal the team.
    pub fn platform_namespace(&self) -> String {
        let hash = digest(&self.to_string());
        format!("mcp--{}-{}-8{}-a{}-{}", &hash[..8], &hash[8..12], &hash[13..16], &hash[17..20], &hash[20..32])
    }

    /// Returns the labels of that namespace, and of the ControlPlane's requests and Secrets.
    pub fn labels(&self) -> Value {
        json!({
            "core.openmcp.cloud/mcp-name": self.name,
            "core.openmcp.cloud/mcp-namespace": self.namespace,
            MANAGED_BY_LABEL: CONTROLLER_NAME,
        })
    }

    /// Returns the name of a token's AccessRequest.
    pub fn access_name(&self, token: &str) -> String {
        short_hash(&self.name, &format!("token_{token}"))
    }

    /// Returns the name of the Secret on the onboarding cluster to which a token is copied.
    pub(super) fn secret_name(&self, token: &str) -> String {
        format!("token-{token}.{}.kubeconfig", self.name)
    }
}

impl fmt::Display for ControlPlane {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

pub(super) fn short_hash(first: &str, second: &str) -> String {
    format!("{:.8}", digest(&format!("{first}/{second}")))
}
