//! Trait requirements and the list of well-known traits.
//!
//! Trait expressions are recursive, which a structural schema cannot describe. The schema therefore lists only the
//! non-recursive fields and preserves the rest. Admission validates the complete expression.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// A requirement or preference: a trait, or an `or`, `and`, `xor` or `not` expression over other entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TraitEntry {
    /// Name of the trait.
    #[serde(rename = "trait", default, skip_serializing_if = "Option::is_none")]
    pub trait_: Option<String>,
    /// Alias for `trait`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Matches if at least one entry matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub or: Option<Vec<TraitEntry>>,
    /// Matches if all entries match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub and: Option<Vec<TraitEntry>>,
    /// Matches if exactly one entry matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub xor: Option<Vec<TraitEntry>>,
    /// Matches if the entry does not match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not: Option<Box<TraitEntry>>,
    /// Whether the entry only ranks candidates instead of filtering them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub optional: Option<bool>,
    /// Whether the entry asks for the absence of the trait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub negated: Option<bool>,
    /// Ranking weight of an optional entry, from 1 to 100. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<i32>,
}

impl TraitEntry {
    /// Creates an entry that requires a single trait.
    pub fn plain(key: impl Into<String>) -> Self {
        TraitEntry { trait_: Some(key.into()), ..TraitEntry::default() }
    }

    /// Returns the name of the trait from `trait` or its alias `name`.
    pub fn key(&self) -> Option<&str> {
        self.trait_.as_deref().or(self.name.as_deref())
    }

    /// Returns `optional`, which defaults to false.
    pub fn is_optional(&self) -> bool {
        self.optional.unwrap_or(false)
    }

    /// Returns `negated`, which defaults to false.
    pub fn is_negated(&self) -> bool {
        self.negated.unwrap_or(false)
    }

    /// Returns whether the entry is an expression.
    pub fn is_expression(&self) -> bool {
        self.or.is_some() || self.and.is_some() || self.xor.is_some() || self.not.is_some()
    }
}

/// Maximum length of a trait name, in bytes.
pub const MAX_TRAIT_BYTES: usize = 253;
/// Maximum nesting depth of operators. Deeper expressions are almost certainly mistakes.
pub const MAX_DEPTH: usize = 6;
/// Maximum number of leaves per entry. This limits the cost of the satisfiability check, which searches assignments.
pub const MAX_LEAVES: usize = 32;
/// Maximum number of entries in a trait list.
pub const MAX_ENTRIES: usize = 64;

impl JsonSchema for TraitEntry {
    fn schema_name() -> Cow<'static, str> {
        "TraitEntry".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "description": "A trait or a trait expression. Exactly one of `trait`, `or`, `and`, `xor` and `not` must be set. \
             `not` takes one entry, and the other operators take a list. Expressions are allowed only in \
             ClusterRequests, with at most 6 levels and 32 leaves.",
            "x-kubernetes-preserve-unknown-fields": true,
            "properties": {
                "trait": {
                    "type": "string", "maxLength": 253,
                    "description": "Name of the trait, such as `infrastructure/vendor/local`."
                },
                "name": {
                    "type": "string", "maxLength": 253,
                    "description": "Alias for `trait`. The platform never writes it."
                },
                "optional": {
                    "type": "boolean",
                    "description": "If true, the entry only ranks candidates and never causes a denial. Defaults to false."
                },
                "negated": {
                    "type": "boolean",
                    "description": "If true, the entry asks for the absence of the trait. Defaults to false."
                },
                "weight": {
                    "type": "integer", "format": "int32", "minimum": 1, "maximum": 100,
                    "description": "Weight of an optional entry when candidates are ranked. Defaults to 1."
                }
            }
        })
    }
}

/// A trait with a fixed meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownTrait {
    /// Name of the trait. A final `<x>` matches any single path segment.
    pub name: &'static str,
    /// Description of the trait.
    pub meaning: &'static str,
}

/// The trait of logical clusters whose workloads report ready.
pub const SIMULATED_ROLLOUTS: &str = "cluster.openmcp.cloud/simulated-rollouts";

