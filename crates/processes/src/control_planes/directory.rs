//! The layout of `control-planes/<uid>` in the data directory. It is the working directory of the processes.
//!
//! - `ports`: the first port of the control plane's block.
//! - `data/etcd-N/`: the data of an etcd member.
//! - `etcd-voters`: the ordinals of etcd's voting members, as last listed.
//! - `programs`: whether the control plane runs the upstream programs or their substitutes.
//! - `volumes/<component>/<volume>/`: Secrets and scratch directories.
//! - `<member>.pid`, `<member>.json` and `<member>.log`: a process's identity, its supervisor's record, and its output.
//! - `konnectivity.sock`: the API server's end of the tunnel to its nodes.
//! - `nodes/`: the network, machines and images of local nodes.
//! - `original-uid`: the control plane's first UID, if `allot bootstrap` has moved it.
//! - `restore/` and `data.replaced/`: data that waits to replace `data/`, and the data that it replaced.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use allotment_api::controlplanes::ComponentKind;
use allotment_core::controlplanes::membership::MAX_MEMBERS;
use anyhow::{Context as _, Result, ensure};

use crate::user_namespace;

pub(super) const DATA: &str = "data";
pub(crate) const NODES: &str = "nodes";
pub(super) const PROGRAMS: &str = "programs";
pub(super) const VOTERS: &str = "etcd-voters";

/// The identity of one process within its control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberId {
    pub kind: ComponentKind,
    pub(super) ordinal: u32,
    pub(super) sidecar: Option<Sidecar>,
}

/// A process beside the API server of a control plane with nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sidecar {
    Relay,
    Tunnel,
}

impl MemberId {
    pub(super) const RELAY: Self = MemberId { sidecar: Some(Sidecar::Relay), ..Self::first(ComponentKind::ApiServer) };
    pub(super) const TUNNEL: Self =
        MemberId { sidecar: Some(Sidecar::Tunnel), ..Self::first(ComponentKind::ApiServer) };

    pub(super) const fn first(kind: ComponentKind) -> Self {
        MemberId { kind, ordinal: 0, sidecar: None }
    }

    pub fn etcd(ordinal: u32) -> Self {
        MemberId { kind: ComponentKind::Etcd, ordinal, sidecar: None }
    }

    /// Returns every member that a component can have.
    pub fn all(kind: ComponentKind) -> impl Iterator<Item = Self> {
        let count = if kind == ComponentKind::Etcd { MAX_MEMBERS } else { 1 };
        (0..count).map(move |ordinal| MemberId { kind, ordinal, sidecar: None })
    }

    /// Returns every process that a component can have.
    pub(super) fn with_sidecars(kind: ComponentKind) -> impl Iterator<Item = Self> {
        Self::all(kind).chain([Self::RELAY, Self::TUNNEL].into_iter().filter(move |id| id.kind == kind))
    }

    pub fn file(self, dir: &Path, extension: &str) -> PathBuf {
        dir.join(format!("{self}.{extension}"))
    }

    /// Returns the member's data directory, relative to the working directory.
    pub fn data_dir(self) -> String {
        format!("{DATA}/{self}")
    }

    /// Returns whether an etcd member has its database and write-ahead log. An unreadable directory is an error, so
    /// that it is never mistaken for a lost one.
    pub(super) fn has_data(self, dir: &Path) -> Result<bool> {
        let member = dir.join(self.data_dir()).join("member");
        let has_log = entries(&member.join("wal"))?.iter().any(|file| file.extension().is_some_and(|it| it == "wal"));
        Ok(has_log && if_exists(fs::metadata(member.join("snap/db")))?.is_some_and(|db| db.len() > 0))
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.sidecar {
            None => self.kind.suffix(),
            Some(Sidecar::Relay) => "relay",
            Some(Sidecar::Tunnel) => "konnectivity",
        };
        write!(formatter, "{name}-{}", self.ordinal)
    }
}

/// Returns the directory that holds all control planes.
pub(crate) fn root(data_dir: &Path) -> PathBuf {
    data_dir.join("control-planes")
}

/// Joins a name that comes from the API, and rejects one that would leave `dir`.
pub(crate) fn join(dir: &Path, name: &str) -> Result<PathBuf> {
    ensure!(Path::new(name).file_name().is_some_and(|file| file == name), "{name:?} is not a valid file name");
    Ok(dir.join(name))
}

/// Lists a directory. A missing one is empty.
pub(crate) fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    Ok(if_exists(entries).with_context(|| format!("cannot read {}", dir.display()))?.unwrap_or_default())
}

/// Deletes a directory if it exists, with the files that Pods have written under subordinate IDs.
pub fn remove(dir: &Path) -> Result<()> {
    let result = match if_exists(fs::remove_dir_all(dir)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && user_namespace::is_needed() => {
            user_namespace::remove_directory(dir).context(error)
        }
        result => result.map(drop).map_err(Into::into),
    };
    result.with_context(|| format!("cannot delete {}", dir.display()))
}

/// Turns "not found" into `None`.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_leave_the_directory() {
        for name in ["", ".", "..", "../a", "/a", "a/b"] {
            assert!(join(Path::new("d"), name).is_err(), "{name:?}");
        }
        assert_eq!(join(Path::new("d"), "tls.crt").unwrap(), Path::new("d/tls.crt"));
    }
}
