//! The images that were loaded for a virtual cluster (docs/adr/nodes.md#loaded-images).
//!
//! All clusters of a host share its container runtime, in which a tag names one image. So each Cluster records the
//! digest of every tag that was loaded for it, and the syncer adds that digest to the images of its Pods.

use std::collections::BTreeMap;

use allotment_api::state::{self, DamagedState};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// The annotation of a Cluster that holds its [`LoadedImages`].
pub const LOADED_IMAGES: &str = "allotment.dev/loaded-images";
/// The most names of one cluster. They take about 130 KiB of the 256 KiB that an object's annotations can have.
pub const MAX_LOADED_NAMES: usize = 1000;
const DIGEST_PREFIX: &str = "sha256:";
const DIGEST_LENGTH: usize = 64;

/// The digest of each image's manifest, by the image's full name with its tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadedImages(pub BTreeMap<String, String>);

/// The name of an image, with the defaults that a container runtime adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageName {
    /// The registry and the path.
    repository: String,
    /// Only a name with a digest can lack a tag.
    tag: Option<String>,
    digest: Option<String>,
}

/// A text that is not the name of an image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an image name; use a lowercase name with a tag, such as web:1")]
pub struct InvalidImageName(String);

impl LoadedImages {
    pub fn of(cluster: &ObjectMeta) -> Result<Self, DamagedState> {
        let digests: BTreeMap<String, String> = state::read(cluster, LOADED_IMAGES)?;
        if digests.values().any(|digest| hash_of(digest).is_none()) {
            return Err(DamagedState::new(cluster, LOADED_IMAGES, "it has an invalid digest".to_owned()));
        }
        Ok(LoadedImages(digests))
    }

    /// Returns the value of the annotation. A cluster without images has none.
    pub fn encode(&self) -> Option<String> {
        if self.0.is_empty() {
            return None;
        }
        serde_json::to_string(&self.0).ok()
    }

    /// Returns the digest that was loaded for an image, given as in a Pod. A name with a digest of its own has none.
    pub fn digest_for(&self, image: &str) -> Option<&str> {
        if self.0.is_empty() || image.contains('@') {
            return None;
        }
        let name = ImageName::parse(image).ok()?;
        self.0.get(&name.tagged()?).map(String::as_str)
    }
}

impl ImageName {
    pub fn parse(text: &str) -> Result<Self, InvalidImageName> {
        let (name, digest) = match text.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (text, None),
        };
        let (registry, rest) = match name.split_once('/') {
            Some(("index.docker.io", rest)) => ("docker.io", rest),
            Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => (host, rest),
            _ => ("docker.io", name),
        };
        let (path, tag) = match rest.split_once(':') {
            Some((path, tag)) => (path, Some(tag)),
            None if digest.is_some() => (rest, None),
            None => (rest, Some("latest")),
        };

        let is_word =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c));
        let mut parts = path.split('/').chain([registry]).chain(tag).chain(digest);
        if !parts.all(is_word) || path.contains(char::is_uppercase) {
            return Err(InvalidImageName(text.to_owned()));
        }
        let library = if registry == "docker.io" && !path.contains('/') { "library/" } else { "" };
        Ok(ImageName {
            repository: format!("{registry}/{library}{path}"),
            tag: tag.map(str::to_owned),
            digest: digest.map(str::to_owned),
        })
    }

    /// Returns the name with its tag, and without its digest.
    pub fn tagged(&self) -> Option<String> {
        Some(format!("{}:{}", self.repository, self.tag.as_ref()?))
    }

    /// Returns the name with this digest, and without its tag.
    pub fn with_digest(&self, digest: &str) -> String {
        format!("{}@{digest}", self.repository)
    }

    /// Returns the name under which a container runtime looks for the image. It ignores a tag beside a digest.
    pub fn reference(&self) -> String {
        match &self.digest {
            Some(digest) => self.with_digest(digest),
            None => self.tagged().unwrap_or_default(),
        }
    }

    /// Returns the name under which a loaded image is listed, which prefers the tag.
    pub fn listed(&self) -> String {
        self.tagged().unwrap_or_else(|| self.reference())
    }
}

/// Returns the hexadecimal digits of a valid digest. They are safe as the name of a file.
pub fn hash_of(digest: &str) -> Option<&str> {
    let hash = digest.strip_prefix(DIGEST_PREFIX)?;
    let is_valid = hash.len() == DIGEST_LENGTH && hash.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'));
    is_valid.then_some(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = "docker.io/library/web:1";

    #[test]
    fn names_get_the_default_registry_and_tag() {
        for (name, expected) in [
            ("web:1", Some(WEB)),
            ("docker.io/web:1", Some(WEB)),
            ("index.docker.io/library/web:1", Some(WEB)),
            ("team/web", Some("docker.io/team/web:latest")),
            ("registry:5000/web", Some("registry:5000/web:latest")),
            ("localhost/web:V1", Some("localhost/web:V1")),
            ("web@sha256:00", Some("docker.io/library/web@sha256:00")),
            ("web:1@sha256:00", Some("docker.io/library/web@sha256:00")),
            ("Web:1", None),
            ("web:", None),
            ("web@", None),
            ("a b", None),
        ] {
            assert_eq!(ImageName::parse(name).ok().map(|it| it.reference()).as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn annotation_has_only_valid_digests() {
        let read = |value: &str| {
            let annotations = [(LOADED_IMAGES.to_owned(), value.to_owned())].into();
            LoadedImages::of(&ObjectMeta { annotations: Some(annotations), ..ObjectMeta::default() })
        };
        let digest = format!("sha256:{}", "a".repeat(DIGEST_LENGTH));
        let images = LoadedImages([(WEB.to_owned(), digest.clone())].into());
        assert_eq!(read(&images.encode().unwrap()).as_ref(), Ok(&images));
        assert_eq!(images.digest_for("web:1"), Some(digest.as_str()));
        assert_eq!(images.digest_for("web:1@sha256:00"), None);
        for damaged in ["", "[]", r#"{"web:1": "other:2"}"#] {
            assert!(read(damaged).is_err(), "{damaged}");
        }
    }
}
