//! `cargo xtask check-tag`: compares a git tag with every file that states the version.

use anyhow::{Context as _, Result, ensure};

use super::read;
use crate::run::all;

/// Files, each with the start of the first line that states the version.
const VERSION_LINES: [(&str, &str); 5] = [
    ("Cargo.toml", "version = "),
    ("deploy/chart/Chart.yaml", "version: "),
    ("deploy/chart/Chart.yaml", "appVersion: "),
    ("deploy/controllers/deployment.yaml", "image: allot:"),
    ("deploy/updater/deployment.yaml", "image: allot:"),
];
/// Between releases, this heading does not match the version.
const CHANGELOG_HEADING: (&str, &str) = ("CHANGELOG.md", "## ");

/// Fails with one line for each version that differs from `tag`.
pub(super) fn check(tag: &str) -> Result<()> {
    let version = tag.strip_prefix('v').with_context(|| format!("the tag {tag} must start with v, as in v1.2.3"))?;
    all(VERSION_LINES.into_iter().chain([CHANGELOG_HEADING]).map(|line| check_line(line, version)))
}

fn check_line((file, prefix): (&str, &str), version: &str) -> Result<()> {
    let text = read(file)?;
    let found = text.lines().find_map(|line| line.trim().strip_prefix(prefix));
    let found = found.with_context(|| format!("{file} has no line that starts with `{prefix}`"))?;
    ensure!(found.trim_matches('"') == version, "{file} has `{prefix}{found}`, expected {version}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::release::VERSION;

    #[test]
    fn chart_and_manifests_have_the_workspace_version() {
        all(VERSION_LINES.map(|line| check_line(line, VERSION))).unwrap();
    }

    #[test]
    fn reports_every_difference() {
        let error = check(&format!("v{VERSION}0")).unwrap_err().to_string();
        assert_eq!(error.lines().count(), VERSION_LINES.len() + 1, "{error}");
        assert!(check(VERSION).unwrap_err().to_string().contains("must start with v"));
    }
}
