//! Profiles and Shoots with an undecodable spec. Their specs are ignored, but nothing that they might use is removed.

use allotment_api::catalog::{CachedStatus, CloudProfileReference, ParentRef, ShootSpec, Undecodable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::index::ProfileKey;
use super::reference::used_profile;

/// A CloudProfile or PrivateCloudProfile with an undecodable spec.
#[derive(Clone, Debug)]
pub struct UndecodableProfile {
    /// Standard object metadata.
    pub metadata: ObjectMeta,
    /// The stored status.
    pub status: CachedStatus,
    /// The parent of a private profile. `None` if that field is undecodable too, so any CloudProfile could be the
    /// parent.
    pub parent: Option<String>,
    /// The first undecodable field and its error.
    pub why: String,
}

impl UndecodableProfile {
    /// Extracts the fields that are still available.
    pub fn read(undecodable: Undecodable) -> Self {
        let Undecodable { metadata, spec, status, why } = undecodable;
        let parent: Option<ParentRef> =
            spec.get("parent").and_then(|parent| serde_json::from_value(parent.clone()).ok());
        UndecodableProfile { metadata, status, parent: parent.map(|parent| parent.name), why }
    }
}

/// Details about an undecodable Shoot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodeFailure {
    /// The first undecodable field and its error.
    pub why: String,
    /// Whether the profile reference is undecodable, so the Shoot might use any profile visible to it.
    pub profile: bool,
}

/// Decodes only the profile reference of a Shoot. Fails if the reference itself is undecodable.
pub(super) fn profile_of(spec: &Value, namespace: &str) -> Result<Option<ProfileKey>, ()> {
    fn field<T: DeserializeOwned>(spec: &Value, name: &str) -> Result<Option<T>, ()> {
        let Some(fields) = spec.as_object() else { return Err(()) };
        fields.get(name).map_or(Ok(None), |value| serde_json::from_value(value.clone()).map_err(drop))
    }
    let cloud_profile: Option<CloudProfileReference> = field(spec, "cloudProfile")?;
    let cloud_profile_name: Option<String> = field(spec, "cloudProfileName")?;
    let partial = ShootSpec { cloud_profile, cloud_profile_name, ..ShootSpec::default() };
    Ok(used_profile(&partial).map(|reference| ProfileKey::of(&reference, namespace)))
}

/// Returns an object's name for messages, marked if the object is undecodable.
pub(super) fn display_name(name: &str, is_undecodable: bool) -> String {
    if is_undecodable { format!("{name} (cannot be read)") } else { name.to_owned() }
}
