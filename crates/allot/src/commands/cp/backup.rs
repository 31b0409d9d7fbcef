//! `allot cp backup`: saves a control plane's etcd snapshot, objects and Secrets to a directory.

use std::fs::{self, File, Permissions};
use std::io::Read as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;

use allotment_api::controlplanes::{Component, ComponentKind, EtcdAddress, NestedControlPlane, RuntimeKind};
use allotment_controllers::runtimes::etcd::EtcdClient;
use allotment_core::controlplanes::{ControlPlane, SecretKind, Secrets};
use anyhow::{Context as _, Result, bail, ensure};
use aws_lc_rs::digest::{self, SHA256, SHA256_OUTPUT_LEN};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde::{Deserialize, Serialize};

use super::objects::{component_api, explain};
use crate::cli::{CpBackup, Target};
use crate::client::Platform;
use crate::output::note;
use crate::platform::write_private;

pub(super) const MANIFEST: &str = "control-plane.json";
pub(super) const SNAPSHOT: &str = "etcd.db";
pub(super) const FORMAT: u32 = 1;

/// The API objects in a backup.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    pub(super) format: u32,
    pub(super) control_plane: NestedControlPlane,
    pub(super) components: Vec<Component>,
    pub(super) secrets: Vec<Secret>,
}

impl Manifest {
    pub(super) fn etcd(&self) -> Option<&Component> {
        self.components.iter().find(|component| component.kind == ComponentKind::Etcd)
    }

    pub(super) fn etcd_addresses(&self) -> &[EtcdAddress] {
        self.etcd().and_then(|etcd| etcd.status.as_ref()).map_or(&[], |status| &status.addresses)
    }
}

/// Writes the backup. The directory appears only once it is complete.
pub(crate) async fn run(target: &Target, arguments: CpBackup) -> Result<()> {
    let CpBackup { name, dir, namespace, etcd_endpoint } = arguments;
    ensure!(!dir.exists(), "{} already exists; choose a new directory for the backup", dir.display());
    let platform = Platform::connect(target).await?;
    let namespace = namespace.unwrap_or(platform.namespace);
    let (manifest, secrets) = read_objects(&platform.client, &namespace, &name).await?;
    let urls: Vec<String> = match etcd_endpoint {
        Some(url) => vec![url],
        None => manifest.etcd_addresses().iter().filter_map(EtcdAddress::url).collect(),
    };
    ensure!(!urls.is_empty(), "etcd is not running; see why with `allot explain ncp {name} -n {namespace}`");

    let parent = std::path::absolute(&dir)?.with_file_name("");
    let partial = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(&parent);
    let partial = partial.with_context(|| format!("cannot write to {}", parent.display()))?;
    save_snapshot(&urls, &secrets, &partial.path().join(SNAPSHOT)).await?;
    write_private(&partial.path().join(MANIFEST), &serde_json::to_vec_pretty(&manifest)?)?;
    File::open(partial.path())?.sync_all()?;
    fs::rename(partial.path(), &dir).with_context(|| format!("cannot create {}", dir.display()))?;
    File::open(parent)?.sync_all()?;
    note(&format!("saved {namespace}/{name} to {}; it holds the CA keys, so keep it private", dir.display()));
    Ok(())
}

async fn read_objects(client: &kube::Client, namespace: &str, name: &str) -> Result<(Manifest, Secrets)> {
    let control_plane: NestedControlPlane =
        Api::namespaced(client.clone(), namespace).get(name).await.map_err(explain)?;
    let plane = ControlPlane::of(&control_plane, RuntimeKind::Process);
    ensure!(
        plane.runtime != RuntimeKind::Logical,
        "{namespace}/{name} uses the logical runtime, which has no etcd; back up the server's data directory instead"
    );
    ensure!(plane.initialized, "{namespace}/{name} has no data yet; wait until it is ready");
    let mut components = Vec::new();
    for kind in ComponentKind::ALL {
        let Some(name) = control_plane.spec.component_name(kind) else { continue };
        let object = component_api(client, namespace, kind).get(name).await.map_err(explain)?;
        components.push(serde_json::from_value(serde_json::to_value(object)?)?);
    }
    let (api, mut secrets) = (Api::<Secret>::namespaced(client.clone(), namespace), Secrets::new());
    for kind in SecretKind::ALL {
        let name = plane.secret_name(kind);
        if let Some(secret) = api.get_opt(&name).await.map_err(explain)? {
            secrets.insert(kind, Arc::new(secret));
        } else if matches!(kind, SecretKind::Ca | SecretKind::ProxyCa | SecretKind::ServiceAccount) {
            note(&format!("warning: the Secret {name} is missing; you will have to supply it after a restore"));
        }
    }
    let saved = secrets.values().map(|secret| Secret::clone(secret)).collect();
    Ok((Manifest { format: FORMAT, control_plane, components, secrets: saved }, secrets))
}

/// Saves the snapshot of the first member that delivers one.
async fn save_snapshot(urls: &[String], secrets: &Secrets, path: &Path) -> Result<()> {
    let mut errors = Vec::new();
    for url in urls {
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        match EtcdClient::from_secrets(url, secrets)?.snapshot(&mut file).await {
            Ok(()) => {
                file.sync_all()?;
                return verify_snapshot(path);
            }
            Err(error) => errors.push(format!("{url}: {error}")),
        }
    }
    bail!("{}; run this command where etcd is reachable, or pass --etcd-endpoint", errors.join("; "))
}

/// Checks the SHA-256 hash with which etcd ends a snapshot.
pub(super) fn verify_snapshot(path: &Path) -> Result<()> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut database = (&file).take(file.metadata()?.len().saturating_sub(SHA256_OUTPUT_LEN as u64));
    let (mut hash, mut buffer) = (digest::Context::new(&SHA256), vec![0; 64 * 1024]);
    while let count @ 1.. = database.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }
    buffer.clear();
    (&file).read_to_end(&mut buffer)?;
    ensure!(hash.finish().as_ref() == buffer, "{} is truncated or damaged: its checksum differs", path.display());
    Ok(())
}
