//! An in-memory store with Kubernetes write semantics, and schedulers with possibly stale views of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::requests::{ClusterRequest, Finding, Purpose};
use allotment_core::requests::{
    ClusterPlan, Forecast, Object, ObjectKind, Plan, RequestIndex, decide_cluster, decide_purpose, decide_request,
    forecast_with_all_findings, schedule_batch,
};
use allotment_core::write::{Kind, ObjectKey, Write, merge_apply};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

/// An object's kind and key.
pub(crate) type ObjectId = (String, ObjectKey);

#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    pub(crate) objects: BTreeMap<ObjectId, Value>,
    pub(crate) log: Vec<(ObjectId, Option<Value>)>,
    revision: u64,
    pub(crate) now: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    NotFound,
    Conflict,
    AlreadyExists,
}

pub(crate) fn key_of(object: &Value) -> ObjectKey {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
    ObjectKey::new(text("namespace"), text("name"))
}

impl Store {
    pub(crate) fn new() -> Self {
        Store { now: 1_800_000_000, ..Store::default() }
    }

    pub(crate) fn time(&self) -> Timestamp {
        Timestamp::from_second(self.now).expect("a time")
    }

    /// Creates or replaces an object, including its status, without admission.
    pub(crate) fn put(&mut self, mut object: Value) {
        let id = (object["kind"].as_str().expect("a kind").to_owned(), key_of(&object));
        match self.objects.get(&id) {
            Some(old) => {
                for field in ["uid", "creationTimestamp", "annotations", "finalizers", "deletionTimestamp"] {
                    if object["metadata"].get(field).is_none() && old["metadata"].get(field).is_some() {
                        object["metadata"][field] = old["metadata"][field].clone();
                    }
                }
                if object.get("status").is_none() && old.get("status").is_some() {
                    object["status"] = old["status"].clone();
                }
            }
            None => self.init_metadata(&mut object),
        }
        self.commit(id, object);
    }

    fn init_metadata(&mut self, object: &mut Value) {
        object["metadata"]["uid"] = json!(format!("uid-{}", self.revision + 1));
        object["metadata"]["generation"] = json!(1);
        object["metadata"]["creationTimestamp"] = json!(self.time().to_string());
    }

    fn commit(&mut self, id: ObjectId, mut object: Value) {
        self.revision += 1;
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let finalizers = object["metadata"]["finalizers"].as_array().is_some_and(|list| !list.is_empty());
        if object["metadata"].get("deletionTimestamp").is_some() && !finalizers {
            self.remove(&id);
            return;
        }
        self.log.push((id.clone(), Some(object.clone())));
        self.objects.insert(id, object);
    }

    fn remove(&mut self, id: &ObjectId) {
        let Some(object) = self.objects.remove(id) else { return };
        self.revision += 1;
        self.log.push((id.clone(), None));
        let owned: Vec<ObjectId> = self
            .objects
            .iter()
            .filter(|(_, other)| {
                let owners = other["metadata"]["ownerReferences"].as_array();
                owners.is_some_and(|owners| owners.iter().any(|owner| owner["uid"] == object["metadata"]["uid"]))
            })
            .map(|(id, _)| id.clone())
            .collect();
        for id in owned {
            self.delete(&id);
        }
    }

    /// Deletes the objects that were created after their owner was deleted, as the garbage collector does.
    pub(crate) fn collect_garbage(&mut self) {
        let exists = |owner: &Value| self.objects.values().any(|object| object["metadata"]["uid"] == owner["uid"]);
        let is_orphan = |object: &Value| {
            object["metadata"]["ownerReferences"].as_array().is_some_and(|owners| !owners.iter().any(exists))
        };
        let orphans: Vec<_> = self.objects.iter().filter(|(_, it)| is_orphan(it)).map(|(id, _)| id.clone()).collect();
        for id in orphans {
            self.delete(&id);
        }
    }

    pub(crate) fn delete(&mut self, id: &ObjectId) {
        let Some(mut object) = self.objects.get(id).cloned() else { return };
        if object["metadata"].get("deletionTimestamp").is_none() {
            object["metadata"]["deletionTimestamp"] = json!(self.time().to_string());
            self.commit(id.clone(), object);
        }
    }

