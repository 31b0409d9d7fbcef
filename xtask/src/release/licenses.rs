//! Collects the license notices that must accompany the `allot` binary and the image.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use serde::Deserialize;

use super::archive::stage;
use crate::run::{cargo, info, output, root};

const FILE_PREFIXES: [&str; 5] = ["COPYING", "COPYRIGHT", "LICENCE", "LICENSE", "NOTICE"];
/// The Debian packages from which the image copies files.
const SYSTEM_PACKAGES: [&str; 3] = ["ca-certificates", "libc6", "libgcc-s1"];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    /// `None` for a workspace member.
    source: Option<String>,
    license: Option<String>,
    authors: Vec<String>,
    manifest_path: PathBuf,
}

/// Adds the notices of Allotment and of its dependencies to `dir`.
pub(super) fn stage_for_binary(dir: &Path) -> Result<()> {
    for file in ["LICENSE", "NOTICE"] {
        stage(dir, file.as_ref(), &root().join(file))?;
    }
    Ok(fs::write(dir.join("THIRD-PARTY-LICENSES"), render(&linked_packages()?)?)?)
}

/// Adds the notices of the binary and of the [`SYSTEM_PACKAGES`] to the root directory of an image.
pub(super) fn stage_for_image(files: &Path) -> Result<()> {
    let dir = files.join("usr/share/doc/allot");
    stage_for_binary(&dir)?;
    let mut paths = Vec::from(SYSTEM_PACKAGES.map(|name| PathBuf::from(format!("/usr/share/doc/{name}/copyright"))));
    paths.push("/usr/share/common-licenses".into());
    if !paths.iter().all(|path| path.exists()) {
        info("warning: the image lacks the notices of its C libraries; to distribute it, build it on Debian or Ubuntu");
        return Ok(());
    }
    for path in &paths {
        stage(files, path.strip_prefix("/")?, path)?;
    }
    let query = ["--show", "--showformat=${source:Package}=${source:Version}\n"];
    let sources = output(Command::new("dpkg-query").args(query).args(SYSTEM_PACKAGES))?;
    Ok(fs::write(dir.join("SOURCE-PACKAGES"), sources)?)
}

/// Returns the third-party crates in a build of `allot` for this machine.
fn linked_packages() -> Result<Vec<Package>> {
    // `cargo metadata` also lists the crates that only tests and macros use.
    let tree = ["tree", "--locked", "--package=allot", "--edges=normal,no-proc-macro", "--prefix=none"];
    let tree = output(cargo().args(tree))?;
    let metadata = ["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"];
    let Metadata { mut packages } = serde_json::from_str(&output(cargo().args(metadata))?)?;
    packages.retain(|it| it.source.is_some() && tree.contains(&format!("\n{} v{}\n", it.name, it.version)));
    Ok(packages)
}

/// Lists the crates, and then each distinct license file with the crates that have it.
fn render(packages: &[Package]) -> Result<String> {
    let mut notices = "allot includes the Rust standard library (MIT OR Apache-2.0) and these crates.\n\n".to_owned();
    let mut texts = BTreeMap::<String, Vec<&str>>::new();
    for Package { name, version, license, authors, manifest_path, .. } in packages {
        notices += &format!("{name} {version}: {}\n", license.as_deref().unwrap_or("see below"));
        let found = license_texts(&manifest_path.with_file_name(""))?;
        if found.is_empty() {
            notices += &format!("    The crate has no license file. Its authors: {}\n", authors.join(", "));
        }
        found.into_iter().for_each(|text| texts.entry(text).or_default().push(name));
    }
    for (text, mut names) in texts {
        names.dedup();
        notices += &format!("\n======== {} ========\n\n{}\n", names.join(", "), text.trim_end());
    }
    Ok(notices)
}

/// Reads the license files at any depth, because some crates bundle C libraries.
fn license_texts(dir: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            texts.extend(license_texts(&entry.path())?);
        } else if FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            texts.push(String::from_utf8_lossy(&fs::read(entry.path())?).into_owned());
        }
    }
    Ok(texts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_has_the_notices_of_linked_crates_only() {
        let dir = tempfile::tempdir().unwrap();
        stage_for_image(dir.path()).unwrap();
        let notices = fs::read_to_string(dir.path().join("usr/share/doc/allot/THIRD-PARTY-LICENSES")).unwrap();
        for expected in ["\ntokio 1.", "Tokio Contributors", "the fiat-crypto authors"] {
            assert!(notices.contains(expected), "{expected}");
        }
        assert!(!notices.contains("proptest") && !notices.contains("allotment-"));
    }
}
