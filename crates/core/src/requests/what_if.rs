//! What-if simulation: runs the scheduler on an in-memory copy of the state, without writing to an API server.
//!
//! # Guarantees
//! The simulation runs the real request and spare decisions sequentially until they converge. The same index, time
//! and changes always produce the same result.
//!
//! # Caveats
//! Time does not advance, so idle Clusters are not deleted and new Clusters stay in provisioning. AccessRequests and
//! the lifecycle of existing Clusters are not simulated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::names;
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{ClusterRequest, ClusterRequestGrant, ClusterRequestSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};

use super::displacement::displaced;
use super::index::{Object, ObjectKind, RequestIndex};
use super::request::{decide_request, to_value};
use super::spares::decide_purpose;
use crate::metadata::whole_seconds;
use crate::write::{Kind, ObjectKey, Write, merge_apply};

/// Maximum writes in one reconcile of a request. A request that creates a Cluster needs seven.
const MAX_REQUEST_STEPS: usize = 16;
/// Maximum writes in one reconcile of a Purpose. Each spare needs two.
const MAX_SPARE_STEPS: usize = 20_000;
/// Maximum reconciles of one request. Exceeding it means that decisions undo each other.
const MAX_RECONCILES: usize = 10_000;

/// A what-if simulation on a copy of the platform's state.
#[derive(Clone, Debug)]
pub struct WhatIf {
    index: RequestIndex,
    now: Timestamp,
    names: Counter,
    revision: u64,
    created_clusters: Vec<ObjectKey>,
}

/// The outcome of a simulated request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WhatIfOutcome {
    /// The request has a Grant.
    Granted {
        /// The bound Cluster.
        cluster: ObjectKey,
    },
    /// The request was not granted.
    Refused {
        /// `Denied` or `Pending`.
        verdict: Verdict,
        /// The machine-readable reason.
        reason: String,
        /// The human-readable message.
        message: String,
    },
    /// The request has no decision or does not exist.
    Undecided,
}

/// An error from applying a write to the simulated state.
#[derive(Debug, thiserror::Error)]
pub enum WhatIfWriteError {
    /// The object already exists, is missing or does not match the preconditions.
    #[error("{kind} {key} changed after the write was planned")]
    Changed {
        /// The object's kind.
        kind: &'static str,
        /// The object's namespace and name.
        key: ObjectKey,
    },
    /// The resulting object cannot be decoded.
    #[error("cannot decode {kind} {key} after applying the write")]
    Unreadable {
        /// The object's kind.
        kind: &'static str,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The decoding error.
        #[source]
        source: serde_json::Error,
    },
}

/// An error that prevents a simulation from converging.
#[derive(Debug, thiserror::Error)]
pub enum WhatIfError {
    /// A write failed.
    #[error("failed to apply a simulated write")]
    Write(#[from] WhatIfWriteError),
    /// An object exceeded its step limit.
    #[error("{kind} {key} did not converge after {times} steps")]
    Steps {
        /// The object's kind.
        kind: &'static str,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The number of steps taken.
        times: usize,
    },
}

/// The kind of object to reconcile.
#[derive(Clone, Copy, Debug)]
enum Subject {
    Request,
    Purpose,
}

impl Subject {
    fn kind(self) -> &'static str {
        match self {
            Subject::Request => "ClusterRequest",
            Subject::Purpose => "Purpose",
        }
    }

    fn max_steps(self) -> usize {
        match self {
            Subject::Request => MAX_REQUEST_STEPS,
            Subject::Purpose => MAX_SPARE_STEPS,
        }
    }
}

impl WhatIf {
    /// Starts a simulation at `now`. Bound requests are reconciled only if they change.
    pub fn new(mut index: RequestIndex, now: Timestamp) -> Self {
        index.enqueue_only_unbound();
        WhatIf { index, now, names: Counter::default(), revision: 0, created_clusters: Vec::new() }
    }

    /// Returns the current simulated state.
    pub fn index(&self) -> &RequestIndex {
        &self.index
    }

    /// Returns the created Clusters, including spares, in creation order.
    pub fn created_clusters(&self) -> &[ObjectKey] {
        &self.created_clusters
    }

    /// Adds or replaces an object, bypassing admission.
    pub fn put(&mut self, object: Object) {
        self.index.apply(object);
    }

