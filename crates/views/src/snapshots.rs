//! The state of ClusterSnapshots, and what users must know about their copies.

use allotment_api::names::CREATED_BY;
use allotment_api::reasons::ConditionType;
use allotment_api::requests::{ClusterSnapshot, SnapshotContent, SnapshotVolumes};
use allotment_core::conditions;
use allotment_core::metadata::annotation;
use allotment_core::snapshots::volume_progress;
use allotment_core::snapshots::volumes::{DataIndex, pending_id};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use crate::format;

/// The headings of [`SnapshotSummary::cells`].
pub(crate) const COLUMNS: [&str; 8] = ["NAME", "STATUS", "SOURCE", "TYPE", "VERSION", "OBJECTS", "SIZE", "AGE"];

/// The consequence of [`ClusterSnapshot::FOR_CREATORS`].
pub const FOR_CREATORS_NOTE: &str = "The team's members with the role creator can copy the snapshot.";

#[derive(Debug, Serialize)]
pub struct SnapshotSummary {
    pub name: String,
    pub namespace: String,
    /// `Ready`, or the reason why the snapshot is not.
    pub status: String,
    pub message: String,
    /// The name of the ClusterRequest, which may no longer exist.
    pub source: String,
    /// Set while the snapshot is ready.
    pub content: Option<SnapshotContent>,
    pub created: Option<Timestamp>,
    /// The user who has taken the snapshot, or last replaced it.
    #[serde(rename = "createdBy", skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    #[serde(rename = "forCreators", skip_serializing_if = "std::ops::Not::not")]
    pub is_for_creators: bool,
    /// Set while the volumes are being copied, for the first version or for a replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// Set if the data is on a host that the namespace must not use.
    #[serde(rename = "outOfPolicy", skip_serializing_if = "Option::is_none")]
    pub out_of_policy: Option<String>,
}

impl SnapshotSummary {
    pub fn of(snapshot: &ClusterSnapshot) -> Self {
        let (reason, message) = snapshot.state();
        let content = snapshot.usable_content();
        let reported = snapshot.status.as_ref().map_or(&[][..], |status| &status.conditions);
        // The condition of a terminating snapshot says what the deletion waits for.
        let ready = conditions::find(reported, ConditionType::Ready).filter(|ready| ready.reason == reason);
        let message = ready.map_or(message, |ready| &ready.message);
        SnapshotSummary {
            name: snapshot.metadata.name.clone().unwrap_or_default(),
            namespace: snapshot.metadata.namespace.clone().unwrap_or_default(),
            status: if content.is_some() { "Ready" } else { reason }.to_owned(),
            message: message.to_owned(),
            source: snapshot.spec.cluster_request_ref.name.clone(),
            content: content.cloned(),
            created: snapshot.metadata.creation_timestamp.as_ref().map(|time| time.0),
            created_by: annotation(&snapshot.metadata, CREATED_BY).map(str::to_owned),
            is_for_creators: snapshot.is_for_creators(),
            progress: volume_progress(snapshot).map(str::to_owned),
            out_of_policy: conditions::find(reported, ConditionType::OutOfPolicy).map(|it| it.message.clone()),
        }
    }

    /// Returns the cells under [`COLUMNS`].
    pub fn cells(&self, now: Timestamp) -> Vec<String> {
        let cell = |text: fn(&SnapshotContent) -> String| self.content.as_ref().map_or_else(|| "-".to_owned(), text);
        vec![
            self.name.clone(),
            self.status.clone(),
            self.source.clone(),
            cell(|content| cluster_type(content).to_owned()),
            cell(|content| content.version.clone()),
            cell(|content| content.objects.to_string()),
            cell(|content| format::size(content.bytes.unsigned_abs())),
            format::age(self.created, now),
        ]
    }

    fn volumes(&self) -> Option<&SnapshotVolumes> {
        self.content.as_ref()?.volumes.as_ref()
    }

    /// Returns the text of `allot explain snapshot`.
    pub fn explain(&self) -> String {
        let SnapshotSummary { name, namespace, status, message, source, .. } = self;
        let mut lines =
            vec![format!("ClusterSnapshot {namespace}/{name}: {status}: {message}"), format!("Source:   {source}")];
        lines.extend(self.created_by.as_ref().map(|creator| format!("Creator:  {creator}")));
        if let Some(content) = &self.content {
            lines.push(format!("Content:  {}", describe(content)));
            lines.extend(
                content.taken_at.as_ref().map(|at| format!("Taken:    {}, at revision {}", at.0, content.revision)),
            );
            lines.extend(self.volumes().map(|volumes| format!("Volumes:  {}", describe_volumes(volumes))));
            lines.extend(self.progress.as_ref().map(|progress| format!("Replacement: {progress}")));
            lines.extend(notes(content));
        }
        lines.extend(self.is_for_creators.then(|| FOR_CREATORS_NOTE.to_owned()));
        lines.extend(self.out_of_policy.as_ref().map(|message| format!("warning: OutOfPolicy: {message}")));
        format::lines(&lines)
    }
}

