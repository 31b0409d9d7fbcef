//! The flags of the cluster provider for OpenMCP.

use std::time::Duration;

use allotment_server::openmcp::{NamespaceMapping, Settings};
use allotment_system::duration;
use clap::Args;

use super::namespace;

const DEFAULT_TOKEN_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3600);
const MIN_TOKEN_LIFETIME: Duration = Duration::from_secs(5);
const MAX_TOKEN_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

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
    /// Lifetime of the tokens issued for OpenMCP's AccessRequests, from 5s to 365d. They are renewed after half of it
    /// [default: 30d]
    #[arg(long, value_name = "DURATION", value_parser = token_lifetime, allow_hyphen_values = true)]
    #[arg(requires = "openmcp_namespace")]
    openmcp_token_lifetime: Option<Duration>,
}

impl OpenMcpFlags {
    /// Returns the settings if a namespace is mapped.
    pub(crate) fn settings(self) -> Option<Settings> {
        (!self.openmcp_namespace.is_empty()).then(|| Settings {
            provider: self.openmcp_provider.unwrap_or_else(|| "allotment".to_owned()),
            namespaces: self.openmcp_namespace,
            token_lifetime: self.openmcp_token_lifetime.unwrap_or(DEFAULT_TOKEN_LIFETIME),
            ..Settings::default()
        })
    }
}

fn token_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration::parse(text)?;
    if !(MIN_TOKEN_LIFETIME..=MAX_TOKEN_LIFETIME).contains(&lifetime) {
        return Err("must be between 5s and 365d".to_owned());
    }
    Ok(lifetime)
}
