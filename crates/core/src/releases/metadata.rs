//! The files that describe a payload: `release-metadata`, `image-references` and `profiles.yaml`.

use std::collections::BTreeMap;

use allotment_machinery::json::Value;
use allotment_machinery::yaml;
use serde::{Deserialize, Serialize};

use super::ClusterProfile;

/// The version and source of a payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ReleaseInfo {
    /// A semantic version, or the empty string for a plain directory.
    pub version: String,
    /// The versions from which a cluster can update to this one.
    pub previous: Vec<String>,
    /// Free-form information from the publisher.
    pub metadata: serde_json::Map<String, serde_json::Value>,
    /// A reference that loads the payload again, and the value of `{{.ReleaseImage}}`.
    pub image: String,
    /// The digest of the payload's files, which is the same for every source.
    pub digest: String,
}

/// An entry of `profiles.yaml`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ProfileDeclaration {
    /// The profile's ID.
    pub id: String,
    /// The clusters that the profile is for.
    #[serde(default)]
    pub purpose: String,
    /// The document that defines the profile.
    #[serde(default)]
    pub link: String,
}

/// The content of `image-references`.
#[derive(Clone, Debug, Default)]
pub(super) struct ImageReferences {
    pub(super) name: String,
    pub(super) images: BTreeMap<String, String>,
}

pub(super) fn parse_release_metadata(text: &str) -> Result<ReleaseInfo, String> {
    #[derive(Deserialize)]
    #[serde(expecting = "an object with a version")]
    struct File {
        version: String,
        previous: Option<Vec<String>>,
        metadata: Option<serde_json::Map<String, serde_json::Value>>,
    }
    let File { version, previous, metadata } =
        serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    semver::Version::parse(&version)
        .map_err(|_| format!("version {version:?} is not a semantic version, such as 1.2.0"))?;
    Ok(ReleaseInfo {
        version,
        previous: previous.unwrap_or_default(),
        metadata: metadata.unwrap_or_default(),
        ..ReleaseInfo::default()
    })
}

pub(super) fn parse_image_references(text: &str) -> Result<ImageReferences, String> {
    let stream = yaml::parse(text).map_err(|error| error.to_string())?;
    let field = |value: &Value, path: &[&str]| value.at(path).and_then(Value::as_str).unwrap_or_default().to_owned();
    if field(&stream, &["kind"]) != "ImageStream" {
        return Err("kind must be ImageStream".to_owned());
    }
    let tags = stream.at(&["spec", "tags"]).and_then(Value::as_array).unwrap_or_default();
    let images = tags
        .iter()
        .filter(|tag| field(tag, &["from", "kind"]) == "DockerImage")
        .map(|tag| (field(tag, &["name"]), field(tag, &["from", "name"])))
        .filter(|(_, image)| !image.is_empty());
    Ok(ImageReferences { name: field(&stream, &["metadata", "name"]), images: images.collect() })
}

pub(super) fn parse_profiles(text: &str) -> Result<Vec<ProfileDeclaration>, String> {
    let value = yaml::parse(text).map_err(|error| error.to_string())?;
    let declarations: Option<Vec<ProfileDeclaration>> = serde_json::from_slice(&value.to_vec())
        .map_err(|_| "expected a list of entries with the string fields id, purpose and link")?;
    for declaration in declarations.iter().flatten() {
        declaration.id.parse::<ClusterProfile>().map_err(|error| error.to_string())?;
    }
    Ok(declarations.unwrap_or_default())
}
