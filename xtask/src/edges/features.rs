//! Checks that `cargo test` can reuse the libraries that `cargo demo` has built. Cargo compiles a library and all its
//! dependents again if its features differ.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};

use crate::run::{cargo, output, root};

const CONFIG: &str = ".cargo/config.toml";
/// The demo builds this package without jemalloc. No library depends on it.
const EXEMPT: &str = "allot";

/// A package with its version, and whether it is for build scripts and macros. Cargo resolves those separately.
type Library<'a> = (&'a str, bool);

/// Returns one violation for each library whose features differ.
pub(super) fn check() -> Result<Vec<String>> {
    let config = std::fs::read_to_string(root().join(CONFIG)).with_context(|| format!("cannot read {CONFIG}"))?;
    let demo = demo_selection(&config).with_context(|| format!("{CONFIG} has no line `demo = \"run …\"`"))?;
    Ok(differences(&tree(&demo, "normal,build")?, &tree(&["--workspace"], "normal,build,dev")?))
}

/// Returns the arguments with which the alias `demo` selects its package and features.
fn demo_selection(config: &str) -> Option<Vec<&str>> {
    let alias = config.lines().find_map(|line| line.strip_prefix("demo = \"run ")?.strip_suffix('"'))?;
    Some(alias.split_whitespace().take_while(|word| *word != "--").collect())
}

fn tree(selection: &[&str], edges: &str) -> Result<String> {
    let format = ["--charset=ascii", "--color=never", "--format={p};{f};"];
    output(cargo().args(["tree", "--locked", "--edges", edges]).args(format).args(selection))
}

fn differences(demo: &str, test: &str) -> Vec<String> {
    let (demo, test) = (parse(demo), parse(test));
    let describe = |(library, features): (&Library<'_>, &BTreeSet<&str>)| {
        let different: Vec<&str> = features.symmetric_difference(test.get(library)?).copied().collect();
        let (package, role) = (library.0, if library.1 { " as a build dependency" } else { "" });
        (!different.is_empty() && package.split(' ').next() != Some(EXEMPT)).then(|| {
            format!(
                "{package}{role} has the features {different:?} in only one of `cargo demo` and `cargo test`, so it \
                 is compiled twice; enable them in the root Cargo.toml or in the alias in {CONFIG}"
            )
        })
    };
    demo.iter().filter_map(describe).collect()
}

/// Returns the features of each library in the output of [`tree`].
fn parse(tree: &str) -> BTreeMap<Library<'_>, BTreeSet<&str>> {
    let mut libraries = BTreeMap::<_, BTreeSet<_>>::new();
    // The indentation of the outermost macro or list of build dependencies that contains the line.
    let mut build_indent = None;
    for line in tree.lines() {
        let text = line.trim_start_matches([' ', '|', '`', '-']);
        let indent = line.len() - text.len();
        let starts_build = text == "[build-dependencies]" || text.contains("(proc-macro)");
        build_indent = build_indent.filter(|outer| indent > *outer).or(starts_build.then_some(indent));
        if let [package, features, _] = text.split(';').collect::<Vec<_>>()[..] {
            let package = package.split(" (").next().unwrap_or(package);
            libraries.entry((package, build_indent.is_some())).or_default().extend(features.split_terminator(','));
        }
    }
    libraries
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEMO: &str = "\
allot v1 (/allot);;
|-- derive v1 (proc-macro);;
|   `-- syn v2;full;
|-- sys v1;;
|   [build-dependencies]
|   `-- libc v1;std;
`-- libc v1;extra,std;
";

    #[test]
    fn reads_the_selection_from_the_alias() {
        let config = "[alias]\ndemo = \"run --package allot --features a/b -- demo\"\n";
        assert_eq!(demo_selection(config), Some(vec!["--package", "allot", "--features", "a/b"]));
        assert_eq!(demo_selection("[alias]\n"), None);
    }

    #[test]
    fn reports_each_shared_library_whose_features_differ() {
        for (from, to, expected) in [
            ("(/allot);;", "(/allot);jemalloc;", None),
            ("syn v2;full", "syn v1;visit", None),
            (";extra,std", ";std", Some(r#"libc v1 has the features ["extra"]"#)),
            (";std", ";extra,std", Some(r#"libc v1 as a build dependency has the features ["extra"]"#)),
            ("full", "full,visit", Some(r#"syn v2 as a build dependency has the features ["visit"]"#)),
        ] {
            let found = differences(DEMO, &DEMO.replace(from, to));
            let found: Vec<&str> = found.iter().filter_map(|line| line.split(" in only").next()).collect();
            assert_eq!(found, expected.as_slice(), "{to}");
        }
    }
}
