//! Writes archives in the OCI image layout, which containerd and Docker import.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::archive::{sha256, tar};
use crate::run::run;

const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

/// A directory with images, which can share layers.
pub(crate) struct Layout {
    dir: PathBuf,
    architecture: &'static str,
    manifests: Vec<Value>,
    /// The same images for Docker before version 25, which reads only `manifest.json`.
    docker: Vec<Value>,
}

impl Layout {
    pub(crate) fn new(dir: PathBuf, architecture: &'static str) -> Result<Self> {
        fs::create_dir_all(dir.join("blobs/sha256"))?;
        Ok(Layout { dir, architecture, manifests: Vec::new(), docker: Vec::new() })
    }

    /// Moves a tar archive to the blobs, and returns its descriptor.
    pub(crate) fn add_layer(&self, archive: &Path) -> Result<Value> {
        self.add_file(archive, "application/vnd.oci.image.layer.v1.tar")
    }

    /// Adds an image with the runtime settings in `config`, and returns its digest.
    pub(crate) fn add_image(&mut self, name: &str, config: &Value, layers: &[&Value]) -> Result<String> {
        let (qualified, tag) = qualify(name)?;
        let ids: Vec<&str> = layers.iter().map(|layer| digest(layer)).collect();
        let rootfs = json!({"type": "layers", "diff_ids": ids});
        let config = json!({"os": "linux", "architecture": self.architecture, "config": config, "rootfs": rootfs});
        let config = self.add_json(&config, "application/vnd.oci.image.config.v1+json")?;
        let paths: Vec<String> = layers.iter().map(|layer| blob_path(layer)).collect();
        self.docker.push(json!({"RepoTags": [name], "Config": blob_path(&config), "Layers": paths}));

        let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": layers});
        let mut manifest = self.add_json(&manifest, MANIFEST_TYPE)?;
        manifest["annotations"] =
            json!({"io.containerd.image.name": qualified, "org.opencontainers.image.ref.name": tag});
        let digest = digest(&manifest).to_owned();
        self.manifests.push(manifest);
        Ok(digest)
    }

    pub(crate) fn write_archive(self, archive: &Path) -> Result<()> {
        self.write("oci-layout", &json!({"imageLayoutVersion": "1.0.0"}))?;
        self.write("manifest.json", &json!(self.docker))?;
        self.write("index.json", &json!({"schemaVersion": 2, "manifests": self.manifests}))?;
        if let Some(dir) = archive.parent() {
            fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        }
        run(tar(&self.dir, archive).args(["--create", "oci-layout", "index.json", "manifest.json", "blobs"]))
    }

    fn write(&self, name: &str, document: &Value) -> Result<PathBuf> {
        let path = self.dir.join(name);
        fs::write(&path, document.to_string())?;
        Ok(path)
    }

    fn add_json(&self, document: &Value, media_type: &str) -> Result<Value> {
        self.add_file(&self.write("blob", document)?, media_type)
    }

    fn add_file(&self, file: &Path, media_type: &str) -> Result<Value> {
        let digest = format!("sha256:{}", sha256(file)?);
        let descriptor = json!({"mediaType": media_type, "digest": digest, "size": fs::metadata(file)?.len()});
        fs::rename(file, self.dir.join(blob_path(&descriptor)))?;
        Ok(descriptor)
    }
}

/// Returns an image's name with its registry, which is how the kubelet looks it up, and its tag.
pub(super) fn qualify(name: &str) -> Result<(String, &str)> {
    let tag = name.rsplit_once(':').map_or("", |(_, tag)| tag);
    ensure!(!tag.is_empty() && !tag.contains('/') && !name.contains('@'), "--tag {name}: expected NAME:TAG");
    let registry = match name.split_once('/') {
        Some((host, _)) if host.contains(['.', ':']) || host == "localhost" => "",
        Some(_) => "docker.io/",
        None => "docker.io/library/",
    };
    Ok((format!("{registry}{name}"), tag))
}

fn digest(descriptor: &Value) -> &str {
    descriptor["digest"].as_str().unwrap_or_default()
}

fn blob_path(descriptor: &Value) -> String {
    format!("blobs/{}", digest(descriptor).replace(':', "/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_get_the_default_registry() {
        for (name, expected) in [
            ("allot:1", Some("docker.io/library/allot:1")),
            ("team/allot:1", Some("docker.io/team/allot:1")),
            ("registry.example/allot:1", Some("registry.example/allot:1")),
            ("registry:5000/allot:1", Some("registry:5000/allot:1")),
            ("localhost/allot:1", Some("localhost/allot:1")),
            ("allot", None),
            ("registry:5000/allot", None),
            ("allot@sha256:00", None),
        ] {
            assert_eq!(qualify(name).ok(), expected.map(|name| (name.to_owned(), "1")), "{name}");
        }
    }
}
