//! Compares the index with a brute-force model.

use std::collections::BTreeMap;

use allotment_api::catalog::{CloudProfileReference, ParentRef, PrivateCloudProfileSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::json;

use super::*;

fn private(parent: &str, reason: Option<CatalogReason>) -> Arc<CachedProfile> {
    let spec = PrivateCloudProfileSpec { parent: ParentRef::named(parent), ..PrivateCloudProfileSpec::default() };
    let rendered = reason.map(|reason| Condition {
        type_: ConditionType::Rendered.as_str().to_owned(),
        status: "False".to_owned(),
        reason: reason.as_str().to_owned(),
        message: String::new(),
        observed_generation: None,
        last_transition_time: Time(Timestamp::UNIX_EPOCH),
    });
    let status = CachedStatus { conditions: rendered.into_iter().collect(), ..CachedStatus::default() };
    Arc::new(CachedProfile { spec, status, ..CachedProfile::default() })
}

fn shoot(key: &ObjectKey, kind: &str, name: &str) -> Arc<CachedShoot> {
    let cloud_profile = Some(CloudProfileReference { kind: Some(kind.to_owned()), name: name.to_owned() });
    let mut shoot = Shoot::new(&key.name, ShootSpec { cloud_profile, ..ShootSpec::default() });
    shoot.metadata.namespace = Some(key.namespace.clone());
    Arc::new(CachedShoot::read(&shoot))
}

/// A change to one of a small set of objects.
#[derive(Clone, Debug)]
enum Change {
    Private(u8, Option<(u8, Option<CatalogReason>)>),
    /// An undecodable private profile, with its parent if that is decodable.
    UndecodablePrivate(u8, Option<u8>),
    Shoot(u8, Option<(bool, u8)>),
    /// An undecodable Shoot, with its profile if that is decodable.
    UndecodableShoot(u8, Option<(bool, u8)>),
}

fn reason() -> impl Strategy<Value = CatalogReason> {
    use CatalogReason::{Invalid, ParentNotFound, TooLarge};
    prop::sample::select(vec![Invalid, TooLarge, ParentNotFound])
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        (0..4_u8, prop::option::of((0..3_u8, prop::option::of(reason()))))
            .prop_map(|(key, parent)| Change::Private(key, parent)),
        (0..4_u8, prop::option::of(0..3_u8)).prop_map(|(key, parent)| Change::UndecodablePrivate(key, parent)),
        (0..6_u8, prop::option::of((any::<bool>(), 0..4_u8))).prop_map(|(key, uses)| Change::Shoot(key, uses)),
        (0..6_u8, prop::option::of((any::<bool>(), 0..4_u8)))
            .prop_map(|(key, uses)| Change::UndecodableShoot(key, uses)),
    ]
}

/// Returns a key in one of two namespaces. Both namespaces use the same names.
fn key(number: u8) -> ObjectKey {
    ObjectKey::new(format!("n{}", number % 2), format!("o{}", number / 2))
}

/// Returns the kind, name and key of a profile that the Shoot can reference.
fn reference(object: &ObjectKey, (is_private, number): (bool, u8)) -> (&'static str, String, ProfileKey) {
    match is_private {
        true => {
            let name = format!("o{}", number / 2);
            let key = ObjectKey::new(object.namespace.clone(), name.clone());
            ("PrivateCloudProfile", name, ProfileKey::Private(key))
        }
        false => ("CloudProfile", format!("p{number}"), ProfileKey::Cloud(format!("p{number}"))),
    }
}

fn undecodable(object: &ObjectKey, spec: serde_json::Value) -> Undecodable {
    let name = (Some(object.namespace.clone()), Some(object.name.clone()));
    let metadata = ObjectMeta { namespace: name.0, name: name.1, ..ObjectMeta::default() };
    Undecodable { metadata, spec, status: Default::default(), why: "spec.field: invalid type".to_owned() }
}

/// Whether a private profile is decodable, whether it is valid, and its parent.
type PrivateState = (bool, bool, Option<String>);

/// The expected parent of each private profile and the expected profile of each Shoot, if known.
#[derive(Default)]
struct Model {
    undecodable_shoots: BTreeSet<ObjectKey>,
    parents: BTreeMap<ObjectKey, PrivateState>,
    uses: BTreeMap<ObjectKey, Option<ProfileKey>>,
}

