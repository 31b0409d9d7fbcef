//! Downloads the projects' release files and verifies them against the published SHA-256 checksums.

use std::env::consts::{ARCH, OS};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use allotment_http::{BlockingClient, Client, Reader};
use allotment_machinery::version::Version;
use allotment_system::terminal;
use anyhow::{Context as _, Result, bail, ensure};
use aws_lc_rs::digest;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Response};
use indicatif::{ProgressBar, ProgressStyle};

use super::Package;

const KUBERNETES_SERVER: &str = "https://dl.k8s.io";
const GITHUB: &str = "https://github.com";
const MAX_CHECKSUMS_BYTES: usize = 10 << 20;
/// Size limit for a download or an unpacked program. The largest has about 100 MB.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// A release that cannot be fetched. Another source may still have it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unavailable(String);

/// A download that differs from its published checksum.
#[derive(Debug, thiserror::Error)]
#[error("checksum mismatch: {0}; retry, or use another source")]
pub(super) struct ChecksumMismatch(String);

/// Downloads a package's programs into `staging`.
pub(super) fn fetch(package: Package, version: &Version, mirror: Option<&str>, staging: &Path) -> Result<()> {
    let (release, files) = locate(package, version, mirror)?;
    for (file, checksums) in files {
        release.download(&file, &checksums, staging)?;
        if package == Package::Runc {
            std::fs::rename(staging.join(file), staging.join("runc"))?;
        } else if !package.programs().contains(&file.as_str()) {
            unpack(&staging.join(&file), package.programs(), staging)
                .with_context(|| format!("cannot unpack {file}"))?;
        }
    }
    Ok(())
}

/// Returns the number of bytes that [`fetch`] would download, if the server tells it.
pub(super) fn size(package: Package, version: &Version, mirror: Option<&str>) -> Result<Option<u64>> {
    let (release, files) = locate(package, version, mirror)?;
    let sizes = files.iter().map(|(file, _)| Ok(content_length(&release.get(file)?)));
    sizes.collect::<Result<Vec<_>>>().map(|sizes| sizes.into_iter().sum())
}

fn content_length<T>(response: &Response<T>) -> Option<u64> {
    response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Returns a package's files, each with the file that has its checksum.
fn locate(package: Package, version: &Version, mirror: Option<&str>) -> Result<(Release, Vec<(String, String)>)> {
    let arch = release_arch()?;
    // In the name of a checksum file, `*` stands for the name of the download.
    let (repository, file, checksums) = match package {
        Package::Kubernetes | Package::Scheduler | Package::Kubelet => {
            let server = mirror.unwrap_or(KUBERNETES_SERVER);
            let release = Release::new(format!("{server}/release/v{version}/bin/linux/{arch}"))?;
            return Ok((
                release,
                package.programs().iter().map(|name| ((*name).to_owned(), format!("{name}.sha256"))).collect(),
            ));
        }
        Package::Etcd => ("etcd-io/etcd", format!("etcd-v{version}-linux-{arch}.tar.gz"), "SHA256SUMS"),
        Package::Containerd => {
            ("containerd/containerd", format!("containerd-static-{version}-linux-{arch}.tar.gz"), "*.sha256sum")
        }
        Package::Runc => ("opencontainers/runc", format!("runc.{arch}"), "runc.sha256sum"),
        Package::CniPlugins => {
            ("containernetworking/plugins", format!("cni-plugins-linux-{arch}-v{version}.tgz"), "*.sha256")
        }
        Package::CoreDns => ("coredns/coredns", format!("coredns_{version}_linux_{arch}.tgz"), "*.sha256"),
        Package::Konnectivity => bail!(Unavailable("konnectivity publishes only images".to_owned())),
    };
    let release = Release::new(format!("{}/{repository}/releases/download/v{version}", mirror.unwrap_or(GITHUB)))?;
    let checksums = checksums.replace('*', &file);
    Ok((release, vec![(file, checksums)]))
}

/// Returns this machine's architecture as release files name it.
pub(super) fn release_arch() -> Result<&'static str, Unavailable> {
    match (OS, ARCH) {
        ("linux", "x86_64") => Ok("amd64"),
        ("linux", "aarch64") => Ok("arm64"),
        ("linux", "powerpc64") => Ok("ppc64le"),
        ("linux", "s390x") => Ok("s390x"),
        _ => Err(Unavailable(format!("there are no control plane releases for {OS} on {ARCH}"))),
    }
}

