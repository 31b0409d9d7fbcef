//! The operator's settings of the provider.

use std::collections::BTreeMap;
use std::str::FromStr;

use allotment_machinery::names::dns1123_label;
use k8s_openapi::api::rbac::v1::PolicyRule;

/// The settings of the provider.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The provider's name in OpenMCP. It is a DNS label.
    pub provider: String,
    /// The served namespaces. The first match applies.
    pub namespaces: Vec<NamespaceMapping>,
    /// The issuer at which the platform's users log in.
    pub issuer: Option<Issuer>,
    /// The rules of the ClusterRoles that a request can refer to, by name.
    pub cluster_roles: BTreeMap<String, Vec<PolicyRule>>,
}

/// The OIDC issuer that the platform trusts.
#[derive(Clone, Debug)]
pub struct Issuer {
    pub url: String,
    pub client_id: String,
    /// Unknown if an external API server authenticates the users.
    pub claims: Option<Claims>,
}

/// The mapping from an ID token to the platform's user and group names.
#[derive(Clone, Debug)]
pub struct Claims {
    pub username_claim: String,
    pub username_prefix: String,
    pub groups_claim: String,
    pub groups_prefix: String,
}

/// A rule `FROM=TO`: the namespace `TO` holds the native requests for the OpenMCP objects in `FROM`.
#[derive(Clone, Debug)]
pub struct NamespaceMapping {
    /// A name, or a prefix followed by `*`.
    from: String,
    to: String,
}

impl Settings {
    /// Returns the namespace of the native requests for the OpenMCP objects in `namespace`.
    pub(crate) fn map(&self, namespace: &str) -> Option<&str> {
        let matches = |mapping: &&NamespaceMapping| match mapping.from.strip_suffix('*') {
            Some(prefix) => namespace.starts_with(prefix),
            None => namespace == mapping.from,
        };
        self.namespaces.iter().find(matches).map(|mapping| mapping.to.as_str())
    }

    /// Returns the name of the ClusterProfile for a Purpose.
    pub(crate) fn profile_of(&self, purpose: &str) -> String {
        format!("{}.{purpose}", self.provider)
    }

    /// Reverses [`Self::profile_of`].
    pub(crate) fn purpose_of<'a>(&self, profile: &'a str) -> Option<&'a str> {
        profile.strip_prefix(&self.provider)?.strip_prefix('.')
    }
}

impl FromStr for NamespaceMapping {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (from, to) = text.split_once('=').ok_or("expected FROM=TO, such as `mcp--*=team-a`")?;
        let example = from.strip_suffix('*').map_or_else(|| from.to_owned(), |prefix| format!("{prefix}a"));
        if !dns1123_label(&example).is_empty() {
            return Err(format!("FROM must be the name of a namespace, or a prefix followed by `*`, not {from:?}"));
        }
        if !dns1123_label(to).is_empty() {
            return Err(format!("TO must be the name of one namespace, not {to:?}"));
        }
        Ok(NamespaceMapping { from: from.to_owned(), to: to.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_mapping_applies() {
        let namespaces = ["mcp--a=one", "mcp--*=two"].map(|text| text.parse().unwrap()).to_vec();
        let settings = Settings { namespaces, ..Settings::default() };
        assert_eq!(["mcp--a", "mcp--ab", "mcp"].map(|name| settings.map(name)), [Some("one"), Some("two"), None]);
    }

    #[test]
    fn malformed_mapping_names_the_part() {
        for (text, expected) in [("a", "expected"), ("=b", "FROM"), ("*a=b", "FROM"), ("a=*", "TO"), ("*=", "TO")] {
            assert!(text.parse::<NamespaceMapping>().unwrap_err().starts_with(expected), "{text}");
        }
    }
}
