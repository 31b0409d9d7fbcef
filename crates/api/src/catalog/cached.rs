//! The compact form of a private profile that controllers cache.
//!
//! It omits the rendered profile, which is large, nearly identical across thousands of profiles and cheap to recompute.

use std::borrow::Cow;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::Resource;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::stored::lenient;
use super::{
    Conflict, Digest, ExpiredInUse, NamespacedCloudProfile, PrivateCloudProfile, PrivateCloudProfileSpec,
    RemovedVersion,
};

/// A PrivateCloudProfile with a digest in place of its rendered profile. Use this type only for reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CachedProfile {
    /// Standard object metadata.
    pub metadata: ObjectMeta,
    /// The complete spec.
    pub spec: PrivateCloudProfileSpec,
    /// The status, without the rendered profile.
    #[serde(default, deserialize_with = "status_or_default")]
    pub status: CachedStatus,
}

/// A NamespacedCloudProfile in the form of a [`CachedProfile`]. Read it as `Stored<CachedNamespacedProfile>`.
#[derive(Clone, Debug)]
pub struct CachedNamespacedProfile(Arc<CachedProfile>);

impl CachedNamespacedProfile {
    /// Marks a profile as a NamespacedCloudProfile.
    pub fn new(mut profile: CachedProfile) -> Self {
        profile.spec.overrides_parent = true;
        CachedNamespacedProfile(Arc::new(profile))
    }

    /// Returns the profile, whose spec has `overrides_parent` set.
    pub fn profile(&self) -> &Arc<CachedProfile> {
        &self.0
    }
}

impl From<CachedNamespacedProfile> for CachedProfile {
    fn from(profile: CachedNamespacedProfile) -> Self {
        Arc::unwrap_or_clone(profile.0)
    }
}

/// Decodes a status. Returns the default if the value is not an object.
pub(super) fn status_or_default<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CachedStatus, D::Error> {
    deserializer.deserialize_any(StatusVisitor)
}

/// Visitor that streams a status, so that the large rendered profile is never buffered.
struct StatusVisitor;

impl<'de> Visitor<'de> for StatusVisitor {
    type Value = CachedStatus;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a status")
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<CachedStatus, A::Error> {
        CachedStatus::deserialize(MapAccessDeserializer::new(fields))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<CachedStatus, A::Error> {
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(CachedStatus::default())
    }

    fn visit_unit<E: Error>(self) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<CachedStatus, E> {
        Ok(CachedStatus::default())
    }
}

/// A status that decodes to its default if the value is not an object.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct StatusOrDefault(#[serde(deserialize_with = "status_or_default")] pub(super) CachedStatus);

/// The cached status of a private profile. Undecodable fields are treated as unset.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CachedStatus {
    /// The generation that this status is based on.
    #[serde(deserialize_with = "lenient")]
    pub observed_generation: Option<i64>,
    /// Digest of the rendered profile.
    #[serde(alias = "cloudProfileSpec")]
    pub cloud_profile: Option<Digest>,
    /// Conflicts with the parent.
    #[serde(deserialize_with = "lenient")]
    pub conflicts: Vec<Conflict>,
    /// Expired versions that were removed from the spec.
    #[serde(deserialize_with = "lenient")]
    pub removed: Vec<RemovedVersion>,
    /// Expired versions that Shoots still use.
    #[serde(deserialize_with = "lenient")]
    pub expired_in_use: Vec<ExpiredInUse>,
    /// The profile's conditions.
    #[serde(deserialize_with = "lenient")]
    pub conditions: Vec<Condition>,
}

impl Resource for CachedProfile {
    type DynamicType = ();
    type Scope = k8s_openapi::NamespaceResourceScope;

    fn kind(_: &()) -> Cow<'_, str> {
        PrivateCloudProfile::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        PrivateCloudProfile::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        PrivateCloudProfile::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        PrivateCloudProfile::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl Resource for CachedNamespacedProfile {
    type DynamicType = ();
    type Scope = k8s_openapi::NamespaceResourceScope;

    fn kind(_: &()) -> Cow<'_, str> {
        NamespacedCloudProfile::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        NamespacedCloudProfile::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        NamespacedCloudProfile::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        NamespacedCloudProfile::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        &self.0.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut Arc::make_mut(&mut self.0).metadata
    }
}
