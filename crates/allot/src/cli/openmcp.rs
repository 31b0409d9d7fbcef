//! The flags of the cluster provider for OpenMCP.

use allotment_server::openmcp::{NamespaceMapping, Settings};
use clap::Args;

use super::namespace;

/// OpenMCP settings shared by `allot up` and `allot controllers`.
#[derive(Clone, Debug, Args)]
pub(crate) struct OpenMcpFlags {
    /// Serve OpenMCP's Clusters and AccessRequests in namespace FROM through requests in namespace TO. FROM is NAME, or
    /// `NAME[KEY=VALUE]` to require a label of the namespace. NAME and VALUE can end in `*`. Repeatable, and the first
    /// match applies
    #[arg(long, value_name = "FROM=TO")]
    openmcp_namespace: Vec<NamespaceMapping>,
    /// Name of this cluster provider in OpenMCP [default: allotment]
    #[arg(long, value_name = "NAME", value_parser = namespace, requires = "openmcp_namespace")]
    openmcp_provider: Option<String>,
}

impl OpenMcpFlags {
    /// Returns the settings if a namespace is mapped.
    pub(crate) fn settings(self) -> Option<Settings> {
        (!self.openmcp_namespace.is_empty()).then(|| Settings {
            provider: self.openmcp_provider.unwrap_or_else(|| "allotment".to_owned()),
            namespaces: self.openmcp_namespace,
            ..Settings::default()
        })
    }
}
