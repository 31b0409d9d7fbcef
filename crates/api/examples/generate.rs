//! Generates the CRD manifests in `deploy/crds` and the API, reason and trait pages in `docs/reference`.

use std::path::Path;

fn main() -> std::io::Result<()> {
    write_files("deploy/crds", allotment_api::crds_yaml())?;
    write_files("docs/reference", allotment_api::reference_pages())
}

/// Writes `files` to a directory relative to the repository root.
fn write_files(dir: &str, files: Vec<(String, String)>) -> std::io::Result<()> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(dir);
    std::fs::create_dir_all(&dir)?;
    files.into_iter().try_for_each(|(name, text)| std::fs::write(dir.join(name), text))
}
