//! Gives a loaded image an ID of its own on the nodes (docs/adr/nodes.md#loaded-images).
//!
//! The kubelet records each pull by the image's ID, which is the digest of its configuration. From Kubernetes 1.35, it
//! pulls such an image again for any other name, to check the Pod's credentials. No registry has a loaded name.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use allotment_core::loaded_images::hash_of;
use allotment_core::nodes::image_catalog::Entry;
use allotment_pki::sha256;
use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use super::layout::BLOBS;

/// The field that the configuration gains. The OCI image specification requires a runtime to ignore it.
const LOADED_FIELD: &str = "dev.allotment.loaded";

/// A loaded image as containerd gets it. It has the stored layers, but another configuration and manifest.
#[derive(Clone)]
pub(super) struct NodeImage {
    pub(super) media_type: String,
    pub(super) manifest: Document,
    pub(super) config: Document,
    /// The digests of the layers.
    pub(super) layers: BTreeSet<String>,
}

/// A blob that exists only in memory.
#[derive(Clone)]
pub(super) struct Document {
    pub(super) digest: String,
    pub(super) text: String,
}

impl NodeImage {
    /// Derives the image from the blobs below `images`. Each load of one build under one name has the same result.
    pub(super) fn new(images: &Path, entry: &Entry) -> Result<Self> {
        let mut manifest = read_object(images, &entry.image.digest).context("its manifest is invalid")?;
        let descriptor = manifest.get("config").context("its manifest has no configuration")?;
        let stored_config = descriptor["digest"].as_str().unwrap_or_default();
        let mut config = read_object(images, stored_config).context("its configuration is invalid")?;

        let mut layers: BTreeSet<String> = entry.image.blobs.keys().cloned().collect();
        layers.remove(&entry.image.digest);
        layers.remove(stored_config);

        // The time has nanoseconds, so a tenant cannot put an image with the same ID into a registry.
        config.insert(LOADED_FIELD.to_owned(), json!(entry.named_since));
        let config = Document::new(config);
        let descriptor =
            json!({"mediaType": descriptor["mediaType"], "digest": config.digest, "size": config.text.len()});
        manifest.insert("config".to_owned(), descriptor);
        Ok(NodeImage { media_type: entry.image.media_type.clone(), manifest: Document::new(manifest), config, layers })
    }
}

impl Document {
    fn new(object: Map<String, Value>) -> Self {
        let text = Value::Object(object).to_string();
        Document { digest: format!("sha256:{}", allotment_pki::hex(&sha256(text.as_bytes()))), text }
    }
}

fn read_object(images: &Path, digest: &str) -> Result<Map<String, Value>> {
    let path = images.join(BLOBS).join(hash_of(digest).context("the digest is invalid")?);
    let bytes = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(serde_json::from_slice(&bytes)?)
}
