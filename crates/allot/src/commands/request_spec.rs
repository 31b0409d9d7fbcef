//! Builds a ClusterRequest from flags or from a file.

use std::path::Path;

use allotment_api::names;
use allotment_api::requests::{ClusterRequestSpec, KubernetesVersion};
use allotment_api::traits::COMPUTE;
use allotment_client::clusters::request_spec::{parse_trait, unnamed_manifest};
use allotment_client::manifests::{GroupKind, Input, Manifest, display_name};
use anyhow::bail;
use serde_json::Value;

use crate::cli::{ReadFlags, SpecArgs};

pub(super) const KIND: GroupKind = (names::GROUP, "ClusterRequest");

/// Builds a spec from the flags.
pub(crate) fn spec(spec_args: &SpecArgs) -> ClusterRequestSpec {
    let compute = Some(COMPUTE).filter(|name| spec_args.pods && !spec_args.traits.iter().any(|text| text == name));
    ClusterRequestSpec {
        kubernetes: spec_args.version.clone().map(|version| KubernetesVersion { version: Some(version) }),
        dedicated: spec_args.dedicated,
        purposes: spec_args.purposes.clone(),
        traits: spec_args.traits.iter().map(String::as_str).chain(compute).map(parse_trait).collect(),
        prefix: spec_args.prefix.clone(),
        priority: spec_args.priority,
        ..ClusterRequestSpec::default()
    }
}

/// Returns the ClusterRequest in `file`, or builds one from the flags if there is no file.
pub(crate) fn manifest(file: Option<&Path>, flags: ReadFlags, spec_args: &SpecArgs) -> anyhow::Result<Value> {
    let Some(path) = file else { return unnamed_manifest(&spec(spec_args)) };
    only_request(path, &Input::read(&[path], flags.recursive, &[KIND])?.strict()?)?.validated()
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
