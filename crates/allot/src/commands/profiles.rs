//! Fetches and indexes profiles and Shoots for the catalog commands.
//!
//! The rendered profile in a private profile's status is about 100 times larger than its spec, so this module drops it
//! and callers render locally.
//!
//! The messages in `omissions` and `decode_errors` are values in the JSON output, so their wording is fixed.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_api::catalog::{CachedProfile, CloudProfile, Parts, Stored, Undecodable as UnreadObject};
use allotment_core::catalog::{CachedShoot, Catalog, IndexedCloudProfile, Parent, ProfileKey, UndecodableProfile};
use allotment_core::write::ObjectKey;
use allotment_machinery::names::dns1123_subdomain;
use anyhow::anyhow;
use kube::Api;

use super::listing::ListError;
use super::reader::{Object, Reader};
use crate::client::{self, Platform};
use crate::output;

/// Private profiles per page. Each status can be several hundred kilobytes.
const PRIVATE_PAGE_SIZE: u32 = 100;
/// CloudProfiles per page. They are few but large.
const PROFILE_PAGE_SIZE: u32 = 50;
/// Maximum number of objects to warn about individually.
const MAX_WARNINGS: usize = 20;

/// Fetches a private profile and its parent.
pub(super) async fn private_with_parent(
    platform: &Platform,
    namespace: &str,
    name: &str,
) -> anyhow::Result<(CachedProfile, Parent)> {
    let api = Api::<Stored<CachedProfile>>::namespaced(platform.client.clone(), namespace);
    let private = get(&api, "PrivateCloudProfile", &format!("{namespace}/{name}"), name).await?;
    let parent = cloud_profile(platform, &private.spec.parent.name).await?;
    Ok((private, parent.parent))
}

/// Fetches and indexes a CloudProfile.
pub(super) async fn cloud_profile(platform: &Platform, name: &str) -> anyhow::Result<IndexedCloudProfile> {
    let all = Api::<Stored<CloudProfile>>::all(platform.client.clone());
    Ok(IndexedCloudProfile::new(get(&all, "CloudProfile", name, name).await?))
}

/// Fetches a parent profile. Returns `None` if it does not exist, and an inner error if it is undecodable.
pub(super) async fn find_parent(platform: &Platform, name: &str) -> anyhow::Result<Option<Result<Parent, String>>> {
    let all = Api::<Stored<CloudProfile>>::all(platform.client.clone());
    let found = all.get_opt(name).await;
    let found = found.map_err(|error| anyhow!("CloudProfile {name}: {}", client::explain(&error)))?;
    Ok(found.map(|found| match found {
        Stored::Read(profile) => Ok(IndexedCloudProfile::new(profile).parent),
        Stored::Unread(profile) => {
            Err(format!("on the server cannot be decoded: {}; fix its spec, or add its file", profile.why))
        }
    }))
}

/// Fetches one object. `label` identifies it in errors.
pub(super) async fn get<K>(api: &Api<Stored<K>>, kind: &str, label: &str, name: &str) -> anyhow::Result<K>
where
    K: Parts + Clone + Debug,
{
    if let Some(fault) = dns1123_subdomain(name).first() {
        return Err(anyhow!("{kind} {label}: invalid name: {fault}"));
    }
    match api.get(name).await {
        Ok(Stored::Read(object)) => Ok(object),
        Ok(Stored::Unread(object)) => {
            Err(anyhow!("cannot decode {kind} {label}: {}; fix its spec, or delete it", object.why))
        }
        Err(error) => Err(anyhow!("{kind} {label}: {}", client::explain(&error))),
    }
}

fn decode_error(object: &str, cause: &str) -> String {
    format!("{object} cannot be read: {cause}; put its spec right, or delete it")
}

/// The profiles and Shoots that are visible to the user.
#[derive(Default)]
pub(crate) struct CatalogView {
    /// The objects, indexed by dependency.
    pub(crate) catalog: Catalog,
    /// The sorted names of the CloudProfiles.
    pub(crate) cloud_profiles: Vec<String>,
    /// Messages about objects that are forbidden or missing.
    pub(super) omissions: Vec<String>,
    /// The objects that do not exist.
    pub(super) absent: Vec<String>,
    /// Messages about undecodable objects.
    pub(super) decode_errors: Vec<String>,
    /// The keys of the private profiles.
    pub(crate) private: Vec<ObjectKey>,
    shoots: Vec<(ObjectKey, Option<ProfileKey>)>,
    /// Whether listing private profiles succeeded.
    pub(crate) private_listed: bool,
    /// Whether listing Shoots succeeded.
    pub(crate) shoots_listed: bool,
}

