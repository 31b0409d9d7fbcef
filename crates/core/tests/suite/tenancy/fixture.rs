//! An in-memory API that runs the tenancy decisions. It has no admission, so it can hold the results of races.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::requests::UserBlockSpec;
use allotment_core::tenancy::{
    Action, Affected, KnownPeople, Plan, RbacObject, Resource, Snapshot, TeamKind, decide_binding, decide_group,
    decide_project, decide_taints, without_new_members,
};
use allotment_core::write::ObjectKey;
use allotment_machinery::patch::merge;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const MAX_WRITES: usize = 500;

#[derive(Default)]
pub(super) struct Fixture {
    pub(super) objects: BTreeMap<(Resource, ObjectKey), Value>,
    pub(super) snapshot: Snapshot,
    /// Whether the controllers lose their memory after every write.
    pub(super) crashes: bool,
    /// Whether delayed writes are due.
    pub(super) is_later: bool,
    /// Whether the clusters of all teams are closed to other people.
    pub(super) is_closed: bool,
    /// The time of the decisions.
    pub(super) now: Timestamp,
    /// Whether the API server is an external one.
    pub(super) is_external: bool,
    blocks: BTreeMap<ObjectKey, UserBlockSpec>,
    known_people: KnownPeople,
    shoots: BTreeMap<ObjectKey, String>,
    clock: i64,
}

pub(super) fn key(text: &str) -> ObjectKey {
    ObjectKey::parse(text).unwrap_or_else(|| ObjectKey::cluster_wide(text))
}

impl Fixture {
    pub(super) fn get(&self, resource: Resource, name: &str) -> &Value {
        self.objects.get(&(resource, key(name))).unwrap_or(&Value::Null)
    }

    /// Patches an object, or creates it with its name as its UID.
    pub(super) fn put(&mut self, resource: Resource, name: &str, patch: Value) {
        let key = key(name);
        self.clock += 1;
        let new = json!({"metadata": {"name": key.name, "namespace": key.namespace, "uid": name,
            "creationTimestamp": Timestamp::from_second(self.clock).expect("a time").to_string()}});
        let old = self.objects.remove(&(resource, key.clone())).unwrap_or(new);
        let convert = |value: Value| allotment_machinery::json::parse(value.to_string().as_bytes()).expect("JSON");
        let object: Value = serde_json::from_slice(&merge::apply(convert(old), convert(patch)).to_vec()).expect("JSON");
        let metadata = &object["metadata"];
        if metadata["deletionTimestamp"].is_null() || metadata["finalizers"][0].is_string() {
            self.objects.insert((resource, key.clone()), object);
        }
        self.observe(resource, &key);
    }

