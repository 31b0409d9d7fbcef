//! `cargo xtask chart`: a reproducible package of the Helm chart, built without Helm.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use super::archive::{compress, stage};
use super::{VERSION, read};
use crate::run::{info, root};

const NAME: &str = "allotment";
const DEFAULT_REPOSITORY: &str = "\n  repository: allot\n";

/// Writes the package to `dir`, with `repository` as the default of `image.repository`.
pub(super) fn build(dir: &Path, repository: &str) -> Result<()> {
    let values = set_repository(&read("deploy/chart/values.yaml")?, repository)?;
    let staging = tempfile::tempdir()?;
    let chart = staging.path().join(NAME);
    stage(&chart, "LICENSE".as_ref(), &root().join("LICENSE"))?;
    fs::write(chart.join("values.yaml"), values)?;
    for entry in fs::read_dir(root().join("deploy/chart"))? {
        let entry = entry?;
        if entry.file_name() != "values.yaml" {
            stage(&chart, entry.file_name().as_ref(), &entry.path())?;
        }
    }
    let package = dir.join(format!("{NAME}-{VERSION}.tgz"));
    compress(staging.path(), NAME, &package)?;
    info(&format!("wrote {}", package.display()));
    Ok(())
}

fn set_repository(values: &str, repository: &str) -> Result<String> {
    let is_valid = repository.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '.' | '_' | '-' | ':' | '/'))
        && !repository.split('/').any(str::is_empty)
        && repository.rfind(':') <= repository.find('/');
    ensure!(is_valid, "--image-repository {repository}: expected a lowercase image name without a tag");
    ensure!(values.matches(DEFAULT_REPOSITORY).count() == 1, "values.yaml must have one line `repository: allot`");
    Ok(values.replace(DEFAULT_REPOSITORY, &format!("\n  repository: \"{repository}\"\n")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::release::archive::tar;
    use crate::run::run;

    #[test]
    fn package_has_the_templates_and_names_the_image() {
        let dir = tempfile::tempdir().unwrap();
        build(dir.path(), "registry.example:5000/team/allot").unwrap();
        run(tar(dir.path(), &dir.path().join(format!("allotment-{VERSION}.tgz"))).arg("--extract")).unwrap();
        let packaged = |file: &str| fs::read_to_string(dir.path().join(NAME).join(file)).unwrap();
        assert!(packaged("values.yaml").contains("repository: \"registry.example:5000/team/allot\"\n"));
        assert_eq!(packaged("templates/rbac.yaml"), read("deploy/chart/templates/rbac.yaml").unwrap());
    }

    #[test]
    fn rejects_invalid_repositories() {
        for name in ["", "allot:1", "registry.example/allot:1", "registry.example//allot", "Team/allot", "a\"b"] {
            assert!(set_repository(DEFAULT_REPOSITORY, name).is_err(), "{name}");
        }
    }
}