impl CatalogView {
    /// Lists all CloudProfiles, and the private profiles and Shoots in one namespace or all.
    ///
    /// Forbidden lists are recorded as omissions, except for CloudProfiles: expiry dates and rendering depend on them.
    pub(crate) async fn read(reader: &impl Reader, namespace: Option<&str>) -> anyhow::Result<Self> {
        // List dependents first, so that a profile created between the lists is not reported as missing.
        let mut view = CatalogView::dependents(reader, namespace).await?;
        let profiles = reader.list::<Stored<CloudProfile>>(None, PROFILE_PAGE_SIZE).await;
        let Some(profiles) = view.allow_forbidden(profiles)? else {
            let cause = view.omissions.pop().unwrap_or_default();
            return Err(anyhow!("{cause}; CloudProfiles are required to determine expiry dates"));
        };
        for profile in profiles {
            match profile {
                Stored::Read(profile) => view.add_profile(IndexedCloudProfile::new(profile)),
                Stored::Unread(object) => view.add_undecodable_profile(*object),
            }
        }
        Ok(view)
    }

    /// Lists the private profiles and Shoots in one namespace or all.
    pub(super) async fn dependents(reader: &impl Reader, namespace: Option<&str>) -> anyhow::Result<Self> {
        let mut view = CatalogView::shoots(reader, namespace).await?;
        view.private_profiles(reader, namespace).await?;
        Ok(view)
    }

    /// Lists the Shoots in one namespace or all.
    pub(super) async fn shoots(reader: &impl Reader, namespace: Option<&str>) -> anyhow::Result<Self> {
        let mut view = CatalogView::default();
        let shoots = view.allow_forbidden(reader.shoot_usage(namespace).await)?;
        view.shoots_listed = shoots.is_some();
        shoots.into_iter().flatten().for_each(|shoot| view.add_shoot(shoot));
        Ok(view)
    }

    /// Fetches an object. Records an omission and returns `None` if it is forbidden, undecodable or missing.
    ///
    /// An invalid name counts as missing and is never sent, because it could change the meaning of the URL path.
    pub(super) async fn get_optional<K>(
        &mut self,
        reader: &impl Reader,
        namespace: Option<&str>,
        name: &str,
        label: &str,
    ) -> anyhow::Result<Option<K>>
    where
        Stored<K>: Object,
    {
        if let Some(fault) = dns1123_subdomain(name).first() {
            self.absent.push(label.to_owned());
            self.omissions.push(format!("{label}: no object is called so: {fault}"));
            return Ok(None);
        }
        match reader.get::<Stored<K>>(namespace, name).await {
            Ok(Stored::Read(found)) => Ok(Some(found)),
            Ok(Stored::Unread(found)) => {
                self.omissions.push(decode_error(label, &found.why));
                Ok(None)
            }
            Err(error) => {
                let cause = format!("{label}: {}", client::explain(&error));
                match error {
                    kube::Error::Api(status) if status.code == 404 => self.absent.push(label.to_owned()),
                    kube::Error::Api(status) if status.code == 403 => {}
                    _ => return Err(anyhow!(cause)),
                }
                self.omissions.push(cause);
                Ok(None)
            }
        }
    }

    /// Adds the private profiles in one namespace or all.
    pub(super) async fn private_profiles(
        &mut self,
        reader: &impl Reader,
        namespace: Option<&str>,
    ) -> anyhow::Result<()> {
        let private = self.allow_forbidden(reader.list::<Stored<CachedProfile>>(namespace, PRIVATE_PAGE_SIZE).await)?;
        self.private_listed = private.is_some();
        for private in private.into_iter().flatten() {
            match private {
                Stored::Read(private) => self.add_private(private),
                Stored::Unread(private) => self.add_undecodable_private(*private),
            }
        }
        Ok(())
    }

