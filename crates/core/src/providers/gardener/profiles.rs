//! Derives provider profiles from a ProviderConfig and the cloud profile that its template names.

use std::collections::BTreeSet;

use allotment_api::catalog::{API_VERSION, KubernetesVersion};
use allotment_api::gardener::{GardenerConfigSpec, ShootTemplate};
use allotment_api::requests::{NameRef, Profile, SupportedTrait, SupportedVersion};
use allotment_api::traits::LOCAL_NODES;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::machines::template_spec;
use crate::agent::workers::selects_local_nodes;

/// The suffix of the profile whose Shoots have no workers.
pub const WORKERLESS_SUFFIX: &str = "-workerless";
/// Maximum number of versions in a profile. The newest ones are kept.
const MAX_VERSIONS: usize = 64;

/// The place in a garden that lists the versions for a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloudProfileSource {
    /// The kind and name, for messages.
    pub label: String,
    /// The URL path of the object.
    pub path: String,
    /// The JSON pointer to its effective spec.
    pub pointer: &'static str,
    /// Whether it is a PrivateCloudProfile, which Gardener lacks.
    pub is_private: bool,
}

impl CloudProfileSource {
    /// Checks a template and locates its cloud profile. The error is a message for users.
    pub fn of(template: &ShootTemplate) -> Result<Self, String> {
        let spec = json!(template.spec);
        let namespace = &template.metadata.namespace;
        let invalid = |fault: &str| format!("spec.shootTemplate.spec.{fault}");
        if spec["provider"]["type"].as_str().is_none_or(|type_| !dns1123_subdomain(type_).is_empty()) {
            return Err(invalid("provider.type: set it to the type of the cloud profile"));
        }
        let name = spec["cloudProfile"]["name"].as_str().or(spec["cloudProfileName"].as_str());
        let name = name.filter(|name| dns1123_subdomain(name).is_empty());
        let name = name.ok_or_else(|| invalid("cloudProfile.name: set it to the name of a cloud profile"))?;
        let kind = spec["cloudProfile"]["kind"].as_str().unwrap_or("CloudProfile");
        let namespaced = format!("namespaces/{namespace}/");
        let (scope, pointer) = match kind {
            "CloudProfile" => ("", "/spec"),
            "PrivateCloudProfile" => (namespaced.as_str(), "/status/cloudProfile/spec"),
            "NamespacedCloudProfile" => (namespaced.as_str(), "/status/cloudProfileSpec"),
            _ => {
                return Err(invalid(
                    "cloudProfile.kind: use CloudProfile, PrivateCloudProfile or NamespacedCloudProfile",
                ));
            }
        };
        let path = format!("/apis/{API_VERSION}/{scope}{}s/{name}", kind.to_lowercase());
        Ok(CloudProfileSource {
            label: format!("{kind} {name}"),
            path,
            pointer,
            is_private: kind == "PrivateCloudProfile",
        })
    }
}

/// Returns the usable versions of a cloud profile's spec, oldest first.
///
/// A preview counts as deprecated, so that only a request for exactly that version selects it.
pub fn offered_versions(spec: &Value, now: Timestamp) -> Vec<SupportedVersion> {
    let offer = |entry: &Value| {
        let entry = KubernetesVersion::deserialize(entry).ok().filter(|entry| entry.lifecycle().is_usable(now))?;
        let deprecated = matches!(entry.lifecycle().classification(now), "deprecated" | "preview");
        Some((entry.version.parse::<Version>().ok()?, SupportedVersion { version: entry.version, deprecated }))
    };
    let mut versions: Vec<_> =
        spec["kubernetes"]["versions"].as_array().into_iter().flatten().filter_map(offer).collect();
    versions.sort_by(|left, right| left.0.cmp(&right.0));
    let surplus = versions.len().saturating_sub(MAX_VERSIONS);
    versions.into_iter().skip(surplus).map(|(_, version)| version).collect()
}

/// Returns the profiles `name` and `name-workerless`.
pub fn profiles(name: &str, config: &GardenerConfigSpec, versions: &[SupportedVersion]) -> [Profile; 2] {
    let provider = config.shoot_template.spec.get("provider").unwrap_or(&Value::Null);
    let vendor = format!("infrastructure/vendor/{}", provider["type"].as_str().unwrap_or_default());
    let has_workers = provider["workers"].as_array().is_some_and(|workers| !workers.is_empty());
    let is_local = selects_local_nodes(&template_spec(&config.shoot_template));
    [("", has_workers), (WORKERLESS_SUFFIX, false)].map(|(suffix, has_workers)| {
        let shape = if has_workers { "kubernetes.io/apis/compute" } else { "cluster.openmcp.cloud/workerless" };
        let mut traits: BTreeSet<_> = config.traits.iter().cloned().chain([shape.to_owned(), vendor.clone()]).collect();
        traits.extend((is_local && suffix.is_empty()).then(|| LOCAL_NODES.to_owned()));
        Profile {
            name: format!("{name}{suffix}"),
            provider_config_ref: Some(NameRef { name: name.to_owned() }),
            supported_versions: versions.to_vec(),
            supported_traits: traits
                .into_iter()
                .map(|name| SupportedTrait { trait_: Some(name), name: None })
                .collect(),
            max_clusters: config.max_clusters,
            opt_in_trait: config.opt_in.then(|| vendor.clone()),
            ..Profile::default()
        }
    })
}
