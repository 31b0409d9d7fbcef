//! Tests profile lifecycles against an in-memory API server over years of simulated time.
//!
//! The index is rebuilt before every decision, as if the controller restarted between any two writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::catalog::{
    CloudProfile, CloudProfileSpec, PrivateCloudProfile, PrivateCloudProfileSpec, Shoot, Stored,
};
use k8s_openapi::jiff::SignedDuration;
use proptest::prelude::*;
use serde_json::Map;

use super::super::is_annotation_true;
use super::super::render::render;
use super::super::versions::kubernetes_versions;
use super::*;
use crate::write::merge_apply;

mod events;
mod partial_images;
mod patches;
mod undecodable;

/// Number of writes after which reconciliation is considered not to converge.
const MAX_WRITES: usize = 100;
const DAY: i64 = 86_400;

fn at(day: i64) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + day * DAY).expect("a time")
}

fn date(day: i64) -> String {
    allotment_api::catalog::Date::of(at(day)).text().to_owned()
}

/// An in-memory API server.
#[derive(Clone, Debug, Default)]
struct Model {
    objects: BTreeMap<(String, ObjectKey), Value>,
    revision: u64,
    /// Messages of the emitted Events, in order.
    events: Vec<String>,
}

impl Model {
    fn create(&mut self, kind: &str, key: ObjectKey, spec: Value) {
        self.revision += 1;
        let metadata = json!({"name": key.name, "namespace": (!key.namespace.is_empty()).then_some(&key.namespace),
            "uid": format!("u{}", self.revision), "generation": 1, "resourceVersion": self.revision.to_string()});
        self.objects.insert((kind.to_owned(), key), json!({"metadata": metadata, "spec": spec}));
    }

