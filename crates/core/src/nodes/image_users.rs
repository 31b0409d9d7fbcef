//! Decides who needs each loaded image, and so which images can be deleted (docs/adr/nodes.md#loaded-images).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::hosts;
use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_api::state::DamagedState;
use allotment_lifecycle::{Phase, Record};
use allotment_machinery::printable::counted;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;

use super::image_catalog::{Entry, ImageCatalog};
use crate::loaded_images::{ImageName, LoadedImages};
use crate::metadata::has_finalizer;
use crate::requests::{can_be_undeleted, copied_snapshot, is_provisioned};
use crate::snapshots::{needs_replacement, taken_id};
use crate::write::ObjectKey;

/// The objects that can need an image.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    pub clusters: Vec<Cluster>,
    pub snapshots: Vec<ClusterSnapshot>,
    /// The Pods of the cluster that has the nodes.
    pub pods: Vec<Pod>,
}

/// A reason to keep an image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImageUser {
    /// The image was loaded for the nodes themselves.
    Nodes,
    /// The image was loaded for this cluster, or for the source of this snapshot.
    Holder(String),
    /// This many unfinished Pods name the image.
    Pods(usize),
    /// The image is the newest of its tag, which the stopped Pods of this cluster or snapshot may name.
    Possible(String),
}

/// The reason why the users of the images are not known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownUsers {
    #[error(transparent)]
    Damaged(#[from] DamagedState),
    #[error("snapshot {0} is being taken; try again when `allot get snapshots -A` shows that it is ready")]
    PendingSnapshot(String),
}

/// A virtual cluster or a snapshot of one.
struct Holder {
    label: String,
    images: LoadedImages,
    /// The last time at which its Pods can have run. It is unset if the nodes show the Pods.
    stopped_by: Option<Timestamp>,
}

impl fmt::Display for ImageUser {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ImageUser::Nodes => write!(formatter, "nodes"),
            ImageUser::Holder(label) => write!(formatter, "{label}"),
            ImageUser::Pods(count) => write!(formatter, "{}", counted(*count, "Pod")),
            ImageUser::Possible(label) => write!(formatter, "possibly {label}"),
        }
    }
}

/// Returns the users of each entry, by its serial.
pub fn find_users(
    catalog: &ImageCatalog,
    observed: &Observed,
) -> Result<BTreeMap<u64, BTreeSet<ImageUser>>, UnknownUsers> {
    let mut holders = Vec::new();
    for cluster in &observed.clusters {
        holders.extend(Holder::of_cluster(cluster)?);
    }
    for snapshot in &observed.snapshots {
        holders.extend(Holder::of_snapshot(snapshot)?);
    }
    let pods: Vec<BTreeSet<String>> = observed.pods.iter().map(references_of).collect();
    let references = catalog.references();

    let mut all = BTreeMap::new();
    for entry in catalog.entries() {
        let image = &entry.image;
        let is_newest = references.get(image.name.as_str()).is_some_and(|newest| newest.serial == entry.serial);
        let mut users: BTreeSet<_> = holders.iter().filter_map(|holder| holder.use_of(entry, is_newest)).collect();
        if entry.is_shared {
            users.insert(ImageUser::Nodes);
        }
        let names_image = |names: &&BTreeSet<String>| {
            !names.is_disjoint(&image.references) || (is_newest && names.contains(&image.name))
        };
        let count = pods.iter().filter(names_image).count();
        if count > 0 {
            users.insert(ImageUser::Pods(count));
        }
        all.insert(entry.serial, users);
    }
    Ok(all)
}

impl Holder {
    fn of_cluster(cluster: &Cluster) -> Result<Option<Self>, DamagedState> {
        let metadata = &cluster.metadata;
        let images = LoadedImages::of(metadata)?;
        // A new copy has its images before it has the provider's finalizer.
        let is_virtual = has_finalizer(metadata, hosts::FINALIZER) || !images.0.is_empty();
        if !is_virtual || metadata.deletion_timestamp.is_some() {
            return Ok(None);
        }
        let is_new_copy = !is_provisioned(cluster) && copied_snapshot(cluster).is_some();
        let record = Record::of(cluster)?;
        let is_in_operation = record.phase() != Phase::Awake || record.move_status().is_some();
        let is_stopped = is_in_operation || can_be_undeleted(cluster) || is_new_copy;
        // Users know a cluster by the name of its request.
        let key = match cluster.spec.tenants.first() {
            Some(tenant) => ObjectKey::new(&tenant.namespace, &tenant.name),
            None => ObjectKey::of(metadata),
        };
        Ok(Some(Holder { label: format!("cluster {key}"), images, stopped_by: is_stopped.then_some(Timestamp::MAX) }))
    }

    fn of_snapshot(snapshot: &ClusterSnapshot) -> Result<Option<Self>, UnknownUsers> {
        let key = ObjectKey::of(&snapshot.metadata);
        let content = snapshot.usable_content();
        let (reason, _) = snapshot.state();
        // The status lags behind a replacement, and is absent after a wipe.
        let is_outdated = needs_replacement(snapshot) || snapshot.data_id() != taken_id(snapshot);
        if reason == SnapshotReason::Pending.as_str() || (content.is_some() && is_outdated) {
            return Err(UnknownUsers::PendingSnapshot(key.to_string()));
        }
        let Some(content) = content.filter(|content| content.is_virtual) else { return Ok(None) };
        Ok(Some(Holder {
            label: format!("snapshot {key}"),
            images: LoadedImages(content.images.clone()),
            stopped_by: Some(content.taken_at.as_ref().map_or(Timestamp::MAX, |time| time.0)),
        }))
    }