impl Model {
    fn apply(&mut self, catalog: &mut Catalog, change: Change) {
        if let Change::Shoot(number, _) | Change::UndecodableShoot(number, _) = &change {
            self.undecodable_shoots.remove(&key(*number));
        }
        match change {
            Change::Private(number, None) => {
                catalog.set_private(&key(number), None);
                self.parents.remove(&key(number));
            }
            Change::Private(number, Some((parent, reason))) => {
                let parent = format!("p{parent}");
                catalog.set_private(&key(number), Some(private(&parent, reason)));
                let is_valid = !matches!(reason, Some(CatalogReason::Invalid | CatalogReason::TooLarge));
                self.parents.insert(key(number), (true, is_valid, Some(parent)));
            }
            Change::UndecodablePrivate(number, parent) => {
                let parent = parent.map(|parent| format!("p{parent}"));
                let spec =
                    parent.as_ref().map_or(json!({"parent": 5}), |parent| json!({"parent": parent, "limits": 5}));
                let profile = UndecodableProfile::read(undecodable(&key(number), spec));
                catalog.set_undecodable_private(&key(number), Arc::new(profile));
                self.parents.insert(key(number), (false, false, parent));
            }
            Change::Shoot(number, None) => {
                catalog.set_shoot(&key(number), None);
                self.uses.remove(&key(number));
            }
            Change::Shoot(number, Some(uses)) => {
                let (kind, name, profile) = reference(&key(number), uses);
                catalog.set_shoot(&key(number), Some(shoot(&key(number), kind, &name)));
                self.uses.insert(key(number), Some(profile));
            }
            Change::UndecodableShoot(number, uses) => {
                let reference = uses.map(|uses| reference(&key(number), uses));
                let spec = reference.as_ref().map_or(
                    json!({"cloudProfile": 5}),
                    |(kind, name, _)| json!({"cloudProfile": {"kind": kind, "name": name}, "kubernetes": 5}),
                );
                let shoot = CachedShoot::from_undecodable(&undecodable(&key(number), spec));
                catalog.set_shoot(&key(number), Some(Arc::new(shoot)));
                self.undecodable_shoots.insert(key(number));
                self.uses.insert(key(number), reference.map(|(_, _, profile)| profile));
            }
        }
    }

    /// Returns the private profiles that have or might have this parent.
    fn children(&self, parent: &str, is_decodable: bool) -> Vec<&ObjectKey> {
        let matches = |name: &Option<String>| name.as_deref().is_none_or(|name| name == parent);
        let matches = |(decodable, _, name): &PrivateState| *decodable == is_decodable && matches(name);
        self.parents.iter().filter(|(_, state)| matches(state)).map(|(key, _)| key).collect()
    }

    fn shoots(&self, predicate: impl Fn(&ObjectKey, Option<&ProfileKey>) -> bool) -> Vec<&ObjectKey> {
        self.uses.iter().filter(|(key, profile)| predicate(key, profile.as_ref())).map(|(key, _)| key).collect()
    }
}

fn sorted<'a, T>(found: impl Iterator<Item = (&'a ObjectKey, T)>) -> Vec<&'a ObjectKey> {
    let mut found: Vec<_> = found.map(|(key, _)| key).collect();
    found.sort();
    found
}

proptest! {
    #[test]
    fn index_matches_brute_force_search(changes in prop::collection::vec(change(), 0..40)) {
        let (mut catalog, mut model) = (Catalog::default(), Model::default());
        changes.into_iter().for_each(|change| model.apply(&mut catalog, change));
        for parent in ["p0", "p1", "p2", "p3"] {
            let (children, undecodable) = (model.children(parent, true), model.children(parent, false));
            prop_assert_eq!(catalog.children(parent).map(|(key, _)| key).collect::<Vec<_>>(), children.clone());
            prop_assert_eq!(sorted(catalog.undecodable_children(parent)), undecodable.clone());
            let is_dependent = |_: &ObjectKey, profile: Option<&ProfileKey>| match profile {
                None => true,
                Some(ProfileKey::Cloud(name)) => name == parent,
                Some(ProfileKey::Private(key)) => children.contains(&key) || undecodable.contains(&key),
            };
            let expect = model.shoots(is_dependent);
            let is_invalid = |(_, is_valid, name): &&PrivateState| !is_valid && name.as_deref() == Some(parent);
            let undecodable_shoots = expect.iter().filter(|key| model.undecodable_shoots.contains(**key)).count();
            prop_assert_eq!(catalog.count_dependents(parent), DependentCounts {
                children: children.len() + undecodable.len(),
                invalid: model.parents.values().filter(is_invalid).count(),
                shoots: expect.len(),
                undecodable: undecodable.len() + undecodable_shoots,
            });
            prop_assert_eq!(sorted(catalog.dependent_shoots(parent)), expect);
            let cloud = ProfileKey::Cloud(parent.to_owned());
            let expect = model.shoots(|_, profile| profile.is_none_or(|profile| *profile == cloud));
            prop_assert_eq!(sorted(catalog.shoots_on(&cloud)), expect);
        }
        for private_key in (0..4).map(key) {
            let profile = ProfileKey::Private(private_key.clone());
            let predicate = |object: &ObjectKey, reference: Option<&ProfileKey>| {
                reference.map_or(object.namespace == private_key.namespace, |reference| *reference == profile)
            };
            prop_assert_eq!(sorted(catalog.shoots_on(&profile)), model.shoots(predicate));
        }
    }
}
