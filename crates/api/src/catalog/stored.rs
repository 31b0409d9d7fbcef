//! Tolerant decoding of stored objects.
//!
//! An object that was stored without admission may have an undecodable spec. It must not cause a whole list or watch to
//! fail.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

use super::cached::StatusOrDefault;
use super::{
    CachedNamespacedProfile, CachedProfile, CachedStatus, CloudProfile, CloudProfileSpec, CloudProfileStatus,
    PrivateCloudProfileSpec, Shoot, ShootSpec,
};
use crate::placement::ShootStatus;

/// A stored object whose spec may be undecodable.
#[derive(Clone, Debug)]
pub enum Stored<K> {
    /// The decoded object.
    Read(K),
    /// An object whose spec failed to decode.
    Unread(Box<Undecodable>),
}

/// The parts of an object that remain available when its spec fails to decode.
#[derive(Clone, Debug)]
pub struct Undecodable {
    /// Standard object metadata.
    pub metadata: ObjectMeta,
    /// The raw spec.
    pub spec: Value,
    /// The stored status. For a CloudProfile, only the observed generation and the conditions are set.
    pub status: CachedStatus,
    /// The first undecodable field and its error.
    pub why: String,
}

/// A kind whose metadata, spec and status can be decoded separately.
pub trait Parts: Sized {
    /// The spec type.
    type Spec: DeserializeOwned;
    /// The status type. It must treat an undecodable status as absent.
    type Status: DeserializeOwned;
    /// Assembles an object from its parts.
    fn of(metadata: ObjectMeta, spec: Self::Spec, status: Option<Self::Status>) -> Self;
    /// Converts a status to its cached form.
    fn kept(status: Self::Status) -> CachedStatus;
}

impl Parts for CloudProfile {
    type Spec = CloudProfileSpec;
    type Status = Lenient<CloudProfileStatus>;

    fn of(metadata: ObjectMeta, spec: CloudProfileSpec, status: Option<Self::Status>) -> Self {
        CloudProfile { metadata, spec, status: status.and_then(|status| status.0) }
    }

    fn kept(status: Self::Status) -> CachedStatus {
        let status = status.0.unwrap_or_default();
        CachedStatus {
            observed_generation: status.observed_generation,
            conditions: status.conditions,
            ..CachedStatus::default()
        }
    }
}

impl Parts for CachedProfile {
    type Spec = PrivateCloudProfileSpec;
    type Status = StatusOrDefault;

    fn of(metadata: ObjectMeta, spec: PrivateCloudProfileSpec, status: Option<StatusOrDefault>) -> Self {
        CachedProfile { metadata, spec, status: status.map(|status| status.0).unwrap_or_default() }
    }

    fn kept(status: StatusOrDefault) -> CachedStatus {
        status.0
    }
}

impl Parts for CachedNamespacedProfile {
    type Spec = PrivateCloudProfileSpec;
    type Status = StatusOrDefault;

    fn of(metadata: ObjectMeta, spec: PrivateCloudProfileSpec, status: Option<StatusOrDefault>) -> Self {
        CachedNamespacedProfile::new(CachedProfile::of(metadata, spec, status))
    }

    fn kept(status: StatusOrDefault) -> CachedStatus {
        status.0
    }
}

impl From<Stored<CachedNamespacedProfile>> for Stored<CachedProfile> {
    fn from(stored: Stored<CachedNamespacedProfile>) -> Self {
        match stored {
            Stored::Read(profile) => Stored::Read(profile.into()),
            Stored::Unread(profile) => Stored::Unread(profile),
        }
    }
}

impl Parts for Shoot {
    type Spec = ShootSpec;
    type Status = Lenient<ShootStatus>;

    fn of(metadata: ObjectMeta, spec: ShootSpec, status: Option<Self::Status>) -> Self {
        Shoot { metadata, spec, status: status.and_then(|status| status.0) }
    }

    fn kept(_status: Self::Status) -> CachedStatus {
        CachedStatus::default()
    }
}

/// A value that is `None` if it fails to decode.
#[derive(Clone, Debug)]
pub struct Lenient<T>(pub Option<T>);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(|value| Lenient(serde_json::from_value(value).ok()))
    }
}

/// Decodes a field, falling back to its default on failure.
pub(crate) fn lenient<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    Lenient::<T>::deserialize(deserializer).map(|value| value.0.unwrap_or_default())
}

/// An object whose spec has not been decoded yet.
#[derive(Deserialize)]
struct RawObject<S> {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: Value,
    #[serde(default = "Option::default")]
    status: Option<S>,
}

impl<'de, K: Parts> Deserialize<'de> for Stored<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let RawObject { metadata, spec, status } = RawObject::<K::Status>::deserialize(deserializer)?;
        let spec = if spec.is_null() { Value::Object(Map::new()) } else { spec };
        Ok(match K::Spec::deserialize(&spec) {
            Ok(decoded) => Stored::Read(K::of(metadata, decoded, status)),
            Err(error) => {
                let why = first_decode_error::<K::Spec>(&spec).unwrap_or_else(|| format!("spec: {error}"));
                let status = status.map(K::kept).unwrap_or_default();
                Stored::Unread(Box::new(Undecodable { metadata, spec, status, why }))
            }
        })
    }
}

