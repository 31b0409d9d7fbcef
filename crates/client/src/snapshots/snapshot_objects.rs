//! Lists, takes and deletes ClusterSnapshots.

use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::{ClusterRequest, ClusterSnapshot, ObjectRef, Purpose, SnapshotContent};
use allotment_core::requests::named_snapshot;
use allotment_core::snapshots::volume_progress;
use allotment_core::snapshots::volumes::DataIndex;
use allotment_core::write::ObjectKey;
use allotment_framework::is_conflict;
use allotment_machinery::names::{dns1123_label, dns1123_subdomain};
use allotment_system::exit::{Code, Failure};
use allotment_system::terminal::note;
use allotment_views::request::granted;
use allotment_views::snapshots::{SnapshotSummary, deletion_warning};
use anyhow::anyhow;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};

use crate::calls::errors;
use crate::calls::listing::{ListError, PAGE_SIZE};
use crate::calls::reader::Reader;
use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{self, WaitStatus};

/// Lists the snapshots in one namespace or all.
pub async fn list(reader: &impl Reader, namespace: Option<&str>) -> Result<Vec<SnapshotSummary>, ListError> {
    Ok(reader.list::<ClusterSnapshot>(namespace, PAGE_SIZE).await?.iter().map(SnapshotSummary::of).collect())
}

/// Reads one snapshot. The caller must validate both names.
pub async fn get(reader: &impl Reader, namespace: &str, name: &str) -> anyhow::Result<SnapshotSummary> {
    match reader.get::<ClusterSnapshot>(Some(namespace), name).await {
        Ok(snapshot) => Ok(SnapshotSummary::of(&snapshot)),
        Err(kube::Error::Api(status)) if status.code == 404 && !errors::is_unknown_resource(&status.message) => {
            Err(anyhow!(
                "snapshot {name} does not exist in namespace {namespace}; run `allot get snapshots -n {namespace}`"
            ))
        }
        Err(error) => Err(errors::about(&format!("ClusterSnapshot {namespace}/{name}"), &error)),
    }
}

/// Returns whether a request's cluster starts from this snapshot, which is named with or without its namespace.
pub fn starts_from(request: &ClusterRequest, snapshot: &ObjectRef) -> bool {
    let namespace = snapshot.namespace.clone().or_else(|| request.namespace()).unwrap_or_default();
    let wanted = ObjectKey::new(namespace, snapshot.name.clone());
    if let Some(named) = named_snapshot(request) {
        return named == wanted;
    }

    // The request of an undeleted copy names no snapshot, because nothing is copied again.
    granted(request).is_some_and(|granted| granted.copy_of == Some(wanted.to_string()))
}

/// Parses `NAME` or `NAMESPACE/NAME`.
pub fn parse_reference(text: &str) -> Result<ObjectRef, String> {
    let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    if !dns1123_subdomain(name).is_empty() || namespace.is_some_and(|it| !dns1123_label(it).is_empty()) {
        return Err("expected the NAME or NAMESPACE/NAME of a snapshot; `allot get snapshots` lists them".to_owned());
    }
    Ok(ObjectRef { name: name.to_owned(), namespace: namespace.map(str::to_owned) })
}

/// The cluster from which a snapshot is taken, and what it includes.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The name of the ClusterRequest.
    pub cluster: &'a str,
    /// Unset if the user has not chosen, which the platform refuses if a claim has data.
    pub with_volumes: Option<bool>,
    pub interrupts_jobs: bool,
}

/// Creates a ClusterSnapshot.
///
/// An existing snapshot is an error, because it would not hold the cluster's current objects. A failed one is replaced.
pub async fn submit(scope: &Scope, name: &str, source: Source<'_>) -> Result<ClusterSnapshot, Failure> {
    let namespace = &scope.namespace;
    let existing = scope.get::<ClusterSnapshot>(name).await?;
    if let Some(failed) = existing.filter(|it| it.annotations().contains_key(ClusterSnapshot::FAILURE)) {
        remove(scope, &failed).await?;
    }
    let mut desired = ClusterSnapshot::of_request(name, source.cluster);
    desired.spec.with_volumes = source.with_volumes;
    desired.spec.interrupt_jobs = source.interrupts_jobs;
    let created = scope.api().create(&post_params(), &desired).await.map_err(|error| {
        if is_conflict(&error) {
            let delete = delete_command(scope, name);
            anyhow!("snapshot {namespace}/{name} already exists; choose another name, pass --replace, or run {delete}")
        } else {
            write_error(scope, name, &error)
        }
    })?;
    Ok(created)
}