/// The directory of one release on a server.
struct Release {
    client: BlockingClient,
    url: String,
}

impl Release {
    fn new(url: String) -> io::Result<Release> {
        Ok(Release { client: BlockingClient::new(Client::from_environment(), None)?, url })
    }

    fn download(&self, name: &str, checksums: &str, staging: &Path) -> Result<()> {
        let list = self.get(checksums)?.into_body().into_bytes(MAX_CHECKSUMS_BYTES);
        let list = list.map_err(|error| self.unavailable(checksums, &error))?;
        let list = String::from_utf8_lossy(&list);
        let expected = checksum_of(name, &list);
        let expected = expected.with_context(|| format!("{}/{checksums} has no checksum for {name}", self.url))?;

        terminal::note(&format!("downloading {}/{name}", self.url));
        let response = self.get(name)?;
        let size = content_length(&response);
        // The bar hides itself without a terminal, and is cleared when it is dropped.
        let style = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}")?;
        let bar = size.map_or_else(ProgressBar::no_length, ProgressBar::new).with_style(style);
        let mut reader = bar.wrap_read(response.into_body()).take(MAX_FILE_BYTES + 1);
        let mut file = File::create(staging.join(name))?;
        let mut hash = digest::Context::new(&digest::SHA256);
        let mut buffer = vec![0; 64 * 1024];
        while let length @ 1.. = reader.read(&mut buffer).map_err(|error| self.unavailable(name, &error))? {
            hash.update(&buffer[..length]);
            file.write_all(&buffer[..length]).with_context(|| format!("cannot write to {}", staging.display()))?;
        }
        if reader.limit() == 0 {
            bail!(self.unavailable(name, &format!("it is larger than {MAX_FILE_BYTES} bytes")));
        }

        let actual = allotment_pki::hex(hash.finish().as_ref());
        ensure!(
            actual.eq_ignore_ascii_case(expected),
            ChecksumMismatch(format!("{}/{name} has SHA-256 {actual}, but {checksums} lists {expected}", self.url))
        );
        Ok(())
    }

    fn get(&self, name: &str) -> Result<Response<Reader<'_>>, Unavailable> {
        match self.client.get(&format!("{}/{name}", self.url), HeaderMap::new()) {
            Ok(response) if response.status().is_success() => Ok(response),
            Ok(response) => Err(self.unavailable(name, &format!("http status: {}", response.status().as_u16()))),
            Err(error) => Err(self.unavailable(name, &error)),
        }
    }

    fn unavailable(&self, name: &str, cause: &dyn std::fmt::Display) -> Unavailable {
        Unavailable(format!("cannot download {}/{name}: {cause}", self.url))
    }
}

/// Finds a file's checksum in the output of `sha256sum`, or in a file that holds only the checksum.
fn checksum_of<'a>(name: &str, list: &'a str) -> Option<&'a str> {
    list.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let checksum = words.next().filter(|word| word.len() == 2 * digest::SHA256_OUTPUT_LEN)?;
        words.next().is_none_or(|file| file.rsplit(['*', '/']).next() == Some(name)).then_some(checksum)
    })
}

/// Extracts `programs`. The archive's own paths never determine where a file is written.
fn unpack(archive: &Path, programs: &[&str], staging: &Path) -> Result<()> {
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(File::open(archive)?));
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        if let Some(program) = programs.iter().find(|program| path.ends_with(program))
            && entry.header().entry_type().is_file()
        {
            ensure!(entry.size() <= MAX_FILE_BYTES, "{program} is larger than {MAX_FILE_BYTES} bytes");
            io::copy(&mut entry, &mut File::create(staging.join(program))?)?;
        }
    }
    match programs.iter().find(|program| !staging.join(program).exists()) {
        Some(missing) => bail!("the archive does not contain {missing}"),
        None => Ok(()),
    }
}
