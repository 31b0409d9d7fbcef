//! The two kinds of private profiles, and the keys that tell them apart.
//!
//! A PrivateCloudProfile and a NamespacedCloudProfile can have the same name. The released key and reference types have
//! one variant for both, so they hold a *qualified name*: that of a NamespacedCloudProfile has a suffix that no object
//! name can contain. Use [`PrivateKind::split`] before a name goes into a request or a message.

use allotment_api::catalog::{CachedProfile, PrivateCloudProfileSpec};

use crate::write::ObjectKey;

const NAMESPACED_SUFFIX: &str = "/namespaced";

/// A kind that extends a CloudProfile for one namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PrivateKind {
    /// PrivateCloudProfile, which can only add to its parent.
    Private,
    /// Gardener's NamespacedCloudProfile, whose values replace the parent's.
    Namespaced,
}

impl PrivateKind {
    /// Both kinds.
    pub const ALL: [PrivateKind; 2] = [PrivateKind::Private, PrivateKind::Namespaced];

    /// Parses the value of a `kind` field.
    pub fn parse(kind: &str) -> Option<Self> {
        PrivateKind::ALL.into_iter().find(|candidate| candidate.as_str() == kind)
    }

    /// Returns the kind that a spec was decoded from.
    pub fn of(spec: &PrivateCloudProfileSpec) -> Self {
        if spec.overrides_parent { PrivateKind::Namespaced } else { PrivateKind::Private }
    }

    /// Returns the value of the `kind` field.
    pub const fn as_str(self) -> &'static str {
        match self {
            PrivateKind::Private => "PrivateCloudProfile",
            PrivateKind::Namespaced => "NamespacedCloudProfile",
        }
    }

    /// Returns the name of the API resource.
    pub const fn resource(self) -> &'static str {
        match self {
            PrivateKind::Private => "privatecloudprofiles",
            PrivateKind::Namespaced => "namespacedcloudprofiles",
        }
    }

    /// Returns the status field that has the rendered profile.
    pub(super) fn status_field(self) -> &'static str {
        match self {
            PrivateKind::Private => "cloudProfile",
            PrivateKind::Namespaced => "cloudProfileSpec",
        }
    }

    /// Returns the qualified name of an object of this kind.
    pub fn qualify(self, name: &str) -> String {
        match self {
            PrivateKind::Private => name.to_owned(),
            PrivateKind::Namespaced => format!("{name}{NAMESPACED_SUFFIX}"),
        }
    }

    /// Returns the catalog's key for an object of this kind.
    pub fn key(self, object: &ObjectKey) -> ObjectKey {
        ObjectKey::new(object.namespace.clone(), self.qualify(&object.name))
    }

    /// Returns the catalog's key for a profile.
    pub fn key_of(profile: &CachedProfile) -> ObjectKey {
        PrivateKind::of(&profile.spec).key(&ObjectKey::of(&profile.metadata))
    }

    /// Splits a qualified name into the kind and the object's name.
    pub fn split(qualified: &str) -> (Self, &str) {
        let namespaced = qualified.strip_suffix(NAMESPACED_SUFFIX);
        namespaced.map_or((PrivateKind::Private, qualified), |name| (PrivateKind::Namespaced, name))
    }

    /// Splits a key of the catalog into the kind and the object's key.
    pub fn split_key(key: &ObjectKey) -> (Self, ObjectKey) {
        let (kind, name) = PrivateKind::split(&key.name);
        (kind, ObjectKey::new(key.namespace.clone(), name))
    }

    /// Groups items by the kind of their key, which becomes the object's key. Omits kinds without items.
    pub fn group<'a, T>(items: impl IntoIterator<Item = (&'a ObjectKey, T)>) -> Vec<(Self, Vec<(ObjectKey, T)>)> {
        let mut private = Vec::new();
        let mut namespaced = Vec::new();
        for (key, item) in items {
            match PrivateKind::split_key(key) {
                (PrivateKind::Private, key) => private.push((key, item)),
                (PrivateKind::Namespaced, key) => namespaced.push((key, item)),
            }
        }
        PrivateKind::ALL.into_iter().zip([private, namespaced]).filter(|(_, items)| !items.is_empty()).collect()
    }
}