/// Returns the snapshot whose content a replacement would destroy. A failed one has none, and [`submit`] replaces it.
pub async fn find_replaceable(scope: &Scope, name: &str) -> anyhow::Result<Option<ClusterSnapshot>> {
    let existing = scope.get::<ClusterSnapshot>(name).await?;
    Ok(existing.filter(|it| !it.annotations().contains_key(ClusterSnapshot::FAILURE)))
}

/// Like [`submit`], but asks an existing snapshot for a new version. Copies get the old one until that is complete.
pub async fn submit_replacement(
    scope: &Scope,
    existing: &ClusterSnapshot,
    source: Source<'_>,
) -> Result<ClusterSnapshot, Failure> {
    let name = &existing.name_any();
    if has_data(existing) && source.with_volumes.is_none() {
        return Err(anyhow!(
            "snapshot {name} holds the data of volumes, which this replacement would delete; pass --with-volumes, or \
             --without-volumes to accept that"
        )
        .into());
    }
    let serial = Some(existing.spec.serial.unwrap_or(0).saturating_add(1));
    let patch = serde_json::json!({"metadata": {"uid": existing.uid()}, "spec": {
        "serial": serial,
        "clusterRequestRef": {"name": source.cluster},
        "withVolumes": source.with_volumes,
        "interruptJobs": source.interrupts_jobs.then_some(true),
        "fromFile": null,
    }});
    let patched = scope.api::<ClusterSnapshot>().patch(name, &PatchParams::default(), &Patch::Merge(patch)).await;
    Ok(patched.map_err(|error| write_error(scope, name, &error))?)
}

/// Lets the team's members with the role `creator` copy a snapshot.
pub async fn open_to_creators(scope: &Scope, name: &str) -> anyhow::Result<()> {
    let patch = serde_json::json!({"metadata": {"annotations": {ClusterSnapshot::FOR_CREATORS: "true"}}});
    let patched = scope.api::<ClusterSnapshot>().patch(name, &PatchParams::default(), &Patch::Merge(patch)).await;
    patched.map(drop).map_err(|error| write_error(scope, name, &error))
}

/// Explains why a snapshot was not written. RBAC's own message has no advice.
pub(super) fn write_error(scope: &Scope, name: &str, error: &kube::Error) -> anyhow::Error {
    let message = errors::explain(error);
    if !["create", "patch", "delete"].into_iter().any(|verb| errors::is_denied_by_rbac(&message, verb)) {
        return scope.error::<ClusterSnapshot>(name, error);
    }
    anyhow!(
        "writing snapshot {name} is forbidden: your role in namespace {} cannot take, replace or delete snapshots; ask \
         an admin of the team to do it. With --for-creators, they let the role creator copy the snapshot",
        scope.namespace
    )
}

/// Deletes a snapshot, and waits until it is gone.
pub(super) async fn remove(scope: &Scope, snapshot: &ClusterSnapshot) -> anyhow::Result<()> {
    scope.start_deletion(snapshot).await.map_err(|error| write_error(scope, &snapshot.name_any(), &error))?;
    scope.wait_for_deletion(snapshot).await
}

/// Returns whether a submitted snapshot keeps an earlier version until its new one is complete.
pub fn is_replacement(submitted: &ClusterSnapshot) -> bool {
    submitted.annotations().contains_key(ClusterSnapshot::TAKEN)
}

