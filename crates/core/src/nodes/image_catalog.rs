//! The list of the images that were loaded into a set of local nodes (docs/adr/nodes.md#loaded-images).

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::loaded_images::LoadedImages;

/// One image under one name, as an archive describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Image {
    /// The full name. It has a digest only if the archive gives it no tag.
    pub name: String,
    /// The digest and the media type of the manifest.
    pub digest: String,
    pub media_type: String,
    /// The names by digest. An image with several platforms also has the digest of its index.
    pub references: BTreeSet<String>,
    /// The sizes of the manifest, the configuration and the layers, by digest.
    pub blobs: BTreeMap<String, u64>,
}

/// One load of an [`Image`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// A number that is higher for each later entry.
    pub serial: u64,
    pub image: Image,
    pub loaded_at: Timestamp,
    /// The time since which the name has stood for this image or an earlier one.
    pub named_since: Timestamp,
    /// Whether this is the last image of its name that was loaded for the nodes, and not for one virtual cluster.
    pub is_shared: bool,
}

/// The entries in the order of their serials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageCatalog {
    last_serial: u64,
    entries: Vec<Entry>,
}

impl Image {
    /// Returns the size of all blobs, some of which other images can have too.
    pub fn size(&self) -> u64 {
        self.blobs.values().sum()
    }

    fn is_same(&self, other: &Image) -> bool {
        self.name == other.name && self.digest == other.digest
    }
}

impl ImageCatalog {
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Makes an image the newest of its name. Removing the returned entry undoes that.
    pub fn add(&mut self, image: Image, now: Timestamp) -> Entry {
        let earlier = self.entries.iter().find(|entry| entry.image.name == image.name);
        let named_since = earlier.map_or(now, |entry| entry.named_since);
        self.last_serial += 1;
        let entry = Entry { serial: self.last_serial, image, loaded_at: now, named_since, is_shared: false };
        self.entries.push(entry.clone());
        entry
    }

    /// Completes the load of an image that the nodes have accepted. It replaces earlier loads of the same image.
    pub fn confirm(&mut self, added: &Entry, is_shared: bool) {
        let is_repeated = |entry: &Entry| entry.serial < added.serial && entry.image.is_same(&added.image);
        let repeated: Vec<Entry> = self.entries.extract_if(.., |entry| is_repeated(entry)).collect();
        if is_shared {
            for entry in self.entries.iter_mut().filter(|entry| entry.image.name == added.image.name) {
                entry.is_shared = false;
            }
        }
        // A concurrent load of the same image may have replaced `added`.
        let Some(kept) = self.entries.iter_mut().find(|entry| entry.image.is_same(&added.image)) else { return };
        kept.is_shared |= is_shared;
        for earlier in repeated {
            kept.is_shared |= earlier.is_shared;
            kept.image.references.extend(earlier.image.references);
        }
    }

    pub fn remove(&mut self, serials: &BTreeSet<u64>) {
        self.entries.retain(|entry| !serials.contains(&entry.serial));
    }

    /// Returns every name that the nodes must know, with the entry that it stands for. A tag stands for the newest.
    pub fn references(&self) -> BTreeMap<&str, &Entry> {
        let mut references = BTreeMap::new();
        for entry in &self.entries {
            for name in entry.image.references.iter().chain([&entry.image.name]) {
                references.insert(name.as_str(), entry);
            }
        }
        references
    }

    /// Returns the images that were loaded for the nodes, and not for one virtual cluster.
    pub fn shared(&self) -> LoadedImages {
        let shared = self.entries.iter().filter(|entry| entry.is_shared);
        LoadedImages(shared.map(|entry| (entry.image.name.clone(), entry.image.digest.clone())).collect())
    }

    /// Returns the size of each blob that an entry needs, by digest.
    pub fn blobs(&self) -> BTreeMap<&str, u64> {
        let all = self.entries.iter().flat_map(|entry| &entry.image.blobs);
        all.map(|(digest, size)| (digest.as_str(), *size)).collect()
    }

    /// Returns the space that all images take together.
    pub fn size(&self) -> u64 {
        self.blobs().values().sum()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Loads `REPOSITORY:TAG` with a blob of 100 bytes that all images share, and one of 1 byte.
    pub(in crate::nodes) fn load(catalog: &mut ImageCatalog, name: &str, digest: &str, is_shared: bool) -> Entry {
        let repository = name.split(':').next().unwrap();
        let image = Image {
            name: format!("docker.io/library/{name}"),
            digest: digest.to_owned(),
            references: [format!("docker.io/library/{repository}@{digest}")].into(),
            blobs: [("base".to_owned(), 100), (digest.to_owned(), 1)].into(),
            ..Image::default()
        };
        let now = Timestamp::from_second(i64::try_from(catalog.last_serial).unwrap() + 1).unwrap();
        let entry = catalog.add(image, now);
        catalog.confirm(&entry, is_shared);
        entry
    }

    #[test]
    fn tag_stands_for_the_newest_image_that_remains() {
        let mut catalog = ImageCatalog::default();
        load(&mut catalog, "web:1", "a", false);
        let second = load(&mut catalog, "web:1", "b", false);
        let digest = |catalog: &ImageCatalog, name: &str| catalog.references()[name].image.digest.clone();
        assert_eq!(digest(&catalog, "docker.io/library/web:1"), "b");
        assert_eq!(digest(&catalog, "docker.io/library/web@a"), "a");
        assert_eq!(catalog.size(), 102);
        catalog.remove(&[second.serial].into());
        assert_eq!(digest(&catalog, "docker.io/library/web:1"), "a");
    }

    #[test]
    fn only_a_later_shared_image_replaces_a_shared_one() {
        let mut catalog = ImageCatalog::default();
        let shared = |catalog: &ImageCatalog| -> Vec<String> { catalog.shared().0.into_values().collect() };
        load(&mut catalog, "web:1", "a", true);
        load(&mut catalog, "web:1", "b", false);
        load(&mut catalog, "web:1", "a", false);
        assert_eq!(catalog.entries.len(), 2);
        assert_eq!(shared(&catalog), ["a"]);
        load(&mut catalog, "web:1", "b", true);
        assert_eq!(shared(&catalog), ["b"]);
    }
}
