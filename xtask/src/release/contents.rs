//! Checks the files in each published package, without compiling it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::package::{self, Member};
use crate::run::{all, info, output};

/// Twice the size of the largest package. It catches test data that is packaged by mistake.
const MAX_PACKAGE_BYTES: u64 = 3 << 19;

/// Fails if a package is too large, or lacks a source file or a file that its sources include.
pub(crate) fn check() -> Result<()> {
    let (members, dir) = (package::members()?, tempfile::tempdir()?);
    package::package(&members, dir.path(), false)?;
    all(members.iter().filter(|member| member.is_published()).map(|member| check_package(member, dir.path())))
}

fn check_package(member: &Member, dir: &Path) -> Result<()> {
    let (stem, archive) = (member.stem(), member.archive(dir));
    let bytes = fs::metadata(&archive).with_context(|| format!("cannot read {}", archive.display()))?.len();
    info(&format!("{stem}.crate has {} KiB", bytes >> 10));
    ensure!(bytes <= MAX_PACKAGE_BYTES, "{stem}.crate exceeds {MAX_PACKAGE_BYTES} bytes; check its `include` list");

    let list = output(Command::new("tar").args(["--list", "--file"]).arg(&archive))?;
    let packaged: Vec<&Path> = list.lines().filter_map(|file| Path::new(file).strip_prefix(&stem).ok()).collect();
    let crate_dir = member.manifest_path.with_file_name("");
    let sources = output(Command::new("git").current_dir(&crate_dir).args(["ls-files", "src/*.rs", "build.rs"]))?;
    let mut needed = BTreeSet::new();
    for source in sources.lines().map(Path::new).filter(|source| crate_dir.join(source).exists()) {
        needed.extend(included_paths(source, &fs::read_to_string(crate_dir.join(source))?));
        needed.insert(source.to_owned());
    }
    needed.retain(|path| !packaged.iter().any(|file| file.starts_with(path)));
    ensure!(needed.is_empty(), "{stem}.crate lacks {needed:?}; check its `include` list");
    Ok(())
}

/// Returns the files that `source` includes. For a path that `concat!` builds, it returns the leading directory.
fn included_paths(source: &Path, text: &str) -> Vec<PathBuf> {
    let calls = ["include_str!(", "include_bytes!("].into_iter().flat_map(|name| text.split(name).skip(1));
    let paths = calls.filter_map(|arguments| {
        let literal = arguments.split('"').nth(1)?;
        let is_complete = arguments.trim_start().starts_with('"');
        let relative = if is_complete { literal } else { literal.rsplit_once('/')?.0 };
        let mut path = source.parent()?.to_owned();
        for component in Path::new(relative).components().filter(|component| *component != Component::CurDir) {
            if component != Component::ParentDir || !path.pop() {
                path.push(component);
            }
        }
        Some(path)
    });
    paths.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_included_paths() {
        let text =
            r#"include_str!("./a.txt"); include_str!(concat!("../../embedded/b/x-", $name)); include_bytes!("../c")"#;
        let expected = ["src/m/a.txt", "embedded/b", "src/c"].map(PathBuf::from);
        assert_eq!(included_paths(Path::new("src/m/n.rs"), text), expected);
    }
}
