//! `allot controlplane restore`: restores a control plane from a backup, and recreates it if it is gone.
//!
//! The backup is verified before anything changes. An interrupted restore can be run again.

use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_api::reasons::ConditionType;
use allotment_client::calls::wait::{self, WaitStatus};
use allotment_client::clusters::control_planes::explain_transfer;
use allotment_client::connection::{PlatformClient, Target};
use allotment_controllers::controlplanes::RuntimeError;
use allotment_controllers::controlplanes::transfer::{
    Backup, Location, RESTORING, RestoredAccess, remove_ended_access, restore_in_pod,
};
use allotment_controllers::runtimes::etcd::Snapshot;
use allotment_machinery::printable::sanitize;
use allotment_processes::assets::Assets;
use allotment_processes::control_planes::{Ports, Restore};
use allotment_server::env::system_env;
use allotment_store::Keyring;
use allotment_store::encrypted_file::Reader;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::paths;
use allotment_views::control_plane::{condition, not_ready};
use anyhow::{Context as _, Result, ensure};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::backup::{FORMAT, MANIFEST, Manifest, SNAPSHOT, open, verify_snapshot};
use crate::cli::CpRestore;
use crate::output::{self, note};

/// The annotation with the time of the last restore. Writing it triggers a reconcile.
const RESTORED_AT: &str = "controlplane.allotment.dev/restored-at";
const INCOMPLETE: &str = "the restore is incomplete, and components may be asleep; run it again with --force";
const NODES_WARNING: &str = "warning: Nodes and Pods return to their state in the backup; afterwards, restart the kubelet \
    on each machine that joined since, and join all machines again if the control plane's address has changed";
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Restores the backup, and lists the access in it that may have ended since.
pub(crate) async fn run(target: &Target, arguments: CpRestore) -> Outcome {
    let unverified = restore(target, arguments).await?;
    if unverified.is_empty() {
        return Ok(());
    }

    note("These are as in the backup, even if they were deleted or changed since:");
    output::data(&unverified.iter().map(|object| sanitize(object)).collect::<Vec<_>>().join("\n"))?;
    let message = "the control plane is restored, but revoked access may work again; delete each listed object that \
                   was revoked after the backup";
    Err(Failure::new(Code::AccessRemains, message))
}

/// Restores the backup and waits until the control plane is ready. Returns the users' ServiceAccounts and bindings.
async fn restore(target: &Target, arguments: CpRestore) -> Result<Vec<String>> {
    let keyring = arguments.key.keyring().map_err(|failure| failure.error)?;
    let Manifest { objects: backup, revision, .. } = read_manifest(&arguments.dir, keyring.as_ref())?;
    let saved = backup.plane();
    let path = arguments.dir.join(SNAPSHOT);
    ensure!(
        backup.unmanaged_component() != Some(ComponentKind::Etcd),
        "the backup is from an external etcd; restore its {SNAPSHOT} with that etcd's own tools"
    );
    verify_snapshot(&path, keyring.as_ref())?;
    let snapshot = Snapshot::from_file(open(&path, keyring.as_ref())?, revision);
    let location = Location { client: PlatformClient::connect(target).await?.client, key: saved.key() };
    let existing = location.find().await.map_err(explain_transfer)?;
    if let Some(existing) = &existing {
        check_replaceable(existing, &backup.control_plane, arguments.force)
            .with_context(|| format!("cannot restore {}", location.key))?;
    }

    if !backup.pools().is_empty() {
        note(NODES_WARNING);
    }
    let ncp = if saved.runtime == RuntimeKind::Kubernetes {
        let restored = restore_pods(&location, &backup, snapshot, arguments.timeout).await.map_err(explain_transfer);
        restored.context(INCOMPLETE)?
    } else {
        let restore = unpack(&arguments, &backup, snapshot, existing.and_then(|ncp| ncp.uid())).await?;
        restore_processes(&location, &backup, restore, arguments.timeout).await.context(INCOMPLETE)?
    };

    let access = remove_ended_access(&location, arguments.timeout).await.map_err(explain_transfer);
    let RestoredAccess { removed, unverified } =
        access.context("cannot remove the ended access from the restored data").context(INCOMPLETE)?;
    if removed > 0 {
        note(&format!("removed {removed} of the backup's identities, because no current AccessRequest has them"));
    }

    // The new time makes the platform check all access again. Its last check may have seen the former data.
    resume(&location, &ncp).await.map_err(explain_transfer)?;
    location.wake().await.map_err(explain_transfer)?;
    let components = location.components(&ncp).await.map_err(explain_transfer)?;
    if components.iter().all(|component| component.spec.replicas() > 0) {
        let api = Api::namespaced(location.client, &saved.namespace);
        let ready = wait::until(api, &saved.name, arguments.timeout, readiness).await;
        ready.map_err(|failure| failure.error.context("the data is restored, but the control plane is not ready"))?;
    }
    note(&format!("restored {} from {}", saved.key(), arguments.dir.display()));
    Ok(unverified)
}

