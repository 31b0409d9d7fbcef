//! Loads builds of the web server under one tag, and checks that each cluster runs its own.
//!
//! Each check covers one link of the chain from a load to a Pod: the Cluster's record, its snapshot, the copy's record,
//! and the Pod on the host.

use std::collections::BTreeMap;

use allotment_api::names::API_VERSION;
use allotment_api::requests::ClusterSnapshot;
use allotment_core::loaded_images::LOADED_IMAGES;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Event;
use allotment_workloads::{Kind, Object};
use http::Method;
use jiff::Timestamp;

use super::history::Versions;
use super::script::Name;
use super::steps::{Actors, key};
use crate::model::Model;
use crate::virtual_clusters::model::{CLUSTER_ID, Write, describe, is_running};

/// The image of the Deployment `web`, and its full name.
const IMAGE: &str = "web";
const TAG: &str = "docker.io/library/web:latest";

/// The past of the loaded images. A build is its digest, or `null` in a cluster that has loaded none.
#[derive(Debug, Default)]
pub(super) struct Images {
    /// The UID of the Cluster for which each digest was loaded.
    loads: BTreeMap<String, String>,
    /// The builds that each Cluster has recorded, by its UID.
    records: BTreeMap<String, Versions>,
    /// By `NAMESPACE/NAME`.
    snapshots: BTreeMap<String, Snapshot>,
}

#[derive(Debug)]
struct Snapshot {
    /// The UID of the request's Cluster when the snapshot was created.
    source: Option<String>,
    created: Timestamp,
    build: Value,
}

impl Images {
    /// Checks a write to the platform API, before the model applies it.
    pub(super) fn check_platform_write(&mut self, model: &Model, event: &Event, now: Timestamp) -> Result<(), String> {
        let object = || Object::new(json::parse(&event.entry.body()).expect("a stored object is JSON"));
        match event.entry.resource.as_str() {
            "clusters.cluster.openmcp.cloud" => self.check_record(model, &object(), now),
            "clustersnapshots.cluster.openmcp.cloud" => self.check_snapshot(model, &object(), now),
            _ => Ok(()),
        }
    }

    /// Checks that a new Pod on a host gets its cluster's build, and keeps it.
    pub(super) fn check_cluster_write(&self, model: &Model, write: &Write<'_>, now: Timestamp) -> Result<(), String> {
        if write.kind != Kind::Pod || !write.is_on_host() {
            return Ok(());
        }
        let Some(pod) = &write.after else { return Ok(()) };
        let Some(build) = build_of(pod) else { return Ok(()) };
        let is_own = match model.virtual_clusters.before(write) {
            Some(before) => build_of(before).as_ref() == Some(&build),
            None => cluster_of(model, write.tenant, pod).is_none_or(|cluster| self.has_had(&cluster, &build, now)),
        };
        if is_own {
            return Ok(());
        }
        Err(format!("{} runs the build {build}, which is not its cluster's", describe(Kind::Pod, pod)))
    }

    /// Checks that a Cluster starts with the build of its snapshot, and that only a later load changes it.
    fn check_record(&mut self, model: &Model, cluster: &Object, now: Timestamp) -> Result<(), String> {
        let build = recorded_build(cluster.annotation(LOADED_IMAGES));
        self.records.entry(cluster.uid().to_owned()).or_default().record(now, &build);
        let expected = match model.cluster(cluster.uid()) {
            Some((_, before)) => {
                let annotations = before.metadata.annotations.as_ref();
                recorded_build(annotations.and_then(|all| all.get(LOADED_IMAGES)).map(String::as_str))
            }
            None => {
                let snapshot = cluster.annotation(ClusterSnapshot::COPY_OF).and_then(|key| self.snapshots.get(key));
                snapshot.map_or(Value::Null, |snapshot| snapshot.build.clone())
            }
        };
        let is_own_load = self.loads.get(build.text("")).is_some_and(|uid| uid == cluster.uid());
        if build == expected || (is_own_load && build.text("") > expected.text("")) {
            return Ok(());
        }
        Err(format!("Cluster {} has the build {build} instead of {expected}", cluster.name()))
    }

