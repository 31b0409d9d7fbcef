//! Reproducible tar archives and their checksums.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::run::{output, run};

/// The modification time of all entries, 2000-01-01. tar warns about 0 when it extracts.
const MODIFIED: &str = "@946684800";
/// The `tar` of macOS lacks the options that make an archive reproducible.
const GNU_TAR: &str = if cfg!(target_os = "macos") { "gtar" } else { "tar" };
const SHA256SUM: &[&str] = if cfg!(target_os = "macos") { &["shasum", "--algorithm", "256"] } else { &["sha256sum"] };

/// Returns a GNU tar command for files in `dir`. Its output depends only on their names, contents and execute bits.
///
/// Symbolic links are followed, so that callers can stage large files without copying them.
pub(super) fn tar(dir: &Path, archive: &Path) -> Command {
    let mut command = Command::new(GNU_TAR);
    command.env_remove("TAR_OPTIONS").arg("--force-local").arg("--file").arg(archive).arg("--directory").arg(dir);
    command.args(["--format=gnu", "--sort=name", "--mtime", MODIFIED, "--dereference", "--hard-dereference"]);
    command.args(["--numeric-owner", "--owner=0", "--group=0", "--mode=u=rwX,go=rX,a-s"]);
    command
}

/// Writes the directory `name` in `dir` to a gzip-compressed archive.
pub(super) fn compress(dir: &Path, name: &str, archive: &Path) -> Result<()> {
    if let Some(parent) = archive.parent() {
        fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))?;
    }
    run(tar(dir, archive).args(["--create", "--use-compress-program=gzip --no-name", name]))
}

/// Returns the SHA-256 digest of a file in hexadecimal.
pub(crate) fn sha256(file: &Path) -> Result<String> {
    let input = fs::File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let line = output(Command::new(SHA256SUM[0]).args(&SHA256SUM[1..]).stdin(input))?;
    Ok(line.split_whitespace().next().context("sha256sum printed nothing")?.to_owned())
}

/// Makes `source` appear at the relative `path` under `dir`.
pub(super) fn stage(dir: &Path, path: &Path, source: &Path) -> Result<()> {
    let source = source.canonicalize().with_context(|| format!("cannot read {}", source.display()))?;
    let link = dir.join(path);
    fs::create_dir_all(link.parent().unwrap_or(dir))?;
    std::os::unix::fs::symlink(source, &link).with_context(|| format!("cannot add {}", path.display()))
}