    /// Applies a planned write.
    pub(crate) fn apply(&mut self, write: &Write) -> Result<(), Failure> {
        let id = |kind: &Kind, key: &ObjectKey| (kind.as_str().to_owned(), key.clone());
        match write {
            Write::Create { kind, key, object } => {
                let id = id(kind, key);
                if self.objects.contains_key(&id) {
                    return Err(Failure::AlreadyExists);
                }
                let mut object = object.to_value();
                assert_eq!(key_of(&object), *key);
                object.as_object_mut().expect("an object").remove("status");
                self.init_metadata(&mut object);
                self.commit(id, object);
            }
            Write::Apply { kind, key, object } => {
                let object = object.to_value();
                assert_eq!(key_of(&object), *key);
                let (id, old) = self.checked(id(kind, key), &object["metadata"])?;
                let mut new = old.clone();
                for field in ["annotations", "labels"] {
                    if let Some(applied) = object["metadata"].get(field) {
                        merge_apply(&mut new["metadata"][field], applied);
                    }
                }
                let finalizers = object["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
                let mut all = old["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
                all.extend(finalizers.into_iter().filter(|finalizer| !all.contains(finalizer)).collect::<Vec<_>>());
                new["metadata"]["finalizers"] = json!(all);
                self.commit(id, new);
            }
            Write::ApplyStatus { kind, key, object } => {
                let object = object.to_value();
                let (id, old) = self.checked(id(kind, key), &object["metadata"])?;
                let mut new = old.clone();
                let mut status = object["status"].clone();
                // Merge conditions by type and keep those of other field managers.
                let applied = status["conditions"].as_array().cloned().unwrap_or_default();
                let mut conditions = old["status"]["conditions"].as_array().cloned().unwrap_or_default();
                conditions.retain(|existing| applied.iter().all(|condition| existing["type"] != condition["type"]));
                conditions.extend(applied);
                if status.get("conditions").is_some() {
                    status["conditions"] = json!(conditions);
                }
                merge_apply(&mut new["status"], &status);
                self.commit(id, new);
            }
            Write::Patch { kind, key, patch } => {
                let patch = patch.to_value();
                let (id, old) = self.checked(id(kind, key), &patch["metadata"])?;
                let mut new = old.clone();
                merge_apply(&mut new, &patch);
                new["status"] = old["status"].clone();
                if new["spec"] != old["spec"] {
                    new["metadata"]["generation"] = json!(old["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
                }
                self.commit(id, new);
            }
            Write::PatchStatus { kind, key, patch } => {
                let patch = patch.to_value();
                let (id, old) = self.checked(id(kind, key), &patch["metadata"])?;
                let mut new = old.clone();
                merge_apply(&mut new["status"], &patch["status"]);
                self.commit(id, new);
            }
            Write::Delete { kind, key, uid, resource_version } => {
                let preconditions = match resource_version {
                    Some(version) => json!({"uid": uid, "resourceVersion": version}),
                    None => json!({"uid": uid}),
                };
                let (id, _) = self.checked(id(kind, key), &preconditions)?;
                self.delete(&id);
            }
        }
        Ok(())
    }

    fn checked(&self, id: ObjectId, preconditions: &Value) -> Result<(ObjectId, Value), Failure> {
        let object = self.objects.get(&id).ok_or(Failure::NotFound)?.clone();
        for field in ["uid", "resourceVersion"] {
            if preconditions.get(field).is_some_and(|expected| *expected != object["metadata"][field]) {
                return Err(Failure::Conflict);
            }
        }
        Ok((id, object))
    }

    pub(crate) fn all(&self, kind: &str) -> impl Iterator<Item = (&ObjectKey, &Value)> {
        self.objects.iter().filter(move |(id, _)| id.0 == kind).map(|(id, object)| (&id.1, object))
    }

    pub(crate) fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&Value> {
        self.objects.get(&(kind.to_owned(), ObjectKey::new(namespace, name)))
    }

    pub(crate) fn edit(&mut self, kind: &str, namespace: &str, name: &str, patch: &Value) {
        let id = (kind.to_owned(), ObjectKey::new(namespace, name));
        let mut object = self.objects.get(&id).expect("the object to edit").clone();
        merge_apply(&mut object, patch);
        self.commit(id, object);
    }

    /// Marks every Cluster as healthy, as a provider would.
    pub(crate) fn provision(&mut self) {
        let keys: Vec<ObjectKey> = self.all("Cluster").map(|(key, _)| key.clone()).collect();
        for key in keys {
            let id = ("Cluster".to_owned(), key);
            let mut object = self.objects[&id].clone();
            let mut conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
            conditions.retain(|condition| condition["type"] != "ClusterHealthy");
            conditions.push(json!({"type": "ClusterHealthy", "status": "True", "reason": "AllGood", "message": "",
                "lastTransitionTime": self.time().to_string()}));
            object["status"]["conditions"] = json!(conditions);
            object["status"]["kubernetes"] = object["spec"]["kubernetes"].clone();
            self.commit(id, object);
        }
    }
}

/// A scheduler with its own, possibly stale, view of the store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scheduler {
    pub(crate) index: RequestIndex,
    /// Requests for which the API server rejects the finalizer write.
    pub(crate) rejected: BTreeSet<ObjectKey>,
    seen: usize,
}

fn object_of(kind: &str, object: &Value) -> Option<Object> {
    fn read<T: serde::de::DeserializeOwned>(object: &Value) -> Arc<T> {
        Arc::new(serde_json::from_value(object.clone()).unwrap_or_else(|error| panic!("{error}: {object}")))
    }
    Some(match kind {
        "ClusterProvider" => Object::Provider(read(object)),
        "Purpose" => Object::Purpose(Arc::new(Arc::unwrap_or_clone(read::<Purpose>(object)))),
        "TraitEquivalence" => Object::Equivalence(read(object)),
        "Cluster" => Object::Cluster(read(object)),
        "ClusterRequest" => Object::Request(Arc::new(Arc::unwrap_or_clone(read::<ClusterRequest>(object)))),
        "ClusterRequestGrant" => Object::Grant(read(object)),
        "AccessRequest" => Object::Access(read(object)),
        "AccessPolicy" => Object::Policy(read(object)),
        "Namespace" => Object::Namespace {
            name: key_of(object).name,
            labels: serde_json::from_value(object["metadata"]["labels"].clone()).unwrap_or_default(),
        },
        _ => return None,
    })
}

fn kind_of(kind: &str) -> Option<ObjectKind> {
    Some(match kind {
        "ClusterProvider" => ObjectKind::Provider,
        "Purpose" => ObjectKind::Purpose,
        "TraitEquivalence" => ObjectKind::Equivalence,
        "Cluster" => ObjectKind::Cluster,
        "ClusterRequest" => ObjectKind::Request,
        "ClusterRequestGrant" => ObjectKind::Grant,
        "AccessRequest" => ObjectKind::Access,
        "AccessPolicy" => ObjectKind::Policy,
        "Namespace" => ObjectKind::Namespace,
        _ => return None,
    })
}

impl Scheduler {
    /// Processes up to `max_events` pending events.
    pub(crate) fn observe(&mut self, store: &Store, max_events: usize) {
        let until = store.log.len().min(self.seen.saturating_add(max_events));
        for ((kind, key), object) in &store.log[self.seen..until] {
            match object {
                Some(object) => {
                    if let Some(object) = object_of(kind, object) {
                        self.index.apply(object);
                    }
                }
                None => {
                    if let Some(kind) = kind_of(kind) {
                        self.index.delete(kind, key);
                    }
                }
            }
        }
        self.seen = until;
    }

    /// Plans and applies one write for a request.
    pub(crate) fn step(&self, store: &mut Store, key: &ObjectKey, names: &mut Names) -> Option<Result<(), Failure>> {
        let plan = decide_request(&self.index, key, store.time(), names);
        plan.write().map(|write| store.apply(write))
    }

    /// Schedules a batch of requests and applies the writes.
    pub(crate) fn step_batch(
        &mut self,
        store: &mut Store,
        keys: &[ObjectKey],
        names: &mut Names,
    ) -> Vec<Result<(), Failure>> {
        let before = format!("{:?}", self.index);
        let steps = schedule_batch(&mut self.index, keys.iter().cloned(), store.time(), names);
        assert_eq!(format!("{:?}", self.index), before, "the snapshot must be restored");
        steps.iter().map(|step| store.apply(step.write())).collect()
    }

    /// Plans and applies one write for a Purpose.
    pub(crate) fn step_purpose(&self, store: &mut Store, name: &str, names: &mut Names) -> Option<Result<(), Failure>> {
        let plan = decide_purpose(&self.index, name, store.time(), names);
        plan.write().map(|write| store.apply(write))
    }

    /// Plans and applies one write for a Cluster.
    pub(crate) fn step_cluster(&self, store: &mut Store, key: &ObjectKey) -> Option<Result<(), Failure>> {
        let plan = decide_cluster(&self.index, key, store.time());
        if let ClusterPlan::ReleaseOrphan { confirm, .. } = &plan {
            let id = ("ClusterRequest".to_owned(), confirm.request.clone());
            if store.objects.get(&id).is_some_and(|request| request["metadata"]["uid"] == json!(confirm.uid)) {
                return None;
            }
        }
        plan.write().map(|write| store.apply(write))
    }
}

/// A deterministic source of distinct name proposals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(pub(crate) u64);

impl Iterator for Names {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        const LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz";
        self.0 += 1;
        let mut rest = self.0;
        let mut text = String::new();
        for _ in 0..10 {
            text.insert(0, char::from(LETTERS[usize::try_from(rest % 20).expect("small")]));
            rest /= 20;
        }
        // Vary the first letters, because Cluster names use only the start of a proposal.
        Some(text.chars().rev().collect())
    }
}

/// Runs one up-to-date scheduler in queue order until the store converges. Returns the number of writes.
pub(crate) fn converge(store: &mut Store, scheduler: &mut Scheduler, names: &mut Names) -> usize {
    let (mut requests, mut clusters, mut purposes) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for writes in 0..10_000 {
        scheduler.observe(store, usize::MAX);
        let dirty = scheduler.index.take_dirty();
        requests.extend(dirty.requests.iter().filter_map(|key| scheduler.index.queue_order(key)));
        clusters.extend(dirty.clusters);
        purposes.extend(dirty.purposes);
        // Dequeue objects until one needs a write.
        let written = loop {
            if let Some(key) = requests.first().map(|order| order.key().clone()) {
                let plan = decide_request(&scheduler.index, &key, store.time(), names);
                if matches!(plan, Plan::AddFinalizer(_)) && scheduler.rejected.contains(&key) {
                    scheduler.index.record_rejected_write(&key);
                    requests.pop_first();
                    break Some(Ok(()));
                }
                if let Some(write) = plan.write() {
                    break Some(store.apply(write));
                }
                requests.pop_first();
            } else if let Some(key) = clusters.first() {
                if let Some(written) = scheduler.step_cluster(store, key) {
                    break Some(written);
                }
                clusters.pop_first();
            } else if let Some(key) = purposes.first() {
                if let Some(written) = scheduler.step_purpose(store, &key.name, names) {
                    break Some(written);
                }
                purposes.pop_first();
            } else {
                break None;
            }
        };
        match written {
            Some(written) => written.expect("no concurrent writes"),
            None => return writes,
        }
    }
    panic!("the store did not converge: {requests:?} {clusters:?} {purposes:?}");
}

/// Returns the findings that an administrator gets for a request that is not granted.
pub(crate) fn all_findings(scheduler: &Scheduler, store: &Store, namespace: &str, name: &str) -> Vec<Finding> {
    let request = scheduler.index.request(&ObjectKey::new(namespace, name)).expect("the request");
    match forecast_with_all_findings(&scheduler.index, request, store.time()) {
        Forecast::Refused(refusal) => refusal.findings.listed(),
        other => panic!("{other}"),
    }
}

pub(crate) fn is_done(plan: &Plan) -> bool {
    matches!(plan, Plan::Done { .. })
}

pub(crate) fn purpose(name: &str, spec: Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose", "metadata": {"name": name}, "spec": spec})
}

pub(crate) fn request(namespace: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

pub(crate) fn provider(name: &str, profiles: Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider", "metadata": {"name": name},
        "spec": {"package": format!("builtin:{name}")},
        "status": {"ready": true, "reason": "AllGood", "message": "The provider is ready.", "profiles": profiles}})
}

/// Returns a store with the defaults of a new landscape: provider `local` and four Purposes.
pub(crate) fn landscape() -> Store {
    let mut store = Store::new();
    store.put(provider(
        "local",
        json!([{"name": "local", "providerConfigRef": {"name": "local"},
        "supportedVersions": [{"version": "1.30.4"}, {"version": "1.35.1"}, {"version": "1.36.3"}],
        "supportedTraits": [{"trait": "cluster.openmcp.cloud/workerless"}, {"trait": "infrastructure/vendor/local"}]}]),
    ));
    store.put(purpose("platform", json!({"dedicated": false, "maxClusters": 1})));
    store.put(purpose(
        "onboarding",
        json!({"dedicated": false, "maxClusters": 1,
        "traits": [{"trait": "cluster.openmcp.cloud/workerless", "optional": true}]}),
    ));
    store.put(purpose(
        "workload",
        json!({"dedicated": false, "maxTenants": 20, "permissionCeiling": [
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"], "scope": "PrefixedNamespaces"},
        {"apiGroups": ["", "apiextensions.k8s.io"], "resources": ["namespaces", "customresourcedefinitions"],
            "verbs": ["get", "list", "watch", "create", "update", "patch", "delete"]}]}),
    ));
    store.put(purpose(
        "mcp",
        json!({"dedicated": true,
        "traits": [{"name": "cluster.openmcp.cloud/workerless", "optional": true, "negated": false}]}),
    ));
    store
}