/// The trait of clusters that have no nodes.
pub const WORKERLESS: &str = "cluster.openmcp.cloud/workerless";
/// The trait of clusters that run Pods.
pub const COMPUTE: &str = "kubernetes.io/apis/compute";
/// The trait of every cluster of the provider `kind`.
pub const KIND: &str = "infrastructure/vendor/kind";
/// The trait of virtual clusters. Each has one tenant.
pub const VIRTUAL: &str = "infrastructure/vendor/virtual";
/// The trait of the clusters of the provider `nested`.
pub const NESTED: &str = "infrastructure/vendor/nested";
/// The trait of profiles whose clusters can have nodes on the platform's machine.
pub const LOCAL_NODES: &str = "allotment.dev/local-nodes";
/// The trait of the profiles of the provider `nested` whose nodes come from Cluster API.
pub const CLOUD_MACHINES: &str = "allotment.dev/cloud-machines";
/// The trait of profiles that serve only administrators.
pub const ADMINISTRATORS_ONLY: &str = "allotment.dev/administrators-only";
/// The trait with which an external provider declares that it applies a change of a Cluster's version.
pub const UPGRADES: &str = "allotment.dev/upgrades";
/// The start of the traits that name what a host offers, such as `ingress`.
pub const FEATURE_PREFIX: &str = "virtual.allotment.dev/feature/";
/// The start of the trait that names the domain of a host's clusters.
pub const DOMAIN_PREFIX: &str = "virtual.allotment.dev/domain/";
/// The start of the trait that names the port of their host names, unless that is 80.
pub const HTTP_PORT_PREFIX: &str = "virtual.allotment.dev/http-port/";

/// The well-known traits. `docs/reference/traits.md` is generated from this list.
pub const KNOWN_TRAITS: &[KnownTrait] = &[
    KnownTrait { name: WORKERLESS, meaning: "The cluster has no nodes: it serves the API and runs no Pods." },
    KnownTrait { name: SIMULATED_ROLLOUTS, meaning: "Workloads report ready, although the cluster runs no Pods." },
    KnownTrait { name: COMPUTE, meaning: "The cluster runs Pods." },
    KnownTrait {
        name: ADMINISTRATORS_ONLY,
        meaning: "Only administrators get the cluster, because its host serves only its owner, does not enforce \
                  NetworkPolicies, or runs without root.",
    },
    KnownTrait {
        name: LOCAL_NODES,
        meaning: "The nodes run on the platform's machine. Only users with the verb `use-local-nodes` get the cluster.",
    },
    KnownTrait { name: CLOUD_MACHINES, meaning: "The provider `nested` gets the cluster's nodes from Cluster API." },
    KnownTrait { name: UPGRADES, meaning: "The cluster's external provider can upgrade it." },
    KnownTrait {
        name: "virtual.allotment.dev/feature/<x>",
        meaning: "The cluster's host offers `volumes`, `ingress`, `routes`, `load-balancers`, `node-ports`, \
                  `network-policies`, `metrics`, `disruption-budgets` or `mounts`.",
    },
    KnownTrait { name: "virtual.allotment.dev/domain/<x>", meaning: "The cluster gets a host name below this domain." },
    KnownTrait { name: "virtual.allotment.dev/http-port/<x>", meaning: "Its host name serves HTTP on this port." },
    KnownTrait {
        name: "infrastructure/vendor/<x>",
        meaning: "Where the cluster runs: a cloud vendor, or `local`, `kind`, `nested`, `virtual`.",
    },
];

/// Returns whether `name` matches an entry of [`KNOWN_TRAITS`].
pub fn is_known(name: &str) -> bool {
    KNOWN_TRAITS.iter().any(|known| match known.name.strip_suffix("<x>") {
        Some(prefix) => name.strip_prefix(prefix).is_some_and(|rest| !rest.is_empty() && !rest.contains('/')),
        None => known.name == name,
    })
}

/// Renders `docs/reference/traits.md`.
pub fn known_traits_markdown() -> String {
    let mut out = crate::reference::header("Traits");
    out.push_str(
        "A trait is a property of a cluster that a ClusterRequest or a Purpose can require or prefer. Any string can \
         be a trait. The traits below have a fixed meaning, so check this list before you define a new one. If two \
         names have the same meaning, link them with a TraitEquivalence.\n\n| Trait | Meaning |\n|---|---|\n",
    );
    for known in KNOWN_TRAITS {
        out.push_str(&format!("| `{}` | {} |\n", known.name, known.meaning));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_matches_one_segment() {
        for (name, known) in [
            ("cluster.openmcp.cloud/workerless", true),
            ("infrastructure/vendor/local", true),
            ("infrastructure/vendor/", false),
            ("infrastructure/vendor/a/b", false),
            ("foo/bar/baz", false),
        ] {
            assert_eq!(is_known(name), known, "{name}");
        }
    }
}