/// Finds the first undecodable field by decoding each field on its own. This works because no field is required.
fn first_decode_error<S: DeserializeOwned>(spec: &Value) -> Option<String> {
    spec.as_object()?.iter().find_map(|(name, value)| {
        let single = Value::Object(Map::from_iter([(name.clone(), value.clone())]));
        S::deserialize(&single).err().map(|error| format!("spec.{name}: {error}"))
    })
}

impl<K: Resource<DynamicType = ()>> Resource for Stored<K> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind(_: &()) -> Cow<'_, str> {
        K::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        K::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        K::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        K::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Stored::Read(object) => object.meta(),
            Stored::Unread(object) => &object.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Stored::Read(object) => object.meta_mut(),
            Stored::Unread(object) => &mut object.metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Decodes `objects` as a list. Asserts that each item has a name and the expected decoding error.
    fn check<K: Parts + Resource<DynamicType = ()>>(objects: &[Value], expect: &[Option<&str>]) -> Vec<Stored<K>> {
        let items: Vec<Value> = objects.to_vec();
        let text = json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": items}).to_string();
        #[derive(Deserialize)]
        #[serde(bound = "K: Parts")]
        struct List<K> {
            items: Vec<Stored<K>>,
        }
        let list: List<K> = serde_json::from_str(&text).expect("a list");
        let errors: Vec<Option<&str>> = list
            .items
            .iter()
            .map(|item| match item {
                Stored::Read(_) => None,
                Stored::Unread(undecodable) => Some(undecodable.why.as_str()),
            })
            .collect();
        assert_eq!(errors, expect);
        assert!(list.items.iter().all(|item| item.meta().name.is_some()));
        list.items
    }

    fn with_spec(spec: Value) -> Value {
        json!({"apiVersion": "core.gardener.cloud/v1beta1", "metadata": {"name": "a"}, "spec": spec})
    }

    #[test]
    fn undecodable_spec_does_not_fail_list() {
        let parent_error = "spec.parent: invalid type: integer `5`, expected the name of a CloudProfile, or an object with kind and name";
        check::<CachedProfile>(
            &[with_spec(json!({"parent": "central"})), with_spec(json!({"parent": 5})), with_spec(Value::Null)],
            &[None, Some(parent_error), None],
        );
        let list = "spec.machineTypes: invalid type: string \"x\", expected a sequence";
        check::<CloudProfile>(
            &[with_spec(json!({"machineTypes": "x"})), with_spec(json!({"type": "t"}))],
            &[Some(list), None],
        );
        check::<Shoot>(
            &[with_spec(json!({"region": "r"})), with_spec(json!("text"))],
            &[None, Some("spec: invalid type: string \"text\", expected struct ShootSpec")],
        );
    }

    #[test]
    fn ignores_undecodable_status_fields() {
        let mut profile = with_spec(json!({"parent": "central"}));
        profile["status"] = json!({"observedGeneration": 3, "conflicts": 5, "cloudProfile": {"spec": 7}, "more": []});
        let decoded = check::<CachedProfile>(&[profile], &[None]).remove(0);
        let Stored::Read(decoded) = decoded else { unreachable!() };
        assert_eq!((decoded.status.observed_generation, decoded.status.conflicts.len()), (Some(3), 0));
        assert!(decoded.status.cloud_profile.is_some());
        let mut cloud = with_spec(json!({"type": "t"}));
        cloud["status"] = json!({"conditions": 5});
        let Stored::Read(decoded) = check::<CloudProfile>(&[cloud], &[None]).remove(0) else { unreachable!() };
        assert_eq!(decoded.status, None);
    }

    #[test]
    fn non_object_status_does_not_fail_list() {
        for status in
            [json!(5), json!("x"), json!(true), json!(-1.5), json!([{"a": [1]}]), json!(i64::MIN), Value::Null]
        {
            for (spec, error) in [(json!({"parent": "central"}), None), (json!("x"), Some("spec: "))] {
                let (mut malformed, mut other) = (with_spec(spec), with_spec(json!({"parent": "central"})));
                malformed["status"] = status.clone();
                other["status"] = json!({"observedGeneration": 3});
                let text = json!([malformed, other]).to_string();
                let all: Vec<Stored<CachedProfile>> = serde_json::from_str(&text).expect("a list");
                match (&all[0], error) {
                    (Stored::Read(malformed), None) => {
                        assert_eq!(malformed.status, CachedStatus::default(), "{status}")
                    }
                    (Stored::Unread(malformed), Some(prefix)) => {
                        assert!(malformed.why.starts_with(prefix), "{}", malformed.why)
                    }
                    (malformed, _) => panic!("{status}: {malformed:?}"),
                }
                let Stored::Read(other) = &all[1] else { panic!("{:?}", all[1]) };
                assert_eq!(other.status.observed_generation, Some(3));
            }
            let mut single = with_spec(json!({"parent": "central"}));
            single["status"] = status;
            let single: CachedProfile = serde_json::from_value(single).expect("a profile");
            assert_eq!(single.status, CachedStatus::default());
        }
    }
}
