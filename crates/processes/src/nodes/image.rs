//! Builds an image archive from the host's programs and their shared libraries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use allotment_core::loaded_images::ImageName;
use anyhow::{Context as _, Result};
use aws_lc_rs::digest::{self, SHA256};
use serde_json::json;
use tar::EntryType;
use tempfile::NamedTempFile;

use super::archive::{DOCKER_INDEX, append_json, header};
use super::blobs::BUFFER_BYTES;
use super::host;
use super::platforms::architecture;

const BIN_DIR: &str = "usr/local/bin";
const SCRIPT_DIR: &str = "usr/local/sbin";
const LIB_DIR: &str = "usr/local/lib";
/// ldd omits the loader for some Go programs that need it.
const LOADERS: [&str; 2] = ["/lib64/ld-linux-x86-64.so.2", "/lib/ld-linux-aarch64.so.1"];

/// Without these names, nft lists numbers, and a restarted kube-proxy deletes the rules of all Services as unknown.
const PROTOCOLS: &[u8] = b"icmp 1 ICMP\ntcp 6 TCP\nudp 17 UDP\nsctp 132 SCTP\n";

/// An image without a base image.
#[derive(Clone, Debug, Default)]
pub struct ProgramImage {
    /// The name and tag.
    pub name: String,
    /// The programs, which keep their file names and are in the image's `PATH`.
    pub programs: Vec<PathBuf>,
    /// The names and texts of scripts that precede the programs in `PATH`.
    pub scripts: &'static [(&'static str, &'static str)],
    pub entry_point: Vec<String>,
    /// The user and group ID.
    pub user: u32,
}

impl ProgramImage {
    /// Writes the image atomically, in the format of `docker save`. This blocks the thread.
    ///
    /// # Errors
    /// Fails if a program or one of its libraries is missing.
    pub fn write(&self, archive: &Path) -> Result<()> {
        let dir = std::path::absolute(archive)?.with_file_name("");
        let mut layer = tempfile::tempfile_in(&dir).with_context(|| format!("cannot write to {}", dir.display()))?;
        write_layer(&layer, &self.files()?, self.scripts)?;
        let config = json!({
            "os": "linux",
            "architecture": architecture(),
            "rootfs": {"type": "layers", "diff_ids": [digest_of(&layer)?]},
            "config": {
                "Entrypoint": self.entry_point,
                "Env": [format!("PATH=/{SCRIPT_DIR}:/{BIN_DIR}"), format!("LD_LIBRARY_PATH=/{LIB_DIR}")],
                "User": format!("{0}:{0}", self.user),
            },
        });
        let name = ImageName::parse(&self.name)?.listed();
        let index = json!([{"RepoTags": [name], "Config": "config.json", "Layers": ["layer.tar"]}]);

        let output = NamedTempFile::new_in(dir)?;
        let mut tar = tar::Builder::new(BufWriter::with_capacity(BUFFER_BYTES, output.as_file()));
        append_json(&mut tar, DOCKER_INDEX, &index)?;
        append_json(&mut tar, "config.json", &config)?;
        layer.rewind()?;
        tar.append_data(&mut header(EntryType::Regular, 0o644, layer.metadata()?.len()), "layer.tar", layer)?;
        tar.into_inner()?.into_inner().map_err(io::Error::from)?.sync_data()?;
        output.persist(archive).map(drop).with_context(|| format!("cannot write {}", archive.display()))
    }

    /// Returns the host's files by their paths in the image.
    fn files(&self) -> Result<BTreeMap<PathBuf, PathBuf>> {
        let loaders = LOADERS.into_iter().filter(|loader| Path::new(loader).exists());
        let mut files: BTreeMap<_, _> = loaders.map(|loader| (library_path(loader), loader.into())).collect();
        for program in &self.programs {
            let source = program.canonicalize().with_context(|| format!("cannot read {}", program.display()))?;
            // ldd fails for a static program, and then lists nothing.
            let ldd =
                Command::new("ldd").envs(host::environment(&[])).arg(&source).output().context("cannot run ldd")?;
            files.extend(parse_ldd(&String::from_utf8_lossy(&ldd.stdout)).context(program.display().to_string())?);
            files.insert(Path::new(BIN_DIR).join(program.file_name().unwrap_or_default()), source);
        }
        Ok(files)
    }
}

