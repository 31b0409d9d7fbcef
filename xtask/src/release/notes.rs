//! `cargo xtask release-notes`: the first section of the changelog, for a page outside the repository.

use std::io::Write as _;

use anyhow::{Context as _, Result};

/// Prints the notes. Relative links get `base_url` as their prefix.
pub(super) fn print(base_url: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{}", render(&super::read("CHANGELOG.md")?, base_url.trim_end_matches('/'))?)?)
}

fn render(changelog: &str, base_url: &str) -> Result<String> {
    let section = changelog.split("\n## ").nth(1).and_then(|section| section.split_once('\n'));
    let body = section.map(|(_, body)| body.trim()).filter(|body| !body.is_empty());
    let mut parts = body.context("the first section of CHANGELOG.md is empty")?.split("](");
    let start = parts.next().unwrap_or_default().to_owned();
    Ok(parts.fold(start, |notes, link| {
        if link.starts_with("https://") || link.starts_with("http://") {
            return format!("{notes}]({link}");
        }
        let page = if link.starts_with('#') { "CHANGELOG.md" } else { "" };
        format!("{notes}]({base_url}/{page}{link}")
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_the_first_section_and_makes_its_links_absolute() {
        let changelog = "# Log\n\n## 2\n\n### New\n[a](a.md) [b](https://b.example) [c](#c)\n\n## 1\nOld\n";
        let expected = "### New\n[a](URL/a.md) [b](https://b.example) [c](URL/CHANGELOG.md#c)";
        assert_eq!(render(changelog, "URL").unwrap(), expected);
    }

    #[test]
    fn rejects_an_empty_section() {
        assert!(render("# Log\n\n## 2\n\n## 1\nOld\n", "URL").is_err());
    }
}
