//! Finds the variant of an archive's image that runs on this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// An index can refer to another index.
const MAX_DEPTH: usize = 4;

/// The small JSON files of an archive, by path.
#[derive(Default)]
pub(super) struct Documents(pub(super) BTreeMap<PathBuf, Value>);

/// Returns the host's architecture as images name it.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

impl Documents {
    /// Returns the descriptor of the manifest for this machine, or else the platforms that the archive has.
    ///
    /// `docker save` can list platforms that it does not include. containerd reports any other missing file.
    pub(super) fn select<'a>(&'a self, descriptor: &'a Value) -> Result<&'a Value, Vec<String>> {
        self.select_at(descriptor, 0)
    }

    /// Fails with the platform in an image's configuration, unless that is this machine's.
    pub(super) fn check(config: Option<&Value>) -> Result<(), Vec<String>> {
        let field = |name: &str| config?[name].as_str();
        match field("os").zip(field("architecture")) {
            Some((os, other)) if (os, other) != ("linux", architecture()) => Err(vec![format!("{os}/{other}")]),
            _ => Ok(()),
        }
    }

    fn select_at<'a>(&'a self, descriptor: &'a Value, depth: usize) -> Result<&'a Value, Vec<String>> {
        let Some(document) = self.blob(descriptor) else { return Ok(descriptor) };
        let Some(variants) = document["manifests"].as_array().filter(|_| depth < MAX_DEPTH) else {
            return Documents::check(self.blob(&document["config"])).map(|()| descriptor);
        };
        let mut others = Vec::new();
        // An attestation has the platform `unknown`.
        for variant in variants.iter().filter(|it| self.blob(it).is_some() && it["platform"]["os"] != "unknown") {
            match self.select_at(variant, depth + 1) {
                Ok(selected) => return Ok(selected),
                Err(platforms) => others.extend(platforms),
            }
        }
        Err(others)
    }

    /// Returns the document that a descriptor names.
    pub(super) fn blob(&self, descriptor: &Value) -> Option<&Value> {
        let (algorithm, hash) = descriptor["digest"].as_str()?.split_once(':')?;
        self.0.get(&Path::new("blobs").join(algorithm).join(hash))
    }
}
