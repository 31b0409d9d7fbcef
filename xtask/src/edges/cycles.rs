//! Finds import cycles between the top-level modules of a crate.
//!
//! The check reads the source as text. It sees paths that start with `crate::`, or that leave a top-level module
//! through `super::`. It ignores comments and tests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;

/// The top-level modules that each top-level module imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Returns the top-level modules under the directory `source` that are part of a cycle.
///
/// The `groups` are top-level modules that only sort others by topic, so their children take their place.
pub(super) fn find(source: &Path, groups: &[&str]) -> Result<Vec<String>> {
    let mut imports = Imports::new();
    read_dir(source, &[], groups, &mut imports)?;
    Ok(in_cycles(&imports))
}

fn read_dir(dir: &Path, parents: &[String], groups: &[&str], imports: &mut Imports) -> Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let is_group = parents.is_empty() && groups.contains(&name.as_str());
        let mut module = parents.to_vec();
        if name != "mod" && !is_group {
            module.push(name);
        }

        let is_source = path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with("tests.rs");
        if path.is_dir() {
            read_dir(&path, &module, groups, imports)?;
        } else if is_source && !module.is_empty() {
            let text = without_groups(std::fs::read_to_string(&path)?, groups);
            let names = imported(&text, module.len());
            let others = names.into_iter().filter(|name| *name != module[0]);
            imports.entry(module[0].clone()).or_default().extend(others);
        }
    }
    Ok(())
}

fn without_groups(mut text: String, groups: &[&str]) -> String {
    for group in groups {
        text = text.replace(&format!("crate::{group}::"), "crate::");
    }
    text
}

/// Returns the names that a file takes from the crate's root, which is `depth` modules above it.
fn imported(text: &str, depth: usize) -> BTreeSet<String> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code: String = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
    let mut names = BTreeSet::new();
    for root in ["crate::".to_owned(), "super::".repeat(depth)] {
        code.split(&root).skip(1).for_each(|rest| names.extend(first_segments(rest)));
    }
    names
}

/// Returns the first segment of the path at the start of `text`, or of each path in a group such as `{a::b, c}`.
fn first_segments(text: &str) -> Vec<String> {
    let word = |text: &str| text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let (mut names, mut depth) = (vec![word(text)], 0);
    for (index, c) in text.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        match (depth, c) {
            (..=0, _) => break,
            (1, '{' | ',') => names.push(word(&text[index + 1..])),
            _ => {}
        }
    }
    names
}

fn in_cycles(imports: &Imports) -> Vec<String> {
    let reaches_itself = |start: &&String| {
        let (mut seen, mut pending) = (BTreeSet::new(), vec![*start]);
        while let Some(module) = pending.pop() {
            pending.extend(imports.get(module).into_iter().flatten().filter(|next| seen.insert(*next)));
        }
        seen.contains(start)
    };
    imports.keys().filter(reaches_itself).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_the_modules_in_a_cycle() {
        let files = [
            ("a", 1, "use crate::{b::{d, e}, f};"),
            ("b", 2, "use super::d;\nfn run() { super::super::c::run() }"),
            ("c", 1, "use super::a::A;"),
            ("d", 1, "use crate::a;"),
            ("f", 1, "// See crate::a.\nmod tests {\n    use crate::a;\n}"),
        ];
        let imports = files.map(|(name, depth, text)| (name.to_owned(), imported(text, depth)));
        assert_eq!(in_cycles(&imports.into()), ["a", "b", "c"]);
    }

    #[test]
    fn sees_the_modules_of_a_group() {
        let text = without_groups("use crate::teams::{blocks, members};".to_owned(), &["teams"]);
        assert_eq!(Vec::from_iter(imported(&text, 1)), ["", "blocks", "members"]);
    }
}