async fn restore_pods(
    location: &Location,
    backup: &Backup,
    snapshot: Snapshot,
    timeout: Duration,
) -> Result<NestedControlPlane, RuntimeError> {
    let ncp = backup.recreate(location).await?;
    resume(location, &ncp).await?;
    stop_components(location, ComponentKind::Etcd, timeout).await?;
    restore_in_pod(location, snapshot, system_env().now()).await?;
    Ok(ncp)
}

async fn restore_processes(
    location: &Location,
    backup: &Backup,
    restore: Restore,
    timeout: Duration,
) -> Result<NestedControlPlane> {
    let ncp = backup.recreate(location).await.map_err(explain_transfer)?;

    // The API server must not serve the restored data while that has ended access. A recreated one sleeps already, and
    // an external controller would not confirm the sleep.
    let is_recreated = ncp.annotations().contains_key(names::PAUSED);
    if !is_recreated && backup.unmanaged_component().is_none() {
        stop_components(location, ComponentKind::ApiServer, timeout).await.map_err(explain_transfer)?;
    }

    let pending = restore.submit(&ncp.uid().unwrap_or_default())?;
    resume(location, &ncp).await.map_err(explain_transfer)?;
    let started = Instant::now();
    while pending.exists() {
        ensure!(
            started.elapsed() < timeout,
            "the server has not picked up {}; check that it uses this --data-dir, or delete that directory to cancel",
            pending.display()
        );
        sleep(POLL_INTERVAL).await;
    }
    Ok(ncp)
}

/// Puts `last` and the components that depend on it to sleep, and waits until they have stopped.
async fn stop_components(location: &Location, last: ComponentKind, timeout: Duration) -> Result<(), RuntimeError> {
    let started = Instant::now();
    while let Some(message) = location.sleep(last).await? {
        if started.elapsed() > timeout {
            return Err(RuntimeError::other(format!("timed out {message}")));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn resume(location: &Location, ncp: &NestedControlPlane) -> Result<(), RuntimeError> {
    location.annotate(ncp, json!({names::PAUSED: null, RESTORED_AT: system_env().now().to_string()})).await
}

fn read_manifest(dir: &Path, keyring: Option<&Keyring>) -> Result<Manifest> {
    let path = dir.join(MANIFEST);
    let invalid = || format!("cannot read {}; pass a directory from `allot controlplane backup`", path.display());
    let stored = allotment_pki::input::read_file(&path).with_context(invalid)?;

    let mut json = Vec::new();
    let decoded = Reader::new(stored.as_slice(), keyring.cloned()).read_to_end(&mut json);
    decoded.with_context(|| format!("cannot read {}", path.display()))?;

    let value: Value = serde_json::from_slice(&json).with_context(invalid)?;
    ensure!(value["format"] == FORMAT, "{} has the format {}; use a newer allot", path.display(), value["format"]);
    serde_json::from_value(value).with_context(invalid)
}

fn check_replaceable(existing: &NestedControlPlane, saved: &NestedControlPlane, force: bool) -> Result<()> {
    ensure!(existing.metadata.deletion_timestamp.is_none(), "it is being deleted; try again when it is gone");
    let annotation = |name: &str| existing.annotations().get(name).map(String::as_str);
    // A control plane that a restore recreated has a new UID, but the same CA or the same endpoint.
    let is_same = |name: &str| existing.annotations().get(name) == saved.annotations().get(name);
    let has_same_ca = is_same(&format!("{}ca", names::TRUSTED_KEYS_PREFIX));
    let was_restored = annotation(RESTORED_AT).is_some() && existing.spec == saved.spec;
    let is_recreated = is_same(names::RUNTIME) && (has_same_ca || was_restored);
    ensure!(existing.uid() == saved.uid() || is_recreated, "a different control plane has this name; delete it first");
    let paused = annotation(names::PAUSED);
    ensure!(paused.is_none_or(|value| value == RESTORING), "it is paused; remove the annotation {}", names::PAUSED);
    let data_loss = condition(existing, ConditionType::DataLoss);
    ensure!(
        force || paused.is_some() || data_loss.is_some(),
        "it still has its data; pass --force to discard every write since the backup"
    );
    Ok(())
}

async fn unpack(arguments: &CpRestore, backup: &Backup, snapshot: Snapshot, uid: Option<String>) -> Result<Restore> {
    let data_dir = arguments.data_dir.clone().or_else(paths::default_data_dir).filter(|dir| dir.join("store").is_dir());
    let data_dir =
        data_dir.context("cannot find the server's data directory; run this on its machine with --data-dir")?;
    // Old kubeconfigs name the old port.
    let ports = backup.etcd_addresses().first().and_then(|it| Ports::containing(it.port.try_into().ok()?));
    let (ports, version) =
        ports.zip(backup.etcd_version()).context("the backup is not from an etcd of the process runtime")?;
    Restore::check_ports(&data_dir, ports, uid.as_deref())?;
    let etcd = Assets::new(arguments.assets.clone()).find("etcd", version)?;
    Restore::unpack(&data_dir, &etcd.path.with_file_name("etcdutl"), snapshot, ports).await
}

fn readiness(ncp: &NestedControlPlane) -> WaitStatus {
    not_ready(ncp).map_or(WaitStatus::Done, WaitStatus::Pending)
}