/// Waits until the submitted version is taken or has failed, and returns the snapshot.
pub async fn wait_for_outcome(scope: &Scope, submitted: &ClusterSnapshot) -> Result<ClusterSnapshot, Failure> {
    let check = |snapshot: &ClusterSnapshot| {
        let (reason, message) = snapshot.state();
        let is_pending = if is_replacement(submitted) {
            let has_ended = replacement_failure(snapshot).is_some() || snapshot.data_id() == snapshot.desired_data_id();
            snapshot.spec.serial < submitted.spec.serial || !has_ended
        } else {
            [SnapshotReason::Pending, SnapshotReason::TakingVolumes].iter().any(|it| it.as_str() == reason)
        };
        if !is_pending || snapshot.metadata.deletion_timestamp.is_some() {
            return WaitStatus::Done;
        }
        let otherwise = if is_replacement(submitted) { "waiting for the new objects" } else { message };
        WaitStatus::Pending(volume_progress(snapshot).unwrap_or(otherwise).to_owned())
    };
    wait::until(scope.api(), &submitted.name_any(), scope.deadline(), check).await
}

/// Returns the content of the version that [`wait_for_outcome`] has waited for.
pub fn outcome(scope: &Scope, snapshot: &ClusterSnapshot) -> Result<SnapshotContent, Failure> {
    let namespace = &scope.namespace;
    let name = snapshot.name_any();
    if snapshot.metadata.deletion_timestamp.is_some() {
        return Err(Failure::new(
            Code::Denied,
            format!("snapshot {namespace}/{name} was deleted, which has cancelled it"),
        ));
    }
    if let Some(cause) = replacement_failure(snapshot) {
        return Err(Failure::new(Code::Denied, format!("snapshot {namespace}/{name} was not replaced: {cause}")));
    }
    snapshot.usable_content().cloned().ok_or_else(|| {
        let (_, cause) = snapshot.state();
        let delete = delete_command(scope, &name);
        Failure::new(Code::Denied, format!("snapshot {namespace}/{name}: {cause}\nhint: to remove it, run {delete}"))
    })
}

/// Says how to follow a submitted version with volumes, and how to cancel it.
pub fn describe_continuation(scope: &Scope, submitted: &ClusterSnapshot) -> String {
    let name = submitted.name_any();
    let cancel = if is_replacement(submitted) {
        let failure = ClusterSnapshot::REPLACEMENT_FAILURE;
        format!(
            "To cancel it and keep the earlier version, run `kubectl annotate clustersnapshot {name} -n {} \
             {failure}=cancelled` on the platform",
            scope.namespace
        )
    } else {
        format!("To cancel it, run {}", delete_command(scope, &name))
    };
    format!(
        "The platform goes on with the snapshot, and starts the Pods again afterwards. To follow it, run `allot explain \
         snapshot {}`. {cancel}.",
        scope.arguments(&name)
    )
}

fn replacement_failure(snapshot: &ClusterSnapshot) -> Option<&String> {
    snapshot.annotations().get(ClusterSnapshot::REPLACEMENT_FAILURE)
}

fn has_data(snapshot: &ClusterSnapshot) -> bool {
    !DataIndex::known(snapshot).versions.is_empty()
}

fn delete_command(scope: &Scope, name: &str) -> String {
    format!("`allot delete snapshot {}`", scope.arguments(name))
}

/// Deletes a snapshot, waits until it is gone, and returns the message for the user.
pub async fn delete(scope: &Scope, snapshot: &ClusterSnapshot) -> anyhow::Result<String> {
    if let Some(warning) = deletion_warning(snapshot) {
        note(&warning);
    }
    remove(scope, snapshot).await?;

    let name = snapshot.name_any();
    let mut message = format!("Deleted snapshot {name}. Its copies are not affected.");
    let purposes = scope.platform.list::<Purpose>(None, PAGE_SIZE).await.unwrap_or_default();
    for purpose in purposes {
        let source = purpose.spec.snapshot_ref.as_ref();
        if source.is_some_and(|it| it.name == name && it.namespace.as_ref() == Some(&scope.namespace)) {
            message += &format!("\nwarning: Purpose {} uses it, so its new requests are denied", purpose.name_any());
        }
    }
    Ok(message)
}
