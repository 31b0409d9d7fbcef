//! Builds tar layers and OCI images, including malformed ones.

use std::collections::BTreeMap;
use std::io::Write as _;

use flate2::write::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::json;
use tar::{EntryType, Header};

use super::config_map;

pub(super) const OCI_IMAGE_MEDIA_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
pub(super) const OCI_IMAGE_INDEX_MEDIA_TYPE: &str = "application/vnd.oci.image.index.v1+json";
const IMAGE_CONFIG_MEDIA_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const IMAGE_LAYER_GZIP_MEDIA_TYPE: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

const BLOCK_BYTES: usize = 512;

/// Returns a tar header. It does not validate the path, as `tar::Builder` would.
pub(super) fn header(path: &str, kind: EntryType, size: u64) -> Vec<u8> {
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
    if kind.is_symlink() || kind.is_hard_link() {
        header.set_link_name("../outside").expect("a short name");
    }
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_cksum();
    header.as_bytes().to_vec()
}

/// Returns a tar entry. Concatenated entries form an archive.
pub(super) fn file(path: &str, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut entry = header(path, EntryType::Regular, content.as_ref().len() as u64);
    entry.extend(content.as_ref());
    entry.resize(entry.len().next_multiple_of(BLOCK_BYTES), 0);
    entry
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("compressed bytes")
}

/// Compresses into several frames with skippable ones among them, as `zstd:chunked` does.
pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    let skippable = vec![0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 0xff];
    let frames = bytes.chunks(BLOCK_BYTES).map(|chunk| compress_to_vec(chunk, CompressionLevel::Fastest));
    frames.flat_map(|frame| [skippable.clone(), frame]).flatten().collect()
}

pub(super) fn sha256(bytes: &[u8]) -> String {
    allotment_pki::hex(&allotment_pki::sha256(bytes))
}

/// An image with the tag `v1`.
pub(super) struct Image {
    /// The config and the layers.
    pub(super) blobs: Vec<Vec<u8>>,
    pub(super) manifest: Vec<u8>,
    pub(super) index: Vec<u8>,
}

impl Image {
    pub(super) fn new(layers: &[Vec<u8>]) -> Self {
        Image::compressed(layers, gzip)
    }

    pub(super) fn compressed(layers: &[Vec<u8>], compress: fn(&[u8]) -> Vec<u8>) -> Self {
        let describe = |media_type: &str, bytes: &[u8]| json!({"mediaType": media_type, "digest": format!("sha256:{}", sha256(bytes)), "size": bytes.len()});
        let blobs: Vec<_> = [b"{}".to_vec()].into_iter().chain(layers.iter().map(|layer| compress(layer))).collect();
        let layers: Vec<_> = blobs[1..].iter().map(|layer| describe(IMAGE_LAYER_GZIP_MEDIA_TYPE, layer)).collect();
        let config = describe(IMAGE_CONFIG_MEDIA_TYPE, &blobs[0]);
        let manifest =
            json!({"schemaVersion": 2, "mediaType": OCI_IMAGE_MEDIA_TYPE, "config": config, "layers": layers});
        let manifest = manifest.to_string().into_bytes();
        let mut entry = describe(OCI_IMAGE_MEDIA_TYPE, &manifest);
        entry["annotations"] = json!({"org.opencontainers.image.ref.name": "v1"});
        let index = json!({"schemaVersion": 2, "mediaType": OCI_IMAGE_INDEX_MEDIA_TYPE, "manifests": [entry]});
        Image { blobs, manifest, index: index.to_string().into_bytes() }
    }

    /// Returns an image whose two layers leave the ConfigMaps `added`, `kept` and `replacement`.
    pub(super) fn layered() -> Self {
        let base = [
            header("usr/bin/sh", EntryType::Symlink, 0),
            file("usr/bin/tool", "binary"),
            file("bootstrap/a.yaml", config_map("in-removed-directory")),
            file("manifests/a.yaml", config_map("in-opaque-directory")),
            file("./release-manifests/release-metadata", r#"{"version": "1.0.0"}"#),
            file("release-manifests/a.yaml", config_map("kept")),
            file("release-manifests/b.yaml", config_map("replaced")),
            file("release-manifests/c.yaml", config_map("removed")),
        ];
        let top = [
            file(".wh.bootstrap", ""),
            file("manifests/b.yaml", config_map("added")),
            file("manifests/.wh..wh..opq", ""),
            header("release-manifests/", EntryType::Directory, 0),
            file("release-manifests/b.yaml", config_map("replacement")),
            file("release-manifests/.wh.c.yaml", ""),
        ];
        Image::new(&[base.concat(), top.concat()])
    }

    /// Returns the files of an OCI layout.
    pub(super) fn layout(&self) -> BTreeMap<String, Vec<u8>> {
        let blobs = self.blobs.iter().chain([&self.manifest]);
        let mut files: BTreeMap<_, _> =
            blobs.map(|blob| (format!("blobs/sha256/{}", sha256(blob)), blob.clone())).collect();
        files.insert("oci-layout".into(), br#"{"imageLayoutVersion": "1.0.0"}"#.into());
        files.insert("index.json".into(), self.index.clone());
        files
    }

    pub(super) fn archive(&self) -> Vec<u8> {
        self.layout().iter().flat_map(|(path, content)| file(path, content)).collect()
    }
}
