//! `allot controlplane backup`: saves a control plane's etcd snapshot, objects and Secrets to a directory.

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind};
use allotment_api::requests::ClusterRequest;
use allotment_client::clusters::control_planes::{explain_transfer, get_control_plane};
use allotment_client::clusters::request_status;
use allotment_client::connection::{PlatformClient, Target};
use allotment_controllers::controlplanes::transfer::{Backup, Location};
use allotment_framework::ObjectKey;
use allotment_store::Keyring;
use allotment_store::encrypted_file::{Reader, Writer};
use allotment_system::exit::{Code, Failure, Outcome};
use anyhow::{Context as _, Result, ensure};
use aws_lc_rs::digest::{self, SHA256, SHA256_OUTPUT_LEN};
use kube::Api;
use serde::{Deserialize, Serialize};

use crate::cli::CpBackup;
use crate::commands::load::find_control_plane;
use crate::output::note;

pub(super) const MANIFEST: &str = "control-plane.json";
pub(super) const SNAPSHOT: &str = "etcd.db";
pub(super) const FORMAT: u32 = 1;
/// The size of one read of a snapshot.
const READ_BYTES: u64 = 64 << 10;

/// Everything in a backup other than the snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    format: u32,
    /// The revision of the snapshot.
    pub(super) revision: u64,
    #[serde(flatten)]
    pub(super) objects: Backup,
}

/// Writes the backup. The directory appears only once it is complete.
pub(crate) async fn run(target: &Target, arguments: CpBackup) -> Outcome {
    let missing = write(target, arguments).await?;
    if missing.is_empty() {
        return Ok(());
    }

    let names = missing.join(", ");
    let message = format!("the backup lacks these Secrets, which do not exist: {names}; supply them after a restore");
    Err(Failure::new(Code::Partial, message))
}

/// Returns the names of the Secrets that a restore needs, and that the backup lacks.
async fn write(target: &Target, arguments: CpBackup) -> Result<Vec<String>> {
    let CpBackup { name, dir, namespace, etcd_endpoint, key } = arguments;
    ensure!(!dir.exists(), "{} already exists; choose a new directory for the backup", dir.display());
    let platform = PlatformClient::connect(target).await?;
    let namespace = namespace.unwrap_or_else(|| platform.namespace.clone());
    let location = Location { key: find_key(&platform, &namespace, &name).await?, client: platform.client.clone() };
    let objects = Backup::read(&location).await.map_err(explain_transfer)?;
    ensure!(
        objects.plane().runtime != RuntimeKind::Logical,
        "{namespace}/{name} uses the logical runtime, which has no etcd; back up the server's data directory instead"
    );

    let keyring = key.keyring_for_file(&platform).await.map_err(|failure| failure.error)?;
    let keyring = keyring.as_ref();
    let has_external_etcd = objects.unmanaged_component() == Some(ComponentKind::Etcd);
    ensure!(
        !has_external_etcd || keyring.is_none(),
        "{namespace}/{name} has an external etcd, whose tools cannot restore an encrypted snapshot; pass --unencrypted, \
         and encrypt the directory yourself"
    );

    let missing = objects.missing_authorities();
    let snapshot = match etcd_endpoint {
        Some(url) => objects.snapshot_from(&url).await.with_context(|| format!("--etcd-endpoint {url}"))?,
        None => objects.snapshot(&location).await.map_err(explain_transfer)?,
    };
    let manifest = Manifest { format: FORMAT, revision: snapshot.revision, objects };

    let parent = std::path::absolute(&dir)?.with_file_name("");
    let partial = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(&parent);
    let partial = partial.with_context(|| format!("cannot write to {}", parent.display()))?;
    let path = partial.path().join(SNAPSHOT);
    let mut file = create(&path, keyring)?;
    snapshot.write_to(&mut file).await?;
    file.finish()?.sync_all()?;
    verify_snapshot(&path, keyring)?;

    let mut file = create(&partial.path().join(MANIFEST), keyring)?;
    file.write_all(&serde_json::to_vec_pretty(&manifest)?)?;
    file.finish()?.sync_all()?;

    File::open(partial.path())?.sync_all()?;
    fs::rename(partial.path(), &dir).with_context(|| format!("cannot create {}", dir.display()))?;
    File::open(parent)?.sync_all()?;

    let protection = match keyring {
        Some(keyring) => format!("it is encrypted with key {}, which a restore needs", keyring.current()),
        None => "it holds the CA keys, so keep it private".to_owned(),
    };
    note(&format!("saved {namespace}/{name} to {}; {protection}", dir.display()));
    Ok(missing)
}

/// Returns the key of the control plane `name`, or else of the control plane of the cluster `name`.
async fn find_key(platform: &PlatformClient, namespace: &str, name: &str) -> Result<ObjectKey> {
    let requests = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
    let request = match requests.get(name).await {
        Ok(request) if get_control_plane(&platform.client, namespace, name).await.is_err() => request,
        _ => return Ok(ObjectKey::new(namespace, name)),
    };
    ensure!(
        !request_status::cluster(platform, &request).await.as_ref().is_some_and(request_status::is_logical),
        "cluster {namespace}/{name} has no etcd of its own; save its objects with `allot create snapshot NAME --cluster \
         {name} -n {namespace}`"
    );
    let plane = find_control_plane(platform, namespace, name).await?.with_context(|| {
        format!("cluster {namespace}/{name} has no NestedControlPlane; use the backup tools of its provider")
    })?;
    Ok(ObjectKey::of(&plane.metadata))
}

/// Creates a private file, which is encrypted if there is a keyring.
fn create(path: &Path, keyring: Option<&Keyring>) -> io::Result<Writer<File>> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    Ok(Writer::new(file, keyring.cloned()))
}

/// Opens a file of a backup, and decrypts it if it is encrypted.
pub(super) fn open(path: &Path, keyring: Option<&Keyring>) -> io::Result<Reader<File>> {
    Ok(Reader::new(File::open(path)?, keyring.cloned()))
}

/// Checks the SHA-256 hash with which etcd ends a snapshot.
pub(super) fn verify_snapshot(path: &Path, keyring: Option<&Keyring>) -> Result<()> {
    let unreadable = || format!("cannot read {}", path.display());
    let mut snapshot = open(path, keyring).with_context(unreadable)?;
    let mut hash = digest::Context::new(&SHA256);

    // The length of an encrypted snapshot is unknown, so the bytes that could be its hash wait here.
    let mut tail = Vec::new();
    while snapshot.by_ref().take(READ_BYTES).read_to_end(&mut tail).with_context(unreadable)? > 0 {
        let database_bytes = tail.len().saturating_sub(SHA256_OUTPUT_LEN);
        hash.update(&tail[..database_bytes]);
        tail.drain(..database_bytes);
    }

    ensure!(hash.finish().as_ref() == tail, "{} is truncated or damaged: its checksum differs", path.display());
    Ok(())
}
