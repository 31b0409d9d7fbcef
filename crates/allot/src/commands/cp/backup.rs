//! `allot controlplane backup`: saves a control plane's etcd snapshot, objects and Secrets to a directory.

use std::fs::{self, File, Permissions};
use std::io::Read as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use allotment_api::controlplanes::RuntimeKind;
use allotment_api::requests::ClusterRequest;
use allotment_client::clusters::control_planes::{explain_transfer, get_control_plane};
use allotment_client::clusters::request_status;
use allotment_client::connection::{PlatformClient, Target};
use allotment_controllers::controlplanes::transfer::{Backup, Location};
use allotment_framework::ObjectKey;
use allotment_system::files::write_private;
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
pub(crate) async fn run(target: &Target, arguments: CpBackup) -> Result<()> {
    let CpBackup { name, dir, namespace, etcd_endpoint } = arguments;
    ensure!(!dir.exists(), "{} already exists; choose a new directory for the backup", dir.display());
    let platform = PlatformClient::connect(target).await?;
    let namespace = namespace.unwrap_or_else(|| platform.namespace.clone());
    let location = Location { key: find_key(&platform, &namespace, &name).await?, client: platform.client };
    let objects = Backup::read(&location).await.map_err(explain_transfer)?;
    ensure!(
        objects.plane().runtime != RuntimeKind::Logical,
        "{namespace}/{name} uses the logical runtime, which has no etcd; back up the server's data directory instead"
    );
    for name in objects.missing_authorities() {
        note(&format!("warning: the Secret {name} is missing; you will have to supply it after a restore"));
    }
    let snapshot = match etcd_endpoint {
        Some(url) => objects.snapshot_from(&url).await.with_context(|| format!("--etcd-endpoint {url}"))?,
        None => objects.snapshot(&location).await.map_err(explain_transfer)?,
    };
    let manifest = Manifest { format: FORMAT, revision: snapshot.revision, objects };

    let parent = std::path::absolute(&dir)?.with_file_name("");
    let partial = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(&parent);
    let partial = partial.with_context(|| format!("cannot write to {}", parent.display()))?;
    let path = partial.path().join(SNAPSHOT);
    snapshot.save(&mut File::options().write(true).create_new(true).mode(0o600).open(&path)?).await?;
    verify_snapshot(&path)?;
    write_private(&partial.path().join(MANIFEST), &serde_json::to_vec_pretty(&manifest)?)?;
    File::open(partial.path())?.sync_all()?;
    fs::rename(partial.path(), &dir).with_context(|| format!("cannot create {}", dir.display()))?;
    File::open(parent)?.sync_all()?;
    note(&format!("saved {namespace}/{name} to {}; it holds the CA keys, so keep it private", dir.display()));
    Ok(())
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

/// Checks the SHA-256 hash with which etcd ends a snapshot.
pub(super) fn verify_snapshot(path: &Path) -> Result<()> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut database = (&file).take(file.metadata()?.len().saturating_sub(SHA256_OUTPUT_LEN as u64));
    let mut hash = digest::Context::new(&SHA256);
    let mut buffer = vec![0; 64 * 1024];
    while let count @ 1.. = database.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }
    buffer.clear();
    (&file).read_to_end(&mut buffer)?;
    ensure!(hash.finish().as_ref() == buffer, "{} is truncated or damaged: its checksum differs", path.display());
    Ok(())
}
