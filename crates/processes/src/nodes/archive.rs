//! Converts between image archives and the stored blobs. It takes only the images that run on this machine.

#[cfg(test)]
pub(super) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Seek as _, Write};
use std::path::{Path, PathBuf};

use allotment_core::loaded_images::{ImageName, hash_of};
use allotment_core::nodes::image_catalog::Image;
use anyhow::{Context as _, Result, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use serde_json::{Value, json};
use tar::{Archive, Entries, EntryType, Header};

use super::blobs::{BUFFER_BYTES, Blob, Staging};
use super::layout::BLOBS;
use super::node_image::NodeImage;
use super::platforms::{Documents, architecture};

pub(super) const DOCKER_INDEX: &str = "manifest.json";
const OCI_INDEX: &str = "index.json";
const CONTAINERD_NAME: &str = "io.containerd.image.name";
/// The annotation of an attestation or a signature, which Docker lists beside its image since version 29.1.
const REFERRER_SUBJECT: &str = "io.containerd.manifest.subject";
/// Depending on the tool, this annotation is a whole name or only a tag.
const OCI_NAME: &str = "org.opencontainers.image.ref.name";
const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const OCI_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const OCI_LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// An index needs about 500 bytes for each image.
const MAX_INDEX_BYTES: u64 = 4 * 1024 * 1024;
/// The limits for the manifests and configurations that are read to find the images' platforms and layers.
const MAX_DOCUMENT_BYTES: u64 = 128 * 1024;
const MAX_DOCUMENTS: usize = 1024;
const FORMATS: &str = "use an OCI archive or the output of `docker save`, uncompressed or with gzip";

/// The files of an archive.
struct Contents {
    staging: Staging,
    files: BTreeMap<PathBuf, Blob>,
    /// The target of each link. Docker writes one for a layer that occurs twice.
    links: BTreeMap<PathBuf, PathBuf>,
    documents: Documents,
    indexes: BTreeMap<&'static str, Value>,
}

/// Stores the blobs that the images of an archive need. `name` replaces the name of the only image.
///
/// It stores nothing if it fails. This blocks the thread.
pub(super) fn unpack(input: File, staging: Staging, name: Option<&str>) -> Result<Vec<Image>> {
    let mut contents = Contents {
        staging,
        files: BTreeMap::new(),
        links: BTreeMap::new(),
        documents: Documents::default(),
        indexes: BTreeMap::new(),
    };
    let is_seekable = input.metadata()?.is_file();
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    if input.fill_buf()?.starts_with(&GZIP_MAGIC) {
        contents.read(Archive::new(MultiGzDecoder::new(input)).entries()?)?;
    } else if is_seekable {
        // The layers that are already stored are then not even read.
        let mut file = input.into_inner();
        file.rewind()?;
        contents.read(Archive::new(file).entries_with_seek()?)?;
    } else {
        contents.read(Archive::new(input).entries()?)?;
    }

    let images = contents.find_images(name)?;
    contents.staging.commit(images.iter().flat_map(|image| image.blobs.keys()))?;
    Ok(images)
}

/// Writes an OCI archive that gives each image its name in `named`. It leaves out the layers that the reader has.
///
/// This blocks the thread.
pub(super) fn export(
    images: &Path,
    named: &BTreeMap<String, NodeImage>,
    omitted: &BTreeSet<String>,
    output: impl Write,
) -> Result<()> {
    let mut manifests = Vec::new();
    let mut documents = BTreeMap::new();
    let mut layers = BTreeSet::new();
    for (name, image) in named {
        manifests.push(json!({
            "mediaType": image.media_type, "digest": image.manifest.digest, "size": image.manifest.text.len(),
            "annotations": {CONTAINERD_NAME: name},
        }));
        documents.extend([&image.manifest, &image.config].map(|document| (&document.digest, &document.text)));
        layers.extend(image.layers.difference(omitted));
    }

    let mut tar = tar::Builder::new(BufWriter::with_capacity(BUFFER_BYTES, output));
    append_json(&mut tar, "oci-layout", &json!({"imageLayoutVersion": "1.0.0"}))?;
    append_json(&mut tar, OCI_INDEX, &json!({"schemaVersion": 2, "manifests": manifests}))?;
    for (digest, text) in documents {
        let path = format!("blobs/{}", digest.replace(':', "/"));
        tar.append_data(&mut header(EntryType::Regular, 0o644, text.len() as u64), path, text.as_bytes())?;
    }
    for hash in layers.into_iter().filter_map(|digest| hash_of(digest)) {
        let path = images.join(BLOBS).join(hash);
        let file = File::open(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let mut header = header(EntryType::Regular, 0o644, file.metadata()?.len());
        tar.append_data(&mut header, format!("blobs/sha256/{hash}"), BufReader::with_capacity(BUFFER_BYTES, file))?;
    }
    Ok(tar.into_inner()?.flush()?)
}

pub(super) fn header(kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header
}

pub(super) fn append_json(tar: &mut tar::Builder<impl Write>, path: &str, document: &Value) -> io::Result<()> {
    let text = document.to_string();
    tar.append_data(&mut header(EntryType::Regular, 0o644, text.len() as u64), path, text.as_bytes())
}

impl Contents {
    fn read<R: Read>(&mut self, entries: Entries<'_, R>) -> Result<()> {
        let truncated = || format!("it is truncated, or not a tar archive; {FORMATS}");
        for entry in entries {
            // The library's error quotes the file's bytes.
            let mut entry = entry.ok().with_context(truncated)?;
            let path = clean(&entry.path()?);
            let size = entry.size();
            let kind = entry.header().entry_type();
            if let Some(file) = [OCI_INDEX, DOCKER_INDEX].into_iter().find(|file| path.as_os_str() == *file) {
                let index = serde_json::from_reader(BufReader::new(entry.take(MAX_INDEX_BYTES)));
                self.indexes.insert(file, index.with_context(|| format!("its {file} is invalid"))?);
            } else if let Some(target) = entry.link_name()?.map(|target| target.into_owned()) {
                // The target of a hard link is relative to the root.
                let base = if kind.is_symlink() { path.with_file_name("") } else { PathBuf::new() };
                self.links.insert(path, clean(&base.join(target)));
            } else if !kind.is_dir() {
                let blob = self.read_file(&path, size, &mut entry)?;
                ensure!(blob.size == size, truncated());
                self.files.insert(path, blob);
            }
        }
        Ok(())
    }

    fn read_file(&mut self, path: &Path, size: u64, mut content: impl Read) -> Result<Blob> {
        if size > MAX_DOCUMENT_BYTES {
            // Most tools name a layer after its digest. containerd checks each layer against the image's configuration,
            // so a false name cannot change the image.
            let claimed = format!("sha256:{}", path.file_stem().unwrap_or_default().display());
            return match self.staging.find(&claimed).filter(|blob| blob.size == size) {
                Some(blob) => Ok(blob),
                None => self.staging.add(content),
            };
        }
        let mut bytes = Vec::new();
        content.read_to_end(&mut bytes)?;
        if self.documents.0.len() < MAX_DOCUMENTS
            && let Ok(document) = serde_json::from_slice(&bytes)
        {
            self.documents.0.insert(path.to_owned(), document);
        }
        self.staging.add(bytes.as_slice())
    }

    /// Returns the named images for this machine.
    fn find_images(&self, name: Option<&str>) -> Result<Vec<Image>> {
        // Like containerd, prefer the OCI index.
        let is_oci = self.indexes.contains_key(OCI_INDEX);
        let listed = match self.indexes.get(OCI_INDEX) {
            Some(index) => index.get("manifests"),
            None => {
                let missing = || format!("it has no {OCI_INDEX} or {DOCKER_INDEX}; {FORMATS}");
                Some(self.indexes.get(DOCKER_INDEX).with_context(missing)?)
            }
        };
        let listed = listed.and_then(Value::as_array).into_iter().flatten();
        let listed: Vec<&Value> = listed.filter(|item| item["annotations"][REFERRER_SUBJECT].is_null()).collect();
        ensure!(!listed.is_empty(), "it has no image");
        ensure!(name.is_none() || listed.len() == 1, "it has {} images, but --name needs exactly one", listed.len());

        let mut images = Vec::new();
        let mut foreign = BTreeMap::new();
        for item in listed {
            for text in name.map_or_else(|| recorded_names(item), |name| vec![name]) {
                let name = ImageName::parse(text)?;
                let config = || self.documents.0.get(&clean(Path::new(item["Config"].as_str()?)));
                let selected =
                    if is_oci { self.documents.select(item) } else { Documents::check(config()).map(|()| item) };
                let image = match selected {
                    Ok(manifest) if is_oci => self.describe_oci(manifest),
                    Ok(_) => self.describe_docker(item),
                    Err(platforms) => {
                        foreign.insert(name.listed(), platforms);
                        continue;
                    }
                };
                let image = image.with_context(|| format!("its image {} is incomplete", name.listed()))?;
                images.push(with_name(image, &name, item["digest"].as_str()));
            }
        }
        let is_missing = |name: &String| images.iter().all(|image| image.name != *name);
        if let Some((name, platforms)) = foreign.into_iter().find(|(name, _)| is_missing(name)) {
            let own = format!("linux/{}", architecture());
            bail!(
                "its image {name} is for {platforms:?}, but the nodes are {own}; build or pull it with --platform {own}"
            );
        }
        ensure!(!images.is_empty(), "it does not name its image; pass --name NAME:TAG");
        Ok(merge_names(images))
    }

    fn describe_oci(&self, descriptor: &Value) -> Result<Image> {
        let digest = descriptor["digest"].as_str().context("it has no digest")?;
        let manifest = self.documents.blob(descriptor).with_context(|| format!("it lacks the manifest {digest}"))?;
        let layers = manifest["layers"].as_array().into_iter().flatten();
        let mut blobs = BTreeMap::new();
        for needed in [descriptor, &manifest["config"]].into_iter().chain(layers) {
            let digest = needed["digest"].as_str().context("its manifest lacks a digest")?;
            // A damaged file was staged under another digest.
            let blob = self.staging.find(digest).with_context(|| format!("{digest} is missing or damaged"))?;
            blobs.insert(blob.digest, blob.size);
        }
        let media_type = descriptor["mediaType"].as_str().unwrap_or(OCI_MANIFEST).to_owned();
        Ok(Image { digest: digest.to_owned(), media_type, blobs, ..Image::default() })
    }

    /// Writes the manifest that Docker's format lacks. The same files always get the same manifest.
    fn describe_docker(&self, item: &Value) -> Result<Image> {
        let config = self.file(&item["Config"])?;
        let mut blobs = BTreeMap::from([(config.digest.clone(), config.size)]);
        let mut layers = Vec::new();
        for path in item["Layers"].as_array().into_iter().flatten() {
            let layer = self.file(path)?;
            layers.push(layer.descriptor(&self.layer_type(layer)?));
            blobs.insert(layer.digest.clone(), layer.size);
        }
        let manifest = json!({
            "schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": config.descriptor(OCI_CONFIG), "layers": layers,
        });
        let manifest = self.staging.add(manifest.to_string().as_bytes())?;
        blobs.insert(manifest.digest.clone(), manifest.size);
        Ok(Image { digest: manifest.digest, media_type: OCI_MANIFEST.to_owned(), blobs, ..Image::default() })
    }

    fn file(&self, path: &Value) -> Result<&Blob> {
        let path = clean(Path::new(path.as_str().with_context(|| format!("its {DOCKER_INDEX} lacks a file name"))?));
        let target = self.links.get(&path).unwrap_or(&path);
        self.files.get(target).with_context(|| format!("{path:?} is missing"))
    }

    fn layer_type(&self, layer: &Blob) -> Result<String> {
        let mut start = Vec::new();
        self.staging.open(layer)?.take(ZSTD_MAGIC.len() as u64).read_to_end(&mut start)?;
        let compression = if start.starts_with(&GZIP_MAGIC) {
            "+gzip"
        } else if start.starts_with(&ZSTD_MAGIC) {
            "+zstd"
        } else {
            ""
        };
        Ok(format!("{OCI_LAYER}{compression}"))
    }
}

/// Gives an image the names under which the kubelet can look for it. `listed_digest` can be that of an index.
fn with_name(mut image: Image, name: &ImageName, listed_digest: Option<&str>) -> Image {
    let digests = [image.digest.as_str()].into_iter().chain(listed_digest);
    let mut references: BTreeSet<String> = digests.map(|digest| name.with_digest(digest)).collect();
    if name.tagged() != Some(name.reference()) {
        references.insert(name.reference());
    }
    image.references = references;
    image.name = name.listed();
    image
}

/// Lists an image once for each tag. Its names by digest join the first, and need an item only if it has no tag.
fn merge_names(images: Vec<Image>) -> Vec<Image> {
    let (untagged, tagged): (Vec<_>, Vec<_>) = images.into_iter().partition(|image| image.name.contains('@'));
    let mut merged: Vec<Image> = Vec::new();
    for image in tagged {
        // If an archive has a tag twice, the later image wins, as in containerd.
        merged.retain(|earlier| earlier.name != image.name);
        merged.push(image);
    }
    for image in untagged {
        match merged.iter_mut().find(|other| other.digest == image.digest) {
            Some(other) => other.references.extend(image.references),
            None => merged.push(image),
        }
    }
    merged
}

fn recorded_names(image: &Value) -> Vec<&str> {
    if let Some(Value::Array(tags)) = image.get("RepoTags") {
        return tags.iter().filter_map(Value::as_str).collect();
    }
    let annotation = |key: &str| image.get("annotations")?[key].as_str();
    annotation(CONTAINERD_NAME).or(annotation(OCI_NAME).filter(|name| name.contains([':', '/']))).into_iter().collect()
}

/// Resolves `.` and `..` in a path of an archive. The result is only a key, and never names a file of this machine.
fn clean(path: &Path) -> PathBuf {
    let mut cleaned = PathBuf::new();
    for part in path {
        if part == ".." {
            cleaned.pop();
        } else if part != "." {
            cleaned.push(part);
        }
    }
    cleaned
}
