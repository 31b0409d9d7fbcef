//! `allot cp restore`: restores a control plane of the process runtime from a backup, and recreates it if it is gone.
//!
//! The backup is verified and unpacked before anything changes. An interrupted restore can be run again.

use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind, names};
use allotment_api::reasons::{ConditionType, ControlPlanePhase};
use allotment_core::conditions;
use allotment_core::controlplanes::ControlPlane;
use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::backup::{FORMAT, MANIFEST, Manifest, SNAPSHOT, verify_snapshot};
use super::objects::{component_api, explain};
use crate::assets::Assets;
use crate::cli::{CpRestore, Target};
use crate::client::Platform;
use crate::commands::wait::{self, WaitStatus};
use crate::output::note;
use crate::paths;
use crate::platform::process::{Ports, Restore};
use crate::platform::system_env;

/// The value of the pause annotation while a recreated control plane still lacks its Secrets and data.
const RESTORING: &str = "restoring";
/// The annotation with the time of the last restore. Writing it triggers a reconcile.
const RESTORED_AT: &str = "controlplane.allotment.dev/restored-at";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Restores the backup and waits until the control plane is ready.
pub(crate) async fn run(target: &Target, arguments: CpRestore) -> Result<()> {
    let manifest = read_manifest(&arguments.dir)?;
    let saved = ControlPlane::of(&manifest.control_plane, RuntimeKind::Process);
    ensure!(
        saved.runtime == RuntimeKind::Process,
        "only the process runtime can restore a backup; use `etcdutl snapshot restore` with its {SNAPSHOT}"
    );
    let platform = Platform::connect(target).await?;
    let api = Api::<NestedControlPlane>::namespaced(platform.client.clone(), &saved.namespace);
    let existing = api.get_opt(&saved.name).await.map_err(explain)?;
    if let Some(existing) = &existing {
        check_replaceable(existing, &manifest.control_plane, arguments.force)
            .with_context(|| format!("cannot restore {}", saved.key()))?;
    }
    let restore = unpack(&arguments, &manifest, existing.as_ref().and_then(ResourceExt::uid)).await?;

    let ncp = match existing {
        Some(existing) => existing,
        None => api.create(&PostParams::default(), &paused_copy(&manifest.control_plane)).await.map_err(explain)?,
    };
    let plane = ControlPlane::of(&ncp, RuntimeKind::Process);
    create_missing_objects(&platform.client, manifest, &saved, &plane).await?;
    let pending = restore.submit(&plane.uid)?;
    let annotations = json!({names::PAUSED: Value::Null, RESTORED_AT: system_env().now().to_string()});
    let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
    api.patch(&plane.name, &PatchParams::default(), &patch).await.map_err(explain)?;

    let started = Instant::now();
    while pending.exists() {
        ensure!(
            started.elapsed() < arguments.timeout,
            "the server has not picked up {}; check that it uses this --data-dir, or delete that directory to cancel",
            pending.display()
        );
        sleep(POLL_INTERVAL).await;
    }
    let ready = wait::until(api, &plane.name, arguments.timeout.saturating_sub(started.elapsed()), readiness).await;
    ready.map_err(|failure| failure.error.context("the data is restored, but the control plane is not ready"))?;
    note(&format!("restored {} from {}", plane.key(), arguments.dir.display()));
    Ok(())
}

fn read_manifest(dir: &Path) -> Result<Manifest> {
    let path = dir.join(MANIFEST);
    let invalid = || format!("cannot read {}; pass a directory from `allot cp backup`", path.display());
    let value: Value = serde_json::from_slice(&std::fs::read(&path).with_context(invalid)?).with_context(invalid)?;
    ensure!(value["format"] == FORMAT, "{} has the format {}; use a newer allot", path.display(), value["format"]);
    serde_json::from_value(value).with_context(invalid)
}