/// Returns each library's path in the image and on the host.
fn parse_ldd(listing: &str) -> Result<Vec<(PathBuf, PathBuf)>> {
    let lines = listing.lines().map(str::trim).filter(|line| line.starts_with('/') || line.contains(" => "));
    lines
        .map(|line| {
            let (found, _) = line.rsplit_once(" (0x").with_context(|| format!("a library is missing: {line}"))?;
            let (name, path) = found.split_once(" => ").unwrap_or((found, found));
            Ok((library_path(name), path.into()))
        })
        .collect()
}

/// A program names its loader by an absolute path, and its other libraries by file name.
fn library_path(name: &str) -> PathBuf {
    name.strip_prefix('/').map_or_else(|| Path::new(LIB_DIR).join(name), PathBuf::from)
}

fn write_layer(output: &File, files: &BTreeMap<PathBuf, PathBuf>, scripts: &[(&str, &str)]) -> Result<()> {
    let mut tar = tar::Builder::new(BufWriter::with_capacity(BUFFER_BYTES, output));
    let dirs: BTreeSet<_> = files.keys().flat_map(|path| path.ancestors().skip(1)).collect();
    for dir in dirs.into_iter().filter(|dir| dir.file_name().is_some()) {
        tar.append_data(&mut header(EntryType::Directory, 0o755, 0), dir, io::empty())?;
    }
    tar.append_data(&mut header(EntryType::Directory, 0o1777, 0), "tmp", io::empty())?;
    tar.append_data(&mut header(EntryType::Directory, 0o755, 0), "etc", io::empty())?;
    tar.append_data(&mut header(EntryType::Regular, 0o644, PROTOCOLS.len() as u64), "etc/protocols", PROTOCOLS)?;
    tar.append_data(&mut header(EntryType::Directory, 0o755, 0), SCRIPT_DIR, io::empty())?;
    for (name, text) in scripts {
        let path = Path::new(SCRIPT_DIR).join(name);
        tar.append_data(&mut header(EntryType::Regular, 0o755, text.len() as u64), path, text.as_bytes())?;
    }
    for (path, source) in files {
        let file = File::open(source).with_context(|| format!("cannot read {}", source.display()))?;
        tar.append_data(&mut header(EntryType::Regular, 0o755, file.metadata()?.len()), path, file)?;
    }
    tar.into_inner()?.into_inner().map_err(io::Error::from)?;
    Ok(())
}

fn digest_of(mut file: &File) -> io::Result<String> {
    file.rewind()?;
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, file);
    let mut hash = digest::Context::new(&SHA256);
    while let count @ 1.. = reader.fill_buf()?.len() {
        hash.update(reader.buffer());
        reader.consume(count);
    }
    Ok(format!("sha256:{}", allotment_pki::hex(hash.finish().as_ref())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_loader_keeps_its_path() {
        let listing = "\tlinux-vdso.so.1 (0x7f)\n\tlibc.so.6 => /my lib/libc.so.6 (0x7f)\n\t/lib/ld.so (0x7f)\n";
        let expected = [("usr/local/lib/libc.so.6", "/my lib/libc.so.6"), ("lib/ld.so", "/lib/ld.so")];
        assert_eq!(parse_ldd(listing).unwrap(), expected.map(|(path, source)| (path.into(), source.into())));
        assert!(parse_ldd("\tlibz.so.1 => not found\n").unwrap_err().to_string().contains("libz.so.1"));
    }
}