    /// Marks a Cluster as draining. Returns `false` if it does not exist.
    pub fn drain(&mut self, cluster: &ObjectKey) -> bool {
        let Some(drained) = self.index.clusters.get(cluster) else { return false };
        let mut drained = drained.as_ref().clone();
        let since = whole_seconds(self.now).to_string();
        drained.metadata.annotations.get_or_insert_default().insert(names::DRAINING.to_owned(), since);
        self.index.apply(Object::Cluster(Arc::new(drained)));
        true
    }

    /// Marks a ClusterProvider as not ready. Returns `false` if it does not exist.
    pub fn stop_provider(&mut self, name: &str) -> bool {
        let Some(mut provider) = self.index.providers.get(name).cloned() else { return false };
        provider.status.get_or_insert_default().ready = false;
        self.index.apply(Object::Provider(Arc::new(provider)));
        true
    }

    /// Adds `count` identical requests with unused names and returns their keys.
    pub fn add_requests(
        &mut self,
        namespace: &str,
        stem: &str,
        spec: &ClusterRequestSpec,
        count: usize,
    ) -> Vec<ObjectKey> {
        let width = count.to_string().len();
        let mut keys = Vec::with_capacity(count);
        let mut number = 0_usize;
        while keys.len() < count {
            number += 1;
            let key = ObjectKey::new(namespace, format!("{stem}-{number:0width$}"));
            if self.index.requests.contains_key(&key) || self.index.grants.contains_key(&key) {
                continue;
            }
            let mut request = ClusterRequest::new(&key.name, spec.clone());
            request.metadata.namespace = Some(namespace.to_owned());
            request.metadata.uid = Some(self.next("uid"));
            let marks = [names::REQUESTED_BY_OPERATOR, MAY_USE_LOCAL_NODES];
            request.metadata.annotations = Some(marks.map(|mark| (mark.to_owned(), "true".to_owned())).into());
            request.metadata.resource_version = Some(self.next("revision"));
            request.metadata.generation = Some(1);
            request.metadata.creation_timestamp = Some(Time(whole_seconds(self.now)));
            self.index.apply(Object::Request(Arc::new(request)));
            keys.push(key);
        }
        keys
    }

    /// Reconciles until the state converges. Returns the number of writes.
    ///
    /// # Errors
    /// Fails if the decisions do not converge, which indicates a bug.
    pub fn run(&mut self) -> Result<usize, WhatIfError> {
        self.run_with_progress(|_, _| {})
    }

    /// Works like [`WhatIf::run`], and calls `progress` with the numbers of reconciled and queued requests.
    ///
    /// # Errors
    /// See [`WhatIf::run`].
    pub fn run_with_progress(&mut self, mut progress: impl FnMut(usize, usize)) -> Result<usize, WhatIfError> {
        let mut requests = BTreeSet::new();
        let mut purposes = BTreeSet::new();
        let mut writes = 0;
        let mut decided = 0;
        let mut reconciles = BTreeMap::<ObjectKey, usize>::new();
        loop {
            let dirty = self.index.take_dirty();
            requests.extend(dirty.requests.iter().filter_map(|key| self.index.queue_order(key)));
            purposes.extend(dirty.purposes);
            // Drain the request queue first, so that creating spares never delays a request.
            if let Some(next) = requests.pop_first() {
                progress(decided, requests.len());
                decided += 1;
                let reconciles = reconciles.entry(next.key().clone()).or_insert(0);
                *reconciles += 1;
                if *reconciles > MAX_RECONCILES {
                    let kind = Subject::Request.kind();
                    return Err(WhatIfError::Steps { kind, key: next.key().clone(), times: MAX_RECONCILES });
                }
                writes += self.decide(Subject::Request, next.key())?;
            } else if let Some(spare) = displaced(&self.index, self.now).pop_first() {
                self.index.delete(ObjectKind::Cluster, &spare);
                self.created_clusters.retain(|created| *created != spare);
                writes += 1;
            } else if let Some(next) = purposes.pop_first() {
                writes += self.decide(Subject::Purpose, &next)?;
            } else {
                return Ok(writes);
            }
        }
    }

    fn decide(&mut self, subject: Subject, key: &ObjectKey) -> Result<usize, WhatIfError> {
        let max_steps = subject.max_steps();
        for step in 0..max_steps {
            let write = match subject {
                Subject::Request => decide_request(&self.index, key, self.now, &mut self.names).write().cloned(),
                Subject::Purpose => decide_purpose(&self.index, &key.name, self.now, &mut self.names).write().cloned(),
            };
            match write {
                Some(write) => self.apply_write(&write)?,
                None => return Ok(step),
            }
        }
        Err(WhatIfError::Steps { kind: subject.kind(), key: key.clone(), times: max_steps })
    }

