//! The profiles and Shoots that a user can see, with what was left out.

use std::sync::Arc;

use allotment_api::catalog::{CachedProfile, Date, Undecodable as UnreadObject};
use allotment_core::catalog::{
    self, CachedShoot, Catalog, Expiring, IndexedCloudProfile, PrivateKind, ProfileKey, UndecodableProfile,
};
use allotment_core::write::ObjectKey;
use allotment_machinery::printable;
use jiff::Timestamp;

/// Maximum number of objects to warn about individually.
const MAX_WARNINGS: usize = 20;

pub fn decode_error(object: &str, cause: &str) -> String {
    format!("{object} cannot be read: {cause}; put its spec right, or delete it")
}

/// The profiles and Shoots that are visible to the user.
#[derive(Default)]
pub struct CatalogView {
    /// The objects, indexed by dependency.
    pub catalog: Catalog,
    /// The sorted names of the CloudProfiles.
    pub cloud_profiles: Vec<String>,
    /// Messages about objects that are forbidden or missing.
    pub omissions: Vec<String>,
    /// The objects that do not exist.
    pub absent: Vec<String>,
    /// Messages about undecodable objects.
    pub decode_errors: Vec<String>,
    /// The keys of the private profiles.
    pub private: Vec<ObjectKey>,
    shoots: Vec<(ObjectKey, Option<ProfileKey>)>,
    /// Whether listing PrivateCloudProfiles succeeded.
    pub private_listed: bool,
    /// Whether listing NamespacedCloudProfiles succeeded.
    pub namespaced_listed: bool,
    /// Whether listing Shoots succeeded.
    pub shoots_listed: bool,
}

impl CatalogView {
    pub fn add_profile(&mut self, indexed: IndexedCloudProfile) {
        let name = indexed.parent.name().to_owned();
        self.catalog.set_profile(&name, Some(Arc::new(indexed)));
        self.cloud_profiles.push(name);
        self.cloud_profiles.sort_unstable();
        self.cloud_profiles.dedup();
    }

    pub fn add_private(&mut self, private: CachedProfile) {
        let key = PrivateKind::key_of(&private);
        self.catalog.set_private(&key, Some(Arc::new(private)));
        self.private.push(key);
    }

    pub fn add_undecodable_profile(&mut self, profile: UnreadObject) {
        let name = profile.metadata.name.clone().unwrap_or_default();
        self.decode_errors.push(decode_error(&format!("CloudProfile {name}"), &profile.why));
        self.catalog.set_undecodable_profile(&name, Arc::new(UndecodableProfile::read(profile)));
    }

    pub fn add_undecodable_private(&mut self, kind: PrivateKind, profile: UnreadObject) {
        let key = kind.key(&ObjectKey::of(&profile.metadata));
        self.decode_errors.push(decode_error(&ProfileKey::Private(key.clone()).to_string(), &profile.why));
        self.catalog.set_undecodable_private(&key, Arc::new(UndecodableProfile::read(profile)));
    }

    pub fn add_shoot(&mut self, shoot: Arc<CachedShoot>) {
        let key = ObjectKey::of(&shoot.metadata);
        match &shoot.unclear {
            None => self.shoots.push((key.clone(), shoot.profile.clone())),
            Some(unclear) => self.decode_errors.push(decode_error(&format!("Shoot {key}"), &unclear.why)),
        }
        self.catalog.set_shoot(&key, Some(shoot));
    }

    /// Marks the set of private profiles as complete.
    pub fn with_all_private_profiles(mut self) -> Self {
        (self.private_listed, self.namespaced_listed) = (true, true);
        self
    }

    /// Returns whether listing the private profiles of a kind succeeded.
    fn is_listed(&self, kind: PrivateKind) -> bool {
        if kind == PrivateKind::Private { self.private_listed } else { self.namespaced_listed }
    }

    /// Passes the omissions and decoding errors to `note`.
    pub fn note_omissions(&self, namespace: Option<&str>, note: impl Fn(&str)) {
        let hint = hint(namespace);
        self.omissions.iter().for_each(|cause| note(&format!("not shown: {cause}{hint}")));
        self.decode_errors.iter().take(MAX_WARNINGS).for_each(|cause| note(&printable::sanitize(cause)));
        match self.decode_errors.len().saturating_sub(MAX_WARNINGS) {
            0 => {}
            more => note(&format!("{more} more objects cannot be decoded")),
        }
    }

    /// Passes the omissions, decoding errors and the first dangling profile references to `note`.
    pub fn note_warnings(&self, namespace: Option<&str>, note: impl Fn(&str)) {
        self.note_omissions(namespace, &note);
        let mut dangling_references = self.dangling_references();
        dangling_references
            .by_ref()
            .take(MAX_WARNINGS)
            .for_each(|cause| note(&printable::sanitize(&format!("not shown: {cause}"))));
        match dangling_references.count() {
            0 => {}
            more => note(&format!("not shown: {more} more objects that refer to missing profiles")),
        }
    }

    /// Returns a message for each object that refers to a missing profile.
    fn dangling_references(&self) -> impl Iterator<Item = String> {
        let private = self.private.iter().filter_map(|key| {
            let parent = self.catalog.private(key)?.spec.parent.name.as_str();
            let named = ProfileKey::Cloud(parent.to_owned());
            let is_missing = self.catalog.profile(parent).is_none() && self.catalog.undecodable(&named).is_none();
            is_missing.then(|| format!("{}: CloudProfile {parent:?} not found", ProfileKey::Private(key.clone())))
        });
        let shoots = self.shoots.iter().filter_map(|(shoot, profile)| {
            let is_undecodable = profile.as_ref().is_some_and(|profile| self.catalog.undecodable(profile).is_some());
            let cause = match profile {
                _ if is_undecodable => return None,
                None => "no profile is specified".to_owned(),
                Some(ProfileKey::Cloud(name)) if self.catalog.profile(name).is_none() => {
                    format!("CloudProfile {name:?} not found")
                }
                Some(profile @ ProfileKey::Private(key))
                    if self.is_listed(PrivateKind::split(&key.name).0) && self.catalog.private(key).is_none() =>
                {
                    format!("{profile} not found")
                }
                Some(_) => return None,
            };
            Some(format!("Shoot {shoot}: {cause}"))
        });
        private.chain(shoots)
    }
}

/// Returns the hint for a user who cannot list across namespaces.
fn hint(namespace: Option<&str>) -> &'static str {
    if namespace.is_none() { "; select one of your namespaces with -n" } else { "" }
}

/// Returns the versions of all profiles that expire by `until`, earliest first.
pub fn expiring_versions(view: &CatalogView, now: Timestamp, until: Timestamp) -> Vec<Expiring> {
    let profiles = view.cloud_profiles.iter().filter_map(|name| view.catalog.profile(name));
    let mut rows: Vec<Expiring> =
        profiles.flat_map(|profile| catalog::expiring(&view.catalog, &profile.parent, now, until)).collect();
    rows.sort_by_key(|row| row.expires.as_ref().and_then(Date::at));
    rows
}