    /// Checks that a snapshot has a build that its source has had since the snapshot was requested.
    fn check_snapshot(&mut self, model: &Model, object: &Object, now: Timestamp) -> Result<(), String> {
        let request = ObjectKey::new(object.namespace(), object.text("spec.clusterRequestRef.name"));
        let source = model.grants.get(&request).map(|grant| grant.spec.cluster_ref.uid.clone());
        let name = format!("{}/{}", object.namespace(), object.name());
        let new = || Snapshot { source: source.clone(), created: now, build: Value::Null };
        let snapshot = self.snapshots.entry(name.clone()).or_insert_with(new);
        if !object.has("status.content") {
            return Ok(());
        }
        let build = object.entry("status.content.images", TAG).map_or(Value::Null, Value::from);
        snapshot.build = build.clone();
        let created = snapshot.created;
        // If the request has got another cluster meanwhile, either can be the source.
        if snapshot.source != source || source.is_none_or(|source| self.has_had(&source, &build, created)) {
            return Ok(());
        }
        Err(format!("ClusterSnapshot {name} has the build {build}, which is not its source's"))
    }

    /// Returns whether a cache can have had this build for a Cluster at `time` or later.
    fn has_had(&self, cluster: &str, build: &Value, time: Timestamp) -> bool {
        self.records.get(cluster).is_some_and(|versions| versions.recent(time).any(|recorded| recorded == build))
    }
}

impl Actors<'_> {
    /// Makes the write of `allot load image`, for a new build. Later builds have greater digests.
    pub(super) async fn load_image(&self, name: Name) {
        let Some((cluster, uid)) = self.find_cluster(name) else { return };
        let digest = format!("sha256:{:064x}", self.serial);
        self.with_history(|history| history.images.loads.insert(digest.clone(), uid.clone()));
        let record = json!({TAG: digest}).to_string();
        let patch = json!({"metadata": {"uid": uid, "annotations": {LOADED_IMAGES: record}}});
        let path = format!("/apis/{API_VERSION}/namespaces/{}/clusters/{}", cluster.namespace, cluster.name);
        self.admin().send(Method::PATCH, &path, patch).await;
    }

    /// Records a violation unless a Pod of the cluster runs a loaded build.
    pub(super) fn expect_loaded_image(&self, name: Name) {
        let cluster = self.find_cluster(name).map(|(_, uid)| uid);
        let host = self.host_of(name).map_or("", |host| host.tenant);
        let mut report = self.platform.checker.report();
        let model = &report.model;
        let is_loaded = |pod: &Object| build_of(pod).is_some_and(|build| !build.is_null());
        let is_own = |pod: &Object| cluster_of(model, host, pod) == cluster;
        let is_found =
            model.virtual_clusters.all(host, Kind::Pod).any(|pod| is_running(pod) && is_loaded(pod) && is_own(pod));
        if !is_found {
            report.violations.push(format!("cluster {} runs no loaded image", key(name)));
        }
    }

    /// Returns the key and the UID of a granted request's Cluster.
    fn find_cluster(&self, name: Name) -> Option<(ObjectKey, String)> {
        let report = self.platform.checker.report();
        let uid = &report.model.grants.get(&key(name))?.spec.cluster_ref.uid;
        let (cluster, _) = report.model.cluster(uid)?;
        Some((ObjectKey::new(&cluster.namespace, &cluster.name), uid.clone()))
    }
}

fn recorded_build(annotation: Option<&str>) -> Value {
    let Some(text) = annotation else { return Value::Null };
    let record = json::parse(text.as_bytes()).expect("the record is JSON");
    record.get(TAG).cloned().unwrap_or_default()
}

/// Returns the build of a Pod on a host, unless it is no web server.
pub(super) fn build_of(pod: &Object) -> Option<Value> {
    let image = pod.list("spec.containers").first()?.text("image");
    match image.split_once('@') {
        Some((IMAGE, digest)) => Some(digest.into()),
        None if image == IMAGE => Some(Value::Null),
        _ => None,
    }
}

/// Returns the UID of the Cluster whose namespace holds a Pod on a host.
fn cluster_of(model: &Model, host: &str, pod: &Object) -> Option<String> {
    let tenant = model.virtual_clusters.get(host, Kind::Namespace, "", pod.namespace())?.annotation(CLUSTER_ID)?;
    let (uid, _) = model.control_planes().find(|(_, stored)| stored == tenant)?;
    Some(uid)
}