/// Returns the table of `allot get snapshots`.
pub fn table(snapshots: &[SnapshotSummary], with_namespace: bool, wide: bool, now: Timestamp) -> String {
    let with_volumes = snapshots.iter().any(|snapshot| snapshot.volumes().is_some());
    let mut heading = Vec::from_iter(with_namespace.then_some("NAMESPACE"));
    heading.extend(COLUMNS);
    heading.extend(with_volumes.then_some("VOLUMES"));
    heading.extend(wide.then_some("MESSAGE"));
    let row = |snapshot: &SnapshotSummary| -> Vec<String> {
        let mut cells = Vec::from_iter(with_namespace.then(|| snapshot.namespace.clone()));
        cells.extend(snapshot.cells(now));
        if with_volumes {
            let describe = |it: &SnapshotVolumes| format!("{} on {}", format::amount(it.bytes.unsigned_abs()), it.host);
            cells.push(snapshot.volumes().map_or_else(|| "-".to_owned(), describe));
        }
        cells.extend(wide.then(|| snapshot.message.clone()));
        cells
    };
    format::table(&heading, &snapshots.iter().map(row).collect::<Vec<_>>())
}

/// Describes the data of a snapshot's volumes.
pub fn describe_volumes(volumes: &SnapshotVolumes) -> String {
    let claims = if volumes.claims == 1 { "1 claim".to_owned() } else { format!("{} claims", volumes.claims) };
    let size = format::amount(volumes.bytes.unsigned_abs());
    let reserved = format::size(volumes.reserved_bytes.unsigned_abs());
    format!("{size} from {claims}, in {reserved} of storage on host {}", volumes.host)
}

/// Returns what the user must know before a snapshot is deleted, if that deletes data or cancels a transfer.
pub fn deletion_warning(snapshot: &ClusterSnapshot) -> Option<String> {
    let name = snapshot.metadata.name.as_deref().unwrap_or_default();
    if let Some(volumes) = snapshot.usable_content().and_then(|content| content.volumes.as_ref()) {
        return Some(format!("This deletes the volume data of snapshot {name}: {}.", describe_volumes(volumes)));
    }
    if snapshot.spec.has_volumes() && pending_id(snapshot).is_some() {
        return Some(format!("This cancels snapshot {name}, and deletes the data that it has copied so far."));
    }
    let host = DataIndex::known(snapshot).hosts().next()?.to_owned();
    Some(format!("This deletes the volume data that snapshot {name} has on host {host}."))
}

/// Describes a snapshot's data in a few words.
pub fn describe(content: &SnapshotContent) -> String {
    let kind = cluster_type(content);
    let size = format::size(content.bytes.unsigned_abs());
    format!("{kind} cluster, Kubernetes {}, {} objects, {size}", content.version, content.objects)
}

const COPY_WITH_VOLUMES: &str = "A copy starts its workloads again, with new addresses and with this data in its \
                                 volumes. It takes no host name from another cluster.";

/// Returns what the owner of a snapshot must know.
pub fn notes(content: &SnapshotContent) -> Vec<String> {
    let secrets = match content.secrets {
        0 => None,
        1 => Some("1 Secret".to_owned()),
        count => Some(format!("{count} Secrets")),
    };
    let secrets = secrets.map(|secrets| format!("The snapshot contains {secrets}, which every copy gets."));
    let mut notes = Vec::from_iter(secrets);
    if content.volumes.as_ref().is_some_and(|volumes| volumes.claims == 0) {
        notes.push("No claim of the cluster had a volume, so the snapshot holds no data.".to_owned());
    } else if content.volumes.is_some() {
        notes.push(COPY_WITH_VOLUMES.to_owned());
    } else if content.is_virtual {
        notes.push(VIRTUAL_COPY.to_owned());
    }
    if content.is_virtual && content.volumes.is_none() && content.claims.is_some_and(|claims| claims > 0) {
        notes.push("To include the data in the volumes, take the snapshot with --with-volumes.".to_owned());
    }
    notes
}

/// Returns what the user of a copy must know. `snapshot` is `NAMESPACE/NAME`.
pub fn copy_notes(snapshot: &str, is_virtual: bool) -> Vec<String> {
    let origin = format!("This cluster is a copy of snapshot {snapshot}, including its applications' Secrets.");
    std::iter::once(origin).chain(is_virtual.then(|| VIRTUAL_COPY.to_owned())).collect()
}

const VIRTUAL_COPY: &str =
    "A copy starts its workloads again, with new addresses. It takes no host name from another cluster.";

fn cluster_type(content: &SnapshotContent) -> &'static str {
    if content.is_virtual { "virtual" } else { "logical" }
}