    /// Turns a forbidden list into `None`, and records the omission.
    fn allow_forbidden<T>(&mut self, listed: Result<Vec<T>, ListError>) -> anyhow::Result<Option<Vec<T>>> {
        match listed {
            Ok(all) => Ok(Some(all)),
            Err(ListError::Failed(error)) => Err(error),
            Err(ListError::Forbidden(cause)) => {
                self.omissions.push(cause);
                Ok(None)
            }
        }
    }

    pub(super) fn add_profile(&mut self, indexed: IndexedCloudProfile) {
        let name = indexed.parent.name().to_owned();
        self.catalog.set_profile(&name, Some(Arc::new(indexed)));
        self.cloud_profiles.push(name);
        self.cloud_profiles.sort_unstable();
        self.cloud_profiles.dedup();
    }

    pub(super) fn add_private(&mut self, private: CachedProfile) {
        let key = ObjectKey::of(&private.metadata);
        self.catalog.set_private(&key, Some(Arc::new(private)));
        self.private.push(key);
    }

    fn add_undecodable_profile(&mut self, profile: UnreadObject) {
        let name = profile.metadata.name.clone().unwrap_or_default();
        self.decode_errors.push(decode_error(&format!("CloudProfile {name}"), &profile.why));
        self.catalog.set_undecodable_profile(&name, Arc::new(UndecodableProfile::read(profile)));
    }

    fn add_undecodable_private(&mut self, profile: UnreadObject) {
        let key = ObjectKey::of(&profile.metadata);
        self.decode_errors.push(decode_error(&format!("PrivateCloudProfile {key}"), &profile.why));
        self.catalog.set_undecodable_private(&key, Arc::new(UndecodableProfile::read(profile)));
    }

    pub(super) fn add_shoot(&mut self, shoot: Arc<CachedShoot>) {
        let key = ObjectKey::of(&shoot.metadata);
        match &shoot.unclear {
            None => self.shoots.push((key.clone(), shoot.profile.clone())),
            Some(unclear) => self.decode_errors.push(decode_error(&format!("Shoot {key}"), &unclear.why)),
        }
        self.catalog.set_shoot(&key, Some(shoot));
    }

    /// Marks the set of private profiles as complete.
    pub(super) fn with_all_private_profiles(mut self) -> Self {
        self.private_listed = true;
        self
    }

    /// Passes the omissions and decoding errors to `note`.
    pub(super) fn note_omissions(&self, namespace: Option<&str>, note: impl Fn(&str)) {
        let hint = hint(namespace);
        self.omissions.iter().for_each(|cause| note(&format!("not shown: {cause}{hint}")));
        self.decode_errors.iter().take(MAX_WARNINGS).for_each(|cause| note(&output::sanitize(cause)));
        match self.decode_errors.len().saturating_sub(MAX_WARNINGS) {
            0 => {}
            more => note(&format!("{more} more objects cannot be decoded")),
        }
    }

    /// Passes the omissions, decoding errors and the first dangling profile references to `note`.
    pub(crate) fn note_warnings(&self, namespace: Option<&str>, note: impl Fn(&str)) {
        self.note_omissions(namespace, &note);
        let mut dangling_references = self.dangling_references();
        dangling_references
            .by_ref()
            .take(MAX_WARNINGS)
            .for_each(|cause| note(&output::sanitize(&format!("not shown: {cause}"))));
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
            is_missing.then(|| format!("PrivateCloudProfile {key}: CloudProfile {parent:?} not found"))
        });
        let shoots = self.shoots.iter().filter_map(|(shoot, profile)| {
            let is_undecodable = profile.as_ref().is_some_and(|profile| self.catalog.undecodable(profile).is_some());
            let cause = match profile {
                _ if is_undecodable => return None,
                None => "no profile is specified".to_owned(),
                Some(ProfileKey::Cloud(name)) if self.catalog.profile(name).is_none() => {
                    format!("CloudProfile {name:?} not found")
                }
                Some(ProfileKey::Private(key)) if self.private_listed && self.catalog.private(key).is_none() => {
                    format!("PrivateCloudProfile {key} not found")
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
