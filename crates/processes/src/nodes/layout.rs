//! The files of local nodes, in `control-planes/<uid>/nodes`. They move and are deleted with the control plane.
//!
//! - `ranges.json`: the cluster's address ranges.
//! - `ingress-port`: the port of 127.0.0.1 that the cluster has reserved, with the next one.
//! - `router.pid`, `pasta.pid` and `gateway.pid`, with their logs: the processes of the network.
//! - `resolvers`: the host's name servers when pasta started. `pasta.failed` has the reason why it keeps exiting.
//! - `gateway.json`, `gateway.sock`, `published.json`, `node-ports.json` and `listening.json`: the interface of the gateway.
//! - `access.json`: what can pass between the cluster and the host. `firewall.nft` has the rules that the router got for it.
//! - `registry-port.json` and `registry-listening.json`: the gateway's interface for the add-on `registry`.
//! - `images/`: what every machine imports. These are archives, in the order of their names, and then the images in
//!   `catalog.json`, whose files are in `blobs/`. `incoming/` has the files of the loads in progress.
//! - `machines/<name>/`: the server's record `machine.json`, the machine's input `boot.json`, its PID file and log, the
//!   lists `cgroups.json` and `mounts.json`, and its root directory `root/`.
//! - `removed/`: a machine that is being deleted.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use allotment_pki::sha256;
use allotment_system::files::write_private;
use anyhow::{Context as _, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::ranges::Ranges;
use crate::control_planes::directory::{self, NODES, if_exists};

pub(super) const IMAGES: &str = "images";
/// These three are in [`IMAGES`].
pub(super) const CATALOG: &str = "catalog.json";
pub(super) const BLOBS: &str = "blobs";
pub(super) const INCOMING: &str = "incoming";
pub(super) const BOOT: &str = "boot.json";
pub(super) const ROOT: &str = "root";

// The remaining paths are relative to a machine's root directory.

/// Exists from the start of a machine until it has its network and file systems.
pub(super) const BOOTING: &str = "var/lib/allot/booting";
/// A file with a message for each part of the machine that keeps failing.
pub(super) const FAILURES: &str = "var/lib/allot/failures";
/// A file for each archive that the machine has tried to import. It is empty, or holds the error.
pub(super) const IMPORTS: &str = "var/lib/allot/imports";
/// The machine's report of the images that it has imported from the catalog.
pub(super) const IMPORTED: &str = "var/lib/allot/imported.json";
/// A machine writes this file at each start, unless it runs release 0.4 or an earlier one.
pub(super) const READS_CATALOG: &str = "var/lib/allot/reads-catalog";
/// The sizes of the machine's volumes. The file exists only while the disk is nearly full.
pub(super) const VOLUME_SIZES: &str = "var/lib/allot/volume-sizes.json";
/// The kubelet starts once this file exists, and restarts when it changes.
pub(super) const KUBECONFIG: &str = "etc/kubernetes/kubelet.conf";
pub(super) const KUBELET_CONFIG: &str = "etc/kubernetes/kubelet.json";
pub(super) const STATIC_PODS: &str = "etc/kubernetes/manifests";
pub(super) const CA_BUNDLE: &str = "etc/kubernetes/pki/ca.crt";
pub(super) const SERVING_PAIR: &str = "etc/kubernetes/pki/kubelet.pem";

/// The settings that a machine reads once, when it starts.
#[derive(Serialize, Deserialize)]
pub(super) struct Boot {
    pub(super) name: String,
    /// The number that determines the machine's address.
    pub(super) slot: u8,
    pub(super) ranges: Ranges,
    /// The path of the router's network namespace.
    pub(super) router: String,
    pub(super) programs: BTreeMap<String, PathBuf>,
    pub(super) cni_plugins: BTreeMap<String, PathBuf>,
    pub(super) has_cgroups: bool,
}

/// Returns the directory of a control plane's nodes.
pub(super) fn cluster(data_dir: &Path, uid: &str) -> Result<PathBuf> {
    Ok(directory::join(&directory::root(data_dir), uid)?.join(NODES))
}

/// Returns the directories of all clusters with local nodes.
pub(super) fn clusters(data_dir: &Path) -> Result<Vec<PathBuf>> {
    let planes = directory::entries(&directory::root(data_dir))?;
    Ok(planes.into_iter().map(|plane| plane.join(NODES)).filter(|dir| dir.is_dir()).collect())
}

/// Returns the sorted names of the image archives in a directory.
pub(super) fn archives(dir: &Path) -> Result<Vec<String>> {
    let names = directory::entries(dir)?.into_iter().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()));
    let mut names: Vec<_> = names.filter(|name| name.ends_with(".tar")).collect();
    names.sort();
    Ok(names)
}

/// Returns the name of the link or cgroup that belongs to a directory. A renamed directory keeps it, and a copy gets another.
pub(super) fn kernel_name(dir: &Path) -> Result<String> {
    let metadata = fs::metadata(dir).with_context(|| format!("cannot read {}", dir.display()))?;
    Ok(format!("allot-{}", &fingerprint(&format!("{}:{}", metadata.dev(), metadata.ino()))[..8]))
}

/// Returns a hash of 16 hexadecimal digits.
pub(super) fn fingerprint(text: &str) -> String {
    allotment_pki::hex(&sha256(text.as_bytes())[..8])
}

/// Reads a JSON file, if it exists.
pub(super) fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let failure = || format!("cannot read {}", path.display());
    let bytes = if_exists(fs::read(path)).with_context(failure)?;
    bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose().with_context(failure)
}

pub(super) fn save(path: &Path, value: &impl Serialize) -> Result<()> {
    write(path, &serde_json::to_string_pretty(value)?)
}

/// Replaces a private file atomically, unless it already has the text.
pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    if fs::read(path).is_ok_and(|current| current == text.as_bytes()) {
        return Ok(());
    }
    let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| write_private(path, text.as_bytes()));
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// Deletes a file if it exists.
pub(super) fn delete(path: &Path) -> Result<()> {
    if_exists(fs::remove_file(path)).map(drop).with_context(|| format!("cannot delete {}", path.display()))
}