    fn use_of(&self, entry: &Entry, is_newest: bool) -> Option<ImageUser> {
        if let Some(digest) = self.images.0.get(&entry.image.name) {
            return (*digest == entry.image.digest).then(|| ImageUser::Holder(self.label.clone()));
        }
        // A snapshot's time has only whole seconds.
        let can_have_run = self.stopped_by.is_some_and(|time| time.as_second() >= entry.named_since.as_second());
        (is_newest && can_have_run).then(|| ImageUser::Possible(self.label.clone()))
    }
}

/// Returns the names under which the container runtime looks for the images of a Pod that can still need them.
fn references_of(pod: &Pod) -> BTreeSet<String> {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let Some(spec) = &pod.spec else { return BTreeSet::new() };
    if matches!(phase, Some("Succeeded" | "Failed")) {
        return BTreeSet::new();
    }
    let mut images = Vec::new();
    images.extend(spec.containers.iter().filter_map(|container| container.image.as_ref()));
    images.extend(spec.init_containers.iter().flatten().filter_map(|container| container.image.as_ref()));
    images.extend(spec.ephemeral_containers.iter().flatten().filter_map(|container| container.image.as_ref()));
    images.extend(spec.volumes.iter().flatten().filter_map(|volume| volume.image.as_ref()?.reference.as_ref()));
    images.into_iter().filter_map(|image| ImageName::parse(image).ok()).map(|name| name.reference()).collect()
}

#[cfg(test)]
mod tests {
    use allotment_api::names::SLEEP;
    use serde_json::{Value, json};

    use super::*;
    use crate::loaded_images::LOADED_IMAGES;
    use crate::nodes::image_catalog::tests::load;

    fn digest(character: &str) -> String {
        format!("sha256:{}", character.repeat(64))
    }

    fn cluster(annotations: Value) -> Cluster {
        let metadata =
            json!({"namespace": "n", "name": "c", "finalizers": [hosts::FINALIZER], "annotations": annotations});
        Cluster { metadata: serde_json::from_value(metadata).unwrap(), ..Cluster::new("", Default::default()) }
    }

    fn snapshot(images: Value, taken_at: &str) -> ClusterSnapshot {
        let mut snapshot = ClusterSnapshot::of_request("s", "c");
        snapshot.metadata.namespace = Some("n".to_owned());
        let ready = json!({"type": "Ready", "status": "True", "reason": "Taken", "message": "",
            "lastTransitionTime": taken_at});
        let content = json!({"clusterProviderRef": {"name": "virtual", "profile": "local"}, "virtual": true,
            "version": "", "revision": "", "objects": 0, "secrets": 0, "bytes": 0, "takenAt": taken_at,
            "images": images});
        snapshot.status = serde_json::from_value(json!({"conditions": [ready], "content": content})).unwrap();
        snapshot
    }

    fn pod(image: &str, phase: &str) -> Pod {
        let spec = json!({"containers": [], "initContainers": [{"name": "init", "image": image}]});
        serde_json::from_value(json!({"spec": spec, "status": {"phase": phase}})).unwrap()
    }

    /// Checks the users of an older and a newer image with the name `web:1`, which were loaded in seconds 1 and 2.
    #[track_caller]
    fn check(observed: Observed, expected: &str) {
        let mut catalog = ImageCatalog::default();
        load(&mut catalog, "web:1", &digest("a"), false);
        load(&mut catalog, "web:1", &digest("b"), false);
        let describe = |users: &BTreeSet<ImageUser>| users.iter().map(ToString::to_string).collect::<String>();
        let found = match find_users(&catalog, &observed) {
            Ok(users) => users.values().map(describe).collect::<Vec<_>>().join("|"),
            Err(error) => format!("{:.30}", error.to_string()),
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn cluster_needs_its_own_images_and_while_it_sleeps_possibly_the_newest() {
        let own = json!({"docker.io/library/web:1": digest("a")}).to_string();
        let asleep = r#"{"phase": "Asleep"}"#;
        for (annotations, expected) in [
            (json!({}), "|"),
            (json!({LOADED_IMAGES: own}), "cluster n/c|"),
            (json!({LOADED_IMAGES: own, SLEEP: asleep}), "cluster n/c|"),
            (json!({SLEEP: asleep}), "|possibly cluster n/c"),
            (json!({LOADED_IMAGES: "{"}), "annotation allotment.dev/loade"),
        ] {
            check(Observed { clusters: vec![cluster(annotations)], ..Observed::default() }, expected);
        }
    }

    #[test]
    fn snapshot_needs_its_images_and_possibly_those_that_were_loaded_before_it() {
        let own = json!({"docker.io/library/web:1": digest("a")});
        let mut wiped = snapshot(own.clone(), "1970-01-01T00:00:01Z");
        wiped.status = None;
        for (snapshot, expected) in [
            (snapshot(own, "1970-01-01T00:00:01Z"), "snapshot n/s|"),
            (snapshot(json!({}), "1970-01-01T00:00:01Z"), "|possibly snapshot n/s"),
            (snapshot(json!({}), "1970-01-01T00:00:00Z"), "|"),
            (wiped, "snapshot n/s is being taken; t"),
        ] {
            check(Observed { snapshots: vec![snapshot], ..Observed::default() }, expected);
        }
    }

    #[test]
    fn unfinished_pod_needs_its_digest_or_the_newest_of_its_tag() {
        let pinned = format!("web:1@{}", digest("a"));
        for (pod, expected) in
            [(pod(&pinned, "Running"), "1 Pod|"), (pod("web:1", "Pending"), "|1 Pod"), (pod(&pinned, "Failed"), "|")]
        {
            check(Observed { pods: vec![pod], ..Observed::default() }, expected);
        }
    }
}