    /// Returns the outcome of a request.
    pub fn outcome(&self, key: &ObjectKey) -> WhatIfOutcome {
        let Some(request) = self.index.requests.get(key) else { return WhatIfOutcome::Undecided };
        let is_current =
            |grant: &&Arc<ClusterRequestGrant>| Some(&grant.spec.request_uid) == request.metadata.uid.as_ref();
        if let Some(grant) = self.index.grants.get(key).filter(is_current) {
            let bound = &grant.spec.cluster_ref;
            return WhatIfOutcome::Granted { cluster: ObjectKey::new(bound.namespace.clone(), bound.name.clone()) };
        }
        match request.status.as_ref().and_then(|status| status.status.map(|verdict| (verdict, status))) {
            Some((verdict, status)) => {
                WhatIfOutcome::Refused { verdict, reason: status.reason.clone(), message: status.message.clone() }
            }
            None => WhatIfOutcome::Undecided,
        }
    }

    /// Applies a write with Kubernetes semantics for preconditions, UIDs and finalizers.
    ///
    /// # Errors
    /// Fails if the write conflicts with the current state or produces an undecodable object.
    pub fn apply_write(&mut self, write: &Write) -> Result<(), WhatIfWriteError> {
        match write {
            Write::Create { kind, key, object } => {
                if self.object(*kind, key).is_some() {
                    return Err(changed(*kind, key));
                }
                let mut object = object.to_value();
                if let Some(fields) = object.as_object_mut() {
                    fields.remove("status");
                }
                object["metadata"]["uid"] = json!(self.next("uid"));
                object["metadata"]["generation"] = json!(1);
                object["metadata"]["creationTimestamp"] = json!(whole_seconds(self.now).to_string());
                if *kind == Kind::Cluster {
                    self.created_clusters.push(key.clone());
                }
                self.store(*kind, key, object)
            }
            Write::Apply { kind, key, object } => {
                let object = object.to_value();
                let old = self.get_checked(*kind, key, &object["metadata"])?;
                let mut new = old.clone();
                if let Some(annotations) = object["metadata"].get("annotations") {
                    merge_apply(&mut new["metadata"]["annotations"], annotations);
                }
                let mut finalizers = old["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
                for finalizer in object["metadata"]["finalizers"].as_array().into_iter().flatten() {
                    if !finalizers.contains(finalizer) {
                        finalizers.push(finalizer.clone());
                    }
                }
                new["metadata"]["finalizers"] = Value::Array(finalizers);
                self.store(*kind, key, new)
            }
            Write::ApplyStatus { kind, key, object } => {
                let object = object.to_value();
                let mut new = self.get_checked(*kind, key, &object["metadata"])?;
                let mut status = object["status"].clone();
                if let Some(applied) = status["conditions"].as_array_mut() {
                    // Keep the conditions of other field managers.
                    let others = new["status"]["conditions"].as_array().into_iter().flatten();
                    let kept: Vec<Value> = others
                        .filter(|existing| applied.iter().all(|condition| condition["type"] != existing["type"]))
                        .cloned()
                        .collect();
                    applied.splice(0..0, kept);
                }
                merge_apply(&mut new["status"], &status);
                self.store(*kind, key, new)
            }
            Write::Patch { kind, key, patch } => {
                let patch = patch.to_value();
                let old = self.get_checked(*kind, key, &patch["metadata"])?;
                let mut new = old.clone();
                merge_apply(&mut new, &patch);
                if let Some(fields) = new.as_object_mut() {
                    fields.insert("status".to_owned(), old["status"].clone());
                }
                if new["spec"] != old["spec"] {
                    new["metadata"]["generation"] = json!(old["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
                }
                self.store(*kind, key, new)
            }
            Write::PatchStatus { kind, key, patch } => {
                let patch = patch.to_value();
                let mut new = self.get_checked(*kind, key, &patch["metadata"])?;
                merge_apply(&mut new["status"], &patch["status"]);
                self.store(*kind, key, new)
            }
            Write::Delete { kind, key, uid, resource_version } => {
                let mut preconditions = json!({ "uid": uid });
                if let Some(version) = resource_version {
                    preconditions["resourceVersion"] = json!(version);
                }
                let mut new = self.get_checked(*kind, key, &preconditions)?;
                new["metadata"]["deletionTimestamp"] = json!(whole_seconds(self.now).to_string());
                self.store(*kind, key, new)
            }
        }
    }

    /// Returns the object if it matches the preconditions.
    fn get_checked(&self, kind: Kind, key: &ObjectKey, preconditions: &Value) -> Result<Value, WhatIfWriteError> {
        let object = self.object(kind, key).ok_or_else(|| changed(kind, key))?;
        let differs = |field| preconditions.get(field).is_some_and(|expected| *expected != object["metadata"][field]);
        match differs("uid") || differs("resourceVersion") {
            true => Err(changed(kind, key)),
            false => Ok(object),
        }
    }

    /// Returns a simulated object with all its fields, as an API server would.
    pub fn object(&self, kind: Kind, key: &ObjectKey) -> Option<Value> {
        let index = &self.index;
        match kind {
            Kind::ClusterProvider => index.providers.get(&key.name).map(to_value),
            Kind::Purpose => index.purposes.get(&key.name).map(to_value),
            Kind::Cluster => index.clusters.get(key).map(|it| to_value(it.as_ref())),
            Kind::ClusterRequest => index.request(key).map(to_value),
            Kind::ClusterRequestGrant => index.grants.get(key).map(|it| to_value(it.as_ref())),
            Kind::AccessRequest => index.access.get(key).map(|it| to_value(it.as_ref())),
        }
    }

    /// Stores an object, or removes it if it is terminating and has no finalizers.
    fn store(&mut self, kind: Kind, key: &ObjectKey, mut object: Value) -> Result<(), WhatIfWriteError> {
        let metadata = &object["metadata"];
        let has_finalizers = metadata["finalizers"].as_array().is_some_and(|list| !list.is_empty());
        if metadata.get("deletionTimestamp").is_some_and(|time| !time.is_null()) && !has_finalizers {
            self.index.delete(object_kind(kind), key);
            return Ok(());
        }
        object["metadata"]["resourceVersion"] = json!(self.next("revision"));
        let undecodable = |source| WhatIfWriteError::Unreadable { kind: kind.as_str(), key: key.clone(), source };
        self.index.apply(read_object(kind, object).map_err(undecodable)?);
        Ok(())
    }

    fn next(&mut self, label: &str) -> String {
        self.revision += 1;
        format!("trial-{label}-{}", self.revision)
    }
}

fn changed(kind: Kind, key: &ObjectKey) -> WhatIfWriteError {
    WhatIfWriteError::Changed { kind: kind.as_str(), key: key.clone() }
}

fn object_kind(kind: Kind) -> ObjectKind {
    match kind {
        Kind::ClusterProvider => ObjectKind::Provider,
        Kind::Purpose => ObjectKind::Purpose,
        Kind::Cluster => ObjectKind::Cluster,
        Kind::ClusterRequest => ObjectKind::Request,
        Kind::ClusterRequestGrant => ObjectKind::Grant,
        Kind::AccessRequest => ObjectKind::Access,
    }
}

fn read_object(kind: Kind, object: Value) -> Result<Object, serde_json::Error> {
    fn read<T: DeserializeOwned>(object: Value) -> Result<Arc<T>, serde_json::Error> {
        from_value(object).map(Arc::new)
    }
    Ok(match kind {
        Kind::ClusterProvider => Object::Provider(read(object)?),
        Kind::Purpose => Object::Purpose(Arc::new(from_value(object)?)),
        Kind::Cluster => Object::Cluster(read(object)?),
        Kind::ClusterRequest => Object::Request(Arc::new(from_value(object)?)),
        Kind::ClusterRequestGrant => Object::Grant(read(object)?),
        Kind::AccessRequest => Object::Access(Arc::new(from_value(object)?)),
    })
}

/// A deterministic source of distinct name proposals. The first letter varies fastest, because names are truncated.
#[derive(Clone, Debug, Default)]
struct Counter(u64);

impl Iterator for Counter {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        const LETTERS: &[u8; 20] = b"bcdfghjklmnpqrstvwxz";
        self.0 += 1;
        let mut rest = self.0;
        let mut text = String::new();
        for _ in 0..10 {
            let letter = usize::try_from(rest % 20).ok().and_then(|index| LETTERS.get(index));
            text.push(char::from(*letter.unwrap_or(&b'b')));
            rest /= 20;
        }
        Some(text)
    }
}