    fn update(&mut self, kind: &str, key: &ObjectKey, change: impl FnOnce(&mut Value)) {
        let id = (kind.to_owned(), key.clone());
        let Some(object) = self.objects.get_mut(&id) else { return };
        let before = object.clone();
        change(object);
        if *object == before {
            return;
        }
        self.revision += 1;
        if object["spec"] != before["spec"] {
            object["metadata"]["generation"] = json!(before["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
        }
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let has_finalizers = object["metadata"]["finalizers"].as_array().is_some_and(|all| !all.is_empty());
        if !object["metadata"]["deletionTimestamp"].is_null() && !has_finalizers {
            self.objects.remove(&id);
        }
    }

    fn delete(&mut self, kind: &str, key: &ObjectKey, now: Timestamp) {
        self.update(kind, key, |object| object["metadata"]["deletionTimestamp"] = json!(now.to_string()));
    }

    fn read<T: serde::de::DeserializeOwned>(&self, kind: &str, key: &ObjectKey) -> Option<T> {
        let object = self.objects.get(&(kind.to_owned(), key.clone()))?;
        Some(serde_json::from_value(object.clone()).expect("a decodable object"))
    }

    fn keys(&self, kind: &str) -> Vec<ObjectKey> {
        self.objects.keys().filter(|(stored_kind, _)| stored_kind == kind).map(|(_, key)| key.clone()).collect()
    }

    /// Builds the index as a newly started controller would.
    fn catalog(&self) -> Catalog {
        let mut catalog = Catalog::default();
        for key in self.keys(CLOUD) {
            match self.read(CLOUD, &key).expect("the object exists") {
                Stored::Read(profile) => {
                    catalog.set_profile(&key.name, Some(Arc::new(IndexedCloudProfile::new(profile))))
                }
                Stored::Unread(profile) => {
                    catalog.set_undecodable_profile(&key.name, Arc::new(UndecodableProfile::read(*profile)))
                }
            }
        }
        for key in self.keys(PRIVATE) {
            match self.read(PRIVATE, &key).expect("the object exists") {
                Stored::Read(profile) => catalog.set_private(&key, Some(Arc::new(profile))),
                Stored::Unread(profile) => {
                    catalog.set_undecodable_private(&key, Arc::new(UndecodableProfile::read(*profile)))
                }
            }
        }
        for key in self.keys(SHOOT) {
            let shoot = match self.read::<Stored<Shoot>>(SHOOT, &key).expect("the object exists") {
                Stored::Read(shoot) => CachedShoot::read(&shoot),
                Stored::Unread(shoot) => CachedShoot::from_undecodable(&shoot),
            };
            catalog.set_shoot(&key, Some(Arc::new(shoot)));
        }
        catalog
    }

    fn profiles(&self) -> Vec<ProfileKey> {
        let private = self.keys(PRIVATE).into_iter().map(ProfileKey::Private);
        private.chain(self.keys(CLOUD).into_iter().map(|key| ProfileKey::Cloud(key.name))).collect()
    }

    fn apply(&mut self, plan: &ProfilePlan) {
        let (profile, replaces, body) = match plan {
            ProfilePlan::Done { .. } => return,
            ProfilePlan::AddFinalizer(write) | ProfilePlan::Release(write) => (&write.profile, false, &write.patch),
            ProfilePlan::TakeOut { write, told: message } => {
                self.events.push(message.clone());
                (&write.profile, false, &write.patch)
            }
            ProfilePlan::WriteStatus { write, told: events, .. } => {
                self.events.extend(events.iter().map(|event| event.message.clone()));
                match &write.body {
                    StatusBody::Whole(object) => (&write.profile, true, object),
                    StatusBody::AllButRendered(patch) => (&write.profile, false, patch),
                }
            }
        };
        let (kind, key) = match profile {
            ProfileKey::Cloud(name) => (CLOUD, ObjectKey::cluster_wide(name.clone())),
            ProfileKey::Private(key) => (PRIVATE, key.clone()),
        };
        let body: Value = serde_json::from_str(body).expect("JSON");
        self.update(kind, &key, |object| {
            for field in ["uid", "resourceVersion"] {
                assert_eq!(body["metadata"][field], object["metadata"][field], "a write must have preconditions");
            }
            match replaces {
                true => object["status"] = body["status"].clone(),
                false => merge_apply(object, &body),
            }
        });
    }

    /// Applies plans until none is left. Returns the earliest requeue time.
    fn converge(&mut self, now: Timestamp) -> Option<Timestamp> {
        for _ in 0..MAX_WRITES {
            let plans: Vec<ProfilePlan> = {
                let catalog = self.catalog();
                self.profiles().iter().map(|profile| decide_profile(&catalog, profile, now)).collect()
            };
            let Some(plan) = plans.iter().find(|plan| !matches!(plan, ProfilePlan::Done { .. })) else {
                let requeue_at = plans.iter().filter_map(|plan| match plan {
                    ProfilePlan::Done { again } => *again,
                    _ => None,
                });
                return requeue_at.min();
            };
            self.apply(plan);
            self.check(now);
        }
        panic!("reconciliation did not converge: {:#?}", self.objects);
    }

    /// Asserts the invariant after each write: no Shoot has lost its profile or an image that it uses.
    fn check(&self, now: Timestamp) {
        let catalog = self.catalog();
        for key in self.keys(SHOOT) {
            let shoot = catalog.shoot(&key).expect("the object exists");
            let Some(profile) = &shoot.profile else {
                assert!(shoot.unclear.is_some(), "a decodable Shoot must have a profile");
                continue;
            };
            if catalog.undecodable(profile).is_some() {
                continue;
            }
            match profile {
                ProfileKey::Cloud(name) => {
                    let indexed = catalog.profile(name).unwrap_or_else(|| panic!("{key} lost CloudProfile {name}"));
                    assert_used(shoot, indexed.parent.spec(), now);
                }
                ProfileKey::Private(private_key) => {
                    let private = catalog.private(private_key).unwrap_or_else(|| panic!("{key} lost {private_key}"));
                    let parent = catalog.profile(&private.spec.parent.name).expect("the parent exists");
                    assert_used(shoot, &render(&parent.parent, &private.spec).spec, now);
                }
            }
        }
    }

    /// Asserts that every status contains the current rendered profile.
    fn check_converged(&self) {
        let catalog = self.catalog();
        for key in self.keys(PRIVATE) {
            let profile: PrivateCloudProfile = self.read(PRIVATE, &key).expect("the object exists");
            let rendered = profile.status.and_then(|status| status.cloud_profile).map(|rendered| rendered.spec);
            let parent = catalog.profile(&profile.spec.parent.name);
            assert_eq!(rendered, parent.map(|parent| render(&parent.parent, &profile.spec).spec), "{key}");
        }
    }
}

/// Asserts that the rendered profile has all images of a live Shoot, including expired ones.
fn assert_used(shoot: &CachedShoot, spec: &CloudProfileSpec, now: Timestamp) {
    for used in shoot.versions().filter(|_| shoot.is_live()) {
        if let VersionKey::Image(..) = used {
            let found = crate::catalog::offers(spec, &used);
            assert!(found, "{used} was removed at {now} while {:?} uses it", shoot.metadata.name);
        }
    }
}

const CLOUD: &str = "CloudProfile";
const PRIVATE: &str = "PrivateCloudProfile";
const SHOOT: &str = "Shoot";

fn parent_key() -> ObjectKey {
    ObjectKey::cluster_wide("central")
}

/// Expiration days of the entries in the parent and the child. `None` means no expiration.
#[derive(Clone, Debug)]
struct Dates {
    parent_kubernetes: [Option<i64>; 2],
    parent_image: Option<i64>,
    child_kubernetes: [Option<Option<i64>>; 2],
    child_image: Option<Option<i64>>,
    own_images: [Option<i64>; 2],
    opted_in: bool,
}

fn dates() -> impl Strategy<Value = Dates> {
    let day = || prop::option::of(1..1_500_i64);
    let entry = move || prop::option::of(day());
    let pairs = ([day(), day()], day(), [entry(), entry()], entry(), [day(), day()], any::<bool>());
    pairs.prop_map(|(parent_kubernetes, parent_image, child_kubernetes, child_image, own_images, opted_in)| Dates {
        parent_kubernetes,
        parent_image,
        child_kubernetes,
        child_image,
        own_images,
        opted_in,
    })
}

fn version(name: &str, day: Option<i64>) -> Value {
    let mut entry = Map::from_iter([("version".to_owned(), json!(name))]);
    if let Some(day) = day {
        entry.insert("expirationDate".to_owned(), json!(date(day)));
    }
    Value::Object(entry)
}

fn parent_spec(dates: &Dates) -> Value {
    let [first, second] = dates.parent_kubernetes;
    json!({"type": "t", "kubernetes": {"versions": [version("1.30.1", first), version("1.29.1", second), version("1.31.0", None)]},
        "machineImages": [{"name": "linux", "versions": [version("1.0.0", dates.parent_image)]}],
        "machineTypes": [{"name": "m", "cpu": "2", "gpu": "0", "memory": "8Gi"}], "providerConfig": {"a": 1}})
}

fn child_spec(dates: &Dates) -> Value {
    let listed = ["1.30.1", "1.29.1"].iter().zip(dates.child_kubernetes);
    let kubernetes: Vec<Value> = listed.filter_map(|(name, day)| Some(version(name, day?))).collect();
    let [one, two] = dates.own_images;
    let mut images = vec![json!({"name": "own", "versions": [version("1.0.0", one), version("2.0.0", two)]})];
    images.extend(dates.child_image.map(|day| json!({"name": "linux", "versions": [version("1.0.0", day)]})));
    let mut spec = json!({"parent": "central", "machineImages": images});
    if !kubernetes.is_empty() {
        spec["kubernetes"] = json!({"versions": kubernetes});
    }
    spec
}

fn shoot_spec(kind: &str, profile: &str, image: &str, version: &str) -> Value {
    let machine = json!({"type": "m", "image": {"name": image, "version": version}});
    json!({"cloudProfile": {"kind": kind, "name": profile}, "kubernetes": {"version": "1.31.0"},
        "provider": {"type": "t", "workers": [{"name": "w", "machine": machine}]}})
}

/// Creates a parent, two children with the same name, and a Shoot that uses the given image through the first child.
fn landscape(dates: &Dates, image: usize) -> Model {
    let mut model = Model::default();
    model.create(CLOUD, parent_key(), parent_spec(dates));
    if dates.opted_in {
        model.update(CLOUD, &parent_key(), |object| {
            object["metadata"]["annotations"] = json!({REMOVE_EXPIRED_VERSIONS: "true"});
        });
    }
    for namespace in ["one", "two"] {
        model.create(PRIVATE, ObjectKey::new(namespace, "own"), child_spec(dates));
    }
    let (image, version) = [("own", "1.0.0"), ("own", "2.0.0"), ("linux", "1.0.0")][image];
    model.create(SHOOT, ObjectKey::new("one", "s"), shoot_spec(PRIVATE, "own", image, version));
    model
}

/// Returns the expiration time of each version in a rendered profile, by path.
fn effective(spec: &CloudProfileSpec) -> BTreeMap<String, Option<Timestamp>> {
    let entries = versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images);
    entries.map(|(key, date)| (key.to_string(), date.and_then(allotment_api::catalog::Date::at))).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Advances time from one requeue to the next. Versions must be removed once they are expired and unused, and not
    /// earlier. Dates are never shortened, and reconciliation is idempotent.
    #[test]
    fn removes_versions_when_they_expire(dates in dates(), image in 0..3_usize, deletion_day in 1..1_600_i64) {
        let mut model = landscape(&dates, image);
        let mut now = at(0);
        let mut before: BTreeMap<String, Option<Timestamp>> = BTreeMap::new();
        for _ in 0..30 {
            let requeue_at = model.converge(now);
            model.check_converged();
            let revision = model.revision;
            model.converge(now);
            prop_assert_eq!(model.revision, revision, "reconciliation is not idempotent");

            let profile: PrivateCloudProfile = model.read(PRIVATE, &ObjectKey::new("one", "own")).expect("the object exists");
            let status = profile.status.clone().unwrap_or_default();
            let current = effective(&status.cloud_profile.clone().expect("a rendered profile").spec);
            for (path, old) in &before {
                match current.get(path) {
                    None => prop_assert!(old.is_some_and(|old| old <= now), "{path} was removed before {old:?}"),
                    Some(new) => prop_assert!(new == old || new.is_none_or(|new| new <= now) || old.is_none(), "{path}: {old:?} → {new:?}"),
                }
            }
            // Each remaining entry is either unexpired or reported as in use.
            for (key, date) in versions_with_dates(profile.spec.kubernetes.as_ref(), &profile.spec.machine_images) {
                let path = key.to_string();
                let passed = |by: Timestamp| current.get(&path).is_some_and(|date| date.is_some_and(|date| date <= by));
                // An image that only the child defines is kept for a grace period.
                let past_grace = now - SignedDuration::from_secs(15);
                let is_own = path.starts_with("spec.machineImages[own]");
                let expired = passed(if is_own { past_grace } else { now });
                if is_own && passed(now) && !expired {
                    continue;
                }
                let is_reported = status.expired_in_use.iter().any(|entry| entry.path == path);
                prop_assert_eq!(expired, is_reported, "{} with {:?} at {}", path, date, now);
            }
            before = current;

            let deletion_time = at(deletion_day);
            let pending_deletion = (!model.keys(SHOOT).is_empty()).then_some(deletion_time);
            let Some(next) = requeue_at.into_iter().chain(pending_deletion).min() else { break };
            prop_assert!(next > now || pending_deletion.is_some(), "the requeue time is in the past");
            now = next.max(now);
            if now >= deletion_time {
                model.delete(SHOOT, &ObjectKey::new("one", "s"), now);
            }
        }
        prop_assert_eq!(model.converge(now), None, "a requeue is still pending");
        let parent: CloudProfile = model.read(CLOUD, &parent_key()).expect("the object exists");
        let remaining = kubernetes_versions(parent.spec.kubernetes.as_ref()).len();
        let expiring = dates.parent_kubernetes.iter().flatten().count();
        prop_assert_eq!(remaining, if is_annotation_true(&parent.metadata, REMOVE_EXPIRED_VERSIONS) { 3 - expiring } else { 3 });
    }

    /// Wipes statuses and deletes all profiles at a random time. Only the profiles in use must remain.
    #[test]
    fn restores_status_and_blocks_deletion_while_in_use(dates in dates(), wiped in any::<bool>(), day in 0..1_500_i64) {
        let mut model = landscape(&dates, 0);
        let now = at(day);
        model.converge(now);
        let (one, two) = (ObjectKey::new("one", "own"), ObjectKey::new("two", "own"));
        let old: PrivateCloudProfile = model.read(PRIVATE, &one).expect("the object exists");
        if wiped {
            model.update(PRIVATE, &one, |object| object["status"] = Value::Null);
            model.update(CLOUD, &parent_key(), |object| object["status"] = Value::Null);
            model.converge(now);
            let new: PrivateCloudProfile = model.read(PRIVATE, &one).expect("the object exists");
            prop_assert_eq!(&new.status, &old.status);
        }
        model.delete(CLOUD, &parent_key(), now);
        model.delete(PRIVATE, &one, now);
        model.delete(PRIVATE, &two, now);
        model.converge(now);
        prop_assert_eq!(model.keys(PRIVATE), vec![one.clone()], "only the profile in use remains");
        prop_assert_eq!(model.keys(CLOUD), vec![parent_key()]);
        let new: PrivateCloudProfile = model.read(PRIVATE, &one).expect("the object exists");
        let conditions = new.status.unwrap_or_default().conditions;
        let in_use = conditions::find(&conditions, ConditionType::InUse).expect("an InUse condition");
        prop_assert_eq!(&in_use.reason, "DeletionBlocked");
        prop_assert!(model.events.iter().any(|event| event.contains("Shoots s;")), "{:?}", model.events);
        prop_assert!(model.events.iter().any(|event| event.contains("1 private profiles, 1 Shoots")), "{:?}", model.events);
        model.delete(SHOOT, &ObjectKey::new("one", "s"), now);
        model.converge(now);
        prop_assert!(model.objects.is_empty(), "{:?}", model.objects.keys());
    }
}

#[test]
fn records_removal_atomically_and_expires_children_first() {
    let dates = Dates {
        parent_kubernetes: [Some(10), None],
        parent_image: None,
        child_kubernetes: [Some(Some(20)), None],
        child_image: None,
        own_images: [None, None],
        opted_in: true,
    };
    let mut model = landscape(&dates, 2);
    assert_eq!(model.converge(at(0)), Some(at(20)), "the extended date applies to parent and child");
    assert_eq!(model.converge(at(15)), Some(at(20)));
    let key = ProfileKey::Private(ObjectKey::new("one", "own"));
    let catalog = model.catalog();
    let parent = decide_profile(&catalog, &ProfileKey::Cloud("central".to_owned()), at(20));
    assert!(matches!(parent, ProfilePlan::Done { .. }), "the children still list the version: {parent:?}");
    let ProfilePlan::TakeOut { write, told: message } = decide_profile(&catalog, &key, at(20)) else {
        panic!("expected a removal")
    };
    assert_eq!(message, format!("removing expired versions: spec.kubernetes.versions[1.30.1] ({})", date(20)));
    let patch: Value = serde_json::from_str(&write.patch).expect("JSON");
    assert_eq!(patch["spec"]["kubernetes"], Value::Null, "an empty kubernetes field is removed");
    let annotation = patch["metadata"]["annotations"][REMOVED_VERSIONS].as_str().expect("a string");
    assert!(annotation.contains("1.30.1") && annotation.contains(&date(20)), "{annotation}");
    model.converge(at(20));
    model.check_converged();
    let message = model.events.last().expect("the parent's event");
    assert!(message.contains("spec.providerConfig was not changed"), "{message}");
    let private: PrivateCloudProfile = model.read(PRIVATE, &ObjectKey::new("one", "own")).expect("the object exists");
    let rendered =
        conditions::find(&private.status.as_ref().expect("a status").conditions, ConditionType::Rendered).cloned();
    assert_eq!(rendered.map(|condition| condition.reason).as_deref(), Some("AllGood"));
}

#[test]
fn expires_nothing_until_parent_exists() {
    let spec: PrivateCloudProfileSpec = serde_json::from_value(json!({"parent": "central", "machineImages":
        [{"name": "own", "versions": [version("1.0.0", Some(1))]}]}))
    .expect("a spec");
    let key = ObjectKey::new("one", "own");
    let mut model = Model::default();
    model.create(PRIVATE, key.clone(), json!(spec));
    assert_eq!(model.converge(at(5)), None);
    let orphan: PrivateCloudProfile = model.read(PRIVATE, &key).expect("the object exists");
    assert_eq!((orphan.spec, orphan.status.and_then(|status| status.cloud_profile)), (spec, None));
    model.create(CLOUD, parent_key(), json!({"type": "t"}));
    model.converge(at(5));
    model.check_converged();
    let found: PrivateCloudProfile = model.read(PRIVATE, &key).expect("the object exists");
    assert!(found.spec.machine_images.is_empty(), "versions that expired in the meantime are removed");
}

#[test]
fn removing_last_version_keeps_unknown_fields() {
    let kubernetes = |day| json!({"versions": [version("1.30.1", Some(day))], "unknown": {"a": 1}});
    let key = ObjectKey::new("one", "own");
    let mut model = Model::default();
    model.create(CLOUD, parent_key(), json!({"type": "t", "kubernetes": kubernetes(1)}));
    model.update(CLOUD, &parent_key(), |object| {
        object["metadata"]["annotations"] = json!({REMOVE_EXPIRED_VERSIONS: "true"});
    });
    model.create(PRIVATE, key.clone(), json!({"parent": "central", "kubernetes": kubernetes(2)}));
    model.converge(at(5));
    let private: PrivateCloudProfile = model.read(PRIVATE, &key).expect("the object exists");
    assert_eq!(json!(private.spec.kubernetes), json!({"unknown": {"a": 1}}));
    let parent: CloudProfile = model.read(CLOUD, &parent_key()).expect("the object exists");
    assert_eq!(json!(parent.spec.kubernetes), json!({"unknown": {"a": 1}}));
    assert_eq!(model.events.len(), 2, "expected one Event per profile: {:?}", model.events);
}

#[test]
fn keeps_bastion_image() {
    let check = |bastion: Value, remaining: &[&str]| {
        let mut model = Model::default();
        let versions = json!([version("1.0.0", Some(1)), version("2.0.0", Some(2)), version("3.0.0", Some(1))]);
        let spec = json!({"type": "t", "machineImages": [{"name": "i", "versions": versions}], "bastion": bastion});
        model.create(CLOUD, parent_key(), spec);
        model.update(CLOUD, &parent_key(), |object| {
            object["metadata"]["annotations"] = json!({REMOVE_EXPIRED_VERSIONS: "true"});
        });
        model.converge(at(5));
        let profile: CloudProfile = model.read(CLOUD, &parent_key()).expect("the object exists");
        let images = profile.spec.machine_images.iter().flat_map(|image| &image.versions);
        assert_eq!(images.map(|version| version.version.as_str()).collect::<Vec<_>>(), remaining, "{bastion}");
    };
    check(json!({"machineType": {"name": "m"}}), &[]);
    check(json!({"machineImage": {"name": "i", "version": "1.0.0"}}), &["1.0.0"]);
    // Without a pinned version, all versions are kept until an unexpired one exists, as for Shoots.
    check(json!({"machineImage": {"name": "i"}}), &["1.0.0", "2.0.0", "3.0.0"]);
}

#[test]
fn removal_records_fit_annotation_limit() {
    /// The limit of `ValidateAnnotationsSize` in k8s.io/apimachinery.
    const MAX_ANNOTATION_BYTES: usize = 256 * 1024;
    let name = |number: usize| format!("{number}.0.0-{}", "x".repeat(240));
    let check = |others: usize, expect: std::ops::Range<usize>| {
        let key = ObjectKey::new("one", "own");
        let mut model = Model::default();
        model.create(CLOUD, parent_key(), json!({"type": "t"}));
        let versions: Vec<Value> = (0..900).map(|number| version(&name(number), Some(1))).collect();
        let images = json!([{"name": "i".repeat(253), "versions": versions}]);
        model.create(PRIVATE, key.clone(), json!({"parent": "central", "machineImages": images}));
        model.update(PRIVATE, &key, |object| {
            object["metadata"]["annotations"] = json!({"note": "x".repeat(others)});
        });
        model.converge(at(5));
        let private: PrivateCloudProfile = model.read(PRIVATE, &key).expect("the object exists");
        let annotations = private.metadata.annotations.clone().expect("annotations");
        let bytes: usize = annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(bytes <= MAX_ANNOTATION_BYTES, "{bytes} bytes in total with {others} bytes of other annotations");
        assert!(private.spec.machine_images.is_empty(), "versions are removed even if they cannot be recorded");
        let records = recorded_removals(&private.metadata).len();
        assert!(expect.contains(&records), "{records} records with {others} bytes of other annotations");
    };
    check(0, 150..500);
    check(MAX_ANNOTATION_BYTES - 10_000, 1..20);
    check(MAX_ANNOTATION_BYTES - 100, 0..1);
}

#[test]
fn detects_repeated_plan() {
    let key = ProfileKey::Private(ObjectKey::new("one", "own"));
    let dates = Dates {
        parent_kubernetes: [Some(10), None],
        parent_image: None,
        child_kubernetes: [Some(None), None],
        child_image: None,
        own_images: [Some(10), None],
        opted_in: false,
    };
    let mut model = landscape(&dates, 2);
    model.converge(at(0));
    let first = decide_profile(&model.catalog(), &key, at(11));
    assert!(matches!(first, ProfilePlan::TakeOut { .. }), "{first:?}");
    // Simulate another client that restores the removed versions.
    let spec = model.read::<Value>(PRIVATE, &ObjectKey::new("one", "own")).expect("the object exists")["spec"].clone();
    model.apply(&first);
    let second = decide_profile(&model.catalog(), &key, at(11));
    assert!(!second.repeats(&first), "{second:?}");
    model.update(PRIVATE, &ObjectKey::new("one", "own"), |object| object["spec"] = spec);
    let third = decide_profile(&model.catalog(), &key, at(12));
    assert!(third != first && third.repeats(&first), "{third:?}");
}