fn check_replaceable(existing: &NestedControlPlane, saved: &NestedControlPlane, force: bool) -> Result<()> {
    ensure!(existing.metadata.deletion_timestamp.is_none(), "it is being deleted; try again when it is gone");
    let annotation = |name: &str| existing.annotations().get(name).map(String::as_str);
    // A control plane that a restore recreated has a new UID, but the same endpoint.
    let is_recreated = existing.spec == saved.spec && annotation(names::RUNTIME) == Some(RuntimeKind::Process.as_str());
    ensure!(existing.uid() == saved.uid() || is_recreated, "a different control plane has this name; delete it first");
    let paused = annotation(names::PAUSED);
    ensure!(paused.is_none_or(|value| value == RESTORING), "it is paused; remove the annotation {}", names::PAUSED);
    let data_loss =
        existing.status.as_ref().and_then(|it| conditions::find(&it.common.conditions, ConditionType::DataLoss));
    ensure!(
        force || paused.is_some() || data_loss.is_some(),
        "it still has its data; pass --force to discard every write since the backup"
    );
    Ok(())
}

async fn unpack(arguments: &CpRestore, manifest: &Manifest, uid: Option<String>) -> Result<Restore> {
    let data_dir = arguments.data_dir.clone().or_else(paths::default_data_dir).filter(|dir| dir.join("store").is_dir());
    let data_dir =
        data_dir.context("cannot find the server's data directory; run this on its machine with --data-dir")?;
    // Old kubeconfigs name the old port.
    let ports = manifest.etcd_addresses().first().and_then(|it| Ports::containing(it.port.try_into().ok()?));
    let version = manifest.etcd().and_then(|etcd| etcd.status.as_ref()?.common.version.as_deref());
    let (ports, version) = ports.zip(version).context("the backup is not from an etcd of the process runtime")?;
    Restore::check_ports(&data_dir, ports, uid.as_deref())?;
    let snapshot = arguments.dir.join(SNAPSHOT);
    verify_snapshot(&snapshot)?;
    let etcd = Assets::new(arguments.assets.clone()).find("etcd", version)?;
    Restore::unpack(&data_dir, &etcd.path.with_file_name("etcdutl"), &snapshot, ports).await
}

/// Returns a standalone copy. It keeps the `initialized` annotation, so it cannot start without the restored data.
fn paused_copy(saved: &NestedControlPlane) -> NestedControlPlane {
    let mut copy = NestedControlPlane { metadata: unowned(&saved.metadata), spec: saved.spec.clone(), status: None };
    copy.annotations_mut().insert(names::PAUSED.to_owned(), RESTORING.to_owned());
    copy
}

/// Creates the Secrets and components that no longer exist. Existing ones stay, so a restore never undoes a rotation.
async fn create_missing_objects(
    client: &Client,
    manifest: Manifest,
    saved: &ControlPlane,
    plane: &ControlPlane,
) -> Result<()> {
    for secret in manifest.secrets {
        let owner_references = saved.owns(&secret.metadata).then(|| vec![plane.owner_reference()]);
        let secret = Secret { metadata: ObjectMeta { owner_references, ..unowned(&secret.metadata) }, ..secret };
        create_if_missing(Api::namespaced(client.clone(), &plane.namespace), secret).await?;
    }
    for component in manifest.components {
        let (kind, metadata) = (component.kind, unowned(&component.metadata));
        let object = json!({"apiVersion": names::API_VERSION, "kind": kind.kind(), "metadata": metadata, "spec": component.spec});
        create_if_missing(component_api(client, &plane.namespace, kind), serde_json::from_value(object)?).await?;
    }
    Ok(())
}

async fn create_if_missing<K: Clone + Debug + Serialize + DeserializeOwned>(api: Api<K>, object: K) -> Result<()> {
    match api.create(&PostParams::default(), &object).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        result => result.map(drop).map_err(explain),
    }
}

fn unowned(metadata: &ObjectMeta) -> ObjectMeta {
    let ObjectMeta { name, namespace, labels, annotations, .. } = metadata.clone();
    ObjectMeta { name, namespace, labels, annotations, ..ObjectMeta::default() }
}

fn readiness(ncp: &NestedControlPlane) -> WaitStatus {
    let status = ncp.status.as_ref().map(|status| &status.common);
    if ncp.is_ready() || status.and_then(|it| it.phase.as_deref()) == Some(ControlPlanePhase::Sleeping.as_str()) {
        return WaitStatus::Done;
    }
    let ready = status.and_then(|status| conditions::find(&status.conditions, ConditionType::Ready));
    WaitStatus::Pending(ready.map_or("starting", |ready| &ready.message).to_owned())
}
