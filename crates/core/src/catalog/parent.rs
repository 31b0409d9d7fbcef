//! A CloudProfile spec with lookup indexes and parsed certificates.

use allotment_api::catalog::{CloudProfileSpec, Date, ImageVersion, KubernetesVersion, MachineImage, Shared};

use super::certificates::{self, Certificate};
use super::dates::later;
use super::image_request;
use super::keyed::KeyIndex;
use super::size_limit::json_size;
use super::versions::{VersionKey, kubernetes_versions};

/// A CloudProfile spec that is indexed once and reused to render all of its private profiles.
#[derive(Clone, Debug)]
pub struct Parent {
    name: String,
    spec: CloudProfileSpec,
    kubernetes: KeyIndex,
    images: KeyIndex,
    /// One index per entry of `spec.machine_images`.
    image_versions: Vec<KeyIndex>,
    pub(super) machine_types: KeyIndex,
    pub(super) volume_types: KeyIndex,
    pub(super) regions: KeyIndex,
    pub(super) certificates: Vec<Certificate>,
    bytes: usize,
}

impl Parent {
    /// Indexes a spec, at roughly the cost of one pass over it.
    pub fn new(name: impl Into<String>, spec: CloudProfileSpec) -> Self {
        let versions = |image: &Shared<MachineImage>| KeyIndex::new(&image.versions, |entry| &entry.version);
        let bundle = spec.ca_bundle.as_ref();
        Parent {
            name: name.into(),
            kubernetes: KeyIndex::new(kubernetes_versions(spec.kubernetes.as_ref()), |entry| &entry.version),
            images: KeyIndex::new(&spec.machine_images, |entry| &entry.name),
            image_versions: spec.machine_images.iter().map(versions).collect(),
            machine_types: KeyIndex::new(&spec.machine_types, |entry| &entry.name),
            volume_types: KeyIndex::new(&spec.volume_types, |entry| &entry.name),
            regions: KeyIndex::new(&spec.regions, |entry| &entry.name),
            bytes: json_size(&spec),
            // Admission rejects invalid bundles. One that is stored anyway is passed through as text.
            certificates: bundle.and_then(|text| certificates::parse(text).ok()).unwrap_or_default(),
            spec,
        }
    }

    /// Returns the name of the profile.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the spec.
    pub fn spec(&self) -> &CloudProfileSpec {
        &self.spec
    }

    /// Returns the size of the spec as JSON.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn kubernetes_versions(&self) -> &[Shared<KubernetesVersion>] {
        kubernetes_versions(self.spec.kubernetes.as_ref())
    }

    /// Returns the position of a Kubernetes version.
    pub(super) fn kubernetes_version(&self, version: &str) -> Option<usize> {
        self.kubernetes.find(self.kubernetes_versions(), |entry| &entry.version, version)
    }

    /// Returns the position of an image.
    pub(super) fn image(&self, name: &str) -> Option<usize> {
        self.images.find(&self.spec.machine_images, |entry| &entry.name, name)
    }

    /// Returns the position and entry of a version of the image at position `image`.
    pub(super) fn image_version(&self, image: usize, version: &str) -> Option<(usize, &Shared<ImageVersion>)> {
        let versions = &self.spec.machine_images.get(image)?.versions;
        let index = self.image_versions.get(image)?.find(versions, |entry| &entry.version, version)?;
        Some((index, versions.get(index)?))
    }

    /// Returns whether the profile lists a version of `image` that matches `requested`, which may be partial.
    pub(super) fn has_matching_image(&self, image: &str, requested: &str) -> bool {
        let mut versions = self.image(image).into_iter().flat_map(|index| &self.spec.machine_images[index].versions);
        versions.any(|entry| image_request::matches(requested, &entry.version))
    }

    /// Returns the optional expiration date of a version, or `None` if the profile does not list the version.
    pub fn date(&self, key: &VersionKey<'_>) -> Option<Option<&Date>> {
        match key {
            VersionKey::Kubernetes(version) => {
                let index = self.kubernetes_version(version)?;
                Some(self.kubernetes_versions().get(index)?.lifecycle().expires())
            }
            VersionKey::Image(image, version) => {
                let (_, entry) = self.image_version(self.image(image)?, version)?;
                Some(entry.lifecycle().expires())
            }
        }
    }

    /// Returns the effective date of a version that a private profile lists with the date `private`.
    ///
    /// This is the later of the two dates, or `private` if the parent lacks the version. `None` means that the version
    /// never expires.
    pub fn effective<'a>(&'a self, key: &VersionKey<'_>, private: Option<&'a Date>) -> Option<&'a Date> {
        self.date(key).map_or(private, |inherited| later(inherited, private))
    }
}
