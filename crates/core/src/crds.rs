//! The platform's CRDs as JSON. `cargo xtask fix` generates them, because deriving them would slow every start.

use allotment_machinery::json::{self, Value};

pub const CATALOG: &str = include_str!("../embedded/crds/catalog.jsonl");
pub const CONTROLPLANES: &str = include_str!("../embedded/crds/controlplanes.jsonl");
pub const GARDENER: &str = include_str!("../embedded/crds/gardener.jsonl");
pub const HOSTS: &str = include_str!("../embedded/crds/hosts.jsonl");
pub const NODES: &str = include_str!("../embedded/crds/nodes.jsonl");
pub const REQUESTS: &str = include_str!("../embedded/crds/requests.jsonl");
pub const TENANCY: &str = include_str!("../embedded/crds/tenancy.jsonl");

/// The JSON of one CRD. Its names precede its schema, so reading them needs no parsing.
#[derive(Clone, Copy, Debug)]
pub struct EmbeddedCrd(&'static str);

impl EmbeddedCrd {
    /// Returns the CRDs of all areas.
    pub fn all() -> impl Iterator<Item = Self> {
        [CATALOG, CONTROLPLANES, GARDENER, HOSTS, NODES, REQUESTS, TENANCY].into_iter().flat_map(Self::of_area)
    }

    /// Returns the CRDs in one of this module's constants.
    pub fn of_area(lines: &'static str) -> impl Iterator<Item = Self> {
        lines.lines().map(EmbeddedCrd)
    }

    /// Returns `PLURAL.GROUP`.
    pub fn name(self) -> &'static str {
        self.string_after(r#""name":""#, 1)
    }

    pub fn plural_and_group(self) -> (&'static str, &'static str) {
        self.name().split_once('.').unwrap_or_default()
    }

    pub fn group_and_kind(self) -> (&'static str, &'static str) {
        // The first kind is CustomResourceDefinition.
        (self.plural_and_group().1, self.string_after(r#""kind":""#, 2))
    }

    pub fn parse(self) -> Value {
        json::parse(self.0.as_bytes()).expect("a test checks the generated CRDs")
    }

    fn string_after(self, prefix: &str, occurrence: usize) -> &'static str {
        let found = self.0.match_indices(prefix).nth(occurrence - 1);
        found.and_then(|(start, _)| self.0[start + prefix.len()..].split('"').next()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_crd_is_embedded_with_its_names() {
        for crd in allotment_api::crds() {
            let (group, names) = (crd.spec.group.as_str(), &crd.spec.names);
            let embedded = EmbeddedCrd::all().find(|it| it.group_and_kind() == (group, names.kind.as_str()));
            let embedded = embedded.expect(&names.kind);
            assert_eq!(embedded.plural_and_group(), (names.plural.as_str(), group));
            assert!(serde_json::from_slice(&embedded.parse().to_vec()).ok().as_ref() == Some(&crd), "{}", names.kind);
        }
    }
}
