//! The freedoms of a host whose user owns the platform's machine.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::HostConfigSpec;

/// The settings of an owner's host. Its clusters need no protection from each other, so they have every freedom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnerSettings {
    /// If true, the host also serves other people, and its clusters have only the freedoms in `keep`. The platform sets
    /// it when another person gets access.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub serves_tenants: bool,
    /// The freedoms that all clusters keep while the host serves tenants.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub keep: Vec<Freedom>,
    /// The port of `localhost` at which the add-on `registry` of the host's nodes serves. Clusters announce that
    /// registry in the ConfigMap `kube-public/local-registry-hosting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1024, max = 65535))]
    pub registry_port: Option<i32>,
}

/// Something that a cluster can do on an owner's host: `host-names`, `node-ports`, `machine`, `mounts`, `registry`,
/// `no-quota` or `published-names`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Freedom {
    /// Ingresses and routes can have any host name that no other cluster holds.
    HostNames,
    /// Services can have fixed node ports, which answer on the machine's loopback address.
    NodePorts,
    /// Pods reach the machine's servers, including those on its loopback address.
    Machine,
    /// Pods use the directories in their request's `spec.mounts`.
    Mounts,
    /// Pods run the images of the local registry.
    Registry,
    /// Clusters have no quota, unless the host or their request sets one.
    NoQuota,
    /// Pods reach the Ingresses and routes of the host, as any visitor does.
    PublishedNames,
}

impl Freedom {
    /// All freedoms, in the order of their display.
    pub const ALL: &[Freedom] = &[
        Freedom::HostNames,
        Freedom::NodePorts,
        Freedom::Machine,
        Freedom::Mounts,
        Freedom::Registry,
        Freedom::NoQuota,
        Freedom::PublishedNames,
    ];

    /// Returns the string used in the API and on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Freedom::HostNames => "host-names",
            Freedom::NodePorts => "node-ports",
            Freedom::Machine => "machine",
            Freedom::Mounts => "mounts",
            Freedom::Registry => "registry",
            Freedom::NoQuota => "no-quota",
            Freedom::PublishedNames => "published-names",
        }
    }
}

impl std::fmt::Display for Freedom {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.as_str())
    }
}

impl OwnerSettings {
    /// Returns whether the host's clusters have a freedom.
    pub fn allows(&self, freedom: Freedom) -> bool {
        !self.serves_tenants || self.keep.contains(&freedom)
    }
}

impl HostConfigSpec {
    /// Returns whether the host's clusters have one of the owner's freedoms.
    pub fn allows(&self, freedom: Freedom) -> bool {
        self.owner.as_ref().is_some_and(|owner| owner.allows(freedom))
    }

    /// Returns whether the path of an Ingress can be a pattern.
    pub fn allows_path_patterns(&self) -> bool {
        self.allows(Freedom::HostNames) || self.ingress.as_ref().is_some_and(|ingress| ingress.allow_path_patterns)
    }

    /// Returns whether the host serves only the owner of the platform's machine.
    pub fn serves_only_owner(&self) -> bool {
        self.owner.as_ref().is_some_and(|owner| !owner.serves_tenants)
    }
}
