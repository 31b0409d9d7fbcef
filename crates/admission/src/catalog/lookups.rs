//! The data that the catalog rules need in addition to the written object.

use std::sync::Arc;

use allotment_api::catalog::CachedProfile;
use allotment_core::catalog::{CachedShoot, Catalog, IndexedCloudProfile, ProfileKey, Verb};
use allotment_core::write::ObjectKey;

use crate::lookup::Results;

/// A query that the catalog rules ask their caller to perform.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lookup {
    /// The latest version of the named CloudProfile.
    Profile(String),
    /// The latest version of the private profile with this qualified name in the write's namespace.
    Private(String),
    /// The dependents of the named CloudProfile.
    Family(String),
    /// The Shoots that use the private profile with this qualified name in the write's namespace.
    Users(String),
    /// Whether the caller has this verb on the PrivateCloudProfile being written.
    Allowed(Verb),
    /// Whether the caller has this verb on `privatecloudprofile` in the core group. Gardener's design proposal uses
    /// that spelling. It grants nothing, so a denial points out the mistake.
    AllowedBySource(Verb),
}

/// The Shoots that use a profile, with their keys.
pub type DependentShoots = Vec<(ObjectKey, Arc<CachedShoot>)>;

/// The objects that depend on a CloudProfile.
#[derive(Clone, Debug, Default)]
pub struct Dependents {
    /// Its decodable PrivateCloudProfiles, sorted by key.
    pub children: Vec<(ObjectKey, Arc<CachedProfile>)>,
    /// Undecodable PrivateCloudProfiles that may have it as their parent.
    pub unread: Vec<ObjectKey>,
    /// Shoots that use, or may use, the CloudProfile or one of its children.
    pub shoots: DependentShoots,
}

impl Dependents {
    /// Collects the dependents of the named CloudProfile.
    pub fn of(catalog: &Catalog, name: &str) -> Self {
        let children = catalog.children(name).map(|(key, child)| (key.clone(), child.clone())).collect();
        let shoots = catalog.dependent_shoots(name).map(|(key, shoot)| (key.clone(), shoot.clone())).collect();
        let unread = catalog.undecodable_children(name).map(|(key, _)| key.clone()).collect();
        Dependents { children, unread, shoots }
    }
}

/// The result of a [`Lookup`].
#[derive(Clone, Debug)]
pub enum Found {
    /// The CloudProfile, if it exists.
    Profile(Option<Arc<IndexedCloudProfile>>),
    /// The PrivateCloudProfile, if it exists.
    Private(Option<Arc<CachedProfile>>),
    /// The decoding error of a profile that exists.
    Unread(String),
    /// The dependents of a CloudProfile.
    Family(Dependents),
    /// The Shoots that use a PrivateCloudProfile.
    Users(DependentShoots),
    /// The authorization decision.
    Allowed(bool),
}

/// The results of the catalog lookups performed so far.
pub type LookupResults = Results<Lookup, Found>;

impl LookupResults {
    pub(super) fn profile(&self, name: &str) -> Option<&Arc<IndexedCloudProfile>> {
        match self.get(&Lookup::Profile(name.to_owned())) {
            Some(Found::Profile(profile)) => profile.as_ref(),
            _ => None,
        }
    }

    pub(super) fn private(&self, name: &str) -> Option<&Arc<CachedProfile>> {
        match self.get(&Lookup::Private(name.to_owned())) {
            Some(Found::Private(profile)) => profile.as_ref(),
            _ => None,
        }
    }

    /// Returns the decoding error if the profile exists but cannot be decoded.
    pub(super) fn decode_error(&self, lookup: &Lookup) -> Option<&str> {
        match self.get(lookup) {
            Some(Found::Unread(error)) => Some(error),
            _ => None,
        }
    }

    pub(super) fn dependents(&self, name: &str) -> Option<&Dependents> {
        match self.get(&Lookup::Family(name.to_owned())) {
            Some(Found::Family(dependents)) => Some(dependents),
            _ => None,
        }
    }

    pub(super) fn users(&self, name: &str) -> &[(ObjectKey, Arc<CachedShoot>)] {
        match self.get(&Lookup::Users(name.to_owned())) {
            Some(Found::Users(users)) => users,
            _ => &[],
        }
    }

    pub(super) fn allows(&self, lookup: &Lookup) -> bool {
        matches!(self.get(lookup), Some(Found::Allowed(true)))
    }
}

/// Returns the Shoots that use the given PrivateCloudProfile.
pub fn dependent_shoots(catalog: &Catalog, key: &ObjectKey) -> DependentShoots {
    let profile = ProfileKey::Private(key.clone());
    catalog.shoots_on(&profile).map(|(key, shoot)| (key.clone(), shoot.clone())).collect()
}
