//! Builds a ClusterRequest from flags or from a file.

use std::path::Path;

use allotment_api::names;
use allotment_api::requests::{ClusterRequestSpec, KubernetesVersion};
use allotment_api::traits::TraitEntry;
use anyhow::bail;
use serde_json::{Value, json};

use super::files::{GroupKind, Input, Manifest, display_name};
use crate::cli::SpecArgs;

pub(super) const KIND: GroupKind = (names::GROUP, "ClusterRequest");

/// Builds a spec from the flags.
pub(crate) fn spec(spec_args: &SpecArgs) -> ClusterRequestSpec {
    ClusterRequestSpec {
        kubernetes: spec_args.version.clone().map(|version| KubernetesVersion { version: Some(version) }),
        dedicated: spec_args.dedicated,
        purposes: spec_args.purposes.clone(),
        traits: spec_args.traits.iter().map(|text| parse_trait(text)).collect(),
        prefix: spec_args.prefix.clone(),
        priority: spec_args.priority,
    }
}

/// Returns the ClusterRequest in `file`, or builds one from the flags if there is no file.
pub(crate) fn manifest(file: Option<&Path>, spec_args: &SpecArgs) -> anyhow::Result<Value> {
    let Some(path) = file else {
        let spec = serde_json::to_value(spec(spec_args))?;
        return Ok(json!({"apiVersion": names::API_VERSION, "kind": "ClusterRequest", "metadata": {}, "spec": spec}));
    };
    only_request(path, &Input::read(&[path], &[KIND])?.strict()?)?.validated()
}

/// Returns the only ClusterRequest among the objects of `path`.
pub(super) fn only_request<'a>(path: &Path, manifests: &'a [Manifest]) -> anyhow::Result<&'a Manifest> {
    let requests: Vec<&Manifest> = manifests.iter().filter(|manifest| manifest.kind() == KIND.1).collect();
    match requests[..] {
        [only] => Ok(only),
        [] => bail!("{} contains no ClusterRequest", display_name(path)),
        _ => bail!("{} contains {} ClusterRequests; pass only one", display_name(path), requests.len()),
    }
}

/// Parses `TRAIT`, `not:TRAIT`, `?TRAIT` or `?not:TRAIT`.
fn parse_trait(text: &str) -> TraitEntry {
    let (optional, text) = text.strip_prefix('?').map_or((false, text), |rest| (true, rest));
    let (negated, name) = text.strip_prefix("not:").map_or((false, text), |rest| (true, rest));
    TraitEntry {
        trait_: Some(name.to_owned()),
        optional: optional.then_some(true),
        negated: negated.then_some(true),
        ..TraitEntry::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_trait_modifiers() {
        let check = |text: &str, name: &str, optional: Option<bool>, negated: Option<bool>| {
            let read = parse_trait(text);
            assert_eq!(
                (read.trait_.as_deref(), read.optional, read.negated),
                (Some(name), optional, negated),
                "{text}"
            );
        };
        check("a/b", "a/b", None, None);
        check("?a/b", "a/b", Some(true), None);
        check("not:a/b", "a/b", None, Some(true));
        check("?not:a/b", "a/b", Some(true), Some(true));
    }
}
