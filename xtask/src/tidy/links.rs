//! Finds references to files that do not exist.

use std::path::Path;

/// Recorded output of an earlier release, which refers to that release's documentation.
const RECORDED: &str = "crates/allot/tests/compat/v0.1/";

/// Returns one violation per broken relative Markdown link or documentation path in `text`, the content of `file`.
///
/// Anchors and URLs are not checked.
pub(super) fn check(root: &Path, file: &str, text: &str) -> Vec<String> {
    let mut violations = Vec::new();
    if file.starts_with(RECORDED) {
        return violations;
    }
    let path = root.join(file);
    let dir = path.parent().unwrap_or(root);
    let mut in_code_block = false;
    for (index, line) in text.lines().enumerate() {
        in_code_block ^= line.trim_start().starts_with("```");
        let mut missing: Vec<_> = doc_paths(line).filter(|target| !root.join(target).exists()).collect();
        if file.ends_with(".md") && !in_code_block {
            missing.extend(relative_links(line).filter(|target| !dir.join(target).exists()));
        }
        missing.sort_unstable();
        missing.dedup();
        violations.extend(missing.iter().map(|target| format!("{file}:{}: {target} does not exist", index + 1)));
    }
    violations
}

/// Returns the paths of Markdown files under `docs/` that `line` mentions, relative to the repository root.
fn doc_paths(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| !c.is_ascii_alphanumeric() && !"/._-".contains(c))
        .map(|word| word.trim_matches(['.', '/']))
        .filter(|word| word.starts_with("docs/") && word.ends_with(".md"))
}

/// Returns the file paths in inline links and link definitions, ignoring code spans.
fn relative_links(line: &str) -> impl Iterator<Item = &str> {
    let inline = line.split('`').step_by(2).flat_map(|prose| prose.split("](").skip(1));
    let definition = line
        .strip_prefix('[')
        .filter(|rest| !rest.starts_with('^'))
        .and_then(|rest| rest.split_once(']')?.1.strip_prefix(": "));
    inline
        .chain(definition)
        .filter_map(|rest| rest.split([')', '#', ' ']).next())
        .filter(|target| !target.is_empty() && !target.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    // Split, so that this file passes the check itself.
    const PAGE: &str = concat!("docs", "/page.md");
    const MISSING: &str = concat!("docs", "/missing.md");

    fn violations(file: &str, text: &str) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("docs")).unwrap();
        std::fs::write(root.path().join(PAGE), "").unwrap();
        check(root.path(), file, text)
    }

    #[test]
    fn resolves_links_relative_to_the_file() {
        for text in ["[a](page.md)", "[`a`](page.md#top)", "[a](page.md \"title\")", "[a]: page.md"] {
            assert!(violations(PAGE, text).is_empty(), "{text}");
            assert_eq!(violations("README.md", text), ["README.md:1: page.md does not exist"]);
        }
    }

    #[test]
    fn ignores_urls_anchors_footnotes_and_code() {
        let text = "[a](https://example.com/docs/a.md) [b](#top) `[c](d)`\n[^1]: note\n```\n[e](f)\n```\n[g](h)";
        assert_eq!(violations("README.md", text), ["README.md:6: h does not exist"]);
    }

    #[test]
    fn checks_doc_paths_except_in_recorded_data() {
        let text = format!("handlers[0](x); // See `{PAGE}` and ../{MISSING}.");
        assert_eq!(violations("src/a.rs", &text), [format!("src/a.rs:1: {MISSING} does not exist")]);
        assert!(violations(&format!("{RECORDED}help.txt"), &text).is_empty());
    }
}
