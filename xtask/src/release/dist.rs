//! `cargo xtask dist`: an archive with the stripped binary, its shell completions and its license notices.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::archive::{compress, stage};
use super::{checksums, licenses, pgo};
use crate::run::{cargo, info, output, root, run, target_dir};

const DOCUMENTS: [&str; 2] = ["CHANGELOG.md", "README.md"];
/// Shells, and the file names under which they look for completions.
const COMPLETIONS: [(&str, &str); 3] = [("bash", "allot.bash"), ("fish", "allot.fish"), ("zsh", "_allot")];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Use this `allot` instead of making a profile-guided build
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Make an ordinary release build, which needs no llvm-profdata and compiles only once
    #[arg(long, conflicts_with = "binary")]
    no_pgo: bool,
    /// Directory for the archive and SHA256SUMS [default: target/dist]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
}

/// Writes the archive and `SHA256SUMS`. The same binary always gives the same archive.
pub(crate) fn build(options: Options) -> Result<()> {
    let binary = match options.binary {
        Some(binary) => binary,
        None if options.no_pgo => release_binary()?,
        None => pgo::optimized_binary()?,
    };
    let staging = tempfile::tempdir()?;
    let contents = staging.path().join("contents");
    let allot = strip(&binary, &contents)?;
    fs::create_dir(contents.join("completions"))?;
    for (shell, file) in COMPLETIONS {
        fs::write(contents.join("completions").join(file), output(Command::new(&allot).args(["completion", shell]))?)?;
    }
    for document in DOCUMENTS {
        stage(&contents, document.as_ref(), &root().join(document))?;
    }
    licenses::stage_for_binary(&contents)?;
    let name = archive_name(&allot)?;
    fs::rename(&contents, staging.path().join(&name))?;

    let dir = options.output.unwrap_or_else(default_dir);
    let archive = dir.join(format!("{name}.tar.gz"));
    compress(staging.path(), &name, &archive)?;
    info(&format!("wrote {}", archive.display()));
    checksums::write(&dir)
}

pub(super) fn default_dir() -> PathBuf {
    target_dir().join("dist")
}

/// Makes a release build and returns its path.
pub(super) fn release_binary() -> Result<PathBuf> {
    run(cargo().args(["build", "--release", "--locked", "--package", "allot"]))?;
    Ok(target_dir().join("release/allot"))
}

/// Writes `binary` without its symbols and debug information to `dir/allot`, and returns that path.
pub(super) fn strip(binary: &Path, dir: &Path) -> Result<PathBuf> {
    fs::create_dir_all(dir)?;
    let stripped = dir.join("allot");
    output(Command::new("strip").arg("-o").arg(&stripped).arg(binary))?;
    Ok(stripped)
}

/// Returns a name such as `allot-0.6.0-linux-x86_64`, from what the binary reports.
fn archive_name(allot: &Path) -> Result<String> {
    let version: serde_json::Value =
        serde_json::from_str(&output(Command::new(allot).args(["version", "-o", "json"]))?)?;
    let field = |name: &str| version[name].as_str().with_context(|| format!("`allot version` reports no {name}"));
    Ok(format!("allot-{}-{}-{}", field("version")?, field("os")?, field("arch")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stand-in for `allot`. The real debug binary takes too long to compress.
    const PROGRAM: &str = r#"
        #include <stdio.h>
        int main(int count, char **words) {
            return puts(words[1][0] == 'c' ? words[2] : "{\"version\": \"1.2.3\", \"os\": \"linux\", \"arch\": \"any\"}") < 0;
        }"#;

    #[test]
    fn archive_is_stripped_reproducible_and_matches_its_checksum() {
        let dir = tempfile::tempdir().unwrap();
        let in_dir = |program: &str, arguments: &str| {
            output(Command::new(program).args(arguments.split(' ')).current_dir(&dir)).unwrap()
        };
        let path = |name: &str| dir.path().join(name);
        fs::write(path("main.c"), PROGRAM).unwrap();
        in_dir("cc", "-g -o program main.c");
        for output in [dir.path().to_owned(), path("again")] {
            build(Options { binary: Some(path("program")), no_pgo: false, output: Some(output) }).unwrap();
        }
        assert_eq!(fs::read(path("SHA256SUMS")).unwrap(), fs::read(path("again/SHA256SUMS")).unwrap());
        in_dir("sha256sum", "--check SHA256SUMS");

        let listing = in_dir("tar", "--extract --verbose --verbose --utc --file allot-1.2.3-linux-any.tar.gz");
        assert!(listing.lines().all(|line| line.contains(" 0/0 ") && line.contains(" 2000-01-01 ")), "{listing}");
        assert_eq!(fs::read_to_string(path("allot-1.2.3-linux-any/completions/_allot")).unwrap(), "zsh\n");
        assert_eq!(fs::read(path("allot-1.2.3-linux-any/LICENSE")).unwrap(), fs::read(root().join("LICENSE")).unwrap());
        assert!(path("allot-1.2.3-linux-any/THIRD-PARTY-LICENSES").is_file());
        assert!(in_dir("nm", "program").contains("main"));
        assert_eq!(in_dir("nm", "allot-1.2.3-linux-any/allot"), "");
    }
}