    pub(super) fn delete(&mut self, resource: Resource, name: &str) {
        self.put(resource, name, json!({"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}));
        if resource == Resource::Namespace {
            let contents: Vec<_> = self.objects.keys().filter(|(_, key)| key.namespace == name).cloned().collect();
            contents.into_iter().for_each(|(resource, key)| self.delete(resource, &key.to_string()));
        }
    }

    pub(super) fn bind(&mut self, shoot: &str, seed: &str) {
        self.shoots.insert(key(shoot), seed.to_owned());
        self.snapshot.set_shoot(&key(shoot), Some(Some(seed.to_owned())));
    }

    pub(super) fn set_block(&mut self, name: &str, block: Option<UserBlockSpec>) {
        self.snapshot.set_block(&key(name), block.as_ref());
        self.blocks.remove(&key(name));
        self.blocks.extend(block.map(|block| (key(name), block)));
    }

    /// Replaces the known people with these entries.
    pub(super) fn set_known_people(&mut self, entries: &[Value]) {
        let data: BTreeMap<_, _> = entries.iter().map(|entry| (entry["user"].to_string(), entry.to_string())).collect();
        self.known_people = KnownPeople::read(decode(Some(&json!({"data": data}))).as_deref());
        self.snapshot.set_known_people(self.known_people.clone());
    }

    /// Reconciles the affected objects and returns the writes. A restart must then find nothing to do.
    pub(super) fn converge(&mut self) -> Vec<Plan> {
        let writes = self.drain();
        self.restart();
        assert_eq!(self.drain(), [], "a change did not affect all of its dependents");
        writes
    }

    fn drain(&mut self) -> Vec<Plan> {
        type Decide = fn(&Snapshot, &ObjectKey, Timestamp) -> Option<Plan>;
        let taints: Decide = |snapshot, key, _| decide_taints(snapshot, &key.name);
        let (mut queue, mut writes) = (Vec::<(Decide, ObjectKey)>::new(), Vec::new());
        loop {
            let Affected { teams, group_statuses, bindings, seeds } = self.snapshot.take_affected();
            queue.extend(seeds.iter().map(|name| (taints, key(name))));
            queue.extend(bindings.into_iter().map(|key| (decide_binding as Decide, key)));
            for team in teams.into_iter().chain(group_statuses.iter().map(|name| TeamKind::Group.named(name))) {
                queue.push((if team.kind == TeamKind::Group { decide_group } else { decide_project }, key(&team.name)));
            }
            let Some((decide, key)) = queue.pop() else { return writes };
            let mut plan = decide(&self.snapshot, &key, self.now);
            if self.is_closed {
                plan = plan.and_then(|plan| without_new_members(&self.snapshot, plan, self.now));
            }
            let Some(plan) = plan.filter(|plan| plan.not_before.is_none() || self.is_later) else { continue };
            match &plan.action {
                Action::Delete(_) => self.delete(plan.resource, &plan.key.to_string()),
                Action::Create(body) | Action::Apply(body) | Action::Patch(body) | Action::PatchStatus(body) => {
                    self.put(plan.resource, &plan.key.to_string(), serde_json::from_str(body).expect("JSON"));
                }
            }
            assert!(writes.len() < MAX_WRITES, "not converging: {plan:?}");
            writes.push(plan);
            if self.crashes {
                queue.clear();
                self.restart();
            }
        }
    }

    pub(super) fn restart(&mut self) {
        self.snapshot = Snapshot::default();
        self.snapshot.set_external(self.is_external);
        self.snapshot.set_known_people(self.known_people.clone());
        for (key, block) in &self.blocks {
            self.snapshot.set_block(key, Some(block));
        }
        for (resource, key) in self.objects.keys().cloned().collect::<Vec<_>>() {
            self.observe(resource, &key);
        }
        for (shoot, seed) in &self.shoots {
            self.snapshot.set_shoot(shoot, Some(Some(seed.clone())));
        }
    }

    fn observe(&mut self, resource: Resource, key: &ObjectKey) {
        let (snapshot, object) = (&mut self.snapshot, self.objects.get(&(resource, key.clone())));
        match resource {
            Resource::Project => snapshot.set_project(&key.name, decode(object)),
            Resource::ProjectGroup => snapshot.set_group(&key.name, decode(object)),
            Resource::SeedBinding => snapshot.set_binding(key, decode(object)),
            Resource::Seed => snapshot.set_seed(&key.name, decode(object)),
            Resource::Namespace => snapshot.set_namespace(&key.name, decode(object)),
            Resource::ClusterRole => snapshot.set_rbac(resource, key, decode(object).map(RbacObject::ClusterRole)),
            Resource::RoleBinding => snapshot.set_rbac(resource, key, decode(object).map(RbacObject::RoleBinding)),
            Resource::ClusterRoleBinding => {
                snapshot.set_rbac(resource, key, decode(object).map(RbacObject::ClusterRoleBinding));
            }
        }
    }
}

fn decode<K: DeserializeOwned>(object: Option<&Value>) -> Option<Arc<K>> {
    object.map(|object| Arc::new(K::deserialize(object).expect("a valid object")))
}
