//! Provides a container's Secret and emptyDir volumes as private directories.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use allotment_controllers::controlplanes::DesiredWorkload;
use allotment_core::controlplanes::joinable::tunnel;
use allotment_system::files::{create_private_dir, write_private};
use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::{Container, Secret, SecretVolumeSource, Volume};

use super::directory::NODES;
use super::directory::{self, if_exists};
use super::sidecars::{GATEWAY_SOCKET, TUNNEL_SOCKET};

/// Brings the volumes up to date. Returns the directory for each mount path, relative to `dir`.
pub(super) fn ensure(
    dir: &Path,
    desired: &DesiredWorkload<'_>,
    container: &Container,
    volumes: &[Volume],
) -> Result<BTreeMap<String, String>> {
    let parent = format!("volumes/{}", desired.workload.kind.suffix());
    let mut mounts = BTreeMap::new();
    for mount in container.volume_mounts.iter().flatten() {
        let path = directory::join(&dir.join(&parent), &mount.name)?;
        let written = match volumes.iter().find(|volume| volume.name == mount.name) {
            Some(Volume { secret: Some(source), .. }) => {
                // If the Secret was deleted, the process keeps the files that it has.
                let secret = desired.secrets.values().find(|secret| secret.metadata.name == source.secret_name);
                secret.map_or(Ok(()), |secret| replace_files(&path, &files(source, secret)))
            }
            Some(Volume { empty_dir: Some(_), .. }) => create_private_dir(&path).map_err(Into::into),
            Some(volume) if volume.name == tunnel::EGRESS_VOLUME => write_egress(&path, "GRPC", TUNNEL_SOCKET),
            Some(volume) if volume.name == tunnel::GATEWAY_VOLUME => {
                write_egress(&path, "HTTPConnect", &format!("{NODES}/{GATEWAY_SOCKET}"))
            }
            _ => continue,
        };
        written.with_context(|| format!("cannot write {}", path.display()))?;
        mounts.insert(mount.mount_path.clone(), format!("{parent}/{}", mount.name));
    }
    Ok(mounts)
}

fn write_egress(path: &Path, protocol: &str, socket: &str) -> Result<()> {
    replace_files(path, &[(tunnel::EGRESS_FILE, tunnel::egress_configuration(protocol, socket).as_bytes())].into())
}

/// Writes all entries of a Secret to the directory `path`.
pub(super) fn write_secret(path: &Path, secret: &Secret) -> Result<()> {
    replace_files(path, &files(&SecretVolumeSource::default(), secret))
        .with_context(|| format!("cannot write {}", path.display()))
}

fn files<'a>(source: &'a SecretVolumeSource, secret: &'a Secret) -> BTreeMap<&'a str, &'a [u8]> {
    let data: BTreeMap<_, _> = secret.data.iter().flatten().map(|(key, value)| (key.as_str(), &*value.0)).collect();
    match &source.items {
        Some(items) => items.iter().filter_map(|item| Some((&*item.path, *data.get(&*item.key)?))).collect(),
        None => data,
    }
}

/// Replaces all files at once by switching a symbolic link, so that a certificate and its key change together.
fn replace_files(link: &Path, files: &BTreeMap<&str, &[u8]>) -> Result<()> {
    let is_current = |(name, content): (&&str, &&[u8])| fs::read(link.join(name)).is_ok_and(|found| found == *content);
    if directory::entries(link)?.len() == files.len() && files.iter().all(is_current) {
        return Ok(());
    }
    let [mut old, mut new, next_link] = ["a", "b", "next"].map(|suffix| link.with_added_extension(suffix));
    if fs::read_link(link).is_ok_and(|target| new.ends_with(target)) {
        (old, new) = (new, old);
    }
    directory::remove(&new)?;
    create_private_dir(&new)?;
    for (name, content) in files {
        write_private(&directory::join(&new, name)?, content)?;
    }
    if_exists(fs::remove_file(&next_link))?;
    std::os::unix::fs::symlink(new.file_name().unwrap_or_default(), &next_link)?;
    fs::rename(next_link, link)?;
    // Deleting the old files triggers the API server's file watches.
    directory::remove(&old)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[test]
    fn files_are_private_and_replaced_only_when_they_change() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("ca");
        let targets = ["one", "one", "two", "three"].map(|content| {
            replace_files(&link, &[("tls.key", content.as_bytes())].into()).unwrap();
            assert_eq!(fs::read_to_string(link.join("tls.key")).unwrap(), content);
            fs::read_link(&link).unwrap()
        });
        assert!(targets[0] == targets[1] && targets[1] != targets[2]);
        assert_eq!(fs::metadata(link.join("tls.key")).unwrap().mode() & 0o777, 0o600);
        assert_eq!(directory::entries(dir.path()).unwrap().len(), 2, "old keys are deleted");
    }
}
